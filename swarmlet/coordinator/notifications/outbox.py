"""Keeps the messages that each receiver has yet to take, and decides when it is tried again. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from swarmlet.model.notes import Note

if TYPE_CHECKING:
    from swarmlet.coordinator.notifications.messages import Message

#: Most messages that wait for one receiver; the oldest give way.
MOST_WAITING: Final = 200
#: Milliseconds before a second try; each further failure doubles them, up to the second.
RETRY_MS, _MOST_RETRY_MS = 15_000, 900_000


@dataclass
class Queue:
    """What one receiver has yet to take, and how its last messages went."""

    waiting: deque[Message] = field(default_factory=lambda: deque(maxlen=MOST_WAITING))
    sent_ms: int | None = None
    failure: str = ""
    failures: int = 0
    due_ms: int = 0
    #: Whether the receiver refused the last message, which was dropped.
    has_refused: bool = False

    def took(self, messages: Sequence[Message], now_ms: int | None) -> None:
        """Remove messages that the receiver took at ``now_ms``, or refused; the next ones are due at once."""
        for message in messages:
            if self.waiting and self.waiting[0] is message:
                self.waiting.popleft()
        self.sent_ms = self.sent_ms if now_ms is None else now_ms
        self.failure, self.failures, self.due_ms, self.has_refused = "", 0, 0, False

    def failed(self, why: str, now_ms: int, *, is_refused: bool = False) -> None:
        """Record that the receiver did not take a message."""
        self.due_ms = 0 if is_refused else now_ms + min(RETRY_MS << min(self.failures, 10), _MOST_RETRY_MS)
        self.has_refused = is_refused
        self.failure, self.failures = why, self.failures + 1


class Outbox:
    """The queues of all receivers by their names, in memory."""

    def __init__(self) -> None:
        self.queues: dict[str, Queue] = {}

    def follow(self, names: Collection[str]) -> None:
        """Keep a queue for each of these receivers, and no other."""
        self.queues = {name: self.queues.get(name) or Queue() for name in names}

    def add(self, messages: Sequence[Message]) -> None:
        """Add messages for every receiver."""
        for queue in self.queues.values():
            queue.waiting.extend(messages)

    def notes(self) -> list[Note]:
        """Return a note for each receiver that keeps failing; the reason is for administrators alone."""
        return [
            Note(
                f"receiver:{name}",
                f"notifications cannot be delivered to {name}",
                step=f" stratoswarm notify test {name}",
            )
            for name, queue in self.queues.items()
            if queue.has_refused or (queue.waiting and queue.failures > 1)
        ]
