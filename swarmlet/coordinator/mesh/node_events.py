"""Keeps the newest events about nodes, from their leases and from gossip, and about workloads. Pure.

The events are limited, and ``event_recorder.py`` saves them. They are for display; the command log has all
decisions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

#: Most events that are kept of nodes, and as many of workloads.
MOST: Final = 1000
#: Most characters in the detail of an event.
_MOST_DETAIL: Final = 2000
#: Is stored in place of a message that a user has broadcast, which may contain anything.
_UNSTORED: Final = "(the text of a message is not kept when the coordinator restarts)"


class Happening(NamedTuple):
    """One event about a node.

    Attributes:
        sequence: The number of the event; it also grows over restarts of the coordinator.
        at_ms: Unix milliseconds by the coordinator's clock.
        source: ``lease`` (decisive), ``gossip`` (advisory), or the part of the cluster that saw it.
        what: A stable word for the kind of event.
        node_uid: The node that the event is about.
        detail: The reason, or the text of a user's event.
        workload_id: The workload that the event is about.
        workload: Its name.
        node: The name that the node had at the time, for when it has been removed.
    """

    sequence: int
    at_ms: int
    source: str
    what: str
    node_uid: str
    detail: str
    workload_id: str = ""
    workload: str = ""
    node: str = ""


#: An event with its key among those of workloads, which is empty for an event of a node.
StoredEvent = tuple[str, Happening]


class Happenings:
    """The newest :data:`MOST` events.

    Args:
        first: The first number, in Unix milliseconds, so that numbers grow over restarts.
    """

    def __init__(self, first: int) -> None:
        self._kept: deque[Happening] = deque(maxlen=MOST)
        self._of_work: dict[str, Happening] = {}
        #: The number of the newest event, and that of the newest one from before the start.
        self.last = self._restored = first
        #: Returns the name of a node.
        self.name_of: Callable[[str], str] = lambda _node_uid: ""
        #: Is called after each new event.
        self.on_added: Callable[[], None] = lambda: None

    def add(self, at_ms: int, source: str, what: str, node_uid: str, detail: str = "") -> None:
        """Add an event."""
        self._add("", Happening(0, at_ms, source, what, node_uid, detail))

    def _add(self, key: str, event: Happening) -> None:
        self.last += 1
        name = self.name_of(event.node_uid)
        self._keep(key, event._replace(sequence=self.last, detail=_cut(event.detail), node=name))
        self.on_added()

    def _keep(self, key: str, event: Happening) -> None:
        if not key:
            self._kept.append(event)
            return
        self._of_work.pop(key, None)
        self._of_work[key] = event
        if len(self._of_work) > MOST:
            del self._of_work[next(iter(self._of_work))]

    def was_restored(self, what: str, node_uid: str, detail: str) -> bool:
        """Return whether a node had this very event before the coordinator started."""
        earlier = (event for event in self._kept if event.sequence <= self._restored)
        return any((one.what, one.node_uid, one.detail) == (what, node_uid, _cut(detail)) for one in earlier)

    def had_joined(self, node_uid: str) -> bool:
        """Return whether a node took part in gossip before the start, and has had no event of it since."""
        own = (one for one in reversed(self._kept) if one.node_uid == node_uid and one.source == "gossip")
        last = next((event for event in own if event.what != "event"), None)
        return last is not None and last.sequence <= self._restored and last.what in {"joined", "back"}

    def add_notice(self, at_ms: int, node_uid: str, notice: str) -> None:
        """Add an event if a node's notice of interruption came, changed or was withdrawn."""
        own = (event for event in reversed(self._kept) if event.node_uid == node_uid)
        last = next((event for event in own if event.source == "cloud" or event.what == "down"), None)
        before = last.detail if last is not None and last.what == "interruption" else ""
        detail = notice and f"{notice}, so the node's workloads are moved"
        if detail != before:
            what = "interruption" if notice else "withdrawn"
            self.add(
                at_ms,
                "cloud",
                what,
                node_uid,
                detail or "the cloud provider is no longer reclaiming the node",
            )

    def add_of_work(self, key: str, event: Happening) -> None:
        """Add an event of a workload in place of the last with its key, unless that one says the same."""
        if key not in self._of_work or self._of_work[key].detail != _cut(event.detail):
            self._add(key, event)

    def after(
        self, sequence: int, most: int, *, with_work: bool = False, about: str = ""
    ) -> tuple[Happening, ...]:
        """Return the newest ``most`` events after number ``sequence``, oldest first; ``about`` is an id."""
        events = sorted((*self._kept, *self._of_work.values())) if with_work else self._kept
        newer = [
            one for one in events if one.sequence > sequence and about in {"", one.node_uid, one.workload_id}
        ]
        return tuple(newer[-most:])

    def to_store(self, after: int = 0) -> list[StoredEvent]:
        """Return the events after a number as they may be written to a disk.

        Apart from users' messages, details are fixed texts or quote what the database holds unencrypted.
        """
        events = (*(("", event) for event in self._kept), *self._of_work.items())
        return [
            (key, event._replace(detail=_UNSTORED) if event.what == "event" else event)
            for key, event in events
            if event.sequence > after
        ]

    def restore(self, stored: Iterable[StoredEvent]) -> None:
        """Take back events from :meth:`to_store`, before any new one is added."""
        for sequence, (key, event) in sorted({one[1].sequence: one for one in stored}.items()):
            self._keep(key, event)
            self.last = self._restored = max(self.last, sequence)


def _cut(detail: str) -> str:
    return detail if len(detail) <= _MOST_DETAIL else f"{detail[: _MOST_DETAIL - 3]}..."
