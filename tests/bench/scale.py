"""What one listing, one workload and one label cost the coordinator as the cluster grows."""

from __future__ import annotations

import itertools
import statistics
import time
from collections.abc import Callable, Iterator

from swarmlet.client.transport import Transport, part
from swarmlet.model.requests import LabelsRequest
from swarmlet.model.views import NodeList, NodeView, WorkloadView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster, processes
from tests.bench.crowd import Crowd
from tests.bench.measure import Figure, Plan, spread
from tests.integration.harness import World

_PAGE = 50
_AT_ONCE = 500
_JOIN_DEADLINE_S = 150.0
#: Heartbeats are rare here, so that next to nothing but what is measured runs.
_HEARTBEAT_MS = 30_000
_LEASE_MS = 120_000
#: What is done again and again, until it was done so often or for so long.
_MOST_TIMES = 7
_MOST_S = 6.0
_GLANCE_S = 0.2
#: The share of a glance that a coordinator with nothing to do may want a processor.
_QUIET = 0.1
_SETTLE_S = 60.0
#: The thread that answers heartbeats.
_NATIVE = "swarmlet-io"


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure in clusters of their own, each larger than the one before."""
    waiting = plan.pick(300, 50, 1)
    for size in (100, 1_000, 10_000)[: plan.pick(3, 1)]:
        count = processes.most_connections(plan.pick(size, size, 3))
        with cluster.gathered(plan, f"scale{size}", heartbeat_ms=_HEARTBEAT_MS, lease_ms=_LEASE_MS) as made:
            world, crowd = made
            crowd.join(crowd.make(count), at_once=_AT_ONCE, deadline_s=_JOIN_DEADLINE_S)
            if crowd.pending:
                raise RuntimeError(
                    f"{len(crowd.pending)} of {count} nodes are not in after {_JOIN_DEADLINE_S:g} s"
                )
            yield from _measure(Bench(world, crowd, plan.pick(_MOST_TIMES, _MOST_TIMES, 1)), waiting)


def _measure(bench: Bench, waiting: int) -> Iterator[Figure]:
    admin, numbers = bench.admin, itertools.count()
    nodes = len(bench.crowd.devices)

    def label() -> None:
        wishes = LabelsRequest(labels={"shelf": str(next(numbers))})
        admin.change(NodeView, "PATCH", f"/v1/nodes/{part(bench.crowd.devices[0].name)}/labels", wishes)

    yield bench.figure(
        f"listing the first {_PAGE} of {nodes} nodes",
        lambda: admin.get(NodeList, "/v1/nodes", limit=str(_PAGE)),
    )
    yield bench.figure(f"listing all of {nodes} nodes", lambda: admin.get(NodeList, "/v1/nodes"))
    yield bench.figure(f"placing one replica among {nodes} nodes", lambda: _submit(admin))
    for _ in range(waiting):
        _submit(admin, "zone==nowhere")
    bench.settle()
    yield bench.figure(f"labelling one of {nodes} nodes while {waiting} workloads fit nowhere", label)


def _submit(admin: Transport, *constraints: str) -> None:
    wishes = SubmitRequest(kind=Kind.PROCESS, command=("sleep", "600"), constraints=constraints)
    admin.change(WorkloadView, "POST", "/v1/workloads", wishes)


class Bench:
    """A gathered cluster, and what its coordinator uses."""

    def __init__(self, world: World, crowd: Crowd, most_times: int) -> None:
        self.crowd = crowd
        self._most_times = most_times
        self.admin = cluster.admin(world)
        self._pid = cluster.pid(world)
        self.settle()

    def used(self) -> float:
        """Return the coordinator's processor seconds without its native thread, which answers heartbeats."""
        return processes.cpu_seconds(self._pid) - processes.thread_seconds(self._pid, _NATIVE)

    def settle(self) -> None:
        """Wait until the coordinator has nothing to do."""
        until = time.perf_counter() + _SETTLE_S
        while time.perf_counter() < until:
            before = processes.wanted_seconds(self._pid, _NATIVE)
            self.crowd.hold(_GLANCE_S)
            if processes.wanted_seconds(self._pid, _NATIVE) - before < _QUIET * _GLANCE_S:
                return
        raise RuntimeError(f"the coordinator is still busy after {_SETTLE_S:g} s")

    def figure(self, what: str, act: Callable[[], object]) -> Figure:
        """Return what it costs the coordinator to do something, and all that follows from it."""
        times: list[float] = []
        waits: list[float] = []
        began = time.perf_counter()
        while len(times) < self._most_times and time.perf_counter() - began < _MOST_S:
            before, asked = self.used(), time.perf_counter()
            act()
            waits.append(time.perf_counter() - asked)
            self.settle()
            times.append(self.used() - before)
        return Figure(
            f"processor time of {what}",
            statistics.median(times) * 1000,
            "ms",
            note="of the coordinator without its native thread, until it had nothing more to do; median; "
            f"{spread(times, 'ms', 1000)}; answered after {statistics.median(waits) * 1000:.3g} ms; "
            "simulated nodes",
        )
