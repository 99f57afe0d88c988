"""Orders the candidates of a workload so that its replicas spread over zones or other labels. Pure.

A domain is the nodes with equal values of the labels; nodes without a label are one too. A node with a
negative part in its score comes last in any case. By default nodes without a replica come next, so that a
zone of one machine does not get half of all replicas; with labels that a workload names, the domain decides.
"""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.conditions import Domain, Topology
from swarmlet.coordinator.scheduling.scoring import Row

#: Most domains that are compared to know whether a node needs no rival.
_FEW: Final = 64


class _Candidate(NamedTuple):
    is_avoided: bool
    on_node: int
    row: Row


class _Best(NamedTuple):
    """The best candidate of a domain, in the order of choice."""

    is_avoided: bool
    on_node: int
    in_domain: tuple[int, ...]
    row: Row
    domain: Domain


class Spread:
    """The candidates that have left the heap of scores, by domain.

    Args:
        topology: The domains of the nodes.
        homes: How many replicas of the workload each node has; the caller updates it.
        nodes_first: Whether fewer replicas on a node count before fewer in its domain.
    """

    def __init__(self, topology: Topology, homes: Mapping[str, int], *, nodes_first: bool) -> None:
        self._topology = topology
        self._homes = homes if nodes_first else {}
        #: Replicas by the values of the first label, of the first two, and so on.
        self._counts: Counter[Domain] = Counter()
        self._waiting: defaultdict[Domain, list[_Candidate]] = defaultdict(list)
        #: One valid entry for each domain with candidates; it may be too good, since counts only grow.
        self._order: list[_Best] = []
        self._valid: dict[Domain, _Best] = {}
        for node_uid, count in homes.items():
            self.add(node_uid, count)

    def add(self, node_uid: str, count: int = 1) -> None:
        """Count replicas on a node."""
        domain = self._topology.of(node_uid)
        for length in range(1, len(domain) + 1):
            self._counts[domain[:length]] += count

    def put(self, row: Row) -> None:
        """Add a candidate."""
        domain = self._topology.of(row.node_uid)
        waiting = self._waiting[domain]
        heapq.heappush(waiting, _Candidate(min(row.parts) < 0, self._homes.get(row.node_uid, 0), row))
        if waiting[0].row is row:
            self._enter(domain)

    def take(self, further: Callable[[], Row | None]) -> Row | None:
        """Remove and return the best candidate; ``further`` returns the others by score, as far as needed."""
        ideal = False, 0, self._emptiest(self._topology.domains)
        while ((best := self._best()) is None or best[:3] > ideal) and (row := further()) is not None:
            self.put(row)
        if best is None:
            return None
        heapq.heappop(self._waiting[best.domain])
        self._enter(best.domain)
        return best.row

    def _emptiest(self, domains: Collection[Domain]) -> tuple[int, ...]:
        return min(map(self._count, domains)) if len(domains) <= _FEW else (0,) * len(self._topology.labels)

    def _count(self, domain: Domain) -> tuple[int, ...]:
        return tuple(self._counts[domain[:length]] for length in range(1, len(domain) + 1))

    def _enter(self, domain: Domain) -> None:
        self._valid.pop(domain, None)
        if waiting := self._waiting[domain]:
            first = waiting[0]
            best = _Best(first.is_avoided, first.on_node, self._count(domain), first.row, domain)
            self._valid[domain] = best
            heapq.heappush(self._order, best)

    def _best(self) -> _Best | None:
        while self._order:
            best = self._order[0]
            is_valid = self._valid.get(best.domain) is best
            if is_valid and best.in_domain == self._count(best.domain):
                return best
            heapq.heappop(self._order)
            if is_valid:
                self._enter(best.domain)
        return None
