"""Ranks the nodes that can run replicas of one workload. Pure.

Groups are judged, not nodes. The idlest node of a group is its best, so the heap holds only that one, and the
group's next node follows when it is taken. Nodes that already run replicas of the workload score less than
the others of their group, and form a queue of their own.
"""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.facts import Demand, NodeFacts, Usage, without_cordon
from swarmlet.coordinator.feasibility.filters import NodeRefusal, barred, crowded
from swarmlet.coordinator.feasibility.groups import Group, NodeRef
from swarmlet.coordinator.feasibility.refusals import Refusals
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.ranking import Ranking
from swarmlet.coordinator.scheduling.scoring import Row, worth
from swarmlet.coordinator.scheduling.spread import Spread
from swarmlet.model.agent_facts import UNISOLATED
from swarmlet.model.records import AssignmentRecord

#: Why a node gets no more tasks of a batch for now.
SERVED: Final = NodeRefusal(
    "batch", "the node already runs as many of these tasks as it can; the remaining tasks start later"
)
#: A task is short if it ends within so many milliseconds of its placement.
SHORT_MS: Final = 1000
#: Milliseconds of work that a node gets ahead.
AHEAD_MS: Final = 500
#: Most tasks ahead on one node.
MOST_AHEAD: Final = 48


def tasks_ahead(ended: Iterable[AssignmentRecord], now_ms: int) -> int:
    """Return how many tasks may wait on each node, by the tasks that have ``ended`` last.

    A round trip to the coordinator costs more than a short task. So a node gets as many tasks ahead as it has
    just finished, and lets them take turns (``workloads/lifecycle/task_queues.py``).
    """
    nodes = [
        record.node_uid
        for record in ended
        if abs(now_ms - record.state_since_ms) <= AHEAD_MS
        and record.state_since_ms - record.created_ms <= SHORT_MS
    ]
    return min(len(nodes) // len(set(nodes)), MOST_AHEAD) if nodes else 0


class Pick(NamedTuple):
    """The chosen node, and the score table with the best first."""

    node_uid: str
    name: str
    table: tuple[Row, ...]


class _NodeQueue(NamedTuple):
    """The nodes of a group with the same number of replicas of the workload, the idlest first."""

    group: Group
    same: int
    node_refs: Iterator[NodeRef]


class _Rest(NamedTuple):
    """The groups of one kind that are not in the heap yet, the best first."""

    name: str
    groups: Iterator[tuple[float, Group]]


class Candidates:
    """Chooses nodes for the replicas of one workload.

    Args:
        demand: The demand of each replica.
        pool: The nodes; :meth:`settle` records the placements in it.
        homes: How many live replicas of the workload each node has, where it has any.
        unfit: Further nodes that refuse the workload, by uid.
        ahead: How many tasks may wait on a node beside those that it runs.
    """

    def __init__(
        self,
        demand: Demand,
        pool: NodePool,
        homes: Mapping[str, int],
        unfit: Mapping[str, NodeRefusal] | None = None,
        ahead: int = 0,
    ) -> None:
        self._ahead = ahead
        self._demand = demand
        self._pool = pool
        self._replica_counts = Counter(homes)
        self._usage: dict[str, Usage] = {}
        self._unmet = pool.unmet(demand.constraints)
        if unfit:
            self._unmet = {**self._unmet, **unfit}
        scope = None if unfit else pool.eligible_nodes(demand)
        #: Whether ``_nodes`` holds only nodes that refuse the demand for want of room alone.
        self._is_sifted = scope is not None
        self._nodes = pool if scope is None else scope.nodes
        self._heap: list[Row] = []
        #: The valid row of each node: :meth:`place_on` outdates one that is still in a heap.
        self._rows: dict[str, Row] = {}
        self._spread: Spread | None = None
        if demand.spread_by and len((topology := pool.topology(demand.spread_by)).domains) > 1:
            self._spread = Spread(topology, self._replica_counts, nodes_first=not demand.spreads_strictly)
        self._queues: dict[str, _NodeQueue] = {}
        #: Groups in the heap whose best node is not looked up yet, each with the rest of its kind.
        self._pushed_groups: dict[str, tuple[Group, _Rest]] = {}
        self.refused = Refusals(
            None if scope is None else scope.refused, pool.missing_node(demand.constraints)
        )
        #: Groups whose nodes are all refused.
        self._refused_groups: set[Group] = set()
        #: Result of the last placement, for nodes with the same facts and the same usage before it.
        self._last_filled: tuple[NodeFacts, Usage, tuple[Usage, NodeRefusal | None]] | None = None
        #: Number of groups judged, which measures the cost.
        self.judged = 0
        for number, ranking in enumerate(self._nodes.rankings()):
            self._judge(ranking, str(number))
        for (group, same), node_refs in self._nodes_with_replicas().items():
            self._push_next(_NodeQueue(group, same, iter(sorted(node_refs, key=self._idlest))))

    def place_best(self, *, table: int) -> Pick | None:
        """Place one replica on the best node and return it, or ``None`` when no node can run it.

        Args:
            table: How many rows of the score table to return; the chosen node is always among them.
        """
        rows = self._pop_best(max(table, 1))
        if not rows:
            return None
        best, *unused = rows
        self._put_back(unused)
        self._add_replica(best.node_uid)
        return Pick(best.node_uid, best.name, tuple(rows))

    def best_rows(self, count: int) -> tuple[Row, ...]:
        """Return the first rows of the score table, without placing a replica."""
        rows = self._pop_best(count)
        self._put_back(rows)
        return tuple(rows)

    def _put_back(self, rows: Iterable[Row]) -> None:
        for row in rows:
            if self._spread is None:
                heapq.heappush(self._heap, row)
            else:
                self._spread.put(row)

    def _pop_best(self, count: int) -> list[Row]:
        rows: list[Row] = []
        while len(rows) < count:
            row = self._pop() if self._spread is None else self._spread.take(self._pop)
            if row is None:
                break
            if self._rows.get(row.node_uid) is row:
                rows.append(row)
        return rows

    def place_on(self, node_uid: str, *, past_cordon: bool = False) -> Pick | None:
        """Place one replica on a given node and return it, or ``None`` when that node refuses."""
        member = self._pool.find(node_uid)
        if member is None or self.refusal(node_uid, past_cordon=past_cordon) is not None:
            return None
        self._add_replica(node_uid)
        return Pick(node_uid, member[0].name, ())

    def refusal(self, node_uid: str, *, past_cordon: bool = False) -> NodeRefusal | None:
        """Return why a given node cannot run a replica now; ``past_cordon`` for one that is not new there."""
        member = self._pool.find(node_uid)
        if member is None:
            return NodeRefusal("state", "the node is not a member of the cluster")
        _, group = member
        usage = self._usage.get(node_uid, group.usage)
        unmet = self._unmet.get(node_uid)
        facts = without_cordon(group.facts) if past_cordon else group.facts
        if facts.interruptible is not False:  # somebody chose this node, or the volumes are there already
            facts = facts._replace(interruptible=False)
        return unmet or barred(self._demand, facts) or crowded(self._demand, facts, usage)

    def settle(self) -> None:
        """Record all placements in the pool. Call it last."""
        for node_uid, usage in self._usage.items():
            self._pool.move(node_uid, usage)

    # ---- judging

    def _judge(self, ranking: Ranking, name: str) -> None:
        """Put the best group of a kind into the heap, and record why other groups are refused."""
        refusal = None if self._is_sifted else barred(self._demand, ranking.facts)
        if refusal is not None:
            full = dict.fromkeys(ranking.groups(), refusal)
        else:
            full = dict(ranking.full(self._demand))
        sifts = bool(self._unmet) and not self._is_sifted
        for group in ranking.groups() if sifts else full:
            self.judged += 1
            node_refs = self._nodes.node_refs(group)
            node_refs = self._sift(node_refs) if sifts else node_refs
            if group in full:
                self.refused.add(full[group], node_refs)
        self._refused_groups.update(full)
        if refusal is None:
            self._push_group(_Rest(name, ranking.best(self._demand.resources)))

    def _sift(self, node_refs: Sequence[NodeRef]) -> Sequence[NodeRef]:
        """Return the nodes that meet the constraints; record a refusal for the others."""
        accepted: list[NodeRef] = []
        refused: defaultdict[NodeRefusal, list[NodeRef]] = defaultdict(list)
        for node_ref in node_refs:
            refusal = self._unmet.get(node_ref.node_uid)
            (accepted if refusal is None else refused[refusal]).append(node_ref)
        for refusal, node_refs_refused in refused.items():
            self.refused.add(refusal, node_refs_refused)
        return accepted

    def _nodes_with_replicas(self) -> Mapping[tuple[Group, int], list[NodeRef]]:
        """Return the nodes with replicas of the workload, by group and number, except refused groups."""
        by_group: defaultdict[tuple[Group, int], list[NodeRef]] = defaultdict(list)
        for node_uid, same in self._replica_counts.items():
            member = self._nodes.find(node_uid)
            if member is not None and member[1] not in self._refused_groups:
                by_group[member[1], same].append(member[0])
        return by_group

    def _idlest(self, node_ref: NodeRef) -> tuple[int, NodeRef]:
        return self._pool.loads.of(node_ref.node_uid), node_ref

    # ---- the heap

    def _push_group(self, rest: _Rest) -> None:
        """Put the next group of a kind into the heap by the best score that its idlest node can have.

        That node is looked up only when the group comes first, which most groups never do.
        """
        for rank, group in rest.groups:
            if group not in self._refused_groups:
                self.judged += 1
                self._pushed_groups[rest.name] = group, rest
                heapq.heappush(self._heap, Row(rank, "", rest.name, ()))
                return

    def _push_next(self, queue: _NodeQueue) -> None:
        """Put the next node of a group into the heap."""
        # A node gets tasks ahead only once half of them are done, so that many share one message.
        if self._is_served(queue.group.facts, queue.same, self._ahead // 2):
            self.refused.add(SERVED, sorted(queue.node_refs))
            return
        for node_ref in queue.node_refs:
            if (
                self._replica_counts.get(node_ref.node_uid, 0) == queue.same
                and node_ref.node_uid not in self._unmet
            ):
                self._push(node_ref, queue.group, queue.group.usage)
                self._queues[node_ref.node_uid] = queue
                return

    def _is_served(self, facts: NodeFacts, same: int, ahead: int) -> bool:
        """Return whether a node with ``same`` replicas of the workload gets no more for now."""
        limit = self._demand.most(facts)
        if limit is None or same < limit:
            return False
        return same >= limit + ahead or bool(facts.strain)

    def _push(self, node_ref: NodeRef, group: Group, usage: Usage) -> None:
        name, uid = node_ref
        same, load = self._replica_counts.get(uid, 0), self._pool.loads.of(uid)
        facts = group.facts
        if facts.unanswered and self._demand.lasting:  # it may be a spot machine, so it is the last choice
            facts = facts._replace(falters=True)
        if UNISOLATED in facts.agent.facts and not self._demand.kind.needs_engine:  # it may refuse a process
            facts = facts._replace(falters=True)
        parts = worth(facts, usage, self._demand.resources, same, load)
        row = self._rows[uid] = Row(-sum(parts), name, uid, parts)
        heapq.heappush(self._heap, row)

    def _pop(self) -> Row | None:
        """Remove and return the node with the best score, if one is left."""
        self._resolve_groups()
        if not self._heap:
            return None
        row = heapq.heappop(self._heap)
        queue = self._queues.pop(row.node_uid, None)
        if queue is not None:
            self._push_next(queue)
        return row

    def _resolve_groups(self) -> None:
        """Replace groups at the top of the heap by their best nodes, until a node is first."""
        while self._heap and not self._heap[0].name:
            group, rest = self._pushed_groups[heapq.heappop(self._heap).node_uid]
            self._push_next(_NodeQueue(group, 0, self._nodes.idlest_first(group)))
            self._push_group(rest)

    def _filled(self, facts: NodeFacts, before: Usage) -> tuple[Usage, NodeRefusal | None]:
        """Return the usage of a node after one more replica, and why it refuses another."""
        if (
            self._last_filled is None
            or self._last_filled[0] is not facts
            or self._last_filled[1] is not before
        ):
            usage = before.plus(self._demand.resources, self._demand.ports)
            self._last_filled = facts, before, (usage, crowded(self._demand, facts, usage))
        return self._last_filled[2]

    def _add_replica(self, node_uid: str) -> None:
        """Add one replica to a node, and judge that node again."""
        member = self._pool.find(node_uid)
        if member is None:
            return
        node_ref, group = member
        usage, refusal = self._filled(group.facts, self._usage.get(node_uid, group.usage))
        self._usage[node_uid] = usage
        self._replica_counts[node_uid] += 1
        self._rows.pop(node_uid, None)
        if self._spread is not None:
            self._spread.add(node_uid)
        if refusal is None and self._is_served(group.facts, self._replica_counts[node_uid], self._ahead):
            refusal = SERVED
        if refusal is None:
            self._push(node_ref, group, usage)
        else:
            self.refused.add(refusal, (node_ref,))
