"""Nodes get short tasks ahead, if their agents let them take turns."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.scheduling.candidates import MOST_AHEAD, tasks_ahead
from swarmlet.coordinator.scheduling.planner import explain, plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Resources
from tests.fakes.judging import apply
from tests.fakes.records import AGENT, CLUSTER, assignment, node, workload

NOW = PlanContext(now_ms=100_000)


def after_three_tasks(*, took_ms: int = 10, ago_ms: int = 10, **spec: Any) -> ClusterState:
    made = ClusterState(CLUSTER)
    made.load([node()], [workload(mode=Mode.BATCH, replicas=200, **spec)], [])
    made.put_agent("uid-n", AGENT)
    for number in range(3):
        record = assignment(replica=number, created_ms=NOW.now_ms - ago_ms - took_ms)
        made.put_assignment(record)
        made.put_assignment(
            replace(record, state=AssignmentState.SUCCEEDED, state_since_ms=NOW.now_ms - ago_ms)
        )
    return made


def placed(made: ClusterState) -> int:
    decided = plan(made, ["w"], NOW)
    apply(made, decided)
    return len(decided.place)


def test_a_node_gets_as_many_tasks_ahead_as_it_has_just_finished_and_is_told_how_many_may_run() -> None:
    at_once, made = placed(after_three_tasks(ago_ms=5000)), after_three_tasks()
    assert placed(made) == at_once + 3
    sent = wanted(made, "uid-n", NOW.now_ms).assignments.values()
    assert {one.at_once for one in sent if not one.stop} == {at_once}


@pytest.mark.parametrize("given", [{"took_ms": 5000}, {"resources": Resources(memory_mb=1)}], ids=str)
def test_long_tasks_and_those_with_needs_are_not_sent_ahead(given) -> None:
    assert placed(after_three_tasks(**given)) == placed(after_three_tasks(ago_ms=5000))


def test_parallel_also_counts_the_tasks_that_wait_on_a_node() -> None:
    assert placed(after_three_tasks(parallel=2)) == 2


def test_the_tasks_ahead_have_a_limit() -> None:
    assert tasks_ahead([assignment()] * 500, 0) == MOST_AHEAD


def test_each_waiting_task_is_explained_though_the_scheduler_looks_at_one() -> None:
    made = after_three_tasks()
    first = 3 + placed(made)
    reason, views = explain(made, made.workloads["w"], NOW)
    assert [view.replica for view in views] == list(range(first, 200))
    assert reason.startswith(f"{200 - first} of 200 replicas are waiting")
    assert len(plan(made, ["w"], NOW, explains=False).placements["w"]) == 1
