"""Refuses a deployment that pins a workload to a node from which its data has moved on. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import invalid_request
from swarmlet.model.deployment_view import Change
from swarmlet.model.offsite import is_offsite
from swarmlet.model.pins import is_pinned_to, pin_of
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import key_of


def refuse(cluster: ClusterState, diffs: Iterable[Difference]) -> None:
    """Refuse a new pin to a node that has an old copy of a volume, as the file from before a recovery has.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for change, spec, row, _ in diffs:
        pin = pin_of(spec) if change in {Change.CREATE, Change.UPDATE, Change.REPLACE} else None
        if (
            pin is None
            or spec.mode is Mode.DAEMON
            or spec.proxy
            or is_offsite(spec)
            or (row and pin_of(row.spec) == pin)
        ):
            continue
        for volume in spec.volumes:
            copies = cluster.homes.copies(key_of(spec, 0, volume))
            nodes = [cluster.nodes[uid] for uid in sorted(copies, key=lambda uid: -copies[uid].used_ms)]
            if not nodes or copies[nodes[0].node_uid].lost or is_pinned_to(spec, nodes[0]):
                continue
            if any(is_pinned_to(spec, node) for node in nodes):
                raise invalid_request(
                    f"{spec.own_name} is pinned to {pin.value}, which has only an old copy of its volume"
                    f" {volume.name}; the data is on {nodes[0].name} now",
                    f"change  {pin.text}  to  name=={nodes[0].name}  in the file, and deploy it again",
                )
