"""Replicas with a schedule: each run once, whatever becomes of the agent and the machine's clock."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.host import time_zones
from swarmlet.model.cron import next_run
from swarmlet.model.runs import MOST_RUNS, Ran, last_runs
from swarmlet.model.spec import Overlap, Schedule
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Assignment, OnPartition
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle import schedule_runs
from swarmlet.workloads.lifecycle.machine import new_replica, recover, step
from swarmlet.workloads.lifecycle.replica import Key, Now, Phase, Replica
from swarmlet.workloads.limits import Limits
from tests.unit.workloads.samples import assignment, change, spec

BEGAN = 1767225600  # 2026-01-01
HOUR, DAY = 3600, 86400


def at(seconds: float) -> Now:
    """Return a moment so many seconds after the beginning of 2026."""
    return Now(boot=1000.0 + seconds, ms=int((BEGAN + seconds) * 1000), jitter=0.5)


def scheduled(text: str = "0 * * * *", overlap: Overlap = Overlap.SKIP, **fields: object) -> Replica:
    schedule = Schedule(text, overlap=overlap, since=BEGAN)
    return new_replica(assignment(schedule=schedule, **fields), at(0))


def gated(one: Replica, now: Now, *, confirmed: bool = True) -> Replica:
    """Let a replica that waits go on as the supervisor does."""
    while one.phase is Phase.WAITING:
        event = rc.gate(one, {one.key: one}, Limits(), confirmed=confirmed)
        after, _ = step(one, event, now)
        if isinstance(event, ev.Hold):
            return after
        one = after
    return one


def run(one: Replica, now: Now) -> Replica:
    """Bring a replica from its rest to running."""
    one = gated(step(one, ev.RunDue(one.attempt), now)[0], now)
    assert one.phase is Phase.PREPARING
    one, actions = step(one, ev.Prepared(one.attempt), now)
    assert [type(action) for action in actions] == [ev.Journal, ev.Start]
    return step(one, ev.Started(one.attempt), now)[0]


def test_it_rests_until_its_time_and_says_when_that_is() -> None:
    one = gated(scheduled(), at(60))
    assert (one.phase, one.state, one.reason) == (
        Phase.RESTING,
        State.PREPARING,
        "next run 2026-01-01 01:00 UTC",
    )
    assert step(one, ev.RunDue(one.attempt), at(HOUR - 1))[0].phase is Phase.RESTING


def test_after_a_run_it_says_how_that_went_and_rests_again() -> None:
    one = run(gated(scheduled(), at(60)), at(HOUR))
    done, actions = step(one, ev.Exited(one.attempt, Exit(code=3)), at(HOUR + 5))
    assert (done.phase, done.exit_code, done.restarts) == (Phase.RESTING, 3, 1)
    assert done.reason == "next run 2026-01-01 02:00 UTC; the last run failed: exit code 3"
    assert isinstance(actions[0], ev.Journal)
    well = run(done, at(2 * HOUR))
    assert (
        "the last run succeeded" in step(well, ev.Exited(well.attempt, Exit(code=0)), at(2 * HOUR))[0].reason
    )


def test_retries_and_deadline_hold_for_each_run() -> None:
    one = gated(scheduled(retries=1, deadline_s=60.0), at(60))
    for hour in (1, 2):
        one = run(one, at(hour * HOUR))
        one, _ = step(one, ev.Overdue(one.attempt), at(hour * HOUR + 60))
        assert one.phase is Phase.STOPPING
        one, _ = step(one, ev.Exited(one.attempt, Exit(signal=15)), at(hour * HOUR + 61))
        assert one.phase is Phase.BACKING_OFF
        one, _ = step(one, ev.RestartDue(one.attempt), at(hour * HOUR + 62))
        one, _ = step(one, ev.Prepared(one.attempt), at(hour * HOUR + 62))
        one, _ = step(one, ev.Started(one.attempt), at(hour * HOUR + 62))
        one, _ = step(one, ev.Exited(one.attempt, Exit(code=1)), at(hour * HOUR + 63))
        assert one.phase is Phase.RESTING


@pytest.mark.parametrize(
    ("overlap", "phase", "due"), [(Overlap.SKIP, Phase.RESTING, 0), (Overlap.WAIT, Phase.PREPARING, 3)]
)
def test_a_run_whose_time_comes_while_the_last_goes_on_is_left_out_or_waits(
    overlap: Overlap, phase: Phase, due: int
) -> None:
    one = run(gated(scheduled(overlap=overlap), at(60)), at(HOUR))
    done, _ = step(one, ev.Exited(one.attempt, Exit(code=0)), at(3 * HOUR + 5))
    assert ("2026-01-01 03:00 UTC was skipped" in done.reason) is (overlap is Overlap.SKIP)
    done = gated(done, at(3 * HOUR + 5))
    assert (done.phase, done.rota.due) == (phase, due and BEGAN + due * HOUR)


def test_of_runs_missed_while_the_agent_was_down_the_last_is_made_up_for_unless_it_is_old() -> None:
    one = gated(scheduled("0 4 * * mon"), at(60))  # 2026-01-05
    for later, made_up in ((4.5, True), (6.0, False), (18.9, True)):
        back, _ = recover(one, at(later * DAY))
        assert (gated(back, at(later * DAY)).phase is Phase.PREPARING) is made_up


@pytest.mark.parametrize("image", [None, "x"])
def test_a_run_that_its_agent_did_not_see_to_its_end_does_not_begin_again(image: str | None) -> None:
    one = run(gated(scheduled(image=image), at(60)), at(HOUR))
    back, _ = recover(one, at(HOUR + 30))
    if image:
        assert back.phase is Phase.ADOPTING
        back, _ = step(back, ev.NotFound(back.attempt), at(HOUR + 30))
    assert (back.phase, back.state) == (Phase.RESTING, State.PREPARING)
    assert "the last run failed: the run was interrupted when the agent stopped" in back.reason


def test_a_run_that_ended_with_its_agent_is_in_nobodys_way() -> None:
    one = run(gated(scheduled(), at(60)), at(HOUR))
    back = gated(recover(one, at(2 * HOUR + 30))[0], at(2 * HOUR + 30))
    assert (back.phase, back.rota.due) == (Phase.PREPARING, BEGAN + 2 * HOUR)
    assert [ran.reason for ran in back.rota.runs] == [
        "the run was interrupted when the agent stopped; its exit status is unknown"
    ]


@pytest.mark.parametrize("image", [None, "x"])
def test_a_run_that_was_only_being_prepared_begins_after_a_restart_of_the_agent(image: str | None) -> None:
    one = gated(scheduled(image=image), at(60))
    one = gated(step(one, ev.RunDue(one.attempt), at(HOUR))[0], at(HOUR))
    back = gated(recover(one, at(HOUR + 30))[0], at(HOUR + 30))
    assert (back.phase, back.rota.due) == (Phase.PREPARING, BEGAN + HOUR)


def test_what_may_run_only_under_the_lease_waits_for_it_when_its_time_comes() -> None:
    one = gated(scheduled(on_partition=OnPartition.STOP), at(60), confirmed=False)
    assert one.phase is Phase.RESTING
    due, _ = step(one, ev.RunDue(one.attempt), at(HOUR))
    held = gated(due, at(HOUR), confirmed=False)
    assert (held.phase, held.reason) == (Phase.WAITING, rc.WAITS_LEASE)
    again = gated(held, at(3 * HOUR + 5))
    assert (again.phase, again.rota.due) == (Phase.PREPARING, BEGAN + 3 * HOUR)
    assert gated(held, at(3 * DAY + 60)).rota.due == BEGAN + 3 * DAY


def test_a_run_cut_short_with_the_lease_is_not_begun_anew() -> None:
    one = run(gated(scheduled(on_partition=OnPartition.STOP), at(60)), at(HOUR))
    one, _ = step(one, ev.LeaseLapsed(), at(HOUR + 5))
    one, _ = step(one, ev.Exited(one.attempt, Exit(signal=15)), at(HOUR + 6))
    assert (one.phase, "lost contact" in one.reason) == (Phase.RESTING, True)


def test_how_runs_went_is_told_until_the_cluster_knows() -> None:
    one = gated(scheduled(), at(60))
    for hour in range(1, 4):
        one = run(one, at(hour * HOUR))
        one, _ = step(one, ev.Exited(one.attempt, Exit(code=hour - 1)), at(hour * HOUR + 5))
    told = one.observation()
    assert [(ran.due - BEGAN, ran.exit_code, ran.failed) for ran in told.runs] == [
        (HOUR, 0, False),
        (2 * HOUR, 1, True),
        (3 * HOUR, 2, True),
    ]
    assert step(one, ev.Acknowledged(told.sequence - 1), at(0))[0].observation() == told
    assert step(one, ev.Acknowledged(told.sequence), at(0))[0].observation().runs == ()


def test_of_many_runs_the_last_are_kept_and_the_gap_is_marked() -> None:
    runs = [Ran(due, due * 1000) for due in range(1, MOST_RUNS + 4)]
    kept = last_runs(runs)
    assert (len(kept), kept[0]) == (MOST_RUNS, Ran(4, 4000, lost=3))
    again = last_runs((*kept, *runs[-2:], Ran(500, 0)))
    assert (len(again), again[0].lost, again[-1].due) == (MOST_RUNS, 4, 500)


def test_a_run_that_somebody_asks_for_begins_at_once_and_once() -> None:
    one = gated(scheduled(), at(60))
    (news,) = rc.reconcile({one.key: one}, change(asked_for(one, 90), base=0), {})
    assert isinstance(news, rc.Send)
    one = gated(step(one, news.event, at(90.5))[0], at(90.5))
    assert (one.phase, one.rota.due) == (Phase.PREPARING, BEGAN + 90)
    assert rc.reconcile({one.key: one}, change(asked_for(one, 90), base=0), {}) == ()
    one = step(one, ev.Prepared(one.attempt), at(91))[0]
    one = step(one, ev.Started(one.attempt), at(91))[0]
    done = step(one, ev.Exited(one.attempt, Exit(code=0)), at(95))[0]
    assert (done.phase, done.reason) == (
        Phase.RESTING,
        "next run 2026-01-01 01:00 UTC; the last run succeeded",
    )


def asked_for(one: Replica, seconds: int) -> Assignment:
    """Return what the cluster says of a replica once somebody asked for a run."""
    schedule = one.assignment.spec.schedule
    assert schedule is not None
    told = replace(one.assignment.spec, schedule=replace(schedule, asked=BEGAN + seconds))
    return replace(one.assignment, spec=told)


def test_it_stops_at_rest_and_ends_for_good() -> None:
    one = gated(scheduled(), at(60))
    one, actions = step(one, ev.StopAsked("stopped on request"), at(70))
    assert (one.phase, one.state) == (Phase.ENDED, State.STOPPED)
    assert ev.Cancel() in actions


def test_later_changes_of_the_clock_reach_a_replica_without_starting_it_anew() -> None:
    one = gated(scheduled(), at(60))
    held = {one.key: one}
    shifts = ((BEGAN, 1800),)
    fresh = assignment(schedule=Schedule("0 * * * *", shifts=shifts, since=BEGAN + 7))
    (order,) = rc.reconcile(held, change(fresh, base=1), {})
    assert isinstance(order, rc.Send)
    after, actions = step(one, order.event, at(70))
    assert after.assignment.spec.schedule == Schedule("0 * * * *", shifts=shifts, since=BEGAN)
    assert (after.phase, after.reason) == (Phase.RESTING, "next run 2026-01-01 00:30 UTC")
    assert ev.Journal() in actions
    assert rc.reconcile({one.key: after}, change(fresh, base=1), {}) == ()
    other = replace(fresh, spec=spec(schedule=Schedule("5 * * * *")))
    (order,) = rc.reconcile(held, change(other, base=1), {})
    assert isinstance(order, rc.Ignore)
    assert order.key == Key("w.0.1", 1)


class Device:
    """A node with a disk, a clock that people set, and an agent that is killed; runs take their time."""

    def __init__(self, schedule: Schedule, seed: int) -> None:
        self.rng = random.Random(seed)
        self.time, self.skew = float(BEGAN), 0.0
        self.one = self.disk = new_replica(assignment(schedule=schedule), self.now())
        self.timers: dict[ev.Timer, tuple[float, int]] = {}
        self.end: float | None = None
        self.ran: list[int] = []
        self.settle()

    def now(self) -> Now:
        return Now(self.time - BEGAN + 1000, int((self.time + self.skew) * 1000), self.rng.random())

    def feed(self, event: ev.Event) -> None:
        self.one, actions = step(self.one, event, self.now())
        self.carry_out(actions)

    def carry_out(self, actions: tuple[ev.Action, ...]) -> None:
        for action in actions:
            match action:
                case ev.Journal():
                    self.disk = self.one
                case ev.SetTimer(timer=timer, attempt=attempt, delay=delay):
                    self.timers[timer] = (self.time + delay, attempt)
                case ev.Start():
                    assert self.disk.rota == self.one.rota
                    self.ran.append(self.one.rota.due)
                    self.end = self.time + self.rng.uniform(1, 600)

    def settle(self) -> None:
        """Do what takes no time."""
        while self.one.phase in {Phase.WAITING, Phase.PREPARING, Phase.STARTING}:
            match self.one.phase:
                case Phase.WAITING:
                    self.feed(rc.gate(self.one, {self.one.key: self.one}, Limits(), confirmed=True))
                case Phase.PREPARING:
                    self.feed(ev.Prepared(self.one.attempt))
                case _:
                    self.feed(ev.Started(self.one.attempt))

    def pass_time(self, until: float) -> None:
        while True:
            due = [(when, timer) for timer, (when, _) in self.timers.items()]
            due += [] if self.end is None else [(self.end, None)]
            when, timer = min(due, key=lambda one: one[0], default=(until, None))
            if when >= until:
                self.time = until
                return
            self.time = when
            if timer is None:
                self.end = None
                self.feed(ev.Exited(self.one.attempt, Exit(code=0)))
            else:
                self.feed(ev.RunDue(self.timers.pop(timer)[1]))
            self.settle()

    def restart(self, away_s: float) -> None:
        """Kill the agent, and what runs with it; only the disk is left."""
        self.timers, self.end = {}, None
        self.time += away_s
        self.one, actions = recover(self.disk, self.now())
        self.carry_out(actions)
        self.settle()


@pytest.mark.parametrize(
    ("text", "most_s", "seeds"),
    [("30 2 * * *", 9 * HOUR, 3), ("0 * * * *", 1500, 1), ("15 4 1,15 * mon", 9 * HOUR, 1)],
)
def test_in_a_year_every_run_happens_once(
    text: str, most_s: float, seeds: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(schedule_runs, "LOOK_S", most_s)
    schedule = Schedule(text, "Europe/Berlin", shifts=time_zones._shifts("Europe/Berlin", 2026), since=BEGAN)
    for seed in range(seeds):
        print(f"seed {seed}")
        device = Device(schedule, seed)
        end = BEGAN + 365 * DAY
        while device.time < end - 2 * DAY:
            device.pass_time(device.time + device.rng.expovariate(1 / (3 * DAY)))
            if device.rng.random() < 0.5:
                device.restart(device.rng.uniform(1, most_s))
            else:
                device.skew = device.rng.uniform(-most_s, most_s) / 2
        device.skew = 0.0
        device.pass_time(end)
        expected, one = [], next_run(schedule, BEGAN)
        while one is not None and one < end - 600:
            expected.append(one)
            one = next_run(schedule, one)
        assert [one for one in device.ran if one < end - 600] == expected
