"""A sidecar has a replica beside each replica of its main workload, and no other."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.applications import lay_out
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.sidecars import follows_update
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.errors import SwarmletError
from swarmlet.model.requests import DeployRequest
from swarmlet.model.rollout import Phase, Rollout
from swarmlet.model.spec import Condition, Together, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import key_of
from tests.fakes.judging import apply
from tests.fakes.records import AGENT, assignment
from tests.unit.coordinator.scheduling.test_colocation import cluster, host, service

WEB = service("web", replicas=2)
SIDE = service("side", replicas=2, together=Together(("side",), sidecar_of="web"))


def running(*workloads) -> ClusterState:
    records = [assignment(row.workload_id, number) for row in workloads for number in row.numbers]
    return cluster([host("n")], workloads, records)


def settle(made: ClusterState, changed: str = "web") -> dict[str, list[int]]:
    """Plan after a change of one workload until nothing changes; return the replicas that go on."""
    while not (decided := plan(made, [changed], PlanContext(1000))).empty:
        apply(made, decided)
    return {
        name: sorted(number for number, one in made.latest(name).items() if is_live(one) and not one.stop)
        for name in made.workloads
    }


def test_a_sidecar_gets_the_numbers_of_its_main_workload() -> None:
    made = running(WEB, SIDE)
    made.put_workload(replace(WEB, rollout=Rollout(count=3, numbers="1-3")))
    assert settle(made) == {"web": [1, 2, 3], "side": [1, 2, 3]}
    assert made.workloads["side"].wanted == 3


def test_a_replica_of_a_sidecar_ends_with_its_main_replica_and_starts_after_it() -> None:
    made = running(WEB, SIDE)
    made.put_assignment(assignment("web", 1, stop=True))
    assert settle(made) == {"web": [0], "side": [0]}
    made.put_assignment(assignment("side", 1, stop=True, state=AssignmentState.STOPPED))
    assert settle(made, "side") == {"web": [0], "side": [0]}
    assert not made.workloads["side"].pending_reason
    made.put_assignment(assignment("web", 1, stop=True, state=AssignmentState.STOPPED))
    assert settle(made) == {"web": [0, 1], "side": [0, 1]}


def test_an_update_waits_for_the_sidecars_and_fails_with_the_name_of_one() -> None:
    made = running(replace(WEB, rollout=Rollout(phase=Phase.ROLLING)), SIDE)
    made.put_assignment(assignment("side", 1, state=AssignmentState.PREPARING))
    assert not plan(made, ["side"], PlanContext(60_000)).steer
    (late,) = plan(made, ["side"], PlanContext(10**9)).steer
    assert late.rollout.reason.endswith("replica 1 on n: its sidecar side is not healthy")
    made.put_assignment(assignment("side", 1, state_since_ms=59_000))
    assert not plan(made, ["side"], PlanContext(60_000)).steer
    assert plan(made, ["side"], PlanContext(90_000)).steer[0].rollout.phase is Phase.SETTLED


def test_a_sidecar_starts_beside_a_new_copy_while_other_replicas_are_old() -> None:
    side = replace(SIDE.spec.together, after={"web": Condition.STARTED})
    made = running(WEB, replace(SIDE, spec=replace(SIDE.spec, together=side)))
    made.put_workload(replace(WEB, version=2, rollout=Rollout(phase=Phase.ROLLING, newest=2, good=1)))
    made.put_assignment(assignment("web", 0, version=2, state_since_ms=1000))
    made.put_assignment(assignment("side", 0, stop=True, state=AssignmentState.STOPPED))
    assert settle(made) == {"web": [0, 1], "side": [0, 1]}


@pytest.mark.parametrize(("deployed_ms", "waits"), [(100, True), (900, False)])
def test_an_update_that_paused_beside_its_old_copies_leaves_them_their_sidecars(deployed_ms, waits) -> None:
    paused = replace(WEB, rollout=Rollout(phase=Phase.PAUSED, count=2, numbers="0-2", since_ms=500))
    side = replace(SIDE, rollout=Rollout(count=2, numbers="0-2"))
    made = running(paused, side)
    rolling = replace(side.rollout, phase=Phase.ROLLING, newest=2, good=1, deployed_ms=deployed_ms)
    made.put_workload(replace(side, version=2, rollout=rolling))
    assert follows_update(made, made.workloads["side"]) is waits


def test_a_pod_waits_as_a_whole_for_an_outdated_agent() -> None:
    made = cluster([host("n")], [WEB, SIDE])
    made.put_agent("uid-n", AGENT._replace(update_step="update it"))
    assert settle(made) == {"web": [], "side": []}
    assert "update it" in made.workloads["web"].pending_reason
    assert "this sidecar is waiting for its main workload web" in made.workloads["side"].pending_reason


def test_a_deployed_sidecar_has_as_many_replicas_as_its_main_workload() -> None:
    specs = lay_out(
        cluster(), DeployRequest(app="shop", workloads=()), [replace(WEB.spec, replicas=5), SIDE.spec]
    ).specs
    assert [spec.replicas for spec in specs] == [5, 5]
    with pytest.raises(SwarmletError, match="no such main workload"):
        lay_out(cluster(), DeployRequest(app="shop", workloads=()), [SIDE.spec])


def test_a_shared_volume_is_that_of_the_same_replica_only_on_request() -> None:
    shared = Volume("logs", "/logs", of="web")
    assert key_of(SIDE.spec, 2, shared) == ("web", 0, "logs")
    assert key_of(SIDE.spec, 2, replace(shared, per_replica=True)) == ("web", 2, "logs")
