"""Runs the measurements and prints the report: ``python -m tests.bench [--quick] [--checkout] [NAME...]``.

Only a full run of all measurements writes docs/benchmarks.*, so all figures there are of one run. The report
names each measurement that broke or took too long; the others go on.
"""

from __future__ import annotations

import argparse
import importlib
import os
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

from tests.bench import installations, machine, processes, report
from tests.bench.cluster import LIMITS
from tests.bench.measure import Figure, OverdueError, Plan, limited
from tests.integration.harness import TODAY, Programs

#: In the order they run: what needs a quiet machine most comes first.
NAMES = (
    "frames",
    "crypto",
    "oracle",
    "commands",
    "interpreter",
    "warm",
    "failover",
    "submit",
    "tasks",
    "functions",
    "swarm_cluster",
    "containers",
    "rebuilds",
    "logs",
    "rush",
    "placing",
    "streams",
    "backups",
    "small_files",
    "names",
    "outages",
    "pulls",
    "deltas",
    "heartbeats",
    "nodes",
    "scale",
    "fleets",
    "crowded",
    "gossip",
    "simulated",
    "dashboard",
    "junk",
    "idle",
    "image",
)
#: Measured again with an installation by pip.
_TWICE = frozenset({"commands", "interpreter", "submit", "tasks", "idle"})
#: Measured with that alone: for a one-file agent, their client would download a Python of its version.
_BY_PIP = frozenset({"functions", "swarm_cluster"})
#: Seconds after which a measurement counts as broken: about twice what the longest one takes.
_LIMIT_S = 600.0
#: Backups copy 10 GB three times, which takes about 25 minutes on two cores; fleets have 10,000 devices,
#: and deltas download and pack fourteen layers.
_LONGER_S = {
    "backups": 3000.0,
    "small_files": 1800.0,
    "fleets": 1800.0,
    "deltas": 1200.0,
    "crowded": 1200.0,
    "rebuilds": 1200.0,
}
_DOCS = Path(__file__).resolve().parents[2] / "docs"


def main() -> int:
    """Measure; return 0 unless something broke. A missed bar is a finding, not a failure."""
    args = _arguments()
    here = machine.describe()
    processes.raise_limits()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # installed programs are compiled
    figures: dict[str, list[Figure]] = {}
    failed: dict[str, str] = {}
    took: dict[str, float] = {}
    with tempfile.TemporaryDirectory(prefix="swarmlet-bench-", ignore_cleanup_errors=True) as directory:
        top = Path(directory)
        top.chmod(0o755)  # workloads run the Pythons below it
        os.environ["SWARMLET_UNPACK_DIR"] = str(top / "unpacked")
        one_file, by_pip = (TODAY, TODAY) if args.checkout else _installed(top, args.names or NAMES)
        for name in args.names or NAMES:
            began = time.perf_counter()
            print(f"{name} ...", file=sys.stderr, flush=True)
            figures[name] = []
            plan = Plan(args.quick, top / "first", programs=by_pip if name in _BY_PIP else one_file)
            try:
                _measure(name, plan, figures[name])
                if name in _TWICE and not args.checkout:
                    _add_second_column(name, Plan(args.quick, top / "second", programs=by_pip), figures[name])
            except (Exception, OverdueError) as broken:  # noqa: BLE001 - one that breaks must not cost the others
                failed[name] = f"{type(broken).__name__}: {broken}".replace(f"{top}/", "")[:400]
                print(f"  broke: {failed[name]}", file=sys.stderr)
            took[name] = round(time.perf_counter() - began, 1)
            print(f"  {took[name]:.0f} s", file=sys.stderr, flush=True)
    made = report.Report(here, took, args.quick, LIMITS, figures, failed)
    if not (args.names or args.quick or args.checkout):
        report.write(made, _DOCS)
    print(report.markdown(made))
    return 1 if failed else 0


def _installed(directory: Path, names: Iterable[str]) -> tuple[Programs, Programs]:
    """Return the one-file programs, and an installation by pip if one of the measurements needs it."""
    one_file = installations.one_file()
    if one_file is None:
        sys.exit("bench: there are no programs\n  next: make programs PROCESSORS=here, or add --checkout")
    needs_pip = not (_TWICE | _BY_PIP).isdisjoint(names)
    return one_file, installations.by_pip(directory / "pip") if needs_pip else one_file


def _measure(name: str, plan: Plan, found: list[Figure]) -> None:
    """Add the figures of a measurement to ``found``, each as soon as it is known."""
    plan.directory.mkdir(exist_ok=True)
    with limited(_LONGER_S.get(name, _LIMIT_S)):
        for figure in importlib.import_module(f"tests.bench.{name}").figures(plan):
            verdict = {None: "", True: ", met", False: ", MISSED"}[figure.met]
            bar = f" (bar {figure.bar}{verdict})" if figure.bar else ""
            print(f"  {figure.what}: {report.number(figure.value)} {figure.unit}{bar}", file=sys.stderr)
            found.append(figure)


def _add_second_column(name: str, plan: Plan, figures: list[Figure]) -> None:
    print("  by pip:", file=sys.stderr)
    _measure(name, plan, again := [])
    values = {figure.what: figure.value for figure in again}
    for figure in figures:
        figure.by_pip = values.get(figure.what)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description="measure; a full run of all measurements writes docs/benchmarks.*",
    )
    parser.add_argument("--quick", action="store_true", help="fewer repetitions and nodes")
    parser.add_argument(
        "--checkout", action="store_true", help="measure this checkout, not what is installed"
    )
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help=f"of {', '.join(NAMES)}; all when none is given"
    )
    args = parser.parse_args()
    unknown = sorted(set(args.names) - set(NAMES))
    if unknown:
        parser.error(f"there is no measurement {', '.join(unknown)}; there are {', '.join(NAMES)}")
    return args


if __name__ == "__main__":
    sys.exit(main())
