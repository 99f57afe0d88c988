"""From submitting a process workload to seeing it run, against Dask's submit to result, in turn."""

from __future__ import annotations

import contextlib
import itertools
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from swarmlet.client.transport import Transport, part
from swarmlet.model.views import Goal, WorkloadView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster, processes
from tests.bench.installations import dask_python
from tests.bench.measure import FLOOR, Figure, Plan, compared, in_turn, spread, synced

_WHAT = "submit to running, process workload, p50"
_BAR = 1.0
_PEER = "dask submit to result"
_DEADLINE_S = 15.0
#: Syncs that follow each other: of the workload, its assignment, the node's journal, and its report.
_SYNCS = 4


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure rounds of some calls each; the peer's environment is thrown away."""
    calls = plan.pick(7, 7, 1)

    def round_of(once: Callable[[], float]) -> Callable[[], float]:
        return lambda: statistics.median(once() for _ in range(calls)) * 1000

    note = (
        f"each run is the median of {calls}; ours is over the admin socket, recorded durably, a new "
        "sandboxed process each, seen as `stratoswarm run` sees it"
    )
    words = [sys.executable, "-m", "tests.bench.sandboxes", str(plan.directory / "starts")]
    with _swarmlet(plan) as submit, processes.dialogue(words) as sandboxes:
        floor = round_of(lambda: float(sandboxes("start")) + synced(plan.directory, _SYNCS))
        if plan.quick:
            for what, times in ((_WHAT, [round_of(submit)()]), (f"{FLOOR}{_WHAT}", [floor()])):
                yield Figure(what, times[0], "ms", note=f"{spread(times, 'ms')}; a quick run has no peer")
            return
        script = str(Path(__file__).with_name("dask_peer.py"))
        with processes.dialogue(
            [dask_python(plan.directory / "dask"), "-I", script], subprocess.DEVNULL
        ) as dask:
            peer = round_of(lambda: float(dask("")))
            pairs, floors = in_turn(plan, round_of(submit), peer), in_turn(plan, floor, peer)
    note += "; the peer's is a function call in a warm worker, with nothing on disk"
    yield compared(_WHAT, pairs, "ms", _PEER, at_most=_BAR, note=note)
    note = f"the start of one sandboxed process, and {_SYNCS} syncs: no request, scheduler or message"
    yield compared(f"{FLOOR}submit to running, sandbox and disk alone", floors, "ms", _PEER, note=note)


@contextlib.contextmanager
def _swarmlet(plan: Plan) -> Iterator[Callable[[], float]]:
    """Start a coordinator and an agent; yield what submits one workload and returns its seconds."""
    world, numbers = plan.world("submit"), itertools.count()
    try:
        world.start_coordinator()
        world.device("worker", token=cluster.token(world))
        world.wait_state("worker", "ready")
        admin = cluster.admin(world)
        yield lambda: _submit(admin, f"work-{next(numbers)}")
    finally:
        world.end()


def _submit(admin: Transport, name: str) -> float:
    """Submit one workload; return the seconds until it was seen to run. It has ended afterwards."""
    wishes = SubmitRequest(kind=Kind.PROCESS, name=name, command=("sleep", "600"), stop_grace_s=0)
    began = time.perf_counter()
    seen = admin.change(WorkloadView, "POST", "/v1/workloads", wishes)
    path = f"/v1/workloads/{part(seen.workload_id)}"
    while not seen.running:
        if time.perf_counter() - began > _DEADLINE_S:
            raise RuntimeError(f"{name} did not run: {seen.state} {seen.reason}")
        seen = admin.get(WorkloadView, path, wait=Goal.STARTED)
    took = time.perf_counter() - began
    admin.change(WorkloadView, "POST", f"{path}/stop")
    admin.get(WorkloadView, path, wait=Goal.ENDED)  # or its end would run during the next measurement
    return took
