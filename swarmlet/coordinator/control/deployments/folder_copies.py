"""Decides which node copies each volume into its shared folder, and refuses what would hide data. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence

from swarmlet.coordinator.control.deployments.host_changes import possible_nodes, shares
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.workload import WorkloadSpec


def by_node(
    cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], copies: Sequence[FolderCopy]
) -> dict[str, list[FolderCopy]]:
    """Return the copies by the uids of the nodes that make them; a volume that no node has is left out.

    Raises:
        SwarmletError: ``SWL-608``: one cannot be made, or the workloads might run without it.
    """
    found: dict[str, list[FolderCopy]] = {}
    for index, copy in enumerate(copies):
        if twin := next(
            (one for one in copies[:index] if {one.key, one.host_path} & {copy.key, copy.host_path}), None
        ):
            detail = f"{twin.volume} would go to {twin.host_path}, and {copy.volume} to {copy.host_path}"
            raise invalid_request(
                f"each volume needs a separate host folder, but {detail}",
                f"give each volume its own host folder. {_without([copy.host_path])}",
            )
        if node := _node_of(cluster, app, copy):
            _refuse_node(cluster, app, copy, node)
            _refuse_other_nodes(cluster, specs, copy, node)
            found.setdefault(node.node_uid, []).append(copy)
    return found


def _node_of(cluster: ClusterState, app: str, copy: FolderCopy) -> NodeRecord | None:
    """Return the node with the newest data of a volume."""
    rows = [cluster.workloads[one] for one in cluster.names.named(copy.workload)]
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
    if not shares(cluster, node.node_uid, copy.host_path):
        others = (one.name for uid, one in cluster.nodes.items() if shares(cluster, uid, copy.host_path))
        sharing = next(others, "NODE")
        raise invalid_request(
            f"{detail}: it is on {node.name}, which does not share the host folder {copy.host_path}",
            f"move the app first, with  stratoswarm migrate {app} --to {sharing}  {other_way}",
        )


def _refuse_other_nodes(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], copy: FolderCopy, node: NodeRecord
) -> None:
    """Refuse workloads that may start on another node, whose folder has the same path and not the data."""
    for spec in specs:
        is_user = any(folder.host_path == copy.host_path for folder in spec.folders or ())
        if is_user and (others := {*possible_nodes(cluster, specs, spec, copy.host_path)} - {node.name}):
            raise invalid_request(
                f"the data would be copied on {node.name}, but {spec.own_name} could also start on"
                f" {few(sorted(others), 3)}, where {copy.host_path} is shared too",
                f"pin the service with the constraint  node.hostname == {node.name}  under"
                " deploy.placement.constraints",
            )


def conflict_refusal(node: str, conflicts: Mapping[str, Sequence[str]]) -> SwarmletError:
    """Return the refusal for folders that have other files than their volumes under the same names."""
    places = "; ".join(
        f"{path} has {', '.join(names[:5])}{' and more' if names[5:] else ''}"
        for path, names in conflicts.items()
    )
    return invalid_request(
        f"the copy would overwrite files on {node} that differ from those in the app's volume: {places}. The"
        " app keeps using its volume, and restarts if it was running",
        "to use the volume's files, move the conflicting files out of the host folder and deploy again."
        f" {_without(conflicts)}",
    )


def _without(paths: Iterable[str]) -> str:
    flags = shlex.join(word for path in paths for word in ("--no-copy", path))
    return f"To use the host folder as it is, without the volume's data, add  {flags}"
