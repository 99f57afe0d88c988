"""Joining when everything is loaded already, against ``docker swarm join`` in the same run."""

from __future__ import annotations

import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

from swarmlet.hardware.engine import find_engine
from tests.bench import cluster
from tests.bench.crowd import Crowd
from tests.bench.docker_swarm import UnavailableError, join_times
from tests.bench.measure import FLOOR, Figure, Plan, spread, synced

_BAR = 0.25
_PEER = "docker swarm join"
#: Syncs that a join waits for on the device.
_SYNCS = 7


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both; the peer's engines have their part of the run for themselves."""
    ours = _ours(plan, plan.pick(15, 7, 1))
    middle = statistics.median(ours)
    figure = Figure(
        "join on a warm process",
        middle * 1000,
        "ms",
        _PEER,
        bar=f"{_BAR:g}x",
        note=f"medians; ours: {spread(ours, 'ms', 1000)}, the whole agent from its start to accepting "
        "work: profile, ports, join, identity synced to disk, second connection, first desired state",
    )
    floor = _floor(plan, len(ours))
    try:
        theirs = [] if plan.trial else join_times(plan.directory / "docker", plan.pick(9, 2))
    except UnavailableError as why:
        figure.note += f"; the peer could not be run: {why}"
        theirs = []
    if theirs:
        for one in (figure, floor):
            one.peer, one.peer_value = _PEER, statistics.median(theirs) * 1000
            one.ratio = one.value / one.peer_value
        figure.met = figure.ratio <= _BAR
        figure.note += (
            f"; the peer: {spread(theirs, 'ms', 1000)}, the engine's own answer to POST /swarm/join"
        )
    yield from (figure, floor)


def _floor(plan: Plan, runs: int) -> Figure:
    """Measure what the agent waits for in a join, one after the other."""
    with cluster.gathered(plan, "waits") as (_, crowd):
        parts = {
            "the container engine's answer about its version": _engine,
            f"{_SYNCS} syncs": lambda: synced(plan.directory, _SYNCS),
            "two TLS connections with the coordinator's answers and commits": lambda: _protocol(crowd),
        }
        times = {name: statistics.median(part() for _ in range(runs)) * 1000 for name, part in parts.items()}
    note = "; ".join(f"{name} {milliseconds:.1f} ms" for name, milliseconds in times.items())
    return Figure(f"{FLOOR}a warm join, what the agent waits for", sum(times.values()), "ms", note=note)


def _engine() -> float:
    began = time.perf_counter()
    find_engine()
    return time.perf_counter() - began


def _protocol(crowd: Crowd) -> float:
    (device,) = crowd.make(1)
    crowd.join([device], at_once=1, deadline_s=30)
    return device.ready_at - device.began


def _ours(plan: Plan, runs: int) -> list[float]:
    """Have one process join many devices; the first one loads the modules and does not count."""
    world = plan.world("warm")
    try:
        world.start_coordinator()
        tokens = "".join(f"{cluster.token(world)}\n" for _ in range(runs + 1))
        done = subprocess.run(
            [sys.executable, "-m", "tests.bench.warm_agent", str(world.directory / "devices")],
            input=tokens,
            capture_output=True,
            text=True,
            timeout=120,
            check=True,
        )
    finally:
        world.end()
    return [float(line) for line in done.stdout.split()][1:]
