"""Orders the workloads of a plan: those that changed, and waiting ones that fit a changed node. Pure.

The oldest workload is planned first, changed or waiting. Of the workloads that wait with the same demand, the
next has its turn only while there is still room.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import Demand
from swarmlet.coordinator.feasibility.pending import Turn, turn_of
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.cluster_state import ClusterState


class _Queue(NamedTuple):
    """Workloads that wait with the same demand, and how many of them had their turn."""

    turn: Turn
    demand: Demand
    turns: Sequence[Turn]
    served: int


class Turns:
    """Returns the workloads of one plan in their order.

    Args:
        cluster: The cluster state as it is on disk.
        dirty: Ids of the workloads to plan; unknown ones are skipped.
        pool: The nodes with the plan's placements.
    """

    def __init__(self, cluster: ClusterState, dirty: Iterable[str], pool: NodePool) -> None:
        self._pool = pool
        # Updates that wait, and daemon workloads, are planned whenever a node changed.
        self._given_ids = frozenset(dirty).union(cluster.obstructed if pool.changed else ())
        listed = self._given_ids | (cluster.daemons if pool.changed else frozenset())
        workloads = (
            cluster.workloads[workload_id] for workload_id in listed if workload_id in cluster.workloads
        )
        self._dirty_ids = listed
        self._dirty_turns = sorted(map(turn_of, workloads), reverse=True)
        self._queues = [
            _Queue(turns[0], demand, turns, 0)
            for demand, turns in cluster.waiting.demands()
            if pool.opens(demand)
        ]
        heapq.heapify(self._queues)

    def is_asked(self, workload_id: str) -> bool:
        """Return whether a workload was in ``dirty``."""
        return workload_id in self._given_ids

    def next(self) -> str | None:
        """Return the id of the next workload, or ``None`` at the end."""
        while self._queues and (not self._dirty_turns or self._queues[0].turn < self._dirty_turns[-1]):
            queue = self._queues[0]
            if not self._pool.opens(queue.demand):
                heapq.heappop(self._queues)
                continue
            served = queue.served + 1
            if served < len(queue.turns):
                heapq.heapreplace(self._queues, queue._replace(turn=queue.turns[served], served=served))
            else:
                heapq.heappop(self._queues)
            if queue.turn.workload_id not in self._dirty_ids:
                return queue.turn.workload_id
        return self._dirty_turns.pop().workload_id if self._dirty_turns else None

    def rest(self) -> tuple[frozenset[str], bool]:
        """Return the workloads in ``dirty`` that had no turn, and whether any waiting ones had none."""
        return frozenset(turn.workload_id for turn in self._dirty_turns), bool(self._queues)
