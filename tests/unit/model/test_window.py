"""When a window is open, beside a slow and obvious account of each minute."""

from __future__ import annotations

import datetime as dt
from zoneinfo import ZoneInfo

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from swarmlet.coordinator.host.time_zones import shifts_of
from swarmlet.model.window import Hours, local_time, opening, read
from tests.unit.model.test_cron import ZONES, moment

MINUTE = 60


def clock(zone: str, at: int) -> dt.datetime:
    return dt.datetime.fromtimestamp(at, ZoneInfo(zone)).replace(tzinfo=None)


@given(
    st.integers(moment("2026-01-02"), moment("2027-12-20")),
    st.sampled_from(ZONES),
    st.integers(0, 1439),
    st.integers(30, 600),
)
@example(moment("2026-03-28T20:00"), "Europe/Berlin", 60, 180)  # the clock skips an hour of it
@example(moment("2026-10-24T20:00"), "Europe/Berlin", 60, 180)  # an hour comes twice
def test_it_opens_when_the_clock_first_shows_its_beginning(
    now: int, zone: str, begin: int, minutes: int
) -> None:
    now -= now % MINUTE
    end = (begin + minutes) % 1440
    text = f"{begin // 60:02}:{begin % 60:02}-{end // 60:02}:{end % 60:02}"
    found = opening(text, shifts_of(zone, now * 1000), now)
    if found is None:
        return
    assert now < found <= now + 26 * 3600
    shown, before = clock(zone, found), clock(zone, found - MINUTE)
    begins = shown.replace(hour=begin // 60, minute=begin % 60)
    assert before < begins <= shown
    assert opening(text, shifts_of(zone, now * 1000), found) is None
    assert opening(text, shifts_of(zone, now * 1000), found - 1) == found


@pytest.mark.parametrize(
    ("text", "at", "opens"),
    [
        ("Mon-Fri 02:00-05:00", "2026-12-18T04:59", None),
        ("Mon-Fri 02:00-05:00", "2026-12-18T05:00", "2026-12-21T02:00"),
        ("sat 22:00-sun 6:00, Wed 02:00-04:00", "2026-12-20T05:59", None),
        ("Sat 22:00-Sun 06:00, Wed 02:00-04:00", "2026-12-20T06:00", "2026-12-23T02:00"),
        ("Sat 22:00-Mon 06:00", "2026-12-20T12:00", None),
        ("22:00-06:00", "2026-12-20T03:00", None),
        ("Friday-Monday 00:00-24:00", "2026-12-22T00:00", "2026-12-25T00:00"),
        ("Friday-Monday 00:00-24:00", "2026-12-21T23:59", None),
    ],
)
def test_days_times_and_nights_are_read_as_people_write_them(text: str, at: str, opens: str | None) -> None:
    assert opening(text, (), moment(at)) == (None if opens is None else moment(opens))


def test_a_day_whose_window_the_clock_skips_has_none() -> None:
    shifts = shifts_of("Europe/Berlin", moment("2026-03-28") * 1000)
    opens = opening("02:00-03:00", shifts, moment("2026-03-28T12:00"))
    assert opens == moment("2026-03-30T00:00")
    assert local_time(opens, shifts) == "Monday 2026-03-30 02:00"


def test_a_day_of_its_own_for_the_end_is_taken_from_the_week() -> None:
    assert read("Sat 22:00-Mon 06:00") == (Hours(5, 22 * 60, 32 * 60),)
    assert read("Mon 10:00-Mon 08:00") == (Hours(0, 600, 7 * 1440 - 120),)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "has '': expected days, a start time and an end time"),
        ("nights", "has 'nights': expected days, a start time and an end time"),
        ("Sat, Sun 02:00-04:00", "has 'Sat': expected days, a start time and an end time"),
        ("02:00-05:00,", "has '': expected"),
        ("Mo 02:00-05:00", "'Mo' is not a day: Mon, Tue"),
        ("25:00-26:00", "25:00 is not a time"),
        ("02:60-03:00", "02:60 is not a time"),
        ("24:00-02:00", "a window cannot start at 24:00 (use 00:00)"),
        ("02:00-02:00", "the start and end times are equal; a whole day is 00:00-24:00"),
        ("Mon-Fri 22:00-Sat 06:00", "a single start day (Sat 22:00-Sun 06:00)"),
        ("22:00-Sat 06:00", "a single start day (Sat 22:00-Sun 06:00)"),
    ],
)
def test_what_cannot_be_is_refused_with_an_example(text: str, said: str) -> None:
    with pytest.raises(ValueError, match="such as Mon-Fri 02:00-05:00") as refused:
        read(text)
    assert said in str(refused.value)
