"""Changes the constraints that pin a restored workload to another node than that of its data. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.application_lookup import home_for
from swarmlet.coordinator.transfers.move_plans import choose_node
from swarmlet.coordinator.transfers.restore_plans import current_workload, group_of, list_owning
from swarmlet.link.stream_targets import Owner
from swarmlet.model.in_place import sources_of
from swarmlet.model.membership import ONLINE
from swarmlet.model.pins import is_pinned_to, pin_of, without_pins
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec


def new_pins(
    cluster: ClusterState,
    pool: NodePool,
    specs: Sequence[WorkloadSpec],
    restored: Iterable[Owner],
    wanted: NodeRecord | None,
) -> dict[str, NodeRecord]:
    """Return the node for each workload, by its own name, whose pin would keep it from running.

    A workload goes with the restored volumes that it needs. Any other one only leaves a node that is gone.
    """
    nodes: dict[str, NodeRecord | None] = {}
    in_use = {name for spec in specs for name in (spec.name, *(one.of for one in spec.volumes))}
    for key in sorted({(owner.workload, owner.replica) for owner in restored if owner.workload in in_use}):
        group = group_of(specs, key)
        home = (
            wanted
            or home_for(cluster, list_owning(group))
            or nodes.get(next(iter(group))[0])
            or _other_node(cluster, pool, group)
        )
        nodes |= dict.fromkeys((name for name, _ in group), home)
    for spec in specs:
        pinned = (node for node in cluster.nodes.values() if is_pinned_to(spec, node))
        if spec.name not in nodes and pin_of(spec) and not any(_is_there(cluster, node) for node in pinned):
            group = group_of(specs, (spec.name, 0))
            beside = next(filter(None, (nodes.get(name) for name, _ in group)), None)
            nodes[spec.name] = (
                wanted or _pinned_now(cluster, spec) or beside or _other_node(cluster, pool, group)
            )
    return {
        spec.own_name: node
        for spec in specs
        if (node := nodes.get(spec.name)) and pin_of(spec) and not is_pinned_to(spec, node)
        if spec.mode is not Mode.DAEMON and not sources_of([spec])
    }


def _is_there(cluster: ClusterState, node: NodeRecord) -> bool:
    """Return whether a node has connected, and is not down: a restored cluster waits for lost nodes."""
    return node.state in ONLINE and cluster.has_said_hello(node.node_uid)


def _other_node(
    cluster: ClusterState, pool: NodePool, group: Mapping[tuple[str, int], WorkloadSpec]
) -> NodeRecord | None:
    """Return a node for replicas that are pinned to one that is down, was removed, or is unknown here."""
    specs = [*group.values()]
    present = (node for node in cluster.nodes.values() if node.state in ONLINE)
    if not any(map(pin_of, specs)) or any(is_pinned_to(spec, node) for node in present for spec in specs):
        return None
    free = [replace(spec, constraints=without_pins(spec.constraints)) for spec in specs]
    node = choose_node(cluster, pool, free, [])
    return None if isinstance(node, str) else node


def _pinned_now(cluster: ClusterState, spec: WorkloadSpec) -> NodeRecord | None:
    row = current_workload(cluster, spec)
    live = (node for node in cluster.nodes.values() if _is_there(cluster, node))
    return next((node for node in live if row and is_pinned_to(row.spec, node)), None)


def pinned(request: DeployRequest, nodes: Mapping[str, NodeRecord]) -> DeployRequest:
    """Return a request in which some workloads, by their own names, are pinned to other nodes."""
    workloads = (
        replace(one, constraints=(*without_pins(one.constraints), f"name=={nodes[one.name].name}"))
        if one.name in nodes
        else one
        for one in request.workloads
    )
    return replace(request, workloads=tuple(workloads))


def notes_of(specs: Iterable[WorkloadSpec], nodes: Mapping[str, NodeRecord]) -> tuple[str, ...]:
    """Return a sentence for each pin that changes."""
    return tuple(
        f"{spec.own_name} is pinned to {pin.value}; it will be pinned to {nodes[spec.own_name].name}"
        for spec in specs
        if spec.own_name in nodes and (pin := pin_of(spec))
    )
