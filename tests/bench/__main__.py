"""Runs the measurements and prints the report: ``python -m tests.bench [--quick] [NAME...]``.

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
from pathlib import Path

from tests.bench import machine, processes, report
from tests.bench.cluster import LIMITS
from tests.bench.measure import Figure, OverdueError, Plan, limited

#: In the order they run: what needs a quiet machine most comes first.
NAMES = (
    "frames",
    "crypto",
    "oracle",
    "cold",
    "warm",
    "failover",
    "submit",
    "tasks",
    "functions",
    "swarm_cluster",
    "containers",
    "rush",
    "placing",
    "streams",
    "pulls",
    "heartbeats",
    "nodes",
    "scale",
    "gossip",
    "simulated",
    "dashboard",
    "junk",
    "idle",
    "image",
)
#: Seconds after which a measurement counts as broken: about twice what the longest one takes.
_LIMIT_S = 600.0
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
        for name in args.names or NAMES:
            began = time.perf_counter()
            print(f"{name} ...", file=sys.stderr, flush=True)
            figures[name] = []
            try:
                with limited(_LIMIT_S):
                    _measure(name, Plan(args.quick, Path(directory)), figures[name])
            except (Exception, OverdueError) as broken:  # noqa: BLE001 - one that breaks must not cost the others
                failed[name] = f"{type(broken).__name__}: {broken}"[:400]
                print(f"  broke: {failed[name]}", file=sys.stderr)
            took[name] = round(time.perf_counter() - began, 1)
            print(f"  {took[name]:.0f} s", file=sys.stderr, flush=True)
    made = report.Report(here, took, args.quick, LIMITS, figures, failed)
    if not (args.names or args.quick):
        report.write(made, _DOCS)
    print(report.markdown(made))
    return 1 if failed else 0


def _measure(name: str, plan: Plan, found: list[Figure]) -> None:
    """Add the figures of a measurement to ``found``, each as soon as it is known."""
    for figure in importlib.import_module(f"tests.bench.{name}").figures(plan):
        verdict = {None: "", True: ", met", False: ", MISSED"}[figure.met]
        bar = f" (bar {figure.bar}{verdict})" if figure.bar else ""
        print(
            f"  {figure.what}: {report.number(figure.value)} {figure.unit}{bar}", file=sys.stderr, flush=True
        )
        found.append(figure)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench",
        description="measure; a full run of all measurements writes docs/benchmarks.*",
    )
    parser.add_argument("--quick", action="store_true", help="fewer repetitions and nodes")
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
