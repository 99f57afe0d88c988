"""Finds the workload that makes the off-site copies, and the folders that it copies. Pure."""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.offsite_workload import NAME
from swarmlet.model.pins import is_pinned_to
from swarmlet.model.records import NodeRecord, WorkloadRecord


def copier_of(cluster: ClusterState) -> WorkloadRecord | None:
    """Return the workload that makes the copies, if they are on."""
    rows = map(cluster.workloads.__getitem__, cluster.names.of(OFFSITE_APP, NAME))
    return next((row for row in rows if not row.stopping and row.spec.schedule and row.spec.folders), None)


def copying_node(cluster: ClusterState, row: WorkloadRecord) -> NodeRecord | None:
    """Return the node that makes the copies, unless the cluster has forgotten it."""
    return next((node for node in cluster.nodes.values() if is_pinned_to(row.spec, node)), None)


def misses_folder(cluster: ClusterState, node_uid: str, folder: str) -> bool:
    """Return whether off-site copies are on, and do not include a node's host folder."""
    if (row := copier_of(cluster)) is None:
        return False
    node = cluster.nodes.get(node_uid)
    is_copied = any(one.name == folder for one in row.spec.folders or ())
    return not (is_copied and node is not None and is_pinned_to(row.spec, node))
