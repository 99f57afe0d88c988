"""Finds the lent folders that get backups, which have the environments and the data of applications. Pure."""

from __future__ import annotations

from collections.abc import Collection

from swarmlet.coordinator.feasibility.user_scopes import has_workload
from swarmlet.coordinator.state.cluster_state import BackupKey, ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.membership import NodeState
from swarmlet.model.people import Granted
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import ends_by_itself


def scheduled_folders(cluster: ClusterState) -> frozenset[str]:
    """Return the folders that workloads name for their backups, stopped ones too."""
    policies = (row.spec.backup for row in cluster.listed.values())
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


def limited_reader(cluster: ClusterState, folder: str) -> tuple[WorkloadRecord, str] | None:
    """Return a workload that mounts a folder, and the name of a limited person who may change or enter it.

    Versions count to which that person could take the workload back.
    """
    people = [item for item in cluster.people.everybody() if item.scope and item.role is Granted.OPERATOR]
    for row in cluster.listed.values() if people else ():
        numbers = {row.version, row.rollout.good, row.rollout.previous, row.rollout.next}
        specs = (cluster.version(row.workload_id, number).spec for number in numbers)
        mounted = {item.name for spec in specs for item in spec.folders or ()}
        has_ended = row.stopping or (ends_by_itself(row.spec) and is_over(cluster, row))
        if not has_ended and any(leads_to(cluster, name, [folder]) for name in mounted):
            for person in (person for person in people if has_workload(person.scope, row.spec)):
                return row, person.name
    return None


def find_last_backup(app: str, volume: Kept) -> BackupKey | None:
    """Return the last backup of a volume of an application, if that was verified."""
    place = volume.verified
    return (place.node_uid, place.folder, app, volume.backed_up_ms // 1000) if place else None


def backup_node_state(cluster: ClusterState, volume: Kept) -> NodeState | None:
    """Return the state of the node that has a volume's last backup in a folder, if one has."""
    if not volume.verified or not volume.verified.node_uid:
        return None
    node = cluster.nodes.get(volume.verified.node_uid)
    return NodeState.REVOKED if node is None else node.state
