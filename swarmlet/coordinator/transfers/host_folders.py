"""Decides which host folders a backup has. Pure.

A folder that an app writes to holds its data. One that may be more than that has to be named in the backup
settings: it is large, others use it too, or it is common storage.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from swarmlet.coordinator.state.backup_folders import leads_to, scheduled_folders
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.offsite import is_offsite
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.spec import Folder
from swarmlet.model.volumes import refuse_unnamed_folder
from swarmlet.model.workload import WorkloadSpec

#: The most bytes of a folder that a backup has without being asked.
MOST_UNNAMED: Final = 2_000_000_000


def is_included(folder: Folder, specs: Iterable[WorkloadSpec]) -> bool | None:
    """Return whether the backups of an app have a folder; ``None`` if its settings do not name it."""
    names, policies = {folder.name, folder.host_path}, [spec.backup for spec in specs if spec.backup]
    if any(entry.rstrip("/") in names for policy in policies for entry in policy.exclude):
        return False
    return any(entry.rstrip("/") in names for policy in policies for entry in policy.include) or None


def is_common(cluster: ClusterState, node_uid: str, folder: Folder) -> bool:
    """Return whether the owner of a node has marked a folder as storage that other nodes have too."""
    return any(lent.name == folder.name and lent.common for lent in cluster.devices(node_uid))


def refuse_shared(
    cluster: ClusterState, rows: Sequence[WorkloadRecord], node: NodeRecord, folder: Folder
) -> None:
    """Refuse to back up a folder unasked if it is not that of these workloads alone.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if is_common(cluster, node.node_uid, folder):
        refuse_unnamed_folder(folder, "is common storage")
    if leads_to(cluster, folder.name, scheduled_folders(cluster)):
        refuse_unnamed_folder(folder, "holds backups")
    own = {row.spec.name for row in rows}
    for record in cluster.live_on(node.node_uid):
        other = cluster.workloads[record.workload_id]
        is_own = other.spec.name in own or (other.instance and other.instance == rows[0].instance)
        if is_own or other.spec.one_off or is_offsite(other.spec):
            continue
        if leads_to(cluster, folder.name, [one.name for one in other.spec.folders or ()]):
            refuse_unnamed_folder(folder, f"is also mounted by {other.spec.app or other.spec.name}")
