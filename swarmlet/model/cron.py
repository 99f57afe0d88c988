"""The times at which a scheduled workload runs, as cron defines them. Pure.

Times are Unix seconds. A run is identified by its time, so that each run happens once:

* a time that a clock change skips comes right after the change, and a time that comes twice counts once;
* a schedule with runs in every hour follows the hours that pass, regardless of clock changes.
"""

from __future__ import annotations

import datetime as dt
import math
from bisect import bisect_left
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from swarmlet.model.spec import Schedule

_DAY_S: Final = 86400
#: The ordinal of 1970-01-01 in ``datetime.date``.
_EPOCH: Final = 719163
#: Days in which every valid schedule has a run: 29 February is a Sunday after 40 years at the latest.
_FAR: Final = 41 * 366
_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_DAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_LONGEST: Final = (31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)
_SHORT: Final = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
#: Words for the times of the cluster's own chores: pulls and backups.
WORDS: Final = {"hour": "0 * * * *", "night": "0 4 * * *", "day": "0 4 * * *", "week": "0 4 * * sun"}
_Span = tuple[float, float, int]


class _Field(NamedTuple):
    """One of the five fields: its name, its bounds, and the names of its values from the lowest on."""

    name: str
    least: int
    most: int
    names: tuple[str, ...] = ()

    @property
    def takes(self) -> str:
        named = f", or {self.names[0]} to {self.names[-1]}" if self.names else ""
        return f"{self.least} to {self.most}{named}"


_FIELDS: Final = (
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of the month", 1, 31),
    _Field("month", 1, 12, _MONTHS),
    _Field("day of the week", 0, 7, _DAYS),
)


class Times(NamedTuple):
    """A parsed schedule.

    Attributes:
        minutes: Minutes of the day, in order.
        days: Days of the month.
        months: Months, from 1.
        weekdays: Days of the week; Sunday is 0.
        either: Whether one of both kinds of days is enough: cron does so when both are given.
        hourly: Whether every hour has a run.
    """

    minutes: tuple[int, ...]
    days: frozenset[int]
    months: frozenset[int]
    weekdays: frozenset[int]
    either: bool
    hourly: bool


@lru_cache(maxsize=256)
def read(text: str) -> Times:
    """Return the times of a schedule.

    Raises:
        ValueError: The text is no schedule; the message names the field and its allowed values.
    """
    expression = text.strip().lower()
    if expression.startswith("@"):
        if expression not in _SHORT:
            raise ValueError(f"is {text[:40]!r}: it must be {', '.join(_SHORT)}, or five fields")
        expression = _SHORT[expression]
    fields = expression.split()
    if len(fields) != len(_FIELDS):
        expected = "minute, hour, day of the month, month and day of the week"
        raise ValueError(f"is {text[:40]!r}, which has {len(fields)} fields instead of five: {expected}")
    minutes, hours, days, months, weekdays = (
        frozenset(_values(field, word)) for field, word in zip(_FIELDS, fields, strict=True)
    )
    either = not fields[2].startswith("*") and not fields[4].startswith("*")
    if not either and min(days) > max(_LONGEST[month - 1] for month in months):
        raise ValueError(f"is {text[:40]!r}, which never occurs: none of these months has {min(days)} days")
    return Times(
        tuple(sorted(hour * 60 + minute for hour in hours for minute in minutes)),
        days,
        months,
        frozenset(day % 7 for day in weekdays),
        either,
        hourly=len(hours) == 24,
    )


def next_run(schedule: Schedule, after: int) -> int | None:
    """Return the first run later than ``after``; ``None`` when there is none in our time."""
    planned, extra = _next_time(schedule, after), schedule.asked
    return extra if after < extra and (planned is None or extra < planned) else planned


def _next_time(schedule: Schedule, after: int) -> int | None:
    times, spans = read(schedule.at), _spans(schedule.shifts)
    if times.hourly:
        return _next_hourly(times, spans, after)
    local = _next_local(times, local_seconds(after, schedule.shifts) + 1)
    while local is not None:
        at = moment(local, schedule.shifts)
        if at > after:
            return at
        local = _next_local(times, local + 1)
    return None


def last_run(schedule: Schedule, after: int, until: int) -> int | None:
    """Return the last run later than ``after`` and not later than ``until``, if there is one."""
    span = 60
    while True:
        start, latest = max(after, until - span), None
        upcoming = next_run(schedule, start)
        while upcoming is not None and upcoming <= until:
            latest, upcoming = upcoming, next_run(schedule, upcoming)
        if latest is not None or start >= until or start == after:
            return latest
        span *= 16


def run_name(at: int) -> str:
    """Return the name of a run, for people."""
    return f"{dt.datetime.fromtimestamp(at, dt.UTC):%Y-%m-%d %H:%M} UTC"


# ---- the clock


def local_seconds(at: int, shifts: tuple[tuple[int, int], ...]) -> int:
    """Return the local time of a clock at a moment, in seconds as if the clock showed UTC."""
    return at + next(offset for _, end, offset in _spans(shifts) if at < end)


def moment(local: int, shifts: tuple[tuple[int, int], ...]) -> int:
    """Return the first moment at which a clock shows ``local`` or a later time."""
    spans = _spans(shifts)
    return int(next(max(begin, local - offset) for begin, end, offset in spans if local - offset < end))


@lru_cache(maxsize=256)
def _spans(shifts: tuple[tuple[int, int], ...]) -> tuple[_Span, ...]:
    """Return the start, the end and the offset to UTC of each period of the clock."""
    offsets = shifts or ((0, 0),)
    begins = (-math.inf, *(begin for begin, _ in offsets[1:]))
    return tuple(zip(begins, (*begins[1:], math.inf), (offset for _, offset in offsets), strict=True))


def _next_hourly(times: Times, spans: tuple[_Span, ...], after: int) -> int | None:
    for begin, end, offset in spans:
        if end <= after + 1:
            continue
        local = _next_local(times, int(max(begin, after + 1)) + offset)
        if local is not None and local - offset < end:
            return local - offset
    return None


def _next_local(times: Times, local: int) -> int | None:
    """Return the first time of the schedule from ``local`` on, both in seconds of the local clock."""
    today, second = divmod(local, _DAY_S)
    minute = -(-second // 60)
    for day in range(today, today + _FAR):
        if _matches_day(times, day):
            index = bisect_left(times.minutes, minute)
            if index < len(times.minutes):
                return day * _DAY_S + times.minutes[index] * 60
        minute = 0
    return None


def _matches_day(times: Times, day: int) -> bool:
    date = dt.date.fromordinal(_EPOCH + day)
    if date.month not in times.months:
        return False
    by_month, by_week = date.day in times.days, date.isoweekday() % 7 in times.weekdays
    return by_month or by_week if times.either else by_month and by_week


# ---- one field


def _values(field: _Field, text: str) -> Iterator[int]:
    for part in text.split(","):
        span, slash, step = part.partition("/")
        low, dash, high = span.partition("-")
        if span == "*":
            first, last = field.least, min(field.most, 6) if field.names is _DAYS else field.most
        else:
            first = _number(field, low, text)
            last = _number(field, high, text) if dash else first
        if first and dash and field.names is _DAYS and last == 0:
            last = 7  # friday to sunday
        if first > last:
            raise _invalid(
                field, text, f"{low} comes after {high}: write {low}-{field.most},{field.least}-{high}"
            )
        if slash and (not step.isdecimal() or not 0 < int(step) <= field.most):
            raise _invalid(field, text, f"a step must be from 1 to {field.most}")
        if slash and span != "*" and not dash:
            raise _invalid(field, text, f"a step needs a range: {low}-{field.most}/{step}")
        yield from range(first, last + 1, int(step) if slash else 1)


def _number(field: _Field, text: str, whole: str) -> int:
    if text in field.names:
        return field.names.index(text) + (field.least if field.names is _MONTHS else 0)
    if not (text.isascii() and text.isdecimal() and len(text) < 4 and field.least <= int(text) <= field.most):
        raise _invalid(field, whole, f"it must be {field.takes}, * for any, or a list, range or step")
    return int(text)


def _invalid(field: _Field, text: str, why: str) -> ValueError:
    return ValueError(f"has the {field.name} {text[:40]!r}: {why}")
