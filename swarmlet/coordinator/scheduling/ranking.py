"""Ranks the groups of nodes of one kind, so that a workload looks at few of many. Pure.

The demand of a replica lowers the score of all nodes of a kind by the same amount. So one order holds for
every workload, and is computed once in a plan.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.facts import Demand, NodeFacts, Usage
from swarmlet.coordinator.feasibility.filters import NodeRefusal, crowded
from swarmlet.coordinator.feasibility.groups import Group
from swarmlet.coordinator.scheduling.scoring import worth
from swarmlet.model.workload import Resources

_NOTHING: Final = Resources()
#: Tolerance of the scores: a replica also fits where a millionth of a core is missing.
_NOISE: Final = 1e-3
#: Shelves for each whole unit of the free share.
_SHELVES: Final = 16


class _Shelf:
    """Groups with about as much left, and a usage that none of them exceeds in any resource."""

    __slots__ = ("fullest", "groups")

    def __init__(self) -> None:
        self.fullest = Usage()
        self.groups: dict[Group, None] = {}


class _Position(NamedTuple):
    """The position of a group: by rank, then by number; ``load`` is that of its idlest node."""

    rank: float
    number: int
    load: int
    shelf: _Shelf


class Ranking:
    """The groups with equal facts."""

    def __init__(self, facts: NodeFacts) -> None:
        self.facts = facts
        self._best: list[tuple[float, int, Group]] = []
        self._places: dict[Group, _Position] = {}
        self._shelves: dict[int, _Shelf] = {}
        self._fullest = Usage()
        self._number = 0

    def put(self, group: Group, load: int) -> None:
        """Add a group, or lower its ``load``: that of its idlest node, in thousandths."""
        before = self._places.get(group)
        if before is not None:
            if before.load <= load:
                return
            self.drop(group)
        parts = worth(self.facts, group.usage, _NOTHING, 0, load)
        shelf = self._shelves.setdefault(int(_SHELVES * (parts[0] + parts[1])), _Shelf())
        shelf.groups[group] = None
        shelf.fullest = shelf.fullest.union(group.usage)
        self._fullest = self._fullest.union(group.usage)
        self._number += 1
        place = self._places[group] = _Position(-sum(parts), self._number, load, shelf)
        insort(self._best, (place.rank, place.number, group))

    def drop(self, group: Group) -> None:
        """Remove a group that has no nodes any more, if it is ranked."""
        place = self._places.pop(group, None)
        if place is None:
            return
        del place.shelf.groups[group]
        del self._best[bisect_left(self._best, (place.rank, place.number))]

    def groups(self) -> Collection[Group]:
        """Return all groups."""
        return self._places.keys()

    def full(self, demand: Demand) -> Iterator[tuple[Group, NodeRefusal]]:
        """Yield the groups that have no room for a replica of ``demand``, each with the reason."""
        if crowded(demand, self.facts, self._fullest) is None:
            return
        for shelf in self._shelves.values():
            if crowded(demand, self.facts, shelf.fullest) is None:
                continue
            for group in shelf.groups:
                refusal = crowded(demand, self.facts, group.usage)
                if refusal is not None:
                    yield group, refusal

    def best(self, asked: Resources) -> Iterator[tuple[float, Group]]:
        """Yield the groups, the best first, each with a bound on its nodes' ranks for a replica.

        The bound holds where there is room for the ``asked`` resources; the lowest rank is the best.
        """
        empty = Usage()
        score_with, score_without = (
            sum(worth(self.facts, empty, resources, 0, 0)) for resources in (asked, _NOTHING)
        )
        margin = score_with - score_without + _NOISE
        return ((rank - margin, group) for rank, _, group in self._best)
