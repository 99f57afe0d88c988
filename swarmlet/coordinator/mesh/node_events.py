"""Keeps the newest events about nodes, from their leases and from gossip, and about workloads. Pure.

The events are in memory and limited. They are for display; the command log has all decisions.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

#: Most events that are kept of nodes, and as many of workloads.
MOST: Final = 1000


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
    """

    sequence: int
    at_ms: int
    source: str
    what: str
    node_uid: str
    detail: str
    workload_id: str = ""
    workload: str = ""


class Happenings:
    """The newest :data:`MOST` events.

    Args:
        first: The first number, in Unix milliseconds, so that numbers grow over restarts.
    """

    def __init__(self, first: int) -> None:
        self._kept: deque[Happening] = deque(maxlen=MOST)
        self._of_work: dict[str, Happening] = {}
        self._last = first

    def add(self, at_ms: int, source: str, what: str, node_uid: str, detail: str = "") -> None:
        """Add an event."""
        self._last += 1
        self._kept.append(Happening(self._last, at_ms, source, what, node_uid, detail))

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
        if key in self._of_work and self._of_work[key].detail == event.detail:
            return
        self._last += 1
        self._of_work.pop(key, None)
        self._of_work[key] = event._replace(sequence=self._last)
        if len(self._of_work) > MOST:
            del self._of_work[next(iter(self._of_work))]

    def after(
        self, sequence: int, most: int, *, with_work: bool = False, about: str = ""
    ) -> tuple[Happening, ...]:
        """Return the newest ``most`` events after number ``sequence``, oldest first; ``about`` is an id."""
        events = sorted((*self._kept, *self._of_work.values())) if with_work else self._kept
        newer = [
            one for one in events if one.sequence > sequence and about in {"", one.node_uid, one.workload_id}
        ]
        return tuple(newer[-most:])
