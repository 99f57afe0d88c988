"""The clocks of agents and coordinators, which tests can replace.

Timers, leases and back-off run on the boot clock, which counts through suspend and never jumps (C10).
Cluster time is the last time from the coordinator over the pinned channel plus boot-clock time since. The
wall clock is only shown to people; decisions by it are the coordinator's, with its own clock.
"""

from __future__ import annotations

import os
import re
import time
from typing import Protocol


def spoken(seconds: float) -> str:
    """Return a length of time in one unit, rounded down: ``2 h``, ``5 min``, ``40 s``, ``8 d``."""
    whole = max(0, int(seconds))
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "min")):
        if whole >= size:
            return f"{whole // size} {unit}"
    return f"{whole} s"


def spoken_offset(offset_ms: int) -> str:
    """Return the distance of two clocks, rounded up a little: ten days less some seconds are ``10 d``."""
    distance_ms = abs(offset_ms)
    return spoken((distance_ms + min(distance_ms // 50, 600_000)) / 1000)


class Clock(Protocol):
    """The clock functions that components may use."""

    def boot(self) -> float:
        """Return seconds since boot, suspend included."""
        ...

    def wall_ms(self) -> int:
        """Return this machine's Unix time in milliseconds."""
        ...


class SystemClock:
    """The real clock of this machine."""

    def boot(self) -> float:
        """Return seconds since boot, suspend included."""
        if not hasattr(time, "CLOCK_BOOTTIME"):  # commands on macOS and Windows hold no lease
            return time.monotonic()
        return time.clock_gettime(time.CLOCK_BOOTTIME)

    def wall_ms(self) -> int:
        """Return this machine's Unix time in milliseconds."""
        return time.time_ns() // 1_000_000


def boot_id() -> str | None:
    """Return the kernel's id of this boot, which tells a reboot from a restart; ``None`` if it has none."""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:  # noqa: PTH123
            return file.read(64).strip()
    except OSError:
        return None


def name_time_zone(tz: str | None) -> str:
    """Return this Unix machine's time zone, given the variable ``TZ``; it may be empty, or no IANA name."""
    named = (tz or "").removeprefix(":")
    if named and not named.startswith("/"):
        return named
    found = re.search(r"/zoneinfo(?:\.default)?/(?:posix/)?(.*)", os.path.realpath(named or "/etc/localtime"))
    return found[1] if found else ""


def process_began(clock: Clock) -> float:
    """Return the start time of this process in boot-clock seconds: before its interpreter was loaded.

    The source is ``starttime`` of /proc/self/stat, in ticks since boot (proc(5)); if that is unreadable,
    return the current time.
    """
    try:
        with open("/proc/self/stat", encoding="ascii", errors="replace") as file:  # noqa: PTH123
            after_name = file.read().rpartition(")")[2].split()
        return int(after_name[19]) / os.sysconf("SC_CLK_TCK")
    except (OSError, ValueError, IndexError):
        return clock.boot()


class ClusterTime:
    """The coordinator's time, continued by the boot clock (C10)."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._offset_ms: float | None = None

    def learn(self, told_ms: int) -> None:
        """Store a time that arrived over the pinned channel as the current cluster time."""
        self._offset_ms = told_ms - self._clock.boot() * 1000

    def now_ms(self) -> int | None:
        """Return cluster time in Unix milliseconds, or ``None`` before the coordinator has sent it."""
        if self._offset_ms is None:
            return None
        return int(self._offset_ms + self._clock.boot() * 1000)
