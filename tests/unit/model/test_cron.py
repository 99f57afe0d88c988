"""When a schedule's runs come, beside a slow and obvious account of each minute."""

from __future__ import annotations

import contextlib
import datetime as dt
import re
from functools import cache
from zoneinfo import ZoneInfo

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.coordinator.host import time_zones
from swarmlet.model.cron import last_run, next_run, read, run_name
from swarmlet.model.spec import Schedule

#: Clocks that change by an hour, by half an hour, at midnight, for Ramadan, and never.
ZONES = ("Europe/Berlin", "Australia/Lord_Howe", "America/Havana", "Africa/Casablanca", "Asia/Kolkata", "UTC")


def schedule(at: str, zone: str = "UTC", year: int = 2026) -> Schedule:
    return Schedule(at, zone, shifts=time_zones._shifts(zone, year))


def moment(text: str) -> int:
    return int(dt.datetime.fromisoformat(text).replace(tzinfo=dt.UTC).timestamp())


@cache
def numbers(field: str, least: int, most: int) -> frozenset[int]:
    """Read a field as it is written by the strategies below: a star, a step, a range or a list."""
    if field.startswith("*"):
        return frozenset(range(least, most + 1, int(field[2:] or 1)))
    if "-" in field:
        low, high = map(int, field.split("-"))
        return frozenset(range(low, high + 1))
    return frozenset(map(int, field.split(",")))


def is_meant(at: str, clock: dt.datetime) -> bool:
    minute, hour, day, month, weekday = at.split()
    if clock.minute not in numbers(minute, 0, 59) or clock.hour not in numbers(hour, 0, 23):
        return False
    by_month = clock.day in numbers(day, 1, 31)
    by_week = clock.isoweekday() % 7 in numbers(weekday, 0, 6)
    either = "*" not in day and "*" not in weekday
    return clock.month in numbers(month, 1, 12) and (
        (by_month or by_week) if either else (by_month and by_week)
    )


def account(at: str, zone: str, begin: int, minutes: int) -> list[int]:
    """Walk through every minute and note when the clock first shows a time that is meant."""
    found, clock = [], ZoneInfo(zone)
    shown = dt.datetime.fromtimestamp(begin - 86400, clock).replace(tzinfo=None)
    every_hour = len(numbers(at.split()[1], 0, 23)) == 24
    for now in range(begin - 86400, begin + minutes * 60, 60):
        new = dt.datetime.fromtimestamp(now, clock).replace(tzinfo=None)
        reached, one = [new], shown + dt.timedelta(minutes=1)
        if not every_hour:
            reached = []
            while one <= new:
                reached.append(one)
                one += dt.timedelta(minutes=1)
        if now >= begin and any(is_meant(at, one) for one in reached):
            found.append(now)
        shown = max(shown, new)
    return found


def fields(least: int, most: int) -> st.SearchStrategy[str]:
    number = st.integers(least, most)
    return st.one_of(
        st.just("*"),
        st.integers(2, most).map(lambda step: f"*/{step}"),
        st.tuples(number, number).map(lambda pair: f"{min(pair)}-{max(pair)}"),
        st.lists(number, min_size=1, max_size=3).map(lambda many: ",".join(map(str, many))),
    )


#: The days around a change of some of these clocks, and plain ones.
DAYS = st.sampled_from(["2026-03-28", "2026-10-24", "2026-04-04", "2026-10-03", "2026-03-07", "2026-11-01"])


@settings(max_examples=25, deadline=None)
@given(
    st.tuples(fields(0, 59), fields(0, 23), fields(1, 31), st.just("*"), fields(0, 6)).map(" ".join),
    st.sampled_from(ZONES),
    DAYS,
)
@example("30 2 * * *", "Europe/Berlin", "2026-03-28")
@example("30 2 * * *", "Europe/Berlin", "2026-10-24")
@example("*/5 * * * *", "Europe/Berlin", "2026-10-24")
@example("*/5 0-5 * * *", "Australia/Lord_Howe", "2026-04-04")
@example("0 0 * * *", "America/Havana", "2026-03-07")
def test_runs_come_when_the_clock_first_shows_their_time(at: str, zone: str, day: str) -> None:
    begin, minutes = moment(day), 2 * 1440
    try:
        one = schedule(at, zone)
        read(at)
    except ValueError:
        return  # the 31st of a month of its own
    expected = account(at, zone, begin, minutes)
    found, run = [], next_run(one, begin - 1)
    while run is not None and run < begin + minutes * 60:
        found.append(run)
        run = next_run(one, run)
    assert found == expected
    assert last_run(one, begin - 1, begin + minutes * 60 - 1) == (expected[-1] if expected else None)


def test_a_time_that_the_clock_skips_comes_right_after_and_one_that_comes_twice_once() -> None:
    daily = schedule("30 2 * * *", "Europe/Berlin")
    spring = next_run(daily, moment("2026-03-28T12:00"))
    autumn = next_run(daily, moment("2026-10-24T12:00"))
    assert spring == moment("2026-03-29T01:00")
    assert autumn == moment("2026-10-25T00:30")
    assert next_run(daily, autumn) == moment("2026-10-26T01:30")
    assert run_name(autumn) == "2026-10-25 00:30 UTC"


def test_after_the_last_known_change_a_clock_stays_as_it_is() -> None:
    daily = schedule("0 4 * * *", "Europe/Berlin")
    assert next_run(daily, moment("2040-07-01T12:00")) == moment("2040-07-02T03:00")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("75 * * * *", "has the minute '75': it must be 0 to 59"),
        ("* 24 * * *", "has the hour '24': it must be 0 to 23"),
        ("* * 0 * *", "has the day of the month '0': it must be 1 to 31"),
        ("* * * fob *", "has the month 'fob': it must be 1 to 12, or jan to dec"),
        ("* * * * 8", "has the day of the week '8': it must be 0 to 7, or sun to sat"),
        ("* 22-2 * * *", "22 comes after 2: write 22-23,0-2"),
        ("5/15 * * * *", "a step needs a range: 5-59/15"),
        ("*/0 * * * *", "a step must be from 1 to 59"),
        ("1,,2 * * * *", "has the minute '1,,2'"),
        ("* * * *", "4 fields instead of five: minute, hour, day of the month, month and day of the week"),
        ("0 0 30 2 *", "never occurs: none of these months has 30 days"),
        ("@reboot", "it must be @hourly"),
        ("٣ * * * *", "has the minute"),
    ],
)
def test_a_refusal_names_the_field_and_what_it_may_be(text: str, said: str) -> None:
    with pytest.raises(ValueError, match=re.escape(said)):
        read(text)


def test_names_and_short_forms_are_what_cron_means_by_them() -> None:
    assert read("@daily") == read("0 0 * * *")
    assert read("0 0 * JAN-mar fri-sun") == read("0 0 * 1-3 5,6,0")
    assert read("0 0 * * 7") == read("0 0 * * sun")


@settings(max_examples=200, deadline=None)
@given(st.text(alphabet="0123456789*/,-@ adejnu\t\0é", max_size=30))
def test_any_text_is_read_or_refused(text: str) -> None:
    with contextlib.suppress(ValueError):
        assert read(text).minutes
