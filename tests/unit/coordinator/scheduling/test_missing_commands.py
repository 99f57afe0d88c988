"""A service whose node lacks its command tries a few other nodes, and fails only after them."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.missing_commands import MOST_NODES
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.workload import RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import CLUSTER, node, workload

MISSING = "SWL-501: the command python3 does not exist on this node"


def tried(nodes: int, having: str = "", **fields: Any) -> tuple[list[str], WorkloadState]:
    """Return the nodes that a workload tries, and its state then; only ``having`` has its command."""
    cluster, uids = ClusterState(CLUSTER), list[str]()
    row = workload(**{"restart": RestartPolicy.ALWAYS, "command": ("python3",), **fields})
    cluster.load([node(f"n{number}") for number in range(nodes)], [row], [])
    while dirty := cluster.take_dirty_workloads():
        assert current_status(cluster, row).state is not WorkloadState.FAILED
        decided = plan(cluster, dirty, PlanContext(now_ms=1000))
        apply(cluster, decided)
        cluster.replicas("w").seeking -= decided.sought.get("w", frozenset())
        cluster.take_dirty_workloads()
        for place in decided.place:
            uids.append(place.node_uid)
            record = replace(cluster.assignments[place.assignment_id], state=AssignmentState.RUNNING)
            failed = replace(
                record, state=AssignmentState.FAILED, reason=MISSING, cause=Cause(CauseKind.ERROR, "SWL-501")
            )
            cluster.put_assignment(record if place.node_uid == having else failed)
    return uids, current_status(cluster, row).state


def test_a_service_goes_on_to_the_node_that_has_its_command() -> None:
    assert tried(4, "uid-n2") == (["uid-n0", "uid-n1", "uid-n2"], WorkloadState.RUNNING)


@pytest.mark.parametrize("nodes", [1, 2, 50])
def test_a_mistyped_command_fails_after_a_few_nodes_each_tried_once(nodes: int) -> None:
    uids, state = tried(nodes)
    assert len(uids) == len(set(uids)) == min(nodes, MOST_NODES)
    assert state is WorkloadState.FAILED


@pytest.mark.parametrize(
    "fields", [{"restart": RestartPolicy.NEVER}, {"command": ("./own",)}, {"constraints": ("name==n0",)}]
)
def test_tasks_own_programs_and_constrained_work_stay_failed(fields: dict[str, Any]) -> None:
    assert tried(3, "uid-n1", **fields) == (["uid-n0"], WorkloadState.FAILED)
