"""A member's state in the mesh, and its relation to the state of the lease. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal, NamedTuple
from uuid import UUID

from swarmlet.model.membership import NodeState

Gossiped = Literal["alive", "suspect", "unreachable", "left", "gone"]
#: A member as the native module returns it.
Row = tuple[bytes, str, str, int, str, bool, int]


class MeshView(NamedTuple):
    """One member in the view of one node's mesh.

    Attributes:
        node_uid: The id of the member; the coordinator's is the cluster's id.
        state: The state of the member.
        why: The source of the state: itself, members, coordinator.
        age_ms: Milliseconds since the last change of the state.
        address: The address of the member, ``ip:port``.
        udp: Whether UDP reaches the member; otherwise nobody probes it.
        rtt_us: Smoothed round trip from the reporting node, in microseconds; 0 when never measured.
    """

    node_uid: str
    state: Gossiped
    why: str
    age_ms: int
    address: str
    udp: bool
    rtt_us: int

    @staticmethod
    def of(row: Row) -> MeshView:
        """Return the view for a row of the native module."""
        uid, *rest = row
        return MeshView(str(UUID(bytes=uid)), *rest)  # type: ignore[arg-type]


class MeshViews(Mapping[str, MeshView]):
    """All members in the view of one node's mesh, by uid. Each row is converted when it is read."""

    def __init__(self, rows: Iterable[Row]) -> None:
        self._rows = {row[0]: row for row in rows}

    def __getitem__(self, node_uid: str) -> MeshView:
        member: MeshView | None = self.get(node_uid)
        if member is None:
            raise KeyError(node_uid)
        return member

    def get(self, node_uid: str, default: Any = None) -> Any:
        """Return one member, or ``default``: many nodes may not gossip."""
        row = self._rows.get(bytes.fromhex(node_uid.replace("-", "")))
        return default if row is None else MeshView(node_uid, *row[1:])  # type: ignore[arg-type]

    def __iter__(self) -> Iterator[str]:
        return (str(UUID(bytes=uid)) for uid in self._rows)

    def __len__(self) -> int:
        return len(self._rows)


#: States of a lease that missed heartbeats.
_MISSED = frozenset({NodeState.SUSPECT, NodeState.DOWN})


def peers_remark(state: NodeState, peers: MeshView | None) -> str:
    """Return the mesh's addition to a node's state, for people; empty when it adds nothing.

    Args:
        state: The state by the node's lease, which alone decides what the node may run (G5).
        peers: The node in the coordinator's mesh; ``None`` when it is unknown there.
    """
    if peers is None or not peers.udp:
        return ""
    if state in _MISSED and peers.state == "alive":
        return "other nodes can reach this node, so it is running but cut off from the coordinator"
    if state is NodeState.READY and peers.state == "unreachable":
        return "other nodes cannot reach this node by UDP, but its connection to the coordinator is healthy"
    return ""
