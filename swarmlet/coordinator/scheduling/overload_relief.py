"""Selects services to move off a node that is hot or has too little power. Pure.

A service moves only after the strain has lasted for a while, so that a wavering node keeps its work. One
service moves at a time, and only if its new copy runs before the old one ends. It does not return by itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from swarmlet.coordinator.scheduling.rebalance import Move, best_place, is_well
from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.membership import NodeState
from swarmlet.model.node_conditions import MEANINGS, STRAINS
from swarmlet.model.states import AssignmentState


class OverloadRelief:
    """Tracks how long nodes have been strained."""

    def __init__(self) -> None:
        #: When the next service leaves each node.
        self._due: dict[str, float] = {}

    def due(self, ailments: Mapping[str, Iterable[str]], now_s: float) -> tuple[str, ...]:
        """Return the nodes that a service should leave now.

        Args:
            ailments: The ailments that each node reported.
            now_s: Seconds on a clock that never goes back.
        """
        delays_s = {uid: _patience_s(reported) for uid, reported in ailments.items()}
        self._due = {
            uid: min(self._due.get(uid, now_s + delay_s), now_s + delay_s)
            for uid, delay_s in delays_s.items()
            if delay_s
        }
        due_uids = tuple(uid for uid, at_s in self._due.items() if at_s <= now_s)
        self._due.update((uid, now_s + delays_s[uid]) for uid in due_uids)
        return due_uids


def _patience_s(ailments: Iterable[str]) -> float:
    """Return the seconds that a strain must last before a service moves; 0 when none moves for it."""
    return min((MEANINGS[strain].leaves_s or 0 for strain in STRAINS if strain in ailments), default=0)


def relief(cluster: ClusterState, node_uid: str) -> Move | None:
    """Return the next move off a strained node: the service that requests the most processor."""
    moves: list[tuple[float, str, Move]] = []
    node = cluster.nodes.get(node_uid)
    if node is None or node.state is not NodeState.READY:
        return None
    for record in cluster.live_on(node_uid):
        workload = cluster.workloads[record.workload_id]
        is_movable = record.state is AssignmentState.RUNNING and starts_first(workload.spec)
        if not is_movable or workload.stopping or not is_well(cluster, workload, None):
            continue
        target_uid = best_place(cluster, workload, record)
        if target_uid is not None and target_uid != node_uid:
            requested_cpu = workload.spec.resources.cpu or 0.0
            moves.append((-requested_cpu, record.assignment_id, Move(record, target_uid)))
    return min(moves, key=lambda entry: entry[:2])[2] if moves else None
