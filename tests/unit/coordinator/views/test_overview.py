"""The cluster at a glance is counted while everybody else goes on."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.workload_status import state_of, workload_status
from swarmlet.coordinator.views.overview import FixedValues, overview
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.views import ClusterView
from tests.fakes.records import CLUSTER, assignment, node, workload

PLANNING: Any = SimpleNamespace(suspended=None)
CLOCK: Any = SimpleNamespace(wall_ms=lambda: 7)


def cluster(workloads: int) -> ClusterState:
    made = ClusterState(CLUSTER)
    states = (AssignmentState.RUNNING, AssignmentState.FAILED, AssignmentState.PREPARING)
    made.load(
        [node("a"), node("b", state=NodeState.DOWN), node("gone", state=NodeState.LEFT)],
        [workload(str(number), stopping=number % 4 == 3) for number in range(workloads)],
        [
            assignment(
                str(number), node_uid="uid-b" if number % 4 == 3 else "uid-a", state=states[number % 3]
            )
            for number in range(0, workloads, 2 if workloads < 5 else 1)
        ],
    )
    return made


def look(at: ClusterState) -> tuple[ClusterView, int]:
    """Return the view, and how many turns others had meanwhile."""

    async def run() -> tuple[ClusterView, int]:
        facts = FixedValues("/data", "SHA256:00", (), (), (), 0, 5000, 15_000)
        task, turns = asyncio.ensure_future(overview(facts, at, PLANNING, CLOCK, dict)), 0
        while not task.done():
            await asyncio.sleep(0)
            turns += 1
        return task.result(), turns

    return asyncio.run(run())


def test_nodes_and_workloads_are_counted_by_state() -> None:
    view, _ = look(cluster(4))
    assert view.nodes == {"ready": 1, "down": 1}
    assert view.workloads == {"running": 1, "starting": 2, "stopped": 1}


def test_others_have_their_turn_while_thousands_are_counted() -> None:
    view, turns = look(cluster(5000))
    assert sum(view.workloads.values()) == 5000
    assert turns > 20


def test_a_state_that_is_told_alone_is_the_one_that_is_told_with_its_reason() -> None:
    at = cluster(24)
    told: set[WorkloadState] = set()
    for one in at.workloads.values():
        of = at.latest(one.workload_id), at.nodes, at.of_workload(one.workload_id)
        assert state_of(one, *of) is workload_status(one, *of).state
        told.add(state_of(one, *of))
    assert len(told) > 3
