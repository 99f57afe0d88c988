"""Placement in the plainest way, which the product's must equal: each node judged for each replica."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal, refuse
from swarmlet.coordinator.scheduling.colocation import Applications
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.planner import Plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.scoring import worth
from swarmlet.coordinator.scheduling.successors import Successors
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.health import Health
from swarmlet.model.membership import PAST
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec
from tests.fakes.records import AGENT, CLUSTER, assignment, node


class EveryNode:
    """The nodes for one workload."""

    def __init__(self, spec: WorkloadSpec, cluster: ClusterState, taken: Iterable[str]) -> None:
        self._demand = demand_of(spec)
        self._cluster = cluster
        self._same = Counter(taken)
        self.usage = {uid: cluster.usage(uid) for uid in cluster.nodes}
        self.refused: dict[str, NodeRefusal] = {}
        self.table: list[tuple[float, str, tuple[float, ...]]] = []

    def place_best(self) -> str | None:
        """Put a replica on the best node; return its name."""
        self._judge()
        if not self.table:
            return None
        name = self.table[0][1]
        uid = next(uid for uid, row in self._cluster.nodes.items() if row.name == name)
        self.usage[uid] = self.usage[uid].plus(self._demand.resources)
        self._same[uid] += 1
        return name

    def _judge(self) -> None:
        self.refused, self.table = {}, []
        for uid, row in self._cluster.nodes.items():
            if row.state in PAST:
                continue
            health = self._cluster.health.get(uid, Health.OK)
            facts = facts_of(row, health, self._cluster.agent_of(uid))
            refusal = refuse(self._demand, row, facts, self.usage[uid])
            if refusal is not None:
                self.refused[row.name] = refusal
                continue
            same, load = self._same[uid], self._cluster.loads.of(uid)
            parts = worth(facts, self.usage[uid], self._demand.resources, same, load)
            self.table.append((-sum(parts), row.name, parts))
        self.table.sort()


def summarise(refused: Mapping[str, NodeRefusal]) -> str:
    """Tell why no node fits, from every node's refusal."""
    if not refused:
        return "the cluster has no nodes"
    names: dict[str, list[str]] = {}
    for name, refusal in sorted(refused.items()):
        names.setdefault(refusal.reason, []).append(name)
    late = {one.reason: {"state": 1, "constraints": 2}.get(one.filter, 0) for one in refused.values()}
    parts = []
    for reason, nodes in sorted(names.items(), key=lambda one: (late[one[0]], -len(one[1]), one[0])):
        told = ", ".join(nodes) if len(nodes) <= 3 else f"{nodes[0]}, {nodes[1]} and {len(nodes) - 2} others"
        parts.append(f"{told}: {refused[told].about(told).reason if len(nodes) == 1 else reason}")
    if len(parts) > 4:
        parts[4:] = ["and 1 more reason" if len(parts) == 5 else f"and {len(parts) - 4} more reasons"]
    return "; ".join(parts)


def planner_view(row: WorkloadRecord, record: AssignmentRecord, at_ms: int) -> Now:
    """What the planner sees of a workload with one replica on the only node."""
    made = ClusterState(CLUSTER)
    made.put_agent("uid-n", AGENT)
    made.load([node()], [row], [record])
    pool = NodePool(made.groups, made.nodes, made.loads)
    return Successors(made, pool, Applications(made, pool), PlanContext(at_ms)).observed(row)


def apply(made: ClusterState, decided: Plan) -> None:
    """What the store does with a plan, as far as the cluster state shows it; no update to another version."""
    for one in decided.steer:
        row = replace(made.workloads[one.workload_id], rollout=one.rollout)
        made.put_workload(row)
        for record in made.latest(one.workload_id).values():
            if record.replica not in row.numbers and is_live(record):
                made.put_assignment(replace(record, stop=True))
    for name in decided.lose:
        made.put_assignment(replace(made.assignments[name], state=AssignmentState.LOST))
    for name in decided.stop:
        made.put_assignment(replace(made.assignments[name], stop=True))
    for place in decided.place:
        made.put_assignment(
            assignment(
                place.workload_id,
                place.replica,
                place.epoch,
                node_uid=place.node_uid,
                state=AssignmentState.ASSIGNED,
            )
        )
    for name, reason in decided.pending.items():
        made.put_workload(replace(made.workloads[name], pending_reason=reason))
