"""Runs the Python tests of ``make test``, ``make test-all`` and CI.

Usage: ``python -m tests.tiers.run quick | changed | all [AREA...]``.

Quick tests get one try. The others run real clusters side by side, so one may miss a deadline: what fails is
tried again alone, and named in the last lines.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from tests.tiers import changes
from tests.tiers.changes import ROOT
from tests.tiers.layout import AREAS, CORE, CORE_PATHS, NOT_QUICK, QUICK, QUICK_PATHS, area_of, is_below

CORES = len(os.sched_getaffinity(0))
#: What each step of each test did in the last run, and how long it took.
RESULTS = ROOT / "build/test-results.jsonl"
#: The tests that show how engines differ: in their image stores, and in the life of a container.
ON_OLD_ENGINES = (
    *(
        f"{AREAS['containers']}/test_{name}.py"
        for name in ("deltas", "docker_workloads", "own_engines", "fetching", "pauses", "pulls")
    ),
    f"{AREAS['compose']}/test_adopting.py",
    (
        f"{AREAS['compose']}/test_home_server.py"
        "::test_an_image_that_no_registry_has_is_built_and_its_earlier_builds_are_removed"
    ),
)
_PYTEST = (sys.executable, "-m", "pytest", "-q")
_NO_TESTS = 5


class Batch(NamedTuple):
    """One run of pytest: its paths, its options, its workers, and the command that it runs in."""

    name: str
    paths: Sequence[str]
    options: Sequence[str]
    workers: int
    around: Sequence[str] = ()


class Outcome(NamedTuple):
    """The tests that failed, each with the reason, and whether pytest itself ran to its end."""

    failed: dict[str, str]
    is_complete: bool


def run(batch: Batch) -> Outcome:
    """Run a batch once."""
    print(f"tests: {batch.name}", flush=True)
    began = time.monotonic()
    spread = ["--numprocesses", str(batch.workers), "--dist", "loadfile", "--no-loadscope-reorder"]
    with tempfile.NamedTemporaryFile(dir=RESULTS.parent) as results:
        words = [*batch.around, *_PYTEST, f"--results={results.name}", *batch.options]
        words += (*(spread if batch.workers else ()), *batch.paths)
        done = subprocess.run(words, cwd=ROOT, stdin=subprocess.DEVNULL, check=False)
        lines = Path(results.name).read_bytes()
    with RESULTS.open("ab") as file:
        file.write(lines)
    print(f"tests: {batch.name} took {time.monotonic() - began:.0f} s", flush=True)
    steps = map(json.loads, lines.splitlines())
    failed = {test: why for test, outcome, _, why in steps if outcome == "failed"}
    return Outcome(failed, done.returncode in {0, _NO_TESTS} or (done.returncode == 1 and bool(failed)))


def files_with(*marks: str) -> list[str]:
    """Return the test files that use one of some marks; reading them is much faster than collecting."""
    used = re.compile(rf"\bmark\.({'|'.join(marks)})\b")
    files = sorted(ROOT.glob("tests/**/test_*.py"))
    return [str(path.relative_to(ROOT)) for path in files if used.search(path.read_text())]


def has_own_engines() -> bool:
    """Return whether containers run on the engines of ``scripts/engines.sh``, or on this machine's."""
    return os.geteuid() == 0 and shutil.which("apt-get") is not None and os.environ.get("ENGINES") != "here"


def batches(paths: Sequence[str], tiers: Sequence[str]) -> list[Batch]:
    """Return the runs for the tests of some tiers in some paths."""
    options = [f"--tier={tier}" for tier in tiers]
    # Clusters mostly wait: a worker uses a quarter of a core, and a third to a half with containers.
    many, few = 4 * CORES, 2 * CORES
    if not has_own_engines():
        return [Batch("on this machine's engines", paths, options, few + 1)]
    on_engines = [*options, "-m", "engine"]
    listed = _output(*_PYTEST, "--collect-only", *on_engines, *paths)
    files = [*dict.fromkeys(line.partition("::")[0] for line in listed if "::" in line)]
    images = _output("docker", "image", "ls", "--format={{.Repository}}:{{.Tag}}", "stratoswarm/*:latest*")
    new = ["scripts/engines.sh", *(word for image in images for word in ("--image", image))]
    old = ["scripts/engines.sh", "--suite", "bookworm", "--classic"]
    planned = [
        Batch("on current engines", files, on_engines, few, new),
        Batch(
            "on the engines of Debian 12",
            [test for test in ON_OLD_ENGINES if test.partition("::")[0] in files],
            on_engines,
            few,
            old,
        ),
        Batch("without containers", paths, [*options, "-m", "not engine"], many),
    ]
    return [batch for batch in planned if batch.paths]


def _output(*words: str) -> list[str]:
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode not in {0, _NO_TESTS}:
        sys.exit(f"tests: {' '.join(words[:4])} failed:\n{done.stdout[-5000:]}{done.stderr[-5000:]}")
    return done.stdout.splitlines()


def run_with_second_tries(planned: Sequence[Batch]) -> Outcome:
    """Run batches, then alone what failed in each; print what needed that, and what failed twice."""
    once, twice, is_complete = {}, {}, True
    for batch, first in [(batch, run(batch)) for batch in planned]:
        alone = batch._replace(name=f"{batch.name}, second try", paths=[*first.failed], workers=0)
        second = run(alone) if first.failed else first
        once, twice = once | first.failed, twice | second.failed
        is_complete &= first.is_complete and second.is_complete
    _print_longest()
    passed_later = {test: why for test, why in once.items() if test not in twice}
    for title, tests in (("passed only at the second try", passed_later), ("failed twice", twice)):
        for test, why in tests.items():
            print(f"tests: {title}: {test}: {why[:600]}")
    return Outcome(twice, is_complete)


def _print_longest() -> None:
    seconds = Counter[str]()
    for test, _, duration, _ in map(json.loads, RESULTS.read_bytes().splitlines()):
        seconds[test.partition("::")[0]] += duration
    print("tests: the longest files:", *(f"\n{took:8.0f} s  {file}" for file, took in seconds.most_common(5)))


def quick() -> Outcome:
    """Run the tests of ``make test``."""
    return run(Batch("the quick tier", [*files_with("smoke"), *QUICK_PATHS], [f"--tier={QUICK}"], CORES + 1))


def changed() -> Outcome:
    """Run the core tests, and those of each area that has changed since it last passed."""
    areas = changes.changed(changes.digests())
    print(f"tests: changed since  make test-all  last passed: {', '.join(areas) or 'no area'}", flush=True)
    others = [
        *(file for file in files_with(CORE, "smoke") if area_of(file) not in {None, *areas}),
        *(file for file in files_with(*NOT_QUICK) if is_below(file, *QUICK_PATHS)),
    ]
    paths = [*(AREAS[area] for area in areas), *others, *CORE_PATHS]
    return run_with_second_tries(batches(paths, [CORE, *areas]))


def everything(only: Sequence[str]) -> Outcome:
    """Run all tests except the proofs, or those of some areas, and record the areas that pass."""
    digests, areas = changes.digests(), only or [*AREAS]
    slow = [file for file in files_with(*NOT_QUICK) if is_below(file, *QUICK_PATHS)]
    paths = [*(AREAS[area] for area in areas), *(() if only else (*CORE_PATHS, *slow))]
    planned = batches(paths, [QUICK, CORE, *areas])
    # Next to clusters, unit tests get a tenth of a core and run into their timeouts, so they run alone.
    units = Batch("the unit tests", QUICK_PATHS, [f"--tier={QUICK}"], CORES + 1)
    outcome = run_with_second_tries(planned if only else [units, *planned])
    if outcome.is_complete and has_own_engines():  # otherwise many were skipped
        broken = {area_of(test.partition("::")[0]) for test in outcome.failed}
        changes.record({area: digests[area] for area in areas if area not in broken})
        print(f"tests: commit {changes.PASSED.relative_to(ROOT)}, so that CI skips the areas that passed")
    return outcome


def main(tier: str, *only: str) -> int:
    if unknown := [area for area in only if area not in AREAS]:
        sys.exit(f"tests: there is no area {', '.join(unknown)}; choose from {', '.join(AREAS)}")
    # Each worker would compile every test again, and sets keep their order so that a seed decides a run.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["PYTHONHASHSEED"] = "0"
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text("")
    outcome = everything(only) if tier == "all" else {"quick": quick, "changed": changed}[tier]()
    return int(bool(outcome.failed) or not outcome.is_complete)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
