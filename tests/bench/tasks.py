"""Many short tasks over two agents, against Dask with two workers: each task is a new process."""

from __future__ import annotations

import contextlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.bench import cluster, processes
from tests.bench.installations import dask_python
from tests.bench.measure import FLOOR, Figure, Plan, compared, is_settled, spread
from tests.integration.harness import World

_AGENTS = 2
_BAR = 0.9
_PEER = "Dask, a subprocess each"


class _Round(NamedTuple):
    """Some tasks: the seconds until all had ended, and the processor seconds of those who ran them."""

    tasks: int
    seconds: float
    cpu: float

    @property
    def rate(self) -> float:
        return self.tasks / self.seconds

    @property
    def cpu_ms(self) -> float:
        return self.cpu / self.tasks * 1000


_Run = Callable[[int], _Round]


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both in turn; the peer's environment is thrown away."""
    count, rounds = plan.pick(500, 50, 2), plan.pick(9, 1)
    with contextlib.ExitStack() as stack:
        peer, why = None, "the peer was not run in a quick run"
        if not plan.quick:
            try:
                peer = stack.enter_context(_dask(plan.directory / "dask"))
            except (OSError, subprocess.SubprocessError) as failure:
                why = f"Dask could not be installed or run: {str(failure)[:200]}"
        run = stack.enter_context(_swarmlet(plan))
        alone = stack.enter_context(_sandboxes(plan.directory / "sandboxes"))
        turns = [(run(count), peer(count) if peer else None, alone(count)) for _ in range(rounds)]
    ours = [one for one, _, _ in turns]
    theirs = [one for _, one, _ in turns if one is not None]
    yield _rate(ours, theirs, why)
    yield _cost(ours, theirs)
    if theirs:
        pairs = [(rate, other.rate) for _, other, rate in turns]
        note = (
            f"{_AGENTS} processes start, await and clean up the same tasks: no command, coordinator or record"
        )
        yield compared(f"{FLOOR}short tasks, their sandboxes alone", pairs, "tasks/s", _PEER, note=note)


def _rate(ours: list[_Round], theirs: list[_Round], why: str) -> Figure:
    middle = statistics.median(one.rate for one in ours)
    figure = Figure(
        f"{ours[0].tasks} short tasks over {_AGENTS} agents",
        middle,
        "tasks/s",
        bar=f"{_BAR:g}x",
        note=f"medians; ours: {spread([one.rate for one in ours], 'tasks/s')}, the whole of `stratoswarm "
        f"run --count {ours[0].tasks} --wait -- true`, each in a sandbox of its own and recorded durably",
    )
    if not theirs:
        figure.note += f"; {why}"
        return figure
    figure.peer, figure.peer_value = _PEER, statistics.median(one.rate for one in theirs)
    ratios = [one.rate / other.rate for one, other in zip(ours, theirs, strict=True)]
    figure.ratio = statistics.median(ratios)
    figure.ratio_range = None if is_settled(ratios) else (min(ratios), max(ratios))
    figure.met = figure.ratio >= _BAR
    figure.note += (
        f"; the peer: {spread([one.rate for one in theirs], 'tasks/s')}, {_AGENTS} warm workers that call "
        "subprocess.run, measured in turn"
    )
    return figure


def _cost(ours: list[_Round], theirs: list[_Round]) -> Figure:
    figure = Figure(
        "a short task, processor time of the agents",
        statistics.median(one.cpu_ms for one in ours),
        "ms",
        note="the same runs; an agent, or a worker, and all that it started",
    )
    if theirs:
        figure.peer, figure.peer_value = _PEER, statistics.median(one.cpu_ms for one in theirs)
        figure.ratio = statistics.median(
            one.cpu_ms / other.cpu_ms for one, other in zip(ours, theirs, strict=True)
        )
    return figure


@contextlib.contextmanager
def _swarmlet(plan: Plan) -> Iterator[_Run]:
    """Start a coordinator and agents that have run something already."""
    world = plan.world("tasks")
    try:
        world.start_coordinator()
        token = cluster.token(world, uses=_AGENTS)
        agents = [world.device(f"worker-{number}", token=token) for number in range(_AGENTS)]
        for number in range(_AGENTS):
            world.wait_state(f"worker-{number}", "ready")

        def used() -> float:
            return sum(processes.family_cpu_seconds(agent.process.pid) for agent in agents)

        def run(count: int) -> _Round:
            before = used()
            return _Round(count, _batch(world, count), used() - before)

        run(_AGENTS * 4)
        yield run
    finally:
        world.end()


def _batch(world: World, count: int) -> float:
    """Run so many tasks by the command; return the seconds until it has ended."""
    began = time.perf_counter()
    world.stratoswarm_ok("run", "--count", str(count), "--wait", "--", "true")
    return time.perf_counter() - began


@contextlib.contextmanager
def _sandboxes(directory: Path) -> Iterator[Callable[[int], float]]:
    """Start ``sandboxes.py`` in place of each agent; yield what runs tasks there and returns their rate."""
    with contextlib.ExitStack() as stack:
        words = [sys.executable, "-m", "tests.bench.sandboxes"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        started = [
            stack.enter_context(subprocess.Popen([*words, f"{directory}-{number}"], **pipes))
            for number in range(_AGENTS)
        ]

        def run(count: int) -> float:
            began = time.perf_counter()
            for process in started:
                print(count // _AGENTS, file=process.stdin, flush=True)
            assert all(process.stdout.readline() for process in started)
            return count / (time.perf_counter() - began)

        run(_AGENTS * 4)
        yield run


@contextlib.contextmanager
def _dask(directory: Path) -> Iterator[_Run]:
    """Install Dask beside everything else, unless it is there, and run its workers."""
    words = [dask_python(directory), "-I", str(Path(__file__).with_name("dask_tasks.py")), str(_AGENTS)]
    with processes.dialogue(words, subprocess.DEVNULL) as ask:
        yield lambda count: _Round(count, *map(float, ask(count).split()))
