"""Provides the cluster's time: this machine's clock, unless the cluster's records prove it wrong (ADR 15).

Certificates, tokens and leases depend on the cluster time. A clock without a battery may start in 1970, or be
set years ahead. Then the cluster continues from the newest time in its command log, advanced by the boot
clock, and shows a warning. A clock far ahead may also be right, after a long absence. It is used once a time
service sets it, or an administrator accepts it.
"""

from __future__ import annotations

import asyncio
import enum
import logging
from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet.clock import Clock, spoken_offset
from swarmlet.errors import Code, error
from swarmlet.tokens.durations import instant

#: Largest delay of a clock that is still used: clocks are adjusted a little all the time, and tokens and
#: certificates tolerate as much.
FOLLOWED_MS: Final = 60_000

#: Largest lead of a clock that is used without a confirmation: a coordinator may be off for some weeks. If
#: the clock was wrong, its time is recorded, and the corrected clock is then behind.
ABSENCE_MS: Final = 30 * 86_400_000

#: Seconds between two checks for a jump, and the least jump that counts: members drop gossip older than 60 s.
LOOK_S: Final = 15.0
JUMP_MS: Final = 30_000

logger = logging.getLogger("swarmlet.coordinator.timekeeper")


class Clocks(enum.Enum):
    """The relation of this machine's clock to the newest record."""

    AGREE = "agree"
    BEHIND = "behind"
    AHEAD = "ahead"


class Leap(NamedTuple):
    """A period that the cluster time skipped, in which no certificate could be renewed."""

    left_ms: int
    arrived_ms: int


NO_LEAP: Final = Leap(0, 0)


def judge(wall_ms: int, recorded_ms: int, synchronised: Callable[[], bool]) -> Clocks:
    """Return whether a clock agrees with the records.

    Args:
        wall_ms: The clock's time, in Unix milliseconds.
        recorded_ms: The time of the newest record, advanced by the boot clock.
        synchronised: Returns whether a time service sets the clock; called only if that matters.
    """
    if recorded_ms - wall_ms > FOLLOWED_MS:
        return Clocks.BEHIND
    if wall_ms - recorded_ms > ABSENCE_MS and not synchronised():
        return Clocks.AHEAD
    return Clocks.AGREE


class Timekeeper:
    """A :class:`~swarmlet.clock.Clock`.

    Args:
        clock: This machine's clock.
        recorded_ms: The time of the newest recorded command, in Unix milliseconds; 0 when there is none.
        accepted: Whether an administrator accepted the clock as right, whatever was recorded.
        synchronised: Returns whether a time service sets the clock.
        leap: The last leap before this start.
    """

    def __init__(
        self,
        clock: Clock,
        recorded_ms: int,
        *,
        accepted: bool = False,
        synchronised: Callable[[], bool] = lambda: False,
        leap: Leap = NO_LEAP,
    ) -> None:
        self._clock = clock
        self._synchronised = synchronised
        self._verdict = Clocks.AGREE
        #: The last leap longer than :data:`ABSENCE_MS`.
        self.leap = leap
        wall_ms, now = clock.wall_ms(), clock.boot()
        # Each value is a time with its boot clock reading, from which it is advanced.
        self._recorded = (wall_ms if accepted or not recorded_ms else recorded_ms, now)
        self._proven = self._recorded
        self._believed = (recorded_ms, now)
        if accepted:
            self._note_leap(wall_ms, recorded_ms)

    def boot(self) -> float:
        """Return the seconds since boot, including suspend."""
        return self._clock.boot()

    def wall_ms(self) -> int:
        """Return the cluster's time in Unix milliseconds."""
        wall_ms, recorded_ms = self._clock.wall_ms(), self._advanced(self._recorded)
        verdict = judge(wall_ms, recorded_ms, self._synchronised)
        if verdict is not self._verdict:
            self._verdict = verdict
            logger.warning(
                "%s",
                self._words(verdict, wall_ms, recorded_ms) or "the cluster uses this machine's clock again",
            )
        if verdict is not Clocks.AGREE:
            return recorded_ms
        self._note_leap(wall_ms, recorded_ms)
        return wall_ms

    def recorded(self, at_ms: int) -> None:
        """Record the time of a command on disk; cluster time never goes back before it."""
        if at_ms > self._advanced(self._recorded):
            self._recorded = (at_ms, self._clock.boot())

    @property
    def note(self) -> str | None:
        """Return a warning when the coordinator does not use this machine's clock, or ``None``."""
        wall_ms, recorded_ms = self._clock.wall_ms(), self._advanced(self._recorded)
        return self._words(judge(wall_ms, recorded_ms, self._synchronised), wall_ms, recorded_ms)

    async def watch(self, jumped: Callable[[], None]) -> None:
        """Call ``jumped`` whenever cluster time jumps against the boot clock, until cancelled."""
        reference = (self.wall_ms(), self._clock.boot())
        while True:
            await asyncio.sleep(LOOK_S)
            if abs(self.wall_ms() - self._advanced(reference)) > JUMP_MS:
                reference = (self.wall_ms(), self._clock.boot())
                jumped()

    # ---- for decisions that cannot be reversed

    def proven_ms(self) -> int | None:
        """Return a time that has certainly come, for deletions; ``None`` while the clock is in doubt.

        If a time service sets the clock, it is the clock's time. Otherwise it is the last recorded time
        before this start, advanced, so that a clock some weeks ahead deletes nothing early.
        """
        wall_ms = self.wall_ms()
        if self._verdict is not Clocks.AGREE:
            return None
        if self._synchronised():
            self._proven = (wall_ms, self._clock.boot())
        return min(wall_ms, self._advanced(self._proven))

    def believed_ms(self) -> int:
        """Return the latest time that a member may have got, from a right or a wrong clock."""
        return max(self.wall_ms(), self._clock.wall_ms(), self._advanced(self._believed))

    def missed_ms(self, since_ms: int) -> int:
        """Return the part of the last leap that lies after ``since_ms``, in milliseconds."""
        return max(0, min(self.leap.arrived_ms, self.wall_ms()) - max(self.leap.left_ms, since_ms))

    def _note_leap(self, wall_ms: int, recorded_ms: int) -> None:
        if wall_ms - recorded_ms > ABSENCE_MS:
            self.leap = Leap(recorded_ms, wall_ms)

    def _advanced(self, reference: tuple[int, float]) -> int:
        at_ms, since = reference
        return at_ms + int((self._clock.boot() - since) * 1000)

    def _words(self, verdict: Clocks, wall_ms: int, recorded_ms: int) -> str | None:
        if verdict is Clocks.AGREE:
            return None
        clock_time, fallback = (
            instant(wall_ms // 1000),
            f"the cluster continues from that record, at {instant(recorded_ms // 1000)}",
        )
        if verdict is Clocks.AHEAD:
            ahead = error(Code.CLOCK_AHEAD, at=clock_time, ahead=spoken_offset(wall_ms - recorded_ms))
            return f"{ahead.what}; {fallback}; {ahead.next}"
        remedy = (
            "a time service sets this clock, so the record is wrong:"
            if self._synchronised()
            else "set the clock. If the clock is right and the record is wrong,"
        )
        behind = spoken_offset(recorded_ms - wall_ms)
        return (
            f"this machine's clock shows {clock_time}, which is {behind} earlier than the cluster's last"
            f" record; {fallback}; {remedy} stop the coordinator and run  stratoswarm cluster start"
            " --accept-clock"
        )
