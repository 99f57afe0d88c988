"""The cluster's time never goes back before what was recorded, and follows the clock otherwise."""

from __future__ import annotations

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.host import timekeeper
from swarmlet.coordinator.host.timekeeper import ABSENCE_MS, FOLLOWED_MS, Timekeeper

NOW_MS = 1_800_000_000_000
DAY_MS = 86_400_000


class Hands:
    """A clock that is set by hand."""

    def __init__(self, wall_ms: int) -> None:
        self.wall = wall_ms
        self.booted = 100.0

    def boot(self) -> float:
        return self.booted

    def wall_ms(self) -> int:
        return self.wall

    def passes(self, seconds: float) -> None:
        self.booted += seconds
        self.wall += int(seconds * 1000)


def test_a_clock_without_a_battery_goes_on_from_what_was_recorded_until_it_is_set() -> None:
    hands = Hands(600_000)
    time = Timekeeper(hands, NOW_MS)
    hands.passes(60)
    assert time.wall_ms() == NOW_MS + 60_000
    assert "1970-01-01 00:11 UTC" in (time.note or "")
    assert "--accept-clock" in (time.note or "")
    hands.wall = NOW_MS + DAY_MS
    assert time.wall_ms() == NOW_MS + DAY_MS
    assert time.note is None


def test_a_clock_that_is_set_back_while_it_runs_is_not_followed() -> None:
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, NOW_MS - DAY_MS)
    hands.passes(10)
    time.recorded(time.wall_ms())
    hands.wall -= 3 * DAY_MS
    hands.passes(10)
    assert time.wall_ms() == NOW_MS + 20_000


def test_a_clock_that_is_corrected_by_a_little_is_followed_and_not_spoken_of() -> None:
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, NOW_MS)
    hands.wall -= FOLLOWED_MS
    assert time.wall_ms() == hands.wall
    assert time.note is None


def test_a_coordinator_that_was_off_for_some_weeks_goes_by_its_clock() -> None:
    hands = Hands(NOW_MS + ABSENCE_MS)
    time = Timekeeper(hands, NOW_MS)
    assert time.wall_ms() == NOW_MS + ABSENCE_MS
    assert time.note is None


@pytest.mark.parametrize("days", [61, 400, 12 * 365])
def test_a_clock_far_ahead_is_not_followed_until_it_is_right_or_a_time_service_sets_it(days: int) -> None:
    hands = Hands(NOW_MS + days * DAY_MS)
    served = [False]
    time = Timekeeper(hands, NOW_MS, synchronised=lambda: served[0])
    hands.passes(60)
    assert time.wall_ms() == NOW_MS + 60_000
    assert f"{days} d later than the cluster's last recorded activity" in (time.note or "")
    assert "--accept-clock" in (time.note or "")
    served[0] = True
    assert time.wall_ms() == hands.wall
    assert time.note is None
    served[0], hands.wall = False, NOW_MS + 70_000
    assert time.wall_ms() == hands.wall


def test_a_clock_that_jumps_ahead_while_it_runs_is_not_followed_and_a_suspended_machines_is() -> None:
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, NOW_MS)
    hands.passes(400 * 86_400)  # the boot clock counts suspend
    assert time.wall_ms() == NOW_MS + 400 * DAY_MS
    hands.wall += 4000 * DAY_MS
    assert time.wall_ms() == NOW_MS + 400 * DAY_MS
    hands.wall = NOW_MS + 1
    time = Timekeeper(hands, NOW_MS)
    hands.wall += 20 * DAY_MS  # followed for a moment, and nothing was recorded: no trace of it
    assert time.wall_ms() == hands.wall
    hands.wall = NOW_MS + 1
    assert time.wall_ms() == NOW_MS + 1


@pytest.mark.parametrize("recorded_ms", [NOW_MS - 400 * DAY_MS, NOW_MS + 400 * DAY_MS])
def test_a_clock_that_is_accepted_is_followed_whatever_was_recorded(recorded_ms: int) -> None:
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, recorded_ms, accepted=True)
    assert time.wall_ms() == NOW_MS
    assert time.note is None
    hands.wall += 4000 * DAY_MS  # it was right then, not for ever
    assert time.wall_ms() == NOW_MS


def test_nothing_is_forgotten_by_a_clock_in_doubt_nor_early_by_one_that_is_followed() -> None:
    for wall_ms in (NOW_MS - DAY_MS, NOW_MS + 61 * DAY_MS):
        assert Timekeeper(Hands(wall_ms), NOW_MS).proven_ms() is None
    hands = Hands(NOW_MS + 20 * DAY_MS)
    time = Timekeeper(hands, NOW_MS)
    time.recorded(time.wall_ms())
    hands.passes(60)
    assert time.proven_ms() == NOW_MS + 60_000
    time = Timekeeper(hands, NOW_MS, synchronised=lambda: True)
    assert time.proven_ms() == hands.wall
    assert Timekeeper(hands, NOW_MS, accepted=True).proven_ms() == hands.wall


def test_time_in_which_the_cluster_was_not_there_does_not_count_against_its_members() -> None:
    year = 365 * DAY_MS
    time = Timekeeper(Hands(NOW_MS + year), NOW_MS, synchronised=lambda: True)
    assert time.wall_ms() == NOW_MS + year
    assert time.missed_ms(NOW_MS - DAY_MS) == year
    assert time.missed_ms(NOW_MS + DAY_MS) == year - DAY_MS
    assert time.missed_ms(NOW_MS + year) == 0
    assert Timekeeper(Hands(NOW_MS + year), NOW_MS, accepted=True).missed_ms(NOW_MS) == year
    assert Timekeeper(Hands(NOW_MS + DAY_MS), NOW_MS).missed_ms(NOW_MS) == 0


def test_the_latest_time_that_a_member_may_hold_true_is_the_clocks_or_the_records() -> None:
    assert Timekeeper(Hands(NOW_MS), NOW_MS).believed_ms() == NOW_MS
    assert Timekeeper(Hands(NOW_MS + 400 * DAY_MS), NOW_MS).believed_ms() == NOW_MS + 400 * DAY_MS
    told = NOW_MS + 50 * DAY_MS
    assert Timekeeper(Hands(NOW_MS), told, accepted=True).believed_ms() == told


async def test_a_jump_of_cluster_time_is_told_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(timekeeper, "LOOK_S", 0.001)
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, NOW_MS)
    told: list[int] = []
    watching = asyncio.create_task(time.watch(lambda: told.append(time.wall_ms())))
    for days, count in ((0, 0), (2, 1), (400, 2), (0, 2)):  # 400 days ahead the record goes on
        hands.passes(3600)
        hands.wall = NOW_MS + days * DAY_MS + int((hands.booted - 100) * 1000)
        async with asyncio.timeout(10):
            while len(told) < count:
                await asyncio.sleep(0.001)
        await asyncio.sleep(0.01)
        assert len(told) == count
    watching.cancel()


def test_a_record_that_a_time_service_contradicts_is_called_wrong() -> None:
    time = Timekeeper(Hands(NOW_MS), NOW_MS + DAY_MS, synchronised=lambda: True)
    assert (
        "so the record is wrong: stop the coordinator and run  stratoswarm cluster start --accept-clock"
        in (time.note or "")
    )


@given(st.lists(st.tuples(st.integers(0, 10**6), st.integers(-(10**10), 10**10), st.booleans())))
def test_what_is_recorded_never_goes_back_by_more_than_a_minute(steps) -> None:
    hands = Hands(NOW_MS)
    time = Timekeeper(hands, NOW_MS)
    newest = NOW_MS
    for passed_s, set_by_ms, records in steps:
        hands.passes(passed_s)
        hands.wall = max(0, hands.wall + set_by_ms)
        now_ms = time.wall_ms()
        assert now_ms >= newest - FOLLOWED_MS
        if records:
            time.recorded(now_ms)
            newest = max(newest, now_ms)
