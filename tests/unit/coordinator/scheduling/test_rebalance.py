"""Work goes back to a node that came back where nobody misses it, and elsewhere when it is asked to."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.rebalance import STEADY_MS, Move, crowded_out, going_back, moving
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.workload import Resources, RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import CLUSTER, assignment, node, workload

LATER = 10 * STEADY_MS
ALWAYS = {"restart": RestartPolicy.ALWAYS, "replicas": 2}


def after_a_power_cut(**asked) -> ClusterState:
    """Both replicas run on ``b``; the first was on ``a``, which is back since long."""
    made = ClusterState(CLUSTER)
    rows = [
        assignment(replica=0, epoch=1, node_uid="uid-a", state=AssignmentState.LOST),
        assignment(replica=0, epoch=2, node_uid="uid-b"),
        assignment(replica=1, epoch=1, node_uid="uid-b"),
    ]
    made.load([node("a"), node("b")], [workload(**{**ALWAYS, **asked})], rows)
    return made


def test_a_service_returns_to_a_node_that_came_back_and_then_rests() -> None:
    made = after_a_power_cut()
    ((gone, target),) = going_back(made, LATER)
    assert (gone.node_uid, target) == ("uid-b", "uid-a")
    made.put_assignment(replace(gone, stop=True))
    assert list(going_back(made, LATER)) == []
    made.put_assignment(replace(gone, stop=True, state=AssignmentState.STOPPED))
    decided = plan(made, made.take_dirty_workloads(), PlanContext(now_ms=LATER), made.take_changed_nodes())
    assert [one.node_uid for one in decided.place] == ["uid-a"]
    apply(made, decided)
    for one in made.latest("w").values():
        made.put_assignment(replace(one, state=AssignmentState.RUNNING))
    assert list(going_back(made, 2 * LATER)) == []
    assert crowded_out(made, made.workloads["w"]) is None


@pytest.mark.parametrize(
    "change",
    [
        {"state": NodeState.DOWN},
        {"state_since_ms": LATER - STEADY_MS + 1},
        {"availability": Availability.CORDONED},
        {"labels": {"zone": "b"}},
        {"limits": {"cpu_cores": 0.1}},
    ],
)
def test_a_service_stays_while_the_node_cannot_have_it_or_may_go_again(change) -> None:
    made = after_a_power_cut(constraints=("zone!=b",), resources=Resources(cpu=0.5))
    assert len(list(going_back(made, LATER))) == 1
    made.put_node(replace(made.nodes["uid-a"], **change))
    assert list(going_back(made, LATER)) == []


def test_what_runs_to_its_end_moves_only_when_it_is_asked_to() -> None:
    made = after_a_power_cut(restart=RestartPolicy.NEVER)
    assert list(going_back(made, LATER)) == []
    moved = crowded_out(made, made.workloads["w"])
    assert moved is not None
    assert moved.record.node_uid == "uid-b"
    assert moving(made, [moved]) == ((moved.record.assignment_id,), ())


def test_single_replicas_on_one_node_move_to_an_idle_one_until_both_have_as_many() -> None:
    made = ClusterState(CLUSTER)
    works = [workload(name) for name in ("x", "y")]
    made.load([node("a"), node("b")], works, [assignment(one.workload_id, node_uid="uid-b") for one in works])
    assert crowded_out(made, works[0]) is not None
    made.put_assignment(assignment("x", node_uid="uid-b", state=AssignmentState.SUCCEEDED))
    assert crowded_out(made, works[1]) is None


def test_nothing_moves_while_a_replica_is_on_its_way() -> None:
    made = after_a_power_cut()
    made.put_assignment(assignment(replica=1, node_uid="uid-b", state=AssignmentState.PREPARING))
    assert crowded_out(made, made.workloads["w"]) is None
    assert list(going_back(made, LATER)) == []


def test_a_service_moves_by_a_new_copy_that_begins_first_and_nothing_else_of_it_moves_meanwhile() -> None:
    made = after_a_power_cut()
    row = made.workloads["w"]
    moved = crowded_out(made, row)
    assert moved is not None
    stop, (step,) = moving(made, [moved])
    assert stop == ()
    made.put_workload(replace(row, rollout=step.rollout))
    assert crowded_out(made, made.workloads["w"]) is None
    assert list(going_back(made, LATER)) == []

    def decide(now_ms: int) -> list[tuple[int, str]]:
        decided = plan(made, ["w"], PlanContext(now_ms=now_ms))
        apply(made, decided)
        return [(one.replica, one.node_uid) for one in decided.place]

    assert decide(LATER) == []  # the step that wants another copy
    assert decide(LATER) == [(2, "uid-a")]
    assert not made.latest("w")[moved.record.replica].stop
    made.put_assignment(replace(made.latest("w")[2], state=AssignmentState.RUNNING, state_since_ms=LATER))
    decide(LATER)
    assert not made.latest("w")[moved.record.replica].stop
    decide(2 * LATER)
    assert made.latest("w")[moved.record.replica].stop


def test_a_move_whose_new_copy_never_gets_well_ends_and_the_old_copy_stays() -> None:
    made = after_a_power_cut(update=UpdatePolicy(deadline_s=60))
    moved = crowded_out(made, made.workloads["w"])
    assert moved is not None
    _, (step,) = moving(made, [moved])
    made.put_workload(replace(made.workloads["w"], rollout=step.rollout))
    for _ in range(2):
        apply(made, plan(made, ["w"], PlanContext(now_ms=LATER)))
    copy = replace(made.latest("w")[2], created_ms=LATER)
    pulls = replace(copy, state=AssignmentState.PREPARING, reason="its image is being pulled")
    made.put_assignment(pulls)
    soon = plan(made, ["w"], PlanContext(now_ms=LATER + 59_000))
    assert (soon.steer, soon.wake_s) == ((), pytest.approx(1.05))
    apply(made, plan(made, ["w"], PlanContext(now_ms=LATER + 61_000)))
    row = made.workloads["w"]
    assert (row.numbers, row.changing, made.latest("w")[2].stop) == ((0, 1), False, True)
    assert not made.latest("w")[moved.record.replica].stop
    assert row.rollout.stuck == (
        "the new replica did not become healthy in 60 s; replica 2 on a: its image is being pulled"
    )
    assert list(going_back(made, 3 * LATER)) == []


def test_what_may_not_run_twice_is_stopped_before_it_moves() -> None:
    made = after_a_power_cut(update=UpdatePolicy(order=Order.STOP_FIRST))
    lost = made.latest("w")[0]
    assert moving(made, [Move(lost, "uid-a")]) == ((lost.assignment_id,), ())
