"""Decides how long to wait before the next attempt, and which address to try. Pure.

Full jitter after Marc Brooker, "Exponential Backoff And Jitter" (2015): when a coordinator comes back, its
nodes must not all return in the same moment. This module reads no clock and creates no random numbers.

No wait is longer than the node has been away already: a node that was cut off for six seconds is back within
another six, inside its lease of fifteen. The spread grows with the outage, as the number of nodes does.
Simulated for 10,000 nodes that come back together (``tests/unit/agent/connection/test_reconnect.py``):

=========  ==========================  ==========================
outage     last node back after        most attempts in one second
=========  ==========================  ==========================
  5 s        5 s (without it 29 s)      4,300 (without it 2,000)
 10 s       10 s (30 s)                 2,400 (1,200)
 60 s       30 s (30 s)                   700 (700)
=========  ==========================  ==========================

A coordinator that admits 400 nodes a second is the bottleneck in each case: it needs 25 s for all of them.

A small cluster needs no such spread, and its apps are unreachable until its nodes are back. So a node that
knows the size of its cluster waits only as long as that size requires, during the first minutes of an outage.
"""

from __future__ import annotations

import math
import random
from collections.abc import Sequence

#: The first wait is drawn from zero to this many seconds, later ones from zero to twice as many each time ...
FIRST_S = 0.2
#: ... up to this.
MOST_S = 30.0
#: For so many seconds of an outage, waits are at most ``EAGER_WAIT_S``, or one second for so many nodes.
EAGER_S, EAGER_WAIT_S, NODES_A_SECOND = 900.0, 1.0, 200
#: Seconds to wait for the greeting of a coordinator that accepted the connection: it may have thousands to
#: greet, and a node that disconnects loses its place.
GREETING_S = 15.0
#: Seconds after which a session counts as stable: then the waits start short again.
STABLE_S = 10.0
#: Least seconds to wait after another node with the same identity replaced this one: they must not take
#: turns.
SUPERSEDED_S = 30.0
#: After this many seconds without an answer from any known address, the node searches for the cluster, ...
LOOK_S = 30.0
#: ... then at full multiples of the first of these pauses, and of later ones the longer it is away.
LOOK_PAUSES_S = (60.0, 120.0, 240.0, 480.0)
#: Seconds over which the members' searches are spread: enough for a thousand, and short enough that none
#: counts as lost.
LOOK_SPREAD_S = 15.0


class Backoff:
    """Counts failed attempts in a row, and returns how long to wait."""

    def __init__(self, dice: random.Random) -> None:
        self._dice = dice
        self._away_since: float | None = None
        self.failures = 0

    def after(
        self,
        lasted_s: float,
        now: float,
        *,
        superseded: bool = False,
        dismissed: bool = False,
        nodes: int = 0,
    ) -> float:
        """Return the seconds to wait after an attempt or session ended.

        Args:
            lasted_s: Seconds for which the session was established; 0 when it never was.
            now: Seconds on any clock that never goes back.
            superseded: Whether it ended because another connection replaced this node's.
            dismissed: Whether the coordinator ended it because it stops or hands over. Several handovers in a
                row must not add up to a wait that costs the lease.
            nodes: The size of the cluster; 0 if it is unknown, or if attempts should be rare.
        """
        if lasted_s >= STABLE_S or (dismissed and lasted_s) or self._away_since is None:
            # A session that breaks at once does not end an absence: else it would be tried again without a
            # pause.
            self.failures = 0
            self._away_since = now
        self.failures += 1
        if superseded:
            return SUPERSEDED_S + self._dice.uniform(0.0, SUPERSEDED_S)
        away_s = now - self._away_since
        by_size = max(EAGER_WAIT_S, nodes / NODES_A_SECOND) if nodes and away_s < EAGER_S else MOST_S
        return self._dice.uniform(0.0, min(ceiling(self.failures), max(FIRST_S, away_s), by_size))


class Lookout:
    """Decides when to search for a cluster that answers at none of its addresses: it may have moved.

    Members search at the same moments of cluster time, so that they return together: a coordinator moves the
    replicas of nodes that return much later than the others.
    """

    def __init__(self, dice: random.Random) -> None:
        self._dice = dice
        self._away_since = 0.0
        self._next = math.inf

    def answered(self) -> None:
        """Record that the cluster answered at a known address."""
        self._next = math.inf

    def missed(self, now: float) -> None:
        """Record that no address answered; ``now`` is seconds on any clock that never goes back."""
        if self._next == math.inf:
            self._away_since = now
            self._next = now + LOOK_S + self._jitter()

    def left(self, now: float) -> float:
        """Return the seconds until the next search; 0 when it is due."""
        return max(0.0, self._next - now)

    def looked(self, now: float, cluster_s: float) -> None:
        """Record that a search has ended; ``cluster_s`` is cluster time in seconds."""
        away_s = now - self._away_since
        pause_s = max(pause for pause in LOOK_PAUSES_S if pause <= max(away_s / 2, LOOK_PAUSES_S[0]))
        # The next multiple that is at least the shortest pause from now.
        wait_s = LOOK_PAUSES_S[0] + -(cluster_s + LOOK_PAUSES_S[0]) % pause_s
        self._next = now + wait_s + self._jitter()

    def _jitter(self) -> float:
        return self._dice.uniform(0.0, LOOK_SPREAD_S)


def ceiling(failures: int) -> float:
    """Return the longest wait after ``failures`` failures in a row, in seconds."""
    return min(MOST_S, FIRST_S * 2.0 ** min(failures - 1, 16)) if failures > 0 else 0.0


def rotate(names: Sequence[str], last_good: str | None, failures: int) -> tuple[str, ...]:
    """Return the order in which to try addresses.

    Args:
        names: All addresses, best first.
        last_good: The address that worked last; it comes first as long as it is known.
        failures: Number of failed rounds since. Each failed round shifts the order by one, so that an address
            that accepts and then fails cannot keep a node from the others.
    """
    order = list(dict.fromkeys(names))
    if last_good in order:
        order.remove(last_good)
        order.insert(0, last_good)
    if not order:
        return ()
    shift = failures % len(order)
    return tuple(order[shift:] + order[:shift])
