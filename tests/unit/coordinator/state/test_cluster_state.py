from __future__ import annotations

import random

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import Usage
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.health import Health
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Resources
from tests.fakes.records import CLUSTER, assignment, node, workload


def test_usage_follows_assignments_as_they_come_and_end(seed: int) -> None:
    dice = random.Random(seed)
    made = ClusterState(CLUSTER)
    made.put_workload(workload(resources=Resources(cpu=0.1, memory_mb=10)))
    rows = {}
    for step in range(300):
        replica = dice.randrange(20)
        state = dice.choice(list(AssignmentState))
        where = f"uid-{dice.choice('ab')}"
        row = assignment(replica=replica, node_uid=where, state=state, sequence=step)
        before = rows.get(replica)
        if before is not None:
            row = replace(row, node_uid=before.node_uid)
        rows[replica] = row
        made.put_assignment(row)
        for uid in ("uid-a", "uid-b"):
            live = [one for one in rows.values() if one.node_uid == uid and is_live(one)]
            assert made.usage(uid).replicas == len(live)
            assert abs(made.usage(uid).memory_mb - 10 * len(live)) < 1e-6
            assert {one.replica for one in made.live_on(uid)} == {one.replica for one in live}


def test_an_empty_node_uses_exactly_nothing() -> None:
    made = ClusterState(CLUSTER)
    made.put_workload(workload(resources=Resources(cpu=0.1)))
    for replica in range(3):
        made.put_assignment(assignment(replica=replica))
    for replica in range(3):
        made.put_assignment(assignment(replica=replica, state=AssignmentState.FAILED))
    assert made.usage("uid-n") == Usage()


def test_only_what_changed_deserves_a_look() -> None:
    made = ClusterState(CLUSTER)
    made.load(
        [node("n"), node("m")],
        [workload("w"), workload("v"), workload("waits", pending="no node fits")],
        [assignment("w"), assignment("v", node_uid="uid-m")],
    )
    assert made.take_dirty_workloads() == {"w", "v", "waits"}
    assert made.take_dirty_workloads() == frozenset()
    made.put_node(node("n"))
    assert made.take_dirty_workloads() == frozenset()
    made.put_node(node("n", serial="02"))
    assert made.take_dirty_workloads() == frozenset()
    made.put_node(node("n", state=NodeState.DOWN))
    assert made.take_dirty_workloads() == {"w"}
    made.put_assignment(assignment("v", node_uid="uid-m", state=AssignmentState.SUCCEEDED))
    assert made.take_dirty_workloads() == frozenset()
    made.put_assignment(assignment("w", state=AssignmentState.STOPPED))
    assert made.take_dirty_workloads() == {"w"}


def test_a_node_that_changed_may_take_what_waits() -> None:
    made = ClusterState(CLUSTER)
    made.load([node("n"), node("m")], [workload()], [assignment()])
    assert made.take_changed_nodes() == {"uid-n", "uid-m"}
    made.put_node(node("n"))
    made.put_assignment(assignment("w", replica=1))
    assert made.take_changed_nodes() == frozenset()
    made.put_node(node("n", labels={"zone": "a"}))
    assert made.take_changed_nodes() == {"uid-n"}
    made.put_assignment(assignment("w", state=AssignmentState.SUCCEEDED))
    assert made.take_changed_nodes() == {"uid-n"}
    made.put_health("uid-m", Health.DEGRADED)
    assert made.take_changed_nodes() == {"uid-m"}
    made.put_health("uid-m", Health.DEGRADED)
    assert made.take_changed_nodes() == frozenset()


def test_a_workload_waits_while_its_row_says_why() -> None:
    made = ClusterState(CLUSTER)
    made.put_workload(workload(pending="no node fits"))
    assert list(made.waiting) == ["w"]
    assert made.take_dirty_workloads() == {"w"}
    made.put_workload(workload())
    assert list(made.waiting) == []
    assert made.take_dirty_workloads() == frozenset()
    made.put_workload(workload(stopping=True))
    assert made.take_dirty_workloads() == {"w"}


def test_the_newest_epoch_speaks_for_a_replica() -> None:
    made = ClusterState(CLUSTER)
    for epoch in (2, 3, 1):
        made.put_assignment(assignment(epoch=epoch))
    assert made.latest("w")[0].epoch == 3
    assert [one.epoch for one in made.of_workload("w")] == [3, 2, 1]


def test_after_a_start_the_newest_ends_of_a_node_are_kept() -> None:
    rows = [
        assignment(f"{(number * 7919) % 1000:03}", state=AssignmentState.FAILED, state_since_ms=number)
        for number in range(200)
    ]
    made = ClusterState(CLUSTER)
    made.load([node()], [], sorted(rows, key=lambda row: row.assignment_id))
    kept = sorted(row.state_since_ms for row in made.ended_on("uid-n"))
    assert kept == list(range(200 - len(kept), 200))
