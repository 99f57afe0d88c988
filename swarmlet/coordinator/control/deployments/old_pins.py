"""Keeps deployments and rollbacks from pinning a workload to a node that its data has left. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import invalid_request
from swarmlet.model.constraints import Constraint
from swarmlet.model.deployment_view import Change
from swarmlet.model.in_place import sources_of
from swarmlet.model.membership import ONLINE
from swarmlet.model.offsite import is_offsite
from swarmlet.model.pins import is_pinned_to, pin_of, without_pins
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec


def refuse(cluster: ClusterState, diffs: Iterable[Difference]) -> None:
    """Refuse a new pin to a node that the data has left, as the file from before a recovery has.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for change, spec, row, _ in diffs:
        pin = _new_pin(spec, row) if change in {Change.CREATE, Change.UPDATE, Change.REPLACE} else None
        if pin and (moved := _moved_volume(cluster, spec)):
            volume, home = moved
            raise invalid_request(
                f"{spec.own_name} is pinned to {pin.value}, which does not have the current copy of its"
                f" volume {volume}; the data is on {home} now",
                f"replace {pin.value} with {home} in the constraints of {spec.own_name} in the file, and"
                f" deploy it again; to move it back, deploy it without that constraint, and run  stratoswarm"
                f" migrate {spec.app or spec.name} --to {pin.value}",
            )


def corrected(cluster: ClusterState, earlier: WorkloadSpec, row: WorkloadRecord) -> WorkloadSpec:
    """Return an earlier version with today's pin, if its own node is gone or no longer has the data."""
    if not _new_pin(earlier, row) or sources_of([earlier]):  # folders that are mounted in place cannot move
        return earlier
    is_there = any(is_pinned_to(earlier, node) and node.state in ONLINE for node in cluster.nodes.values())
    pin = pin_of(row.spec)
    if (is_there or not pin) and not _moved_volume(cluster, earlier):
        return earlier
    return replace(earlier, constraints=(*without_pins(earlier.constraints), *([pin.text] if pin else ())))


def _new_pin(spec: WorkloadSpec, row: WorkloadRecord | None) -> Constraint | None:
    is_exempt = spec.mode is Mode.DAEMON or spec.proxy or is_offsite(spec)
    return None if is_exempt or (row and pin_of(row.spec) == pin_of(spec)) else pin_of(spec)


def _moved_volume(cluster: ClusterState, spec: WorkloadSpec) -> tuple[str, str] | None:
    """Return a volume and its node, if the pinned node is gone or has only an old copy of it."""
    pinned = [node for node in cluster.nodes.values() if is_pinned_to(spec, node)] if spec.volumes else []
    is_gone = pinned and not any(node.state in ONLINE for node in pinned)
    for volume in spec.volumes:
        copies = cluster.homes.copies(key_of(spec, 0, volume))
        nodes = [cluster.nodes[uid] for uid in sorted(copies, key=lambda uid: -copies[uid].used_ms)]
        if not nodes or copies[nodes[0].node_uid].lost or is_pinned_to(spec, nodes[0]):
            continue
        if is_gone or any(is_pinned_to(spec, node) for node in nodes):
            return volume.name, nodes[0].name
    return None
