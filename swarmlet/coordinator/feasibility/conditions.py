"""Caches the nodes that do not meet each set of constraints. Pure.

Judging ten thousand nodes costs as much as all the rest of a plan, and many workloads have equal constraints.
The cache is updated for each node whose name, labels or hardware changed.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping
from typing import Final

from swarmlet.coordinator.feasibility.filters import NodeRefusal, unmet
from swarmlet.model.constraints import Constraint
from swarmlet.model.records import NodeRecord

#: Most cached sets of constraints; the least recently used ones are dropped.
MOST: Final = 64


class Conditions:
    """The nodes that fail each set of constraints.

    Args:
        nodes: The nodes' records by uid. The owner updates them and then calls :meth:`changed`.
    """

    def __init__(self, nodes: Mapping[str, NodeRecord]) -> None:
        self._nodes = nodes
        self._unmet: OrderedDict[tuple[Constraint, ...], dict[str, NodeRefusal]] = OrderedDict()

    def unmet(self, constraints: tuple[Constraint, ...]) -> Mapping[str, NodeRefusal]:
        """Return the nodes that do not meet all of these constraints, each with the first that fails."""
        if not constraints:
            return {}
        refusals = self._unmet.get(constraints)
        if refusals is None:
            results = ((uid, unmet(constraints, node)) for uid, node in self._nodes.items())
            refusals = self._unmet[constraints] = {
                uid: refusal for uid, refusal in results if refusal is not None
            }
        self._unmet.move_to_end(constraints)
        while len(self._unmet) > MOST:
            self._unmet.popitem(last=False)
        return refusals

    def changed(self, before: NodeRecord | None, after: NodeRecord) -> None:
        """Update the cache for a node's new record."""
        if before is not None and _constrained_facts(before) == _constrained_facts(after):
            return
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
    return node.name, node.labels, node.profile
