"""Finds the nodes that a daemon belongs on, and the daemons that a workload waits for there. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from swarmlet.coordinator.feasibility.facts import Demand, at_best, demand_of
from swarmlet.coordinator.feasibility.filters import barred, unmet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest, list_unstopped
from swarmlet.model.records import AssignmentRecord, InstanceId, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Condition, Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec


def find_replica(cluster: ClusterState, daemon: WorkloadRecord, node_uid: str) -> AssignmentRecord | None:
    """Return the replica of a daemon that belongs to a node, whether it runs or not."""
    latest = cluster.latest(daemon.workload_id)
    return next(
        (
            record
            for records in (cluster.live_on(node_uid), cluster.ended_on(node_uid))
            for record in records
            if latest.get(record.replica) is record
            and record.workload_id == daemon.workload_id
            and record.replica in daemon.numbers
        ),
        None,
    )


def would_fit(cluster: ClusterState, demand: Demand, node: NodeRecord) -> bool:
    """Return whether a node accepts a replica once the node is ready, healthy and idle."""
    member = cluster.groups.find(node.node_uid)
    return member is not None and barred(demand, at_best(member[1].facts)) is None


def belongs_on(cluster: ClusterState, row: WorkloadRecord, node_uid: str) -> bool:
    """Return whether a workload is a daemon that has a replica on a node, or is to get one."""
    node = cluster.nodes.get(node_uid)
    if row.spec.mode is not Mode.DAEMON or row.stopping or node is None:
        return False
    if find_replica(cluster, row, node_uid) is not None:
        return True
    demand = demand_of(row.spec)
    return unmet(demand.constraints, node) is None and would_fit(cluster, demand, node)


def list_awaited(
    cluster: ClusterState, instance_id: InstanceId, spec: WorkloadSpec, node_uid: str
) -> Iterator[tuple[WorkloadRecord, Condition]]:
    """Yield the daemons that a workload waits for on a node, each with its condition."""
    after = spec.after or {}
    for row in list_unstopped(cluster, instance_id) if after else ():
        if row.spec.own_name not in after or not belongs_on(cluster, row, node_uid):
            continue
        # A node forgets a replica that has run to its end.
        record = find_replica(cluster, row, node_uid)
        if record is None or (record.state, record.version) != (AssignmentState.SUCCEEDED, row.version):
            yield row, after[row.spec.own_name]


def is_health_awaited(cluster: ClusterState, daemon: WorkloadRecord) -> bool:
    """Return whether a workload waits until a daemon is healthy; a stopped one may start after it."""
    waits = (row.spec.after or {} for row in list_latest(cluster, daemon.instance))
    return any(after.get(daemon.spec.own_name) is Condition.HEALTHY for after in waits)
