"""Groups nodes that are equal to filters and scores, so that one judgement holds for a whole group. Pure.

Ten thousand nodes are a few kinds of device with a few kinds of usage, and each combination is a group. A
change moves one node from its group to another, which costs the same in a small and in a large cluster.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Collection, Iterator
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import NodeFacts, Usage


class NodeRef(NamedTuple):
    """A node in its group, ordered by name."""

    name: str
    node_uid: str


class Group:
    """Nodes with equal facts and equal usage."""

    __slots__ = ("facts", "node_refs", "usage")

    def __init__(self, facts: NodeFacts, usage: Usage) -> None:
        self.facts = facts
        self.usage = usage
        self.node_refs: list[NodeRef] = []


class Groups:
    """All nodes, each in one group."""

    def __init__(self) -> None:
        self._kinds: dict[NodeFacts, dict[Usage, Group]] = {}
        self._entries: dict[str, tuple[NodeRef, Group]] = {}
        #: Number of changes so far.
        self.changes = 0

    def __len__(self) -> int:
        """Return how many nodes there are."""
        return len(self._entries)

    def put(self, node_ref: NodeRef, facts: NodeFacts, usage: Usage) -> None:
        """Add a node, or update it."""
        old = self._entries.get(node_ref.node_uid)
        if old is not None:
            if old[0] == node_ref and old[1].usage == usage and old[1].facts == facts:
                return
            self.drop(node_ref.node_uid)
        self.changes += 1
        kind = self._kinds.get(facts)
        if kind is None:
            kind = self._kinds[facts] = {}
        group = kind.get(usage)
        if group is None:
            group = kind[usage] = Group(facts, usage)
        insort(group.node_refs, node_ref)
        self._entries[node_ref.node_uid] = (node_ref, group)

    def drop(self, node_uid: str) -> None:
        """Remove a node, if it is there."""
        entry = self._entries.pop(node_uid, None)
        if entry is None:
            return
        self.changes += 1
        node_ref, group = entry
        del group.node_refs[bisect_left(group.node_refs, node_ref)]
        if not group.node_refs:
            kind = self._kinds[group.facts]
            del kind[group.usage]
            if not kind:
                del self._kinds[group.facts]

    def find(self, node_uid: str) -> tuple[NodeRef, Group] | None:
        """Return a node and its group."""
        return self._entries.get(node_uid)

    def kinds(self) -> Iterator[tuple[NodeFacts, Collection[Group]]]:
        """Yield the groups by their common facts."""
        for facts, kind in self._kinds.items():
            yield facts, kind.values()
