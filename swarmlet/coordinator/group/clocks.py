"""Finds the time on which the coordinators of a group agree, so that one wrong clock moves nothing.

The cluster's time never goes back (ADR 15). So a clock that is ahead must not be used even for one command.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median_low
from typing import Final, NamedTuple

from swarmlet.clock import Clock, spoken_offset
from swarmlet.coordinator.host.timekeeper import FOLLOWED_MS

#: Most milliseconds between two clocks that agree.
TOLERANCE_MS: Final = 10_000


class ClockReading(NamedTuple):
    """The time of a coordinator's machine now, and whether a time service sets it."""

    wall_ms: int
    synchronised: bool = False


def majority_time(readings: Sequence[ClockReading], coordinators: int) -> int | None:
    """Return the time of more than half of all coordinators, if their clocks agree."""
    times = [reading.wall_ms for reading in readings]
    groups = ([other for other in times if abs(other - time) <= TOLERANCE_MS] for time in times)
    largest = max(groups, key=len)
    return median_low(largest) if 2 * len(largest) > coordinators else None


def safest_time(readings: Sequence[ClockReading], recorded_ms: int) -> int:
    """Return the best of clocks that disagree: one with a time service, else the earliest possible one."""

    def doubt(reading: ClockReading) -> tuple[bool, bool, int]:
        return not reading.synchronised, recorded_ms - reading.wall_ms > FOLLOWED_MS, reading.wall_ms

    return min(readings, key=doubt).wall_ms


def clock_trouble(ahead_ms: int) -> str:
    """Return what is wrong with a clock that is so far ahead of the agreed time; empty if nothing is."""
    if abs(ahead_ms) <= TOLERANCE_MS:
        return ""
    return f"its clock is {spoken_offset(ahead_ms)} {'ahead of' if ahead_ms > 0 else 'behind'} the others"


class AgreedClock:
    """A clock that shows this machine's time while that is near the agreed time, and else the agreed time.

    One thread calls :meth:`compare`; any thread may read.

    Args:
        machine: This machine's clock.
        recorded_ms: The time of the newest record, in Unix milliseconds.
    """

    def __init__(self, machine: Clock, recorded_ms: int) -> None:
        self._machine = machine
        self._recorded_ms = recorded_ms
        #: The agreed time minus the boot clock, which never jumps.
        self._offset_ms = machine.wall_ms() - self._boot_ms()
        self._is_settled = False

    def boot(self) -> float:
        """Return the seconds since boot, including suspend."""
        return self._machine.boot()

    def wall_ms(self) -> int:
        """Return the agreed time in Unix milliseconds."""
        own_ms, agreed_ms = self._machine.wall_ms(), self._agreed_ms()
        return own_ms if abs(own_ms - agreed_ms) <= TOLERANCE_MS else agreed_ms

    def ahead_ms(self) -> int:
        """Return how far this machine's clock is ahead of the agreed time."""
        return self._machine.wall_ms() - self._agreed_ms()

    def settled_ms(self) -> int | None:
        """Return the agreed time, once a majority has confirmed it or the cluster has used it."""
        return self.wall_ms() if self._is_settled else None

    def settle(self) -> None:
        """Keep the agreed time from now on, until a majority has another one."""
        self._is_settled = True

    def compare(self, readings: Sequence[ClockReading], coordinators: int, cluster_ms: int | None) -> None:
        """Choose the agreed time: that of a majority, else the cluster's so far, else the safest one.

        Args:
            readings: The clocks of this coordinator and of those that answer.
            coordinators: The number of all coordinators.
            cluster_ms: The time that the cluster has used so far, if it is known.
        """
        agreed_ms = majority_time(readings, coordinators) or cluster_ms
        self._offset_ms = (agreed_ms or safest_time(readings, self._recorded_ms)) - self._boot_ms()
        self._is_settled |= agreed_ms is not None

    def _agreed_ms(self) -> int:
        return self._offset_ms + self._boot_ms()

    def _boot_ms(self) -> int:
        return int(self._machine.boot() * 1000)
