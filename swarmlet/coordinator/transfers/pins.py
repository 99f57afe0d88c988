"""Changes the constraints that pin a restored workload to another node than that of its data. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import HEARD_OF
from swarmlet.coordinator.transfers.restore_plans import current_workload, group_of, home_for
from swarmlet.link.stream_targets import Owner
from swarmlet.model.in_place import sources_of
from swarmlet.model.pins import is_pinned_to, pin_of, without_pins
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec


def new_pins(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], restored: Iterable[Owner], wanted: NodeRecord | None
) -> dict[str, NodeRecord]:
    """Return the node for each workload, by its own name, whose pin would keep it from running.

    A workload goes with the restored volumes that it needs. Any other one only leaves a node that is gone.
    """
    nodes: dict[str, NodeRecord | None] = {}
    for key in {(owner.workload, owner.replica) for owner in restored}:
        group = group_of(specs, key)
        nodes |= dict.fromkeys((name for name, _ in group), wanted or home_for(cluster, group))
    for spec in specs:
        pinned = (node for node in cluster.nodes.values() if is_pinned_to(spec, node))
        if spec.name not in nodes and pin_of(spec) and not any(_is_there(cluster, node) for node in pinned):
            nodes[spec.name] = wanted or _pinned_now(cluster, spec)
    return {
        spec.own_name: node
        for spec in specs
        if (node := nodes.get(spec.name)) and pin_of(spec) and not is_pinned_to(spec, node)
        if spec.mode is not Mode.DAEMON and not sources_of([spec])
    }


def _is_there(cluster: ClusterState, node: NodeRecord) -> bool:
    """Return whether a node has connected, and is not down: a restored cluster waits for lost nodes."""
    return node.state in HEARD_OF and node.node_uid in cluster.features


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
