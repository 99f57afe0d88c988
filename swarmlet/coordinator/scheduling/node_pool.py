"""Holds the nodes during one plan, with the replicas that the plan has already placed. Pure.

A plan may be refused, so it does not change the cluster state. A node that gets a replica here moves to a
group of the plan's own, and is left out of its group in the cluster state.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.conditions import Conditions, Topology
from swarmlet.coordinator.feasibility.facts import Demand, NodeFacts, Usage
from swarmlet.coordinator.feasibility.filters import NodeRefusal, barred, crowded, unmet
from swarmlet.coordinator.feasibility.groups import Group, Groups, NodeRef
from swarmlet.coordinator.feasibility.loads import Loads
from swarmlet.coordinator.feasibility.refusals import Refusals
from swarmlet.coordinator.scheduling.ranking import Ranking
from swarmlet.model.constraints import Constraint, names_one_node
from swarmlet.model.records import NodeRecord
from swarmlet.model.workload import NO_PORTS, Resources

#: Largest group that is sorted by load on each use; larger ones are read from the order of all nodes.
_FEW = 64


class _LoadOrder:
    """Sorts the nodes of large groups by load, each group only as far as a plan reads it.

    Args:
        groups: The groups at the start of the plan.
        moved: The groups of the nodes that moved since.
        loads: The nodes' loads.
    """

    def __init__(self, groups: Groups, moved: Groups, loads: Loads) -> None:
        self._groups = groups
        self._moved = moved
        self._loads = loads
        #: All nodes by load from the first that was not read yet.
        self._unread: Iterator[NodeRef] | None = None
        self._sorted: defaultdict[Group, list[NodeRef]] = defaultdict(list)
        #: How many nodes at the start of each sorted list have moved.
        self._skipped: Counter[Group] = Counter()

    def nodes(self, group: Group) -> Iterator[NodeRef]:
        """Yield the nodes that did not leave ``group``, the idlest first, then by name."""
        node_refs, index = self._sorted[group], self._skipped[group]
        while index < len(node_refs) or self._read_to(group):
            if self._moved.find(node_refs[index].node_uid) is None:
                yield node_refs[index]
            elif index == self._skipped[group]:
                self._skipped[group] += 1
            index += 1

    def _read_to(self, group: Group) -> bool:
        """Read all nodes by load until one of ``group`` comes; return false when there is none."""
        if self._unread is None:
            self._unread = self._loads.idlest()
        for node_ref in self._unread:
            member = self._groups.find(node_ref.node_uid)
            if member is not None:
                self._sorted[member[1]].append(node_ref)
                if member[1] is group:
                    return True
        return False


class NodePool:
    """The groups of nodes that a plan chooses from.

    Args:
        groups: The groups of nodes in the cluster state.
        nodes: The nodes' records by uid.
        loads: The nodes' loads.
        changed_nodes: Nodes that may have room for waiting workloads.
        conditions: Cache of the nodes that meet each constraint.
    """

    def __init__(
        self,
        groups: Groups,
        nodes: Mapping[str, NodeRecord],
        loads: Loads,
        changed_nodes: Iterable[str] = (),
        conditions: Conditions | None = None,
    ) -> None:
        self._groups = groups
        self._nodes = nodes
        self.loads = loads
        self._moved_groups = Groups()
        self._remaining: dict[Group, list[NodeRef]] = {}
        self._by_load = _LoadOrder(groups, self._moved_groups, loads)
        self._conditions = conditions or Conditions(nodes)
        self._scopes = EligibleNodesByDemand()
        self._rankings: dict[NodeFacts, Ranking] = {}
        #: Nodes that moved since the rankings were made, each with the group that it left.
        self._unranked: list[tuple[str, Group]] = []
        changed_nodes = frozenset(changed_nodes)
        #: Whether any node changed.
        self.changed = bool(changed_nodes)
        members = [member for member in map(groups.find, changed_nodes) if member is not None]
        changed_counts = Counter(group for _, group in members)
        #: Changed nodes whose group has no unchanged node, and those whose group has one: see :meth:`opens`.
        self._new_openings, self._familiar_openings = Groups(), Groups()
        for node_ref, group in members:
            has_unchanged = changed_counts[group] < len(group.node_refs)
            (self._familiar_openings if has_unchanged else self._new_openings).put(
                node_ref, group.facts, group.usage
            )

    def restricted_to(self, groups: Groups) -> NodePool:
        """Return a pool of some of the nodes; call :meth:`move` on it too after each placement."""
        return NodePool(groups, self._nodes, self.loads, (), self._conditions)

    def eligible_nodes(self, demand: Demand) -> EligibleNodes | None:
        """Return the nodes that refuse a demand for want of room alone, once the demand is frequent."""
        return self._scopes.of(demand, self)

    def rankings(self) -> Collection[Ranking]:
        """Return the groups by their common facts; :meth:`node_refs` returns the nodes of each."""
        if not self._rankings:
            for facts, groups in chain(self._groups.kinds(), self._moved_groups.kinds()):
                ranking = self._rankings.setdefault(facts, Ranking(facts))
                for group in groups:
                    if node_refs := self.node_refs(group):
                        ranking.put(group, self._least_load(node_refs))
            self._unranked.clear()
        for node_uid, before in self._unranked:
            self._rank(node_uid, before)
        self._unranked.clear()
        return self._rankings.values()

    def _least_load(self, node_refs: Sequence[NodeRef]) -> int:
        """Return the load of the idlest of some nodes; 0 for many nodes, which would take long to compare."""
        return 0 if len(node_refs) > _FEW else min(self.loads.of(node_ref.node_uid) for node_ref in node_refs)

    def find(self, node_uid: str) -> tuple[NodeRef, Group] | None:
        """Return a node and its group, if the node is a member."""
        return self._moved_groups.find(node_uid) or self._groups.find(node_uid)

    def usage(self, node_uid: str) -> Usage:
        """Return the usage of a node, with the replicas that the plan placed there."""
        member = self.find(node_uid)
        return Usage() if member is None else member[1].usage

    def node_refs(self, group: Group) -> Sequence[NodeRef]:
        """Return the nodes of a group by name."""
        return self._remaining.get(group, group.node_refs)

    def idlest_first(self, group: Group) -> Iterator[NodeRef]:
        """Yield the nodes of a group by load, then by name; valid until a node moves."""
        node_refs = self.node_refs(group)
        if len(node_refs) <= _FEW or self._moved_groups.find(node_refs[0].node_uid) is not None:
            return iter(sorted(node_refs, key=lambda node_ref: self.loads.of(node_ref.node_uid)))
        return self._by_load.nodes(group)

    def unmet(self, constraints: tuple[Constraint, ...]) -> Mapping[str, NodeRefusal]:
        """Return the nodes that do not meet all of these constraints, each with the first that fails."""
        return self._conditions.unmet(constraints)

    def missing_node(self, constraints: tuple[Constraint, ...]) -> str:
        """Return a sentence if a constraint names a node that is no member, else an empty text."""
        for constraint in filter(names_one_node, constraints):
            failing = self.unmet((constraint,))
            if not any(self.find(uid) for uid in self._nodes.keys() - failing.keys()):
                return f"no node has the {constraint.key} {constraint.value}"
        return ""

    def topology(self, labels: tuple[str, ...]) -> Topology:
        """Return the domains of the nodes by some labels."""
        return self._conditions.topology(labels)

    def opens(self, demand: Demand) -> bool:
        """Return whether a changed node can run a replica of ``demand``, for which no node had room before.

        A changed node in the group of an unchanged one refuses it as that one did, except for constraints and
        volumes on other nodes.
        """
        checks_familiar = demand.constraints or demand.stays
        for facts, groups in chain(
            self._new_openings.kinds(), self._familiar_openings.kinds() if checks_familiar else ()
        ):
            if barred(demand, facts) is not None:
                continue
            for group in groups:
                if crowded(demand, facts, group.usage) is None and self._any_meets(demand, group):
                    return True
        return False

    def _any_meets(self, demand: Demand, group: Group) -> bool:
        nodes = (self._nodes[node_ref.node_uid] for node_ref in group.node_refs)
        return any(unmet(demand.constraints, node) is None for node in nodes)

    def move(self, node_uid: str, usage: Usage) -> None:
        """Record the new usage of a node after a placement."""
        member = self.find(node_uid)
        if member is None:
            return
        node_ref, group = member
        if self._moved_groups.find(node_uid) is None:
            remaining = self._remaining.get(group)
            if remaining is None:
                remaining = self._remaining[group] = list(group.node_refs)
            del remaining[bisect_left(remaining, node_ref)]
        self._moved_groups.put(node_ref, group.facts, usage)
        self._scopes.moved(node_uid)
        self._unranked.append((node_uid, group))
        for changed in (self._new_openings, self._familiar_openings):
            if changed.find(node_uid) is not None:
                changed.put(node_ref, group.facts, usage)

    def _rank(self, node_uid: str, before: Group) -> None:
        """Rank the group that a node moved to, and drop the group that the node left if it is empty."""
        ranking, member = self._rankings[before.facts], self._moved_groups.find(node_uid)
        if not self.node_refs(before):
            ranking.drop(before)
        if member is not None:
            ranking.put(member[1], self.loads.of(node_uid))


#: Workloads with the same demand before it pays to keep the nodes that can run them.
_OFTEN: Final = 4


class EligibleNodes(NamedTuple):
    """The nodes that refuse a demand only for want of room, and the refusals of all others."""

    nodes: NodePool
    refused: Refusals


class EligibleNodesByDemand:
    """Keeps the nodes that can run frequent demands, without those that never can.

    The facts of a node do not change during a plan. So a node that refuses one workload for its facts, or for
    a constraint, refuses all workloads with the same demand. For a frequent demand the remaining nodes are
    kept, and updated with the plan's placements. The scopes hold no reference to the plan's pool, so that the
    plan is freed at its end.
    """

    def __init__(self) -> None:
        self._requests: Counter[Demand] = Counter()
        self._scopes: dict[Demand, EligibleNodes] = {}
        #: Nodes that got replicas, and how many of these changes each scope has applied.
        self._moved: list[str] = []
        self._applied: Counter[Demand] = Counter()

    def of(self, demand: Demand, pool: NodePool) -> EligibleNodes | None:
        """Return the nodes that can run a demand, or ``None`` while the demand is rare."""
        lasting = _lasting(demand)
        self._requests[lasting] += 1
        if self._requests[lasting] <= _OFTEN:
            return None
        scope = self._scopes.get(lasting)
        if scope is None:
            scope = self._scopes[lasting] = _new_scope(lasting, pool)
        else:
            for node_uid in dict.fromkeys(self._moved[self._applied[lasting] :]):
                scope.nodes.move(node_uid, pool.usage(node_uid))
        self._applied[lasting] = len(self._moved)
        return scope

    def moved(self, node_uid: str) -> None:
        """Record that a node got a replica."""
        if self._requests:
            self._moved.append(node_uid)


def _new_scope(demand: Demand, pool: NodePool) -> EligibleNodes:
    refused, groups = Refusals(), Groups()
    unmet = pool.unmet(demand.constraints)
    for ranking in pool.rankings():
        refusal = barred(demand, ranking.facts)
        node_refs: defaultdict[NodeRefusal | None, list[NodeRef]] = defaultdict(list)
        for group in ranking.groups():
            for node_ref in pool.node_refs(group):
                reason = unmet.get(node_ref.node_uid) or refusal
                node_refs[reason].append(node_ref)
                if reason is None:
                    groups.put(node_ref, group.facts, group.usage)
        for reason, refs in node_refs.items():
            if reason is not None:
                refused.add(reason, sorted(refs))
    return EligibleNodes(pool.restricted_to(groups), refused)


def _lasting(demand: Demand) -> Demand:
    """Return the part of a demand that a node refuses whatever else it runs."""
    resources = Resources(gpus=1) if demand.resources.gpus else Resources()
    return demand._replace(resources=resources, per_core=0, ports=NO_PORTS, stays=False)
