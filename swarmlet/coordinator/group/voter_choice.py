"""Chooses a node for a missing vote when no administrator chose one. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from swarmlet.model.address import is_loopback
from swarmlet.model.constraints import is_interruptible
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.node_conditions import Ailment
from swarmlet.model.records import NodeRecord

#: Ailments that exclude a node: its messages cost money, or its disk may lose confirmed data.
_AGAINST: Final = frozenset(Ailment) - {
    Ailment.HOT,
    Ailment.NEARLY_FULL,
    Ailment.ENGINE_NEARLY_FULL,
    Ailment.NO_METADATA,
}


def steadiest(
    nodes: Iterable[NodeRecord],
    greeted: Collection[str],
    ailments: Mapping[str, Collection[str]],
    hosts: Collection[str],
) -> str | None:
    """Return the node that has been ready for longest and may vote, if there is one.

    Args:
        nodes: All nodes.
        greeted: The nodes that have said hello to this leader.
        ailments: The ailments of each node.
        hosts: Addresses of coordinators, whose machines get no second vote: both would fail together.
    """

    def may(node: NodeRecord) -> bool:
        host = node.seen
        return (
            node.state is NodeState.READY
            and node.availability is Availability.ACTIVE
            and is_interruptible(node) is False
            and not node.notice
            and node.node_uid in greeted
            and LONG_LEASE not in node.labels
            and not node.profile.capabilities.battery_powered
            and _AGAINST.isdisjoint(ailments.get(node.node_uid, ()))
            and bool(host)
            and host not in hosts
            and not is_loopback(host)
        )

    candidates = sorted((node.state_since_ms, node.node_uid) for node in nodes if may(node))
    return candidates[0][1] if candidates else None
