"""Reads the machine's list of time zones: names, offsets and clock changes."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from swarmlet.errors import invalid_request
from swarmlet.model.workload import WorkloadSpec

#: Years of clock changes that a node gets, including this one, so that at least two lie ahead.
_YEARS: Final = 3
_DAY_S: Final = 86400
#: Common abbreviations of time zones, each with a city that has this time in summer or winter.
_COMMON_NAMES: Final = {
    "cest": "Europe/Berlin", "bst": "Europe/London", "west": "Europe/Lisbon", "eest": "Europe/Helsinki",
    "edt": "America/New_York", "cst": "America/Chicago", "cdt": "America/Chicago", "mdt": "America/Denver",
    "pst": "America/Los_Angeles", "pdt": "America/Los_Angeles", "ist": "Asia/Kolkata", "jst": "Asia/Tokyo",
    "aest": "Australia/Sydney", "aedt": "Australia/Sydney",
}  # fmt: skip
#: The time zone that needs no list.
UTC: Final = "UTC"


def refuse_unknown(specs: Iterable[WorkloadSpec]) -> None:
    """Refuse schedules and windows with an unknown time zone.

    Raises:
        SwarmletError: ``SWL-608`` for an unknown time zone.
    """
    for spec in specs:
        schedule, window = spec.schedule, spec.update.window
        problem = unknown(UTC if schedule is None else schedule.timezone)
        problem = problem or unknown(window.zone if window else UTC, "update.zone (--timezone)")
        problem = problem or unknown(spec.backup.timezone if spec.backup else UTC, "backup.timezone")
        if problem is not None:
            raise invalid_request(problem[0], problem[1])


def unknown(name: str, field: str = "timezone (--timezone)") -> tuple[str, str] | None:
    """Return the problem with the name of a time zone, and a suggestion; ``None`` for a valid name."""
    if name == UTC or _offset(name, 0) is not None:
        return None
    import zoneinfo  # noqa: PLC0415 - most clusters never ask

    problem, zones = f"{field} is {name[:40]!r}", zoneinfo.available_timezones()
    if not zones:
        missing = "the coordinator's machine has no time zone database"
        return (
            f"{problem}, and {missing}",
            "install the tzdata package on that machine, or omit the time zone to use UTC",
        )
    return f"{problem}, which is not a time zone", f"--timezone {_closest_zone(name, zones)}"


def scheduled(spec: WorkloadSpec, now_ms: int, since: int, asked: int = 0) -> WorkloadSpec:
    """Return a specification with the clock changes that a node needs for its schedule.

    The result stays the same for a year, because each change is written to the node's disk.

    Args:
        spec: A specification, with or without a schedule.
        now_ms: Unix milliseconds.
        since: The replica runs only jobs later than this, in Unix seconds.
        asked: The Unix second of a run that a user requested.
    """
    if spec.schedule is None:
        return spec
    shifts = shifts_of(spec.schedule.timezone, now_ms)
    return replace(spec, schedule=replace(spec.schedule, shifts=shifts, since=since, asked=asked))


def shifts_of(name: str, now_ms: int) -> tuple[tuple[int, int], ...]:
    """Return a clock's offsets from UTC from this year on, in the form of ``Schedule.shifts``."""
    return () if name == UTC else _shifts(name, dt.datetime.fromtimestamp(now_ms / 1000, dt.UTC).year)


@lru_cache(maxsize=256)
def _shifts(name: str, year: int) -> tuple[tuple[int, int], ...]:
    """Return the clock's offsets from UTC from a year on, each with the second from which it is valid."""
    begin, end = (
        int(dt.datetime(start_year, 1, 1, tzinfo=dt.UTC).timestamp()) for start_year in (year, year + _YEARS)
    )
    shifts = [(begin, _offset(name, begin) or 0)]
    for day in range(begin, end, _DAY_S):
        offset = _offset(name, day + _DAY_S) or 0
        if offset == shifts[-1][1]:
            continue
        low, high = day, day + _DAY_S  # the offset changes between these two
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if (_offset(name, middle) or 0) == offset else (middle, high)
        shifts.append((high, offset))
    return tuple(shifts)


def _offset(name: str, at: int) -> int | None:
    """Return a clock's offset from UTC at a time, in seconds; ``None`` for an unknown time zone."""
    import zoneinfo  # noqa: PLC0415 - most clusters never ask

    try:
        distance = dt.datetime.fromtimestamp(at, zoneinfo.ZoneInfo(name)).utcoffset()
    except (KeyError, ValueError, OSError):
        return None
    return 0 if distance is None else int(distance.total_seconds())


def _closest_zone(name: str, known: set[str]) -> str:
    """Return the most likely time zone for a wrong name, by abbreviation, spelling or city."""
    import difflib  # noqa: PLC0415 - only a mistake needs it

    word = name.lower().replace(" ", "_")
    if word in _COMMON_NAMES:
        return _COMMON_NAMES[word]
    by_lower_name = {zone.lower(): zone for zone in sorted(known)}
    cities = {zone.rpartition("/")[2]: zone for zone in by_lower_name}
    matches = difflib.get_close_matches(word, by_lower_name, n=1, cutoff=0.75)
    matches += [cities[zone] for zone in difflib.get_close_matches(word.rpartition("/")[2], cities, n=1)]
    return by_lower_name[matches[0]] if matches else "Europe/Berlin"
