"""Parses update windows: the hours in which replicas may be replaced by those of a new version. Pure.

``Mon-Fri 02:00-05:00, Sat 22:00-Sun 06:00``: each part begins on its days, or on every day, and may end on a
later one. Clock changes affect its times as they affect those of a schedule (``cron.py``).
"""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from swarmlet.model.cron import local_seconds, moment

EXAMPLE: Final = "Mon-Fri 02:00-05:00"
_DAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DAY: Final = 24 * 60
_DAY_S: Final = 86400
#: 1970-01-01 was a Thursday.
_FIRST_DAY: Final = 3
#: A day or a range of days, a time, and an end time, which may have its own day.
_PART: Final = re.compile(
    r"(?:(?P<day>[a-z]+)(?:\s*-\s*(?P<last>[a-z]+))?\s+)?(?P<begin>\d{1,2}:\d{2})"
    r"\s*-\s*(?:(?P<until>[a-z]+)\s+)?(?P<end>\d{1,2}:\d{2})\Z",
    re.IGNORECASE | re.ASCII,
)


class Hours(NamedTuple):
    """Weekly hours: the first day (Monday is 0), the minute of that day, and the length in minutes."""

    day: int
    minute: int
    minutes: int


@lru_cache(maxsize=256)
def read(text: str) -> tuple[Hours, ...]:
    """Return the hours of a window.

    Raises:
        ValueError: The text is no window; the message names the part and its allowed form.
    """
    return tuple(hours for part in text.split(",") for hours in _hours(part.strip()))


def opening(text: str, shifts: tuple[tuple[int, int], ...], now: int) -> int | None:
    """Return the next opening of a window, in Unix seconds; ``None`` while the window is open.

    Args:
        text: The window.
        shifts: The clock's distances to UTC, as in a schedule.
        now: Unix seconds.
    """
    spans = list(_spans(read(text), shifts, now))
    if any(begin <= now < end for begin, end in spans):
        return None
    return min(begin for begin, end in spans if now < begin < end)


def local_time(at: int, shifts: tuple[tuple[int, int], ...]) -> str:
    """Return a moment in the local time of a window, for people."""
    local = dt.datetime.fromtimestamp(local_seconds(at, shifts), dt.UTC)
    return f"{_DAYS[local.weekday()].title()} {local:%Y-%m-%d %H:%M}"


def _spans(
    week: tuple[Hours, ...], shifts: tuple[tuple[int, int], ...], now: int
) -> Iterator[tuple[int, int]]:
    """Yield the openings and closings from a week ago on; a clock change may skip one of them."""
    today = local_seconds(now, shifts) // _DAY_S
    for day in range(today - 8, today + 16):
        for hours in week:
            if (day + _FIRST_DAY) % 7 == hours.day:
                begin = day * _DAY_S + hours.minute * 60
                yield moment(begin, shifts), moment(begin + hours.minutes * 60, shifts)


def _hours(part: str) -> Iterator[Hours]:
    match = _PART.match(part)
    if match is None:
        raise _invalid(part, "expected days, a start time and an end time")
    begin, end = _minute(part, match["begin"]), _minute(part, match["end"])
    if begin == _DAY:
        raise _invalid(part, "a window cannot start at 24:00 (use 00:00)")
    first = 0 if match["day"] is None else _day(part, match["day"])
    if match["until"] is not None:
        if match["day"] is None or match["last"] is not None:
            raise _invalid(part, "an end day needs a single start day (Sat 22:00-Sun 06:00); use a window")
        minutes = (_day(part, match["until"]) - first) * _DAY + end - begin
        yield Hours(first, begin, minutes if minutes > 0 else minutes + 7 * _DAY)
        return
    if begin == end:
        raise _invalid(part, "the start and end times are equal; a whole day is 00:00-24:00")
    last = 6 if match["day"] is None else first if match["last"] is None else _day(part, match["last"])
    for day in range(first, last + 1 if first <= last else last + 8):
        yield Hours(day % 7, begin, end - begin if begin < end else end - begin + _DAY)


def _day(part: str, name: str) -> int:
    matching = [
        day for day, full_name in enumerate(_DAYS) if len(name) > 2 and full_name.startswith(name.lower())
    ]
    if not matching:
        raise _invalid(part, f"{name[:20]!r} is not a day: Mon, Tue, Wed, Thu, Fri, Sat or Sun")
    return matching[0]


def _minute(part: str, text: str) -> int:
    hour, minute = map(int, text.split(":"))
    if minute > 59 or hour * 60 + minute > _DAY:
        raise _invalid(part, f"{text} is not a time from 00:00 to 24:00")
    return hour * 60 + minute


def _invalid(part: str, why: str) -> ValueError:
    return ValueError(f"has {part[:40]!r}: {why}, such as {EXAMPLE}")
