"""Keeps the last observation of every assignment until the coordinator has stored it. Pure.

The number of assignments limits the size of the outbox: a newer observation replaces the older one. A report
about a preparation waits for a moment. Usually the replica runs or has ended by then, and the cluster records
one change less.
"""

from __future__ import annotations

from collections.abc import Callable

from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation
from swarmlet.workloads.lifecycle.replica import Key, Replica

#: Schedules a callback.
Later = Callable[[Callable[[], None]], object]


class Outbox:
    """Observations by assignment, oldest first."""

    def __init__(self, later: Later, much_later: Later | None = None) -> None:
        """Use ``later`` to call back after that moment, and ``much_later`` for what is not urgent."""
        self._later = later
        self._much_later = much_later or later
        self._is_scheduled = False
        self._is_collecting = False
        #: Replicas that are being prepared and were not reported yet.
        self._beginning: set[Key] = set()
        self._last: dict[Key, Observation] = {}
        #: Observations that were not acknowledged: few, even with many ended replicas.
        self._open: dict[Key, Observation] = {}
        self._subscribers: list[Callable[[], None]] = []

    def subscribe(self, changed: Callable[[], None]) -> None:
        """Call ``changed`` after every new observation."""
        self._subscribers.append(changed)

    def recall(self, replica: Replica) -> None:
        """Restore the last observation of a replica that was read from the journal."""
        if replica.sequence > 0:
            observation = self._last[replica.key] = replica.observation()
            if observation.sequence > replica.acknowledged:
                self._open[replica.key] = observation

    def put(self, observation: Observation, *, is_urgent: bool = True) -> None:
        """Add an observation behind those that wait already; only an urgent one is reported at once."""
        key = Key(observation.assignment_id, observation.epoch)
        for observations in (self._last, self._open):
            observations.pop(key, None)
            observations[key] = observation
        if not is_urgent:
            self._beginning.discard(key)
            if not self._is_collecting:
                self._is_collecting = True
                self._much_later(self._report_collected)
            return
        if observation.state is not AssignmentState.PREPARING or observation.reason:
            self._beginning.discard(key)
            self.notify()
            return
        self._beginning.add(key)
        if not self._is_scheduled:
            self._is_scheduled = True
            self._later(self._report_beginnings)

    def _report_collected(self) -> None:
        self._is_collecting = False
        self.notify()

    def _report_beginnings(self) -> None:
        self._is_scheduled = False
        if self._beginning:
            self._beginning.clear()
            self.notify()

    def notify(self) -> None:
        """Call all subscribers."""
        for changed in self._subscribers:
            changed()

    def acknowledge(self, key: Key, sequence: int) -> None:
        """Drop observations up to ``sequence``, which the coordinator has stored on disk."""
        observation = self._open.get(key)
        if observation is not None and observation.sequence <= sequence:
            del self._open[key]

    def drop(self, key: Key) -> None:
        """Remove all observations of an assignment."""
        self._last.pop(key, None)
        self._open.pop(key, None)
        self._beginning.discard(key)

    def latest(self) -> tuple[Observation, ...]:
        """Return the last observation of every assignment."""
        return tuple(self._last.values())

    def open(self) -> tuple[Observation, ...]:
        """Return the observations to report now: those that were not acknowledged, oldest first."""
        return tuple(observation for key, observation in self._open.items() if key not in self._beginning)
