"""What a fleet of four services costs its coordinator: a rollout, a status, and the event of one device."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.state.history import HOUR
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.fleets import FleetSettings, FleetUpdate, FleetView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WorkloadList
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest
from tests.bench import cluster, processes
from tests.bench.measure import Figure, Plan
from tests.bench.scale import Bench
from tests.bench.working_crowd import WorkingCrowd

_SERVICES = ("collector", "queue", "screen", "sync")
_FEW, _MANY, _MOST = 10, 1_000, 10_000
#: Heartbeats confirm a device, and are rare enough here to cost next to nothing.
_HEARTBEAT_MS, _LEASE_MS = 2_000, 120_000
_EVENTS = 100
#: A rollout to 10,000 devices takes the coordinator about five minutes of processor time.
_DEADLINE_S = 800.0


class _Costs(NamedTuple):
    """Milliseconds of the coordinator's processor time, the rounds of a rollout, and megabytes."""

    event: float
    apps: float
    status: float
    rollout: float
    rounds: int
    growth: float


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure a small fleet, a large one, and in a full run one of ten times that size."""
    few = _measure(plan, plan.pick(_FEW, _FEW, 2))
    for size in (_MANY, _MOST)[: plan.pick(2, 1)]:
        count = processes.most_connections(plan.pick(size, size, 3))
        costs = _measure(plan, count)
        rows = (
            (
                "one device's event",
                costs.event,
                "ms",
                2 * few.event,
                f"{few.event:.2f} ms among {_FEW} devices",
            ),
            ("apps", costs.apps, "ms", 300, ""),
            ("update status", costs.status, "ms", 300, ""),
            ("a rollout, for each device", costs.rollout, "ms", 40, "of a new image for each service"),
            ("rounds of judging in that rollout", costs.rounds, "", 15, "the images are present"),
            (
                "growth of the coordinator's memory",
                costs.growth,
                "MB",
                60,
                "from the nodes alone to two rollouts",
            ),
        )
        for what, value, unit, most, note in rows:
            timed = "processor time of the coordinator without its native thread" * (unit == "ms")
            yield Figure(
                f"a fleet of {count:,} devices: {what}",
                value,
                unit,
                bar=f"{most:.3g} {unit}".strip() if size == _MANY else "",
                met=value <= most if size == _MANY else None,
                note="; ".join(filter(None, (note, timed, "simulated devices of four services"))),
            )


def _measure(plan: Plan, count: int) -> _Costs:
    gathering = cluster.gathered(plan, f"fleet{count}", heartbeat_ms=_HEARTBEAT_MS, lease_ms=_LEASE_MS)
    with gathering as (world, _):
        token, profile = cluster.token(world, uses=count, allow=("docker",)), cluster.profile()
        devices = WorkingCrowd(f"127.0.0.1:{world.port}", token, replace(profile, container_engine="docker"))
        with contextlib.closing(devices) as crowd:
            crowd.join(crowd.make(count), at_once=500, deadline_s=_DEADLINE_S)
            bench, pid = Bench(world, crowd, plan.pick(7, 7, 1)), cluster.pid(world)
            crowd.hold(plan.pick(HOUR[0] + 2, HOUR[0] + 2, 0))  # each node gets its graphs, fleet or not
            before = processes.resident(pid)
            roll_out(bench, "1", 0)
            rollout_s, rounds = roll_out(bench, "2", plan.pick(10, 10, 0) * (count > _FEW))
            growth = (processes.resident(pid) - before) / processes.MB
            events = plan.pick(_EVENTS, _EVENTS, 2)
            return _Costs(
                _time(bench, partial(_flap, crowd, events)) / events,
                _time(bench, lambda: bench.admin.get(WorkloadList, "/v1/workloads", all="true")),
                _time(
                    bench,
                    lambda: bench.admin.get(FleetView, "/v1/fleets/kiosk", state="all", limit=str(count)),
                ),
                rollout_s * 1000 / count,
                rounds,
                growth,
            )


def _time(bench: Bench, act) -> float:
    return bench.figure("", act).value or 0


def _flap(crowd: WorkingCrowd, times: int) -> None:
    """Let one service of one device fail its health check and pass it again, one event at a time."""
    device = crowd.devices[0]
    replica = next(iter(crowd.running[device].values()))
    for number in range(times):
        crowd.report(device, AssignmentState.RUNNING if number % 2 else AssignmentState.PREPARING, replica)
        crowd.hold(0.005)


def roll_out(bench: Bench, tag: str, healthy_s: float) -> tuple[float, int]:
    """Deploy new images; return the coordinator's seconds until all devices run them, and the rounds."""
    crowd, before, count = bench.crowd, bench.used(), len(bench.crowd.devices)
    workloads = tuple(
        SubmitRequest(name=one, kind=Kind.CONTAINER, image=f"{one}:{tag}", mode=Mode.SERVICE)
        for one in _SERVICES
    )
    settings = FleetSettings(update=FleetUpdate(healthy_for_s=healthy_s))
    request = DeployRequest(app="kiosk", workloads=workloads, fleet=settings)
    crowd.switched.clear()
    bench.admin.change(DeploymentView, "POST", "/v1/deployments", request)
    until = time.perf_counter() + _DEADLINE_S
    while (view := bench.admin.get(FleetView, "/v1/fleets/kiosk", limit="3")).is_busy:
        if time.perf_counter() > until:
            break
        crowd.hold(0.5)
    if view.updated != count:
        raise RuntimeError(f"the rollout has not ended: {view}")
    bench.settle()
    return bench.used() - before, _count_rounds(crowd.switched)


def _count_rounds(switched: list[tuple[float, float]]) -> int:
    """Return the longest chain of switches of which each began after the verdict on the one before."""
    rounds, ended = 0, -math.inf
    for began, confirmed in sorted(switched, key=lambda one: one[1]):
        if began >= ended:
            rounds, ended = rounds + 1, confirmed
    return rounds
