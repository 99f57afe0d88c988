"""Plans daemon workloads, which have one replica on every node that fits. Pure.

A replica stays with its node: it waits for a node that is away, and is removed when the node is drained, is
removed or fits no more; during an update it is judged by its own version. A number that became free is used
again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import count, islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import Demand, Usage, demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal, barred, crowded, unmet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.daemon_homes import find_replica, would_fit
from swarmlet.coordinator.state.lost_volumes import loss_on, misses_volume, why_lost
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.causes import names_error
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.names import few
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.rollout import Phase, Rollout, format_numbers, keep_histories
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import LOST

#: The reason of a workload that no node fits.
NO_NODE: Final = "no node fits; the workload starts as soon as a node does"
#: Most nodes without a replica that one answer looks at, and most nodes and reasons that it names.
_MOST_ASKED: Final = 200
_MOST_NAMED: Final = 4
#: States of the nodes on which users expect a replica; a node that is still joining gets it in a moment.
_EXPECTED: Final = frozenset({NodeState.READY, NodeState.SUSPECT, NodeState.DOWN})


class DaemonPlan(NamedTuple):
    """The next steps for a daemon workload.

    Attributes:
        rollout: The new rollout state, when nodes came or went.
        place: Replica numbers to place, each with its node.
        stop: Assignments to stop.
        lose: Assignments to declare lost because their node was removed.
        reason: Why a node that fits has no replica yet.
        homeless: Replicas that have ended and that their nodes refuse now, each with the reason.
        unplaced: Uids of nodes that should have a replica and have no number yet, each with the reason.
    """

    rollout: Rollout | None = None
    place: tuple[tuple[int, str], ...] = ()
    stop: tuple[str, ...] = ()
    lose: tuple[str, ...] = ()
    reason: str = ""
    homeless: Mapping[int, str] = {}
    unplaced: Mapping[str, str] = {}


def plan_daemon(
    cluster: ClusterState,
    workload: WorkloadRecord,
    demand: Demand,
    usage_of: Callable[[str], Usage],
    nodes: Iterable[str],
) -> DaemonPlan:
    """Return the next steps for a workload that runs on every node.

    Args:
        cluster: The cluster state.
        workload: The workload's record.
        demand: The demand of each replica.
        usage_of: Returns the usage of a node, with the replicas that this plan placed.
        nodes: Uids of the nodes that changed, or of all when the workload did.
    """
    numbers, stopped = _free_numbers(cluster, workload), {*workload.rollout.stopped_on}
    place: list[tuple[int, str]] = []
    gone: list[AssignmentRecord | None] = []
    leaving: list[AssignmentRecord | None] = []
    waiting: list[AssignmentRecord] = []
    reasons: list[str] = []
    homeless: dict[int, str] = {}
    unplaced: dict[str, str] = {}
    for uid in sorted(nodes):
        node, current = cluster.nodes.get(uid), find_replica(cluster, workload, uid)
        if node is None or node.state in PAST:
            gone.append(current)
        elif uid in stopped or unwanted(_own_demand(cluster, workload, current) or demand, node):
            leaving.append(current)
        elif current is not None and misses_volume(cluster, workload, current):
            waiting.append(current)
        elif _may_start(current, workload.version):
            refusal = _lost_volume(cluster, workload, uid) or _refusal(cluster, demand, node, usage_of(uid))
            if refusal is None:
                place.append((next(numbers) if current is None else current.replica, uid))
                continue
            if current is not None:
                homeless[current.replica] = f"{node.name}: {refusal.reason}"
            if would_fit(cluster, demand, node):
                reasons.append(f"{node.name}: {refusal.reason}")
                if current is None and node.state in _EXPECTED:
                    unplaced[uid] = reasons[-1]
    removed = {record.replica for record in (*gone, *leaving) if record is not None}
    keep = (set(workload.numbers) - removed) | {number for number, _ in place}
    return DaemonPlan(
        None if keep == set(workload.numbers) else _renumbered(workload.rollout, keep),
        tuple(place),
        stop=_live_ids((*leaving, *waiting)),
        lose=_live_ids(gone),
        reason=combined_reason(reasons) if keep or reasons or stopped else NO_NODE,
        homeless=homeless,
        unplaced=unplaced,
    )


def unplaced_on(cluster: ClusterState, workload: WorkloadRecord) -> Mapping[str, str]:
    """Return the nodes that lack a daemon's replica and that ``wanted`` leaves out, each with the reason."""
    spec = workload.spec
    if spec.mode is not Mode.DAEMON or not workload.pending_reason or workload.stopping or spec.lease_s:
        return {}
    others = cluster.nodes.keys() - cluster.replicas(workload.workload_id).homes.keys()
    return plan_daemon(cluster, workload, demand_of(spec), cluster.usage, others).unplaced


def _lost_volume(cluster: ClusterState, workload: WorkloadRecord, node_uid: str) -> NodeRefusal | None:
    loss = loss_on(cluster, workload, 0, node_uid)
    return NodeRefusal("volumes", why_lost(cluster, loss)) if loss else None


def why_left_out(cluster: ClusterState, workload: WorkloadRecord) -> str:
    """Return why nodes have no replica of a daemon workload, the commonest reason first; else nothing."""
    demand, names = demand_of(workload.spec), defaultdict[str, list[str]](list)
    members = (node for node in cluster.nodes.values() if node.state not in PAST)
    without = (node for node in members if find_replica(cluster, workload, node.node_uid) is None)
    for node in islice(without, _MOST_ASKED):
        if node.node_uid in workload.rollout.stopped_on:
            names["it was stopped there"].append(node.name)
        elif refusal := unmet(demand.constraints, node) or _refusal(cluster, demand, node, Usage()):
            names[refusal.reason].append(node.name)
    reasons = sorted(names, key=lambda reason: (-len(names[reason]), reason))
    named = [f"{few(sorted(names[reason]), _MOST_NAMED)}: {reason}" for reason in reasons[:_MOST_NAMED]]
    has_more = len(reasons) > _MOST_NAMED or next(without, None) is not None
    return "; ".join(named) + ("; and more nodes" if named and has_more else "")


def _own_demand(
    cluster: ClusterState, workload: WorkloadRecord, current: AssignmentRecord | None
) -> Demand | None:
    """Return the demand of a copy that runs an earlier version, while the new one has not proved itself."""
    if current is None or not is_live(current) or current.version == workload.version:
        return None
    if workload.rollout.phase in {Phase.SETTLED, Phase.REVERTING}:
        return None
    return demand_of(cluster.version(workload.workload_id, current.version).spec)


def _renumbered(rollout: Rollout, numbers: set[int]) -> Rollout:
    rollout = keep_histories(rollout, numbers)  # a free number goes to another node
    return replace(rollout, numbers=format_numbers(numbers), revision=rollout.revision + 1)


def _live_ids(records: Iterable[AssignmentRecord | None]) -> tuple[str, ...]:
    return tuple(record.assignment_id for record in records if record is not None and is_live(record))


def _free_numbers(cluster: ClusterState, workload: WorkloadRecord) -> Iterator[int]:
    """Yield the unused replica numbers, the lowest first."""
    latest = cluster.latest(workload.workload_id)
    busy = {number for number, record in latest.items() if is_live(record)} | set(workload.numbers)
    return (number for number in count() if number not in busy)


def _may_start(home: AssignmentRecord | None, version: int) -> bool:
    """Return whether a replica may start on a node whose current assignment is ``home``."""
    if home is None or home.state in {AssignmentState.STOPPED, AssignmentState.LOST}:
        return True
    return home.state in ENDED_ITSELF and home.version != version


def unwanted(demand: Demand, node: NodeRecord) -> bool:
    """Return whether a node must lose its replica; passing trouble (an engine that is down) is no reason."""
    wanted_class, node_class = demand.node_type, node.profile.classification.node_class
    return (
        node.is_draining
        or (wanted_class is not None and wanted_class.lower() != node_class.lower())
        or unmet(demand.constraints, node) is not None
    )


def _refusal(cluster: ClusterState, demand: Demand, node: NodeRecord, usage: Usage) -> NodeRefusal | None:
    """Return why a node cannot run a replica now."""
    member = cluster.groups.find(node.node_uid)
    if member is None:
        return NodeRefusal("state", "the node is not a member of the cluster")
    facts = member[1].facts
    return barred(demand, facts) or crowded(demand, facts, usage)


def combined_reason(reasons: list[str]) -> str:
    """Return one reason for all nodes that lack a replica; a lost volume comes first."""
    if not reasons:
        return ""
    others = "" if len(reasons) == 1 else f", and {len(reasons) - 1} more"
    worst = next((reason for reason in reasons if names_error(reason, LOST)), reasons[0])
    return f"some eligible nodes have no replica yet: {worst}{others}"
