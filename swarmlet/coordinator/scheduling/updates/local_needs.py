"""Finds whether the daemons that a replica starts after are ready on its node. Pure."""

from __future__ import annotations

from swarmlet.coordinator.scheduling.updates.failures import is_failing
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Needs
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.daemon_homes import find_replica, list_awaited
from swarmlet.coordinator.state.replicas import passes_checks
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Obstacle
from swarmlet.model.spec import Condition
from swarmlet.model.states import AssignmentState

#: Obstacles that do not pass soon: until then a node keeps the old copy, and others make do with that.
_LASTING = frozenset({Obstacle.NO_FIT, Obstacle.TROUBLE})


def find_needs(cluster: ClusterState, workload: WorkloadRecord, now_ms: int, node_uid: str) -> Needs:
    """Return the state of the daemons that a workload waits for on one node."""
    ready_ms: list[int | None] = [0]
    for row, condition in list_awaited(cluster, workload.instance, workload.spec, node_uid):
        name, record = row.spec.own_name, find_replica(cluster, row, node_uid)
        if record is None:
            if row.pending_reason:
                return Needs(None, f"waits for {name}, which has no replica on this node")
            ready_ms.append(None)
            continue
        is_exchanged = row.rollout.phase in EXCHANGING and row.rollout.obstacle not in _LASTING
        if record.stop or (is_exchanged and record.version != row.version):
            ready_ms.append(None)
            continue
        its_spec = cluster.version(row.workload_id, record.version).spec
        has_started = condition is Condition.STARTED and record.state is AssignmentState.RUNNING
        is_healthy = passes_checks(record, its_spec, cluster.nodes.get(node_uid))
        if has_started or (is_healthy and condition is Condition.HEALTHY):
            ready_ms.append(record.healthy_ms or record.state_since_ms)
        elif is_failing(record, now_ms):
            return Needs(None, f"waits for {name}, which is failing on this node")
        else:
            ready_ms.append(None)
    return Needs(None if None in ready_ms else max(filter(None, ready_ms), default=0))
