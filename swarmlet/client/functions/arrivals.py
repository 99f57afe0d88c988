"""Counts the inputs of a ``map``, and keeps its outcomes from their arrival until they are returned."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from typing import Final

from swarmlet.client.functions.outcomes import Outcome

#: Inputs are read while fewer calls than this are not returned, and while these have fewer bytes than this.
#: No new call begins while results of so many bytes wait.
AHEAD, _AHEAD_BYTES = 20_000, 256 * 10**6
#: A thread that waits for room is woken after so many results.
_WAKE_EVERY: Final = 256


class Arrivals:
    """The state of one ``map``. The threads of workers add outcomes, and another may read the inputs.

    Attributes:
        changed: Notified when an outcome arrives, or the inputs end.
        room: Notified when more inputs may be read.
        read: The number of inputs so far.
        returned: The number of outcomes that were taken.
        done: The number of those that have arrived.
        failed: The number of failures among them.
    """

    def __init__(self, pause: Callable[[bool], None]) -> None:
        """Call ``pause`` with whether new calls have to wait, whenever that changes."""
        self._pause = pause
        lock = threading.RLock()
        self.changed, self.room = threading.Condition(lock), threading.Condition(lock)
        self._outcomes: dict[int, Outcome] = {}
        self._order: deque[int] = deque()
        self.read = self.returned = self.done = self.failed = self._input_bytes = self._result_bytes = 0

    def has_room(self) -> bool:
        """Return whether another input may be read."""
        return self.read - self.returned < AHEAD and self._input_bytes < _AHEAD_BYTES

    def expect(self, input_bytes: int) -> None:
        """Count an input, whose number is :attr:`read` before this call."""
        with self.changed:
            self.read += 1
            self._input_bytes += input_bytes

    def add(self, number: int, input_bytes: int, outcome: Outcome) -> None:
        """Keep the outcome of an input."""
        with self.changed:
            self._outcomes[number] = outcome
            self._order.append(number)
            self.done += 1
            self.failed += outcome.failure is not None
            if self._input_bytes >= _AHEAD_BYTES:
                self.room.notify()
            self._input_bytes -= input_bytes
            self._count(outcome.size)
            self.changed.notify()

    def pop(self, number: int | None) -> tuple[int, Outcome] | None:
        """Remove the outcome with a number, or else the oldest one; ``None`` if it has not arrived."""
        with self.changed:
            if not self.has(number):
                return None
            oldest = self._order.popleft()
            number = oldest if number is None else number
            self._count(-self._outcomes[number].size)
            self.returned += 1
            if self.returned % _WAKE_EVERY == 0:
                self.room.notify()
            return number, self._outcomes.pop(number)

    def has(self, number: int | None) -> bool:
        """Return whether the outcome with a number has arrived, or else any."""
        return bool(self._order) if number is None else number in self._outcomes

    def _count(self, size: int) -> None:
        was_full, self._result_bytes = self._result_bytes > _AHEAD_BYTES, self._result_bytes + size
        if was_full != (self._result_bytes > _AHEAD_BYTES):
            self._pause(not was_full)
