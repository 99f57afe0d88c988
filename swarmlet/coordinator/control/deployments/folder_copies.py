"""Decides which node copies each volume into its shared folder, and refuses what would hide data. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.coordinator.transfers.restore_plans import group_of
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.features import FOLDER_COPIES
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.workload import WorkloadSpec


def by_node(
    cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], copies: Iterable[FolderCopy]
) -> dict[str, list[FolderCopy]]:
    """Return the copies by the uids of the nodes that make them; a volume that no node has is left out.

    Raises:
        SwarmletError: ``SWL-608``: one cannot be made, or the workloads might run without it.
    """
    found: dict[str, list[FolderCopy]] = {}
    for copy in copies:
        if node := _node_of(cluster, app, copy):
            _refuse_node(cluster, app, copy, node)
            _refuse_other_nodes(cluster, specs, copy, node)
            found.setdefault(node.node_uid, []).append(copy)
    return found


def _node_of(cluster: ClusterState, app: str, copy: FolderCopy) -> NodeRecord | None:
    """Return the node with the newest data of a volume."""
    rows = [cluster.workloads[one] for one in cluster.homes.ids_of(copy.workload)]
    if not any(row.spec.app == app for row in rows):
        raise invalid_request(f"{app} has no volume {copy.workload}/{copy.volume}", "deploy again")
    if copies := cluster.homes.copies(copy.key):
        return cluster.nodes[max(copies, key=lambda uid: copies[uid].used_ms)]
    # A node reports a new volume some time after the start.
    record = cluster.latest(max(rows, key=lambda row: row.created_ms).workload_id).get(0)
    return cluster.nodes.get(record.node_uid) if record else None


def _refuse_node(cluster: ClusterState, app: str, copy: FolderCopy, node: NodeRecord) -> None:
    detail, other_way = f"the volume {copy.volume} cannot be copied", _without([copy.host_path])
    if why := why_unreachable(cluster, node):
        raise invalid_request(f"{detail}: {why}", f"try again when that is fixed. {other_way}")
    if FOLDER_COPIES not in cluster.features[node.node_uid]:
        raise invalid_request(
            f"{detail}: the agent on {node.name} is too old",
            f"stratoswarm nodes update {node.name}  {other_way}",
        )
    if not _shares(cluster, node, copy):
        sharing = next((one.name for one in cluster.nodes.values() if _shares(cluster, one, copy)), "NODE")
        raise invalid_request(
            f"{detail}: it is on {node.name}, which does not share {copy.host_path}",
            f"move the app first, with  stratoswarm migrate {app} --to {sharing}  {other_way}",
        )


def _refuse_other_nodes(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], copy: FolderCopy, node: NodeRecord
) -> None:
    """Refuse workloads that may start on another node, whose folder has the same path and not the data."""
    sharing = [one for one in cluster.nodes.values() if _shares(cluster, one, copy)]
    for spec in specs:
        if all(folder.host_path != copy.host_path for folder in spec.folders or ()):
            continue
        group = group_of(specs, (spec.name, 0)).values()
        constraints = tuple(constraint for one in group for constraint in demand_of(one).constraints)
        others = [one.name for one in sharing if one is not node and not unmet(constraints, one)]
        if others and not any(one.volumes for one in group):
            raise invalid_request(
                f"the data would be copied on {node.name}, but {spec.own_name} could also start on"
                f" {few(sorted(others), 3)}, where {copy.host_path} is shared too",
                f"give it the constraint  node.hostname == {node.name}  under deploy.placement.constraints",
            )


def _shares(cluster: ClusterState, node: NodeRecord, copy: FolderCopy) -> bool:
    shared = () if node.state in PAST else cluster.devices(node.node_uid)
    return any((one.name, one.path) == (copy.folder, copy.host_path) for one in shared)


def conflict_refusal(node: str, conflicts: Mapping[str, Sequence[str]]) -> SwarmletError:
    """Return the refusal for folders that have other files than their volumes under the same names."""
    places = "; ".join(
        f"{path} has {', '.join(names[:5])}{' and more' if names[5:] else ''}"
        for path, names in conflicts.items()
    )
    return invalid_request(
        f"the copy would replace files on {node} that differ from those in the app's volume: {places}",
        f"to keep the app's data, move those files out of the folder and deploy again. {_without(conflicts)}",
    )


def _without(paths: Iterable[str]) -> str:
    flags = shlex.join(word for path in paths for word in ("--no-copy", path))
    return f"To use the folder as it is, without the data of the volume, add  {flags}"
