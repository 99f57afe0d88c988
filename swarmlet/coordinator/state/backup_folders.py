"""Finds the lent folders that get backups, which have the environments and the data of applications. Pure."""

from __future__ import annotations

from collections.abc import Collection

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.records import WorkloadRecord


def scheduled_folders(cluster: ClusterState) -> frozenset[str]:
    """Return the folders that workloads name for their backups, stopped ones too."""
    policies = (row.spec.backup for row in cluster.workloads.values())
    return frozenset(policy.folder for policy in policies if policy and policy.schedule)


def leads_to(cluster: ClusterState, name: str, folders: Collection[str]) -> bool:
    """Return whether a lent folder is one of ``folders``, or on some node holds one or lies in one."""
    if name in folders:
        return True
    for uid in cluster.nodes if folders else ():
        paths = {lent.name: lent.path.rstrip("/") + "/" for lent in cluster.devices(uid) if lent.path}
        others = (paths[other] for other in folders if other in paths and name in paths)
        if any(path.startswith(paths[name]) or paths[name].startswith(path) for path in others):
            return True
    return False


def limited_reader(cluster: ClusterState, folder: str) -> WorkloadRecord | None:
    """Return a workload that mounts a folder, and was made by somebody of a part of the cluster."""
    for row in cluster.workloads.values():
        mounted = row.spec.folders if row.spec.folders and cluster.people.is_limited(row.created_by) else ()
        if any(leads_to(cluster, item.name, [folder]) for item in mounted) and not is_over(cluster, row):
            return row
    return None
