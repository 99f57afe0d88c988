"""Caches the nodes that do not meet each set of constraints, and the values of labels. Pure.

Judging ten thousand nodes costs as much as all the rest of a plan, and many workloads have equal constraints.
The cache is updated for each node whose name, labels or hardware changed.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Mapping
from typing import Final

from swarmlet.coordinator.feasibility.filters import NodeRefusal, unmet
from swarmlet.model.constraints import Constraint, names_one_node, value_of
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord

#: Most cached sets of constraints, and of labels; the least recently used ones are dropped.
MOST: Final = 64

#: The values of some labels on a node; a missing one is empty.
Domain = tuple[str, ...]


class Topology:
    """The domains of the nodes by some ``labels``."""

    def __init__(self, labels: tuple[str, ...], nodes: Mapping[str, NodeRecord]) -> None:
        self.labels = labels
        self._nodes = nodes
        #: The number of members in each domain that has any.
        self.domains = Counter(self._of(node) for node in nodes.values() if node.state not in PAST)

    def of(self, node_uid: str) -> Domain:
        """Return the domain of a node."""
        node = self._nodes.get(node_uid)
        return ("",) * len(self.labels) if node is None else self._of(node)

    def changed(self, before: NodeRecord | None, after: NodeRecord) -> None:
        """Count a node's new record in place of the old."""
        if after.state not in PAST:
            self.domains[self._of(after)] += 1
        if before is not None and before.state not in PAST:
            domain = self._of(before)
            self.domains[domain] -= 1
            if not self.domains[domain]:
                del self.domains[domain]

    def _of(self, node: NodeRecord) -> Domain:
        return tuple((value_of(node, label) or "").lower() for label in self.labels)


class Conditions:
    """The nodes that fail each set of constraints.

    Args:
        nodes: The nodes' records by uid. The owner updates them and then calls :meth:`changed`.
    """

    def __init__(self, nodes: Mapping[str, NodeRecord]) -> None:
        self._nodes = nodes
        self._unmet: OrderedDict[tuple[Constraint, ...], dict[str, NodeRefusal]] = OrderedDict()
        self._topologies: dict[tuple[str, ...], Topology] = {}

    def topology(self, labels: tuple[str, ...]) -> Topology:
        """Return the domains of the nodes by some labels."""
        topology = self._topologies.pop(labels, None) or Topology(labels, self._nodes)
        self._topologies[labels] = topology
        if len(self._topologies) > MOST:
            del self._topologies[next(iter(self._topologies))]
        return topology

    def unmet(self, constraints: tuple[Constraint, ...]) -> Mapping[str, NodeRefusal]:
        """Return the nodes that do not meet all of these constraints, each with the first that fails."""
        if not constraints:
            return {}
        refusals = self._unmet.get(constraints)
        if refusals is None:
            refusals = self._unmet[constraints] = self._judge(constraints)
        self._unmet.move_to_end(constraints)
        while len(self._unmet) > MOST:
            self._unmet.popitem(last=False)
        return refusals

    def _judge(self, constraints: tuple[Constraint, ...]) -> dict[str, NodeRefusal]:
        """Return the refusals of all nodes. Each task of ``run --each`` ends with an id of its own."""
        last = constraints[-1]
        if last.key != "id" or not names_one_node(last):
            results = ((uid, unmet(constraints, node)) for uid, node in self._nodes.items())
            return {uid: refusal for uid, refusal in results if refusal is not None}
        wanted = last.value.lower()
        others = [uid for uid in self._nodes if uid.lower() != wanted]
        refusal = unmet((last,), self._nodes[others[0]]) if others else None
        return {**(dict.fromkeys(others, refusal) if refusal else {}), **self.unmet(constraints[:-1])}

    def changed(self, before: NodeRecord | None, after: NodeRecord) -> None:
        """Update the cache for a node's new record."""
        if before is not None and _constrained_facts(before) == _constrained_facts(after):
            return
        for topology in self._topologies.values():
            topology.changed(before, after)
        for constraints, refusals in self._unmet.items():
            refusal = unmet(constraints, after)
            if refusal is None:
                refusals.pop(after.node_uid, None)
            else:
                refusals[after.node_uid] = refusal

    def drop(self, node_uid: str) -> None:
        """Remove a deleted node from the cache."""
        for refusals in self._unmet.values():
            refusals.pop(node_uid, None)


def _constrained_facts(node: NodeRecord) -> tuple[object, ...]:
    """Return the parts of a node that constraints can refer to."""
    return node.name, node.labels, node.profile, node.state in PAST
