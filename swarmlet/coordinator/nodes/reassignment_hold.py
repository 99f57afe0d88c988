"""Suspends reassignment when so many nodes vanish at once that the network must be at fault (N6). Pure.

A failed switch or a coordinator that lost its own uplink looks like the death of many nodes. Placing all
their replicas again would run them twice once the network is back. So reassignment is suspended when more
than half of at least :data:`LEAST` nodes went away within :data:`WINDOW_S`. Late heartbeats count as away,
because the first leases lapse some seconds before the last ones; but at least one lease must have lapsed.

Reassignment resumes :data:`SETTLE_S` after enough of those nodes returned, or were removed by an
administrator: nodes return one by one, and the last ones need time too. It never resumes by time alone.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

#: Seconds within which nodes must go away to count as one event.
WINDOW_S = 60.0
#: Seconds from the return of enough nodes until reassignment resumes: twice a node's longest pause.
SETTLE_S = 60.0
#: Least number of nodes for a suspension.
LEAST = 3


class Suspension(NamedTuple):
    """The reason why reassignment is suspended; it may resume ``wake_s`` seconds from now."""

    reason: str
    wake_s: float | None = None


class Brake:
    """Decides whether reassignment is suspended, and why.

    Every plan asks for this, and many plans follow each other while thousands of nodes return. So each node
    that leaves or returns updates a count.
    """

    def __init__(self) -> None:
        #: Start of the current event, and the number of its nodes that are still away.
        self._event_began_s: float | None = None
        self._absent = 0
        self._settled_s: float | None = None

    def went(self, since: float) -> None:
        """Count a node that is away ``since`` a time, in seconds on the boot clock."""
        self._absent += self._is_in_event(since)

    def came(self, since: float) -> None:
        """Count a node as back or removed that was away ``since`` a time."""
        self._absent -= self._is_in_event(since)
        if not self._absent:
            self._event_began_s = None

    def _is_in_event(self, since: float) -> bool:
        return self._event_began_s is not None and since >= self._event_began_s

    def update(
        self, now: float, present: int, away: Collection[float], lapsed: float | None
    ) -> Suspension | None:
        """Return the current suspension, if there is one.

        Args:
            now: Seconds on the boot clock.
            present: How many nodes hold their lease.
            away: When each node without a lease went away, in seconds on the boot clock.
            lapsed: When the last of their leases lapsed; ``None`` when none did.
        """
        if not self._absent and lapsed is not None and now - lapsed <= WINDOW_S:
            self._event_began_s = now - WINDOW_S
            self._absent = sum(since >= self._event_began_s for since in away)
        total = present + self._absent
        if total >= LEAST and 2 * self._absent > total:
            self._settled_s = now + SETTLE_S
            return Suspension(
                f"reassignment is suspended: {self._absent} of {total} nodes went offline within"
                f" {WINDOW_S:.0f} s, which suggests a network failure; workloads are moved again once those"
                " nodes reconnect or are removed (stratoswarm nodes rm)"
            )
        if self._settled_s is None or now >= self._settled_s:
            self._event_began_s, self._absent, self._settled_s = None, 0, None
            return None
        reason = (
            "reassignment is suspended: enough nodes are back, and the remaining nodes have one more minute"
            " to reconnect"
        )
        return Suspension(reason, self._settled_s - now)
