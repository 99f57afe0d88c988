"""The time on which coordinators agree."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.group.clocks import (
    TOLERANCE_MS,
    AgreedClock,
    ClockReading,
    clock_trouble,
    majority_time,
    safest_time,
)
from tests.unit.coordinator.host.test_timekeeper import Hands

NOW, HOUR = 1_800_000_000_000, 3_600_000


@given(st.lists(st.integers(0, 2000), min_size=2, max_size=6), st.integers(-NOW, NOW), st.booleans())
def test_one_wrong_clock_does_not_move_the_time(offsets: list[int], wrong: int, synchronised: bool) -> None:
    readings = [ClockReading(NOW + wrong, synchronised), *(ClockReading(NOW + offset) for offset in offsets)]
    agreed = majority_time(readings, len(readings))
    assert agreed is not None
    assert abs(agreed - NOW) <= TOLERANCE_MS


def test_coordinators_that_are_away_count_against_a_majority() -> None:
    assert majority_time([ClockReading(NOW)] * 2, 5) is None
    assert majority_time([ClockReading(NOW), ClockReading(NOW + HOUR)], 2) is None


def test_without_a_majority_a_time_service_counts_and_then_the_earliest_clock_that_can_be_right() -> None:
    behind, right, ahead = (ClockReading(NOW + hours * HOUR) for hours in (-2, 0, 2))
    assert safest_time([ahead, behind, right], NOW - HOUR) == NOW
    assert safest_time([right, ClockReading(ahead.wall_ms, synchronised=True)], 0) == ahead.wall_ms


def test_a_jump_of_the_own_clock_is_followed_only_once_most_others_have_it() -> None:
    machine = Hands(NOW)
    clock, began_ms = AgreedClock(machine, 0), machine.wall_ms()
    clock.compare([ClockReading(began_ms)] * 3, 3, None)
    machine.wall += 2 * HOUR
    assert (clock.wall_ms(), clock.ahead_ms()) == (began_ms, 2 * HOUR)

    clock.compare([ClockReading(machine.wall_ms(), synchronised=True)], 3, clock.settled_ms())
    machine.passes(60)
    assert clock.wall_ms() == began_ms + 60_000

    clock.compare([ClockReading(machine.wall_ms())] * 2, 3, clock.settled_ms())
    assert (clock.wall_ms(), clock.ahead_ms()) == (machine.wall_ms(), 0)


@pytest.mark.parametrize(
    ("ahead_ms", "said"),
    [
        (TOLERANCE_MS, ""),
        (2 * HOUR - 300, "its clock is 2 h ahead of the others"),
        (-25_000, "its clock is 25 s behind the others"),
    ],
)
def test_a_wrong_clock_is_described_by_its_distance(ahead_ms: int, said: str) -> None:
    assert clock_trouble(ahead_ms) == said
