"""A Python workload on a node, against the same program under Debian's Python."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.bench import cluster
from tests.bench.measure import Figure, Plan, compared, in_turn
from tests.integration.interpreters import use_open_python

_WHAT = "a Python workload, processor time"
_BAR = 1.1
_PROGRAM = str(Path(__file__).with_name("python_program.py"))
_PEER = "/usr/bin/python3"


def figures(plan: Plan) -> Iterator[Figure]:
    """Run both in turn; the program measures itself."""
    if not Path(_PEER).exists():
        yield Figure(_WHAT, None, "s", note=f"not measured: there is no {_PEER}")
        return
    rounds, world = str(plan.pick(60, 20, 1)), plan.world("interpreter")
    try:
        world.start_coordinator()
        use_open_python(world)
        world.device("python", token=cluster.token(world))
        world.wait_state("python", "ready")
        pairs = in_turn(
            plan,
            lambda: float(world.stratoswarm_ok("run", "--attach", "--python", _PROGRAM, "--", rounds)),
            lambda: float(_output(_PEER, _PROGRAM, rounds)),
        )
    finally:
        world.end()
    note = "dictionaries, JSON, regular expressions and calls (`tests/bench/python_program.py`)"
    yield compared(_WHAT, pairs, "s", f"Debian's {_output(_PEER, '-V')}", at_most=_BAR, note=note)


def _output(*words: str) -> str:
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()
