"""Limits the speed at which the agent reads a replica's output."""

from __future__ import annotations

#: Bytes a second to read of one replica's output; far above any log, far below a flood.
READ_RATE = 4.0 * 1024 * 1024
#: Bytes that may be read at once beyond that.
READ_BURST = 512.0 * 1024
#: Bytes by which a replica may be ahead of the coordinator that keeps its output.
AHEAD_BYTES = 128 * 1024
#: Seconds that a replica waits for a coordinator that reads nothing, and seconds between two checks.
PATIENCE_S = 10.0
_LOOK_S = 0.02


class Pace:
    """Limits the speed of reading: a program that prints without end waits for the agent."""

    def __init__(self, rate: float = READ_RATE, burst: float = READ_BURST) -> None:
        """Allow ``rate`` bytes a second on average, ``burst`` bytes at once."""
        self._rate = rate
        self._burst = burst
        self._debt = 0.0
        self._at = 0.0

    def spend(self, size: int, now: float) -> float:
        """Count ``size`` bytes read at ``now`` (seconds); return how long to pause before the next read."""
        self._debt = max(0.0, self._debt - (now - self._at) * self._rate) + size
        self._at = now
        return max(0.0, (self._debt - self._burst) / self._rate)


class Keeper:
    """The coordinator as the reader of kept output: the replica waits for it, as long as it reads on."""

    def __init__(self, offset: int) -> None:
        """Expect a reader of the output from ``offset`` on."""
        self.offset = offset
        #: Whether the coordinator read nothing for too long: nobody waits for it until it reads again.
        self.is_away = False
        self._waits_since: float | None = None

    def has_read(self, offset: int) -> None:
        """Record that the output before ``offset`` was sent."""
        if offset > self.offset:
            self.offset, self.is_away, self._waits_since = offset, False, None

    def pause(self, end: int, now: float) -> float:
        """Return the seconds until to ask again, at ``now``; 0 when output may follow offset ``end``."""
        if self.is_away or end - self.offset <= AHEAD_BYTES:
            return 0.0
        if self._waits_since is None:
            self._waits_since = now
        self.is_away = now - self._waits_since >= PATIENCE_S
        return 0.0 if self.is_away else _LOOK_S
