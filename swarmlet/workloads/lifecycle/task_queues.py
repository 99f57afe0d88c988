"""Lets the tasks of a batch take turns, when the coordinator has sent more than may run at a time. Pure.

The coordinator sends short tasks ahead, so that a node does not wait for it between two of them. A task has
its turn from its preparation to its end. One that waits for long goes back: another node may be idle.
"""

from __future__ import annotations

from typing import Generic, TypeVar

from swarmlet.model.workload import Assignment
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.replica import Key

#: Seconds that a task waits for its turn before it goes back to the cluster.
PATIENCE_S = 2.0
GIVEN_BACK = (
    "returned to the cluster's queue without starting, because earlier tasks on this node took too long"
)

_Start = TypeVar("_Start")


class _Queue(Generic[_Start]):
    def __init__(self, at_once: int) -> None:
        self.at_once = at_once
        self.begun: set[Key] = set()
        #: Since when each task waits, in seconds, and what starts it; the oldest first.
        self.waiting: dict[Key, tuple[float, _Start]] = {}


class TaskQueues(Generic[_Start]):
    """A queue for each batch on this node, by ``Assignment.at_once``."""

    def __init__(self) -> None:
        self._queues: dict[str, _Queue[_Start]] = {}

    def enter(self, key: Key, assignment: Assignment, now_s: float, start: _Start) -> bool:
        """Return whether a replica may begin now; otherwise keep ``start`` for its turn."""
        if not assignment.at_once:
            return True
        queue = self._queues.get(assignment.workload_id)
        if queue is None:
            queue = self._queues[assignment.workload_id] = _Queue(assignment.at_once)
        if key in queue.begun or len(queue.begun) < queue.at_once:
            queue.begun.add(key)
            return True
        queue.waiting[key] = now_s, start
        return False

    def leave(self, key: Key, assignment: Assignment) -> _Start | None:
        """Remove a replica that has ended; return the start of the task whose turn it is now, if any."""
        queue = self._queues.get(assignment.workload_id)
        if queue is None:
            return None
        queue.begun.discard(key)
        queue.waiting.pop(key, None)
        if queue.waiting and len(queue.begun) < queue.at_once:
            following = next(iter(queue.waiting))
            queue.begun.add(following)
            return queue.waiting.pop(following)[1]
        if not queue.begun:
            del self._queues[assignment.workload_id]
        return None

    def is_supplied(self, assignment: Assignment) -> bool:
        """Return whether the cluster need not hear of a batch now: it has a queue, which does not run low."""
        queue = self._queues.get(assignment.workload_id)
        return queue is not None and len(queue.waiting) not in {0, 2 * queue.at_once}

    def overdue(self, now_s: float) -> tuple[dict[Key, ev.StopAsked], float | None]:
        """Return the events that give tasks back now, and the time of the next one, if any task waits on."""
        waiting = (entry for queue in self._queues.values() for entry in queue.waiting.items())
        deadlines = {key: since_s + PATIENCE_S for key, (since_s, _) in waiting}
        events = {key: ev.StopAsked(GIVEN_BACK) for key, due_s in deadlines.items() if due_s <= now_s}
        return events, min((due_s for due_s in deadlines.values() if due_s > now_s), default=None)
