"""Decides when a leader gives the lead away, and to which coordinator. Pure.

The log's election knows only who has the newest entries. It keeps a leader that answers the other
coordinators, also if that leader serves nobody.

Laws, tested as properties:

* the lead goes only to a voter that answers, has the log, and reports no trouble;
* a coordinator that gave the lead away rests, each time twice as long, so that the lead does not circle
  while all have the same problem; only a leader with a trouble hands over to a resting one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

import msgspec

from swarmlet.coordinator.nodes.heard_nodes import NodeCounts

#: Seconds for which a leader may serve nobody.
PATIENCE_S: Final = 8.0
#: Seconds of the first rest; after as many seconds of good service the rests begin with that length again.
REST_S: Final = 30.0

ENDING: Final = "it is shutting down"
DISK_FULL: Final = "its disk is full"


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """The state that a coordinator reports to the others every second.

    Attributes:
        wall_ms: The time of its machine, as Unix milliseconds.
        synchronised: Whether a time service sets that clock.
        cluster_ms: The agreed time, once it is settled.
        decides: Whether it leads and answers users and nodes.
        trouble: Why it should not lead; empty if it can.
        rests: Whether it gave the lead away a short while ago.
        misses_nodes: Whether it decides and hears at most half of the nodes.
        callers: The number of addresses from which nodes have just called it while it follows.
    """

    wall_ms: int
    synchronised: bool = False
    cluster_ms: int | None = None
    decides: bool = False
    trouble: str = ""
    rests: bool = False
    misses_nodes: bool = False
    callers: int = 0


class Situation(NamedTuple):
    """All that a leader's decision depends on.

    Attributes:
        heirs: The reports of the other voters that answer and have the log, by their numbers.
        trouble: The leader's own trouble.
        starting_s: Seconds for which it has led without deciding.
        step: The step of its start.
        busy_s: Seconds for which its event loop has not run.
        stalled_s: Seconds for which its database has applied none of the waiting entries.
        heard_nodes: The number of nodes that it hears, while it misses most; else ``None``.
    """

    heirs: Mapping[int, Report]
    trouble: str = ""
    starting_s: float = 0.0
    step: str = ""
    busy_s: float = 0.0
    stalled_s: float = 0.0
    heard_nodes: int | None = None


class Handover(NamedTuple):
    """The reason to give the lead away, and the next leader; ``None`` if no other one can lead."""

    why: str
    heir: int | None


def handover(now: Situation) -> Handover | None:
    """Return the handover that is due, if any."""
    able = sorted(
        (number for number, report in now.heirs.items() if not report.trouble),
        key=lambda number: (now.heirs[number].rests, -now.heirs[number].callers, number),
    )
    if now.trouble:
        return Handover(now.trouble, next(iter(able), None))
    heir = next((number for number in able if not now.heirs[number].rests), None)
    if why := _standstill(now):
        return Handover(why, heir)
    if heir is not None and now.heard_nodes is not None and now.heirs[heir].callers > now.heard_nodes:
        return Handover(
            f"it reaches only {now.heard_nodes} of the nodes, and other nodes are contacting another"
            " coordinator",
            heir,
        )
    return None


def _standstill(now: Situation) -> str:
    reasons = (
        (now.busy_s, "it has not responded to requests"),
        (now.stalled_s, "it has not recorded any change"),
        (now.starting_s, f"it was elected, but {now.step}"),
    )
    return next((f"{what} for {PATIENCE_S:g} s" for seconds, what in reasons if seconds >= PATIENCE_S), "")


def cluster_time(own_ms: int | None, reports: Collection[Report]) -> int | None:
    """Return the time that the cluster has used so far: the leader's, else the own, else any other's."""
    of_leader = (report.cluster_ms for report in reports if report.decides)
    return next(filter(None, (*of_leader, own_ms, *(report.cluster_ms for report in reports))), None)


class Rest:
    """Keeps the time for which a coordinator takes no lead after it gave one away."""

    def __init__(self) -> None:
        self._count = 0
        self._until_s = self._troubled_s = 0.0

    def begin(self, now_s: float) -> None:
        """Begin a rest that is twice as long as the last one."""
        self._until_s, self._troubled_s = now_s + REST_S * 2**self._count, now_s
        self._count += 1

    def lasts(self, now_s: float, *, is_served_well: bool) -> bool:
        """Return whether the rest goes on; it ends early once another leader has served well for a while."""
        if not is_served_well:
            self._troubled_s = now_s
        elif now_s - self._troubled_s >= REST_S:
            self._count, self._until_s = 0, 0.0
        return now_s < self._until_s


class Hearing:
    """Decides whether a leader misses its nodes.

    Args:
        window_s: Seconds after its start, and after each arrival of a node, in which more may arrive.
    """

    def __init__(self, window_s: float) -> None:
        self._window_s = window_s
        self._present, self._arrived_s = -1, 0.0

    def few(self, now_s: float, counts: NodeCounts) -> int | None:
        """Return the number of heard nodes if they are at most half of all, and no more are arriving."""
        if counts.present > self._present:
            self._arrived_s = now_s
        self._present = counts.present
        is_steady = now_s - self._arrived_s >= self._window_s
        return counts.heard if is_steady and counts.known and 2 * counts.heard <= counts.known else None
