"""What nodes measured is there again, nearly as it was, and never takes more than its memory."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.state.history import BUDGET, History, Values, _Series, mean
from swarmlet.model.health import Reading

_SIZES = st.integers(0, 2**45)


def reading(cpu: int = 100, celsius: float = 40.0, sent: int = 0, free: int = 10**9) -> Reading:
    return Reading(0, 0, cpu, round(celsius * 100), 500, 1000, free, 0, sent)


def put(history: History, first: int, last: int, **values: float) -> None:
    for now in range(first, last, 10):
        history.put("pi", float(now), reading(**values))


@given(cpu=st.integers(0, 1000), celsius=st.floats(-99, 200), free=_SIZES, rate=_SIZES)
def test_a_value_comes_back_nearly_as_it_was(cpu: int, celsius: float, free: int, rate: int) -> None:
    history = History()
    history.put("pi", 1000.0, reading(cpu, celsius, 0, free))
    history.put("pi", 1010.0, reading(cpu, celsius, rate * 10, free))
    _, step, values = history.of("pi", 1010.0)
    assert step == 10
    assert values[-1] == pytest.approx((cpu, 500, celsius, free, rate), rel=0.001, abs=0.51)


def test_what_was_not_measured_is_unknown_and_not_zero() -> None:
    history = History()
    put(history, 1000, 1030)
    put(history, 1060, 1070)
    first, step, values = history.of("pi", 1069.0)
    cpu = [one.cpu_permille for one in values]
    assert len(values) == 360  # an hour, also on a machine that has just started
    assert cpu[-7:] == [100, 100, 100, None, None, None, 100]
    assert first + (len(values) - 1) * step == 1060
    assert history.of("nobody", 5000.0)[2] == [Values()] * 360


def test_an_hour_is_kept_exactly_and_a_week_as_means_of_five_minutes() -> None:
    history = History()
    put(history, 300_000, 300_150, cpu=100)
    put(history, 300_150, 300_300, cpu=300)
    put(history, 300_300, 310_000, cpu=500)
    week = history.of("pi", 309_999.0, week=True)
    at = int((300_000 - week[0]) // 300)
    assert week[2][at].cpu_permille == 200
    assert week[2][at + 1].cpu_permille == 500
    hour = history.of("pi", 309_999.0)[2]
    assert len(hour) == 360
    assert {one.cpu_permille for one in hour} == {500}


def test_a_restarted_device_counts_from_zero_and_shows_no_rate_for_that() -> None:
    history = History()
    history.put("pi", 100.0, reading(sent=5000))
    history.put("pi", 110.0, reading(sent=10))
    history.put("pi", 120.0, reading(sent=1010))
    assert [one.network for one in history.of("pi", 120.0)[2][-3:]] == [None, None, 100]


def test_with_more_nodes_there_are_fewer_values_and_the_memory_stays_the_same() -> None:
    each = (360 + 2016) * 10
    history = History(budget=each * 4)
    for now in range(100_000, 103_600, 10):
        history.put("first", float(now), reading(cpu=now // 1200 % 2 * 1000))
    for number in range(9):
        history.put(str(number), 103_600.0, reading())
    assert history.step_s == 40
    kept = sum(len(row.packed) * 2 for one in history._courses.values() for row in (one.hour, one.week))
    assert kept <= each * 4
    first, step, values = history.of("first", 103_599.0)
    assert (step, len(values)) == (40, 90)
    assert [one.cpu_permille for one in values] == [
        (first + at * step) // 1200 % 2 * 1000 for at in range(len(values))
    ]


@pytest.mark.parametrize("length", [8, 45])
@pytest.mark.parametrize("last", range(100, 109))
def test_a_halved_series_has_every_second_value_at_its_time(length: int, last: int) -> None:
    series = _Series(10, length)
    for number in range(1, last + 1):
        series.put(number, Values(number, 2 * number))
    numbers = range(last // 2 - length // 2 + 1, last // 2 + 1)
    halved = series.halved().read(numbers[0], numbers[-1])
    assert halved == [series._at(2 * number + last % 2) for number in numbers]


def test_the_usual_budget_is_for_a_thousand_nodes() -> None:
    assert (360 + 2016) * 10 * 1000 < BUDGET < 32_000_000


def test_nodes_that_are_gone_are_forgotten() -> None:
    history = History()
    put(history, 1000, 1100)
    history.keep({"other"})
    assert not any(one.cpu_permille for one in history.of("pi", 1100.0)[2])


def test_the_mean_is_of_what_is_known() -> None:
    assert mean([Values(1), Values(), Values(3, 5)]) == Values(2, 5)
