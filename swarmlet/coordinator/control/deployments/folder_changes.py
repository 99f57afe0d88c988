"""Tells where a workload would find other data in its shared folders than it has written. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import invalid_request
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec


def left_folders(before: WorkloadSpec, after: WorkloadSpec) -> Iterator[str]:
    """Yield a sentence for each shared folder that a workload has written to, and loses for a volume."""
    volumes = {from_root(volume.path): volume.name for volume in after.volumes}
    for folder in before.folders or ():
        if folder.host_path and not folder.read_only and (volume := volumes.get(from_root(folder.path))):
            yield (
                f"{after.own_name} gets the volume {volume} at {folder.path}, without what it wrote to the"
                f" folder {folder.host_path}"
            )


def refuse_going_back(now: WorkloadSpec, earlier: WorkloadSpec) -> None:
    """Refuse to go back to a version from before the switch to a shared folder.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for sentence in left_folders(now, earlier):
        hint = "write the earlier image or settings into the Compose file, and deploy that"
        raise invalid_request(f"in that version {sentence}", hint)


def shares(cluster: ClusterState, node_uid: str, path: str) -> bool:
    """Return whether a member shares a path."""
    is_member = cluster.nodes[node_uid].state not in PAST
    return is_member and any(one.path == path for one in cluster.devices(node_uid))


def possible_nodes(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], spec: WorkloadSpec, path: str
) -> list[str]:
    """Return the nodes that share a path and may get a workload; none if volumes keep it where it is."""
    group = [one for one in specs if one is spec or (one.together and spec.together)]
    if any(one.volumes for one in group):
        return []
    constraints = tuple(constraint for one in group for constraint in demand_of(one).constraints)
    sharing = (node for uid, node in cluster.nodes.items() if shares(cluster, uid, path))
    return sorted(node.name for node in sharing if not unmet(constraints, node))


def ambiguous_folders(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> Iterator[str]:
    """Yield a warning if a single replica writes to a path that several of its possible nodes share."""
    for spec in (one for one in specs if one.replicas == 1 and one.mode is not Mode.DAEMON):
        for path in (one.host_path for one in spec.folders or () if one.host_path and not one.read_only):
            if len(nodes := possible_nodes(cluster, specs, spec, path)) > 1:
                yield (
                    f"{few(nodes, 3)} share {path}, and {spec.own_name} may start on any of them. Unless that"
                    " is the same storage, give it the constraint  node.hostname == NODE"
                )
                return
