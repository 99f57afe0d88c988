"""Decides what a token inherits from the node that it replaces, and what its maker must be told. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from swarmlet.coordinator.joining.admission_rules import Ceiling
from swarmlet.coordinator.joining.token_claims import NO_DOCKER, NO_ROOT
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import is_of_daemon
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.old_copies import is_leftover
from swarmlet.coordinator.state.volume_locations import known_on
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.errors import invalid_request
from swarmlet.model.constraints import explain, parse_constraint
from swarmlet.model.membership import ONLINE, PAST, Availability, NodeState
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import MintRequest
from swarmlet.model.workload import WorkloadSpec
from swarmlet.tokens.claims import OFFERED, WHEN_OFFERED

#: Most names in one sentence.
_SHOWN = 5


def inheriting(request: MintRequest, node: NodeRecord, ceiling: Ceiling) -> MintRequest:
    """Return a request for the token that replaces a node, whose own token had this ceiling.

    The request's capabilities add to the node's, and its classes stand in for the node's. Networks are not
    inherited: they limit where a token is used, and a new device is often set up elsewhere.

    Raises:
        SwarmletError: ``SWL-608`` for several uses, or for a pattern of names.
    """
    hint = f"stratoswarm cluster create-join-token --replace {node.name}"
    if request.max_uses != 1:
        raise invalid_request(f"only one device can replace {node.name}, not {request.max_uses}", hint)
    if request.name_pattern:
        raise invalid_request(
            f"the new device takes over the name {node.name}, so --name cannot be used", hint
        )
    asked = {word.strip().lower() for word in request.allow}
    allow = {*ceiling.allow, *node.capabilities, *asked} - WHEN_OFFERED.keys()
    offers = () if "docker" in allow else WHEN_OFFERED.keys() & ceiling.allow
    if not ("docker" in allow or offers):
        allow.add(NO_DOCKER)
    if NO_ROOT in asked or not ("docker" in asked or "root" in allow or OFFERED in offers):
        allow = allow - {"root"} | {NO_ROOT}
    node_classes = request.node_classes or ceiling.node_classes
    return replace(request, replace=node.node_uid, allow=tuple(sorted(allow)), node_classes=node_classes)


def consequences(cluster: ClusterState, node: NodeRecord) -> Iterator[str]:
    """Yield what the replacement of a node will do that its owner may not expect."""
    if node.state in ONLINE:
        yield (
            f"{node.name} is still connected: when the new device joins, the old node is removed and stops"
            " its workloads"
        )
    needed = (volume for volume in known_on(node) if not is_leftover(cluster, node.node_uid, volume.key))
    if volumes := sorted({name_volume(cluster, volume.key) for volume in needed}):
        way = "to restore a backup afterwards, run  stratoswarm volume restore FILE"
        if cluster.apps.list_on_node(node.node_uid):
            way = f"to restore their backups afterwards, run  stratoswarm nodes recover {node.name}"
        elif node.state is NodeState.READY:
            way = "to save them first:  stratoswarm volume backup APP"
            if not any(is_of_daemon(cluster, volume.key) for volume in known_on(node)):  # those never move
                way += f"  or  stratoswarm nodes drain {node.name}"
        yield (
            f"the node's volumes ({few(volumes, _SHOWN)}) stay on the old device, and the workloads that use"
            f" them will not start; {way}"
        )
    if node.availability is not Availability.ACTIVE:
        yield (
            f"{node.name} is {node.availability}, and the new device will be too; to allow workloads on it,"
            f" run  stratoswarm nodes uncordon {node.name}"
        )
    if node.state not in PAST and (names := naming(cluster, node, replace(node, node_uid=""))):
        yield (
            f"these workloads are pinned to the node's id, which will change: {few(names, _SHOWN)}; pin them"
            " with name== instead"
        )


def naming(cluster: ClusterState, before: NodeRecord, after: NodeRecord) -> list[str]:
    """Return the workloads for which a node is another one after a change of its name or id."""
    specs = (workload.spec for workload in cluster.listed.values() if not is_over(cluster, workload))
    return sorted({shown_name(cluster, spec) for spec in specs if _tells_apart(spec, before, after)})


def _tells_apart(spec: WorkloadSpec, before: NodeRecord, after: NodeRecord) -> bool:
    if spec.backup and spec.backup.node == before.name != after.name:
        return True
    return any(
        (explain(constraint, before) is None) != (explain(constraint, after) is None)
        for constraint in map(parse_constraint, spec.constraints)
    )
