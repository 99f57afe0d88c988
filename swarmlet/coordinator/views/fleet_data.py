"""Sums up the volumes of fleets for each device, from the nodes' last reports. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cache

import msgspec

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import losses
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.state.volume_owners import find_user
from swarmlet.model.fleets import at_node
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.volumes import Kept, Key


class DeviceData(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """The volumes of a fleet on one device, in the topic ``fleet-data``.

    ``backed_up_ms`` is the oldest of their last backups, and 0 if one has none.
    """

    key: str
    app: str
    node: str
    size: int
    backed_up_ms: int
    is_lost: bool
    is_offline: bool


def make_fleet_finder(cluster: ClusterState) -> Callable[[Key], str]:
    """Return a function that names the fleet of a volume, if any. All devices have the same few keys."""

    @cache
    def find_fleet(key: Key) -> str:
        user = find_user(cluster, key) if cluster.apps.fleets else None
        return user.app if user and cluster.apps.find_fleet(user.app) else ""

    return find_fleet


def list_data(cluster: ClusterState, app: str = "") -> Iterator[DeviceData]:
    """Yield the data of each device of one fleet, or of all fleets. A replacement has the lost volumes."""
    members = [node for node in cluster.nodes.values() if node.state not in PAST]
    offline = {node.name for node in members if node.state is not NodeState.READY}
    found = [(node.name, volume) for node in members for volume in volumes_of(node)]
    found += ((cluster.nodes[loss.node_uid].name, loss.volume) for loss in losses(cluster))
    find_fleet, groups = make_fleet_finder(cluster), defaultdict[tuple[str, str], list[Kept]](list)
    for node, volume in found:
        if (fleet := find_fleet(volume.key)) and app in {"", fleet}:
            groups[fleet, node].append(volume)
    for (fleet, node), volumes in groups.items():
        yield DeviceData(
            key=at_node(fleet, node),
            app=fleet,
            node=node,
            size=sum(one.size for one in volumes),
            backed_up_ms=min(one.backed_up_ms for one in volumes),
            is_lost=any(one.lost for one in volumes),
            is_offline=node in offline,
        )
