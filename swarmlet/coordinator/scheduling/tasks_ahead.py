"""Decides how many tasks of a batch a node gets beyond those that it runs. Pure.

A round trip to the coordinator costs more than a short task. So a node gets as many tasks ahead as it has
just finished, and lets them take turns (``workloads/lifecycle/task_queues.py``). Longer tasks are placed only
when a node can run them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.model.records import AssignmentRecord

#: A task is short if it ends within so many milliseconds of its placement.
SHORT_MS: Final = 1000
#: Milliseconds of work that a node gets ahead.
AHEAD_MS: Final = 250
#: Most tasks ahead on one node.
MOST_AHEAD: Final = 48


def tasks_ahead(ended: Iterable[AssignmentRecord], now_ms: int) -> int:
    """Return how many tasks may wait on each node, by the tasks that have ``ended`` last."""
    nodes = [
        record.node_uid
        for record in ended
        if abs(now_ms - record.state_since_ms) <= AHEAD_MS
        and record.state_since_ms - record.created_ms <= SHORT_MS
    ]
    return min(len(nodes) // len(set(nodes)), MOST_AHEAD) if nodes else 0
