"""A node that is hot or has too little power gets less work, and loses some when that lasts."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.overload_relief import OverloadRelief, relief
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.rebalance import STRANDED_MS, crowded_out, moving, stranded
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.agent_facts import UNISOLATED, Agent
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.health import Health
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Resources, RestartPolicy
from tests.fakes.records import AGENT, CLUSTER, assignment, node, workload
from tests.unit.coordinator.scheduling.test_schedules import GONE

SERVICE = {"restart": RestartPolicy.ALWAYS}


def cluster(*works, on="uid-a") -> ClusterState:
    made = ClusterState(CLUSTER)
    made.load([node("a"), node("b")], works, [assignment(one.workload_id, node_uid=on) for one in works])
    for uid in made.nodes:
        made.put_agent(uid, AGENT)
    return made


def ails(made: ClusterState, uid: str, *words: str) -> None:
    made.put_health(uid, Health.DEGRADED)
    made.put_ailments(uid, words)


def test_only_a_strain_that_lasts_moves_work_and_one_service_at_a_time() -> None:
    overload_relief, hot = OverloadRelief(), {"a": ("hot",), "b": ("metered",), "c": ("disk-nearly-full",)}
    assert overload_relief.due(hot, 0) == overload_relief.due(hot, 599) == ()
    assert overload_relief.due({"a": ()}, 600) == ()  # it cooled for a moment
    assert overload_relief.due(hot, 601) == overload_relief.due(hot, 1200) == ()
    assert overload_relief.due(hot, 1201) == ("a",)
    assert overload_relief.due(hot, 1202) == ()
    empty = {"a": ("hot", "battery-low")}
    assert overload_relief.due(empty, 1210) == ()
    assert overload_relief.due(empty, 1270) == ("a",)


def test_the_heaviest_service_leaves_first_and_begins_elsewhere_before_it_ends() -> None:
    small, large = (
        workload(name, resources=Resources(cpu=cpu), **SERVICE) for name, cpu in (("s", 0.1), ("l", 1))
    )
    once = workload("once", resources=Resources(cpu=2))
    made = cluster(small, large, once)
    ails(made, "uid-a", "hot")
    move = relief(made, "uid-a")
    assert move is not None
    assert (move.record.workload_id, move.node_uid) == ("l", "uid-b")
    stop, (steer,) = moving(made, [move])
    assert (stop, steer.rollout.leaving) == ((), (0,))


@pytest.mark.parametrize("word", ["hot", "low-voltage", "battery-low", "metered"])
def test_nothing_moves_by_itself_to_a_node_that_is_strained_or_metered(word: str) -> None:
    service = workload("w", **SERVICE)
    made = cluster(service, workload("x", **SERVICE), workload("y", **SERVICE))
    assert crowded_out(made, service) is not None
    ails(made, "uid-b", word)
    assert crowded_out(made, service) is None
    assert relief(made, "uid-a") is None


def test_new_work_goes_elsewhere_and_a_batch_gives_a_strained_node_fewer_tasks() -> None:
    batch = workload("w", mode=Mode.BATCH, replicas=40)
    made = cluster()
    made.put_workload(batch)
    before = [one.node_uid for one in plan(made, ["w"], GONE).place]
    ails(made, "uid-a", "hot")
    after = [one.node_uid for one in plan(made, ["w"], GONE).place]
    assert before.count("uid-a") == before.count("uid-b") == after.count("uid-b") > after.count("uid-a") > 0
    made.put_workload(workload("one"))
    (placed,) = plan(made, ["one"], GONE).place
    assert placed.node_uid == "uid-b"


@pytest.mark.parametrize(("code", "moves"), [("SWL-301", True), ("SWL-503", True), ("SWL-502", False)])
def test_a_replica_leaves_a_node_that_cannot_start_it_for_a_sound_one(code: str, *, moves: bool) -> None:
    stuck = replace(
        assignment("w", node_uid="uid-a"),
        state=AssignmentState.PREPARING,
        reason="no",
        cause=Cause(CauseKind.ERROR, code),
    )
    made = ClusterState(CLUSTER)
    made.load([node("a"), node("b")], [workload("w", **SERVICE)], [stuck])
    ails(made, "uid-a", "cannot-start")
    later_ms = stuck.state_since_ms + STRANDED_MS
    assert not list(stranded(made, later_ms - 1))
    assert moving(made, stranded(made, later_ms)) == ((stuck.assignment_id,) if moves else (), ())
    ails(made, "uid-b", "cannot-start")
    assert not list(stranded(made, later_ms))


def test_a_process_prefers_a_node_that_isolates_it_and_moves_there_when_it_is_refused() -> None:
    stuck = replace(
        assignment("w", node_uid="uid-a"),
        state=AssignmentState.PREPARING,
        reason="no",
        cause=Cause(CauseKind.ERROR, "SWL-630"),
    )
    made = ClusterState(CLUSTER)
    made.load([node("a"), node("b")], [workload("w", **SERVICE)], [stuck])
    made.put_agent("uid-a", Agent(frozenset({UNISOLATED})))
    assert moving(made, stranded(made, stuck.state_since_ms + STRANDED_MS)) == ((stuck.assignment_id,), ())
    made.put_workload(workload("two", replicas=2))
    assert plan(made, ["two"], GONE).place[0].node_uid == "uid-b"
