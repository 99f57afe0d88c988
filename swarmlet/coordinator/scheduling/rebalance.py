"""Finds replicas that another node suits better. Pure.

Where a new copy may run beside the old one, the new one starts first, as in an update. Otherwise the replica
is stopped and placed again. Every move costs a restart, so replicas move automatically only where others of
their workload serve meanwhile (:func:`going_back`), and otherwise when an administrator asks
(:func:`crowded_out`). Only one replica of a workload moves at a time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.coordinator.scheduling.volume_affinity import stays
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.work_commands import Steer
from swarmlet.errors import Code
from swarmlet.model.agent_facts import UNISOLATED
from swarmlet.model.causes import cause_of, is_unseen
from swarmlet.model.membership import NodeState
from swarmlet.model.node_conditions import NODE_FAULTS, is_ill
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import RestartPolicy

#: How long a node must be back, and the replicas must run elsewhere, before one returns: replicas do not
#: return to a node that comes and goes.
STEADY_MS: Final = 60_000
#: How long a replica waits on a node that is at fault: an engine may start late after a boot.
STRANDED_MS: Final = 20_000

#: The errors of a start after which another node is tried.
_STRANDING = (*NODE_FAULTS, Code.NOT_ISOLATED)


class Move(NamedTuple):
    """A replica, and the node that suits it better."""

    record: AssignmentRecord
    node_uid: str


def moving(cluster: ClusterState, moves: Iterable[Move]) -> tuple[tuple[str, ...], tuple[Steer, ...]]:
    """Return the assignments to stop, and the rollouts of workloads whose new copies start first."""
    stop: list[str] = []
    steer: list[Steer] = []
    for record, node_uid in moves:
        workload = cluster.workloads[record.workload_id]
        if not starts_first(workload.spec) or record.state is not AssignmentState.RUNNING:
            stop.append(record.assignment_id)
            continue
        rollout = replace(
            workload.rollout,
            revision=workload.rollout.revision + 1,
            leaving=tuple(sorted({*workload.rollout.leaving, record.replica})),
            pins={**workload.rollout.pins, record.replica: node_uid},
            stuck="",
        )
        steer.append(Steer(workload.workload_id, workload.version, rollout))
    return tuple(stop), tuple(steer)


def going_back(cluster: ClusterState, now_ms: int) -> Iterator[Move]:
    """Yield replicas that lost their node and can return to one that has none of their workload.

    Only services return (``restart: always``), from a node with another replica of their workload, which
    serves meanwhile. So nothing that runs to its end starts again.
    """
    for workload in cluster.listed.values():
        if workload.spec.restart is not RestartPolicy.ALWAYS or workload.wanted < 2 or stays(workload):
            continue
        if workload.rollout.stuck:
            continue  # the last move failed
        homes = cluster.replicas(workload.workload_id).homes
        if max(homes.values(), default=0) < 2 or not is_well(cluster, workload, now_ms - STEADY_MS):
            continue
        lost = [
            record
            for record in cluster.of_workload(workload.workload_id)
            if record.state is AssignmentState.LOST
        ]
        if any(_is_back(cluster, record.node_uid, now_ms) and not homes[record.node_uid] for record in lost):
            move = _best_move(cluster, workload)
            if move is not None:
                yield move


def stranded(cluster: ClusterState, now_ms: int) -> Iterator[Move]:
    """Yield replicas that do not start by a fault of their node, and that a sound node takes."""
    ill = [uid for uid, ailments in cluster.ailments.items() if is_ill(ailments)]
    unisolated = [uid for uid in cluster.nodes if UNISOLATED in cluster.agent_of(uid).facts]
    for node_uid in dict.fromkeys((*ill, *unisolated)):
        for record in cluster.live_on(node_uid):
            workload = cluster.workloads[record.workload_id]
            is_stuck = record.state is AssignmentState.PREPARING and cause_of(record).code in _STRANDING
            is_tied = _never_moves(workload) or workload.changing or is_unseen(record)  # it may still run
            if not is_stuck or now_ms - record.state_since_ms < STRANDED_MS or record.stop or is_tied:
                continue
            target_uid = best_place(cluster, workload, record)
            if target_uid and target_uid != node_uid and not is_ill(cluster.ailments.get(target_uid, ())):
                yield Move(record, target_uid)


def crowded_out(cluster: ClusterState, workload: WorkloadRecord) -> Move | None:
    """Return the next move of a replica of a workload, or ``None`` when no node suits one better."""
    if workload.stopping or _never_moves(workload) or not is_well(cluster, workload, None):
        return None
    return _best_move(cluster, workload)


def is_well(cluster: ClusterState, workload: WorkloadRecord, since_ms: int | None) -> bool:
    """Return whether every replica runs or succeeded, since ``since_ms`` at least, and none is moving."""
    all_latest = cluster.latest(workload.workload_id)
    latest = {number: all_latest[number] for number in workload.numbers if number in all_latest}
    return (
        len(latest) == workload.wanted
        and not workload.changing
        and all(
            record.state in {AssignmentState.RUNNING, AssignmentState.SUCCEEDED}
            and not (record.stop and record.state is AssignmentState.RUNNING)
            and (since_ms is None or record.state_since_ms <= since_ms)
            for record in latest.values()
        )
    )


def _never_moves(workload: WorkloadRecord) -> bool:
    return stays(workload) or workload.spec.mode is Mode.DAEMON


def _is_back(cluster: ClusterState, node_uid: str, now_ms: int) -> bool:
    node = cluster.nodes.get(node_uid)
    return node is not None and node.state is NodeState.READY and now_ms - node.state_since_ms >= STEADY_MS


def _best_move(cluster: ClusterState, workload: WorkloadRecord) -> Move | None:
    """Return a replica on the fullest node that the scheduler would put on an emptier one."""
    homes = cluster.replicas(workload.workload_id).homes
    running = [
        record
        for number, record in cluster.latest(workload.workload_id).items()
        if record.state is AssignmentState.RUNNING and number in workload.numbers
    ]
    if not running:
        return None
    record = max(
        running,
        key=lambda candidate: (
            homes[candidate.node_uid],
            _replica_count(cluster, candidate.node_uid),
            candidate.replica,
        ),
    )
    best_uid = best_place(cluster, workload, record)
    if best_uid is None or best_uid == record.node_uid:
        return None
    counts = homes.copy()
    counts[record.node_uid] -= 1
    has_fewer = counts[best_uid] < counts[record.node_uid]
    has_as_few = counts[best_uid] == counts[record.node_uid]
    is_idler = _replica_count(cluster, best_uid) + 1 < _replica_count(cluster, record.node_uid)
    return Move(record, best_uid) if has_fewer or (has_as_few and is_idler) else None


def best_place(cluster: ClusterState, workload: WorkloadRecord, record: AssignmentRecord) -> str | None:
    """Return the node that the scheduler would choose for a replica if it were placed now.

    No replica moves to a node that is hot or has too little power, nor over a metered connection.
    """
    if workload.spec.together:
        return None  # it stays with its application
    without = cluster.replicas(workload.workload_id).homes.copy()
    without[record.node_uid] -= 1
    pool = NodePool(cluster.groups, cluster.nodes, cluster.loads, (), cluster.conditions)
    pick = Candidates(demand_of(workload.spec), pool, +without).place_best(table=0)
    member = None if pick is None else cluster.groups.find(pick.node_uid)
    if pick is None or member is None or member[1].facts.strain or member[1].facts.metered:
        return None
    return pick.node_uid


def _replica_count(cluster: ClusterState, node_uid: str) -> int:
    return cluster.usage(node_uid).replicas
