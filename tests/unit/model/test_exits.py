"""Crash loops of any period are recognized, and end when the program works again."""

from __future__ import annotations

import pytest

from swarmlet.model.exits import Exits

MINUTE, HOUR, DAY = 60, 3600, 86400


def after(*runs_s: int) -> Exits:
    series, now_ms = None, 0
    for run_s in runs_s:
        now_ms += run_s * 1000
        last = Exits(1, now_ms, run_s * 1000)
        series = series.followed_by(last) if series else last
    return series


@pytest.mark.parametrize("period_s", [0, 5, 30, 5 * MINUTE, HOUR, DAY])
def test_a_loop_has_no_gap_between_its_exits_and_ends_after_a_long_run(period_s: int) -> None:
    for count in range(3, 8):
        series = after(30 * DAY, *[period_s] * count)
        assert series.is_loop(series.at_ms + period_s * 1000)
        assert not series.is_loop(series.at_ms + max(3 * period_s, 30) * 1000)


@pytest.mark.parametrize("runs_s", [(1,), (30 * DAY, 20 * HOUR), (1, 1, 1, 3 * HOUR), (2 * DAY,) * 5])
def test_exits_that_have_nothing_to_do_with_each_other_are_no_loop(runs_s) -> None:
    series = after(*runs_s)
    assert not series.is_loop(series.at_ms)


def test_one_short_run_does_not_end_an_uneven_loop_early() -> None:
    series = after(100, 120, 2)
    assert series.is_loop(series.at_ms + 200_000)
