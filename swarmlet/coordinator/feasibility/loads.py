"""Keeps the load of each node, and the order by load. Pure."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator

from swarmlet.coordinator.feasibility.groups import NodeRef

#: Load of a node that reported none, in thousandths: neither good nor bad.
UNKNOWN_LOAD = 500
_MOST = 1000


class Loads:
    """The load of each node's processor at its last heartbeat, in thousandths.

    The order by load is computed on first use, and kept until the loads change.
    """

    def __init__(self) -> None:
        #: Every node, by name.
        self.node_refs: list[NodeRef] = []
        self._loads = array("H")
        self._index: dict[str, int] = {}
        self._by_load: list[list[int]] = []

    def put(self, node_ref: NodeRef) -> None:
        """Add a node, unless it is there already."""
        index = bisect_left(self.node_refs, node_ref)
        if self.node_refs[index : index + 1] != [node_ref]:
            self.node_refs.insert(index, node_ref)
            self._loads.insert(index, UNKNOWN_LOAD)
            self._index, self._by_load = {}, []

    def drop(self, node_ref: NodeRef) -> None:
        """Remove a node, if it is there."""
        index = bisect_left(self.node_refs, node_ref)
        if self.node_refs[index : index + 1] == [node_ref]:
            del self.node_refs[index], self._loads[index]
            self._index, self._by_load = {}, []

    def renew(self, loads: Iterable[int]) -> None:
        """Replace the loads of all nodes, in the order of :attr:`node_refs`."""
        self._loads = array("H", loads)
        self._by_load = []

    def of(self, node_uid: str) -> int:
        """Return the load of a node."""
        if not self._index:
            self._index = {node_ref.node_uid: index for index, node_ref in enumerate(self.node_refs)}
        return self._loads[self._index[node_uid]]

    def idlest(self) -> Iterator[NodeRef]:
        """Yield every node, the idlest first, then by name."""
        if not self._by_load:
            self._by_load = [[] for _ in range(_MOST + 1)]
            for index, load in enumerate(self._loads):
                self._by_load[load].append(index)
        return (self.node_refs[index] for indexes in self._by_load for index in indexes)
