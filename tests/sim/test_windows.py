"""Updates that heed a window, on virtual time: what is exchanged, and when."""

from __future__ import annotations

import functools

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.update_window import begin, give_up, wait_of
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.store.work_commands import Asked, Deploy
from swarmlet.model.membership import Availability
from swarmlet.model.rollout import Phase, numbers_of, sized
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import OnFailure, Order, UpdatePolicy, Window
from swarmlet.model.workload import RestartPolicy
from tests.fakes.records import spec
from tests.sim.test_updates import CRASHES, GOOD, Updates

NEW = ("serve", "2")
#: Virtual time begins at 22:13:20 on a Tuesday.
SOON = Window("22:30-22:40, 22:50-23:20")
#: A minute in every four.
OFTEN = Window(
    ", ".join(f"{at // 60:02}:{at % 60:02}-{at // 60:02}:{at % 60 + 1:02}" for at in range(0, 1440, 4))
)


@functools.cache
def is_open_in(window: Window, minute: int) -> bool:
    return wait_of(UpdatePolicy(window=window), minute * 60_000) is None


class Nights(Updates):
    """A story that notes which replicas of ``web`` are exchanged outside their window."""

    def __init__(self, *given, **named) -> None:
        super().__init__(*given, **named)
        self.known: set[str] = set()
        #: Replicas that lacked a copy while the window was open: their exchange has begun.
        self.begun: set[int] = set()
        self.policy = UpdatePolicy()

    def watch(self) -> None:
        super().watch()
        if "web" not in self.brain.cluster.workloads or not self.policy.window:
            return
        if self.web.version == 2 and self.web.rollout.phase is Phase.SETTLED:
            return  # it is through, and what moves has that version
        for record in self.brain.cluster.of_workload("web"):
            name = f"{record.assignment_id} {record.stop}"
            if name in self.known:
                continue
            self.known.add(name)
            moves = self.brain.cluster.nodes[record.node_uid].availability is Availability.DRAINING
            old_ends = record.version == 1 and record.stop and is_live(record) and not moves
            if self.policy.order is Order.STOP_FIRST and old_ends:
                assert self.is_open(), (record, self.clock.ms)
            begins = record.version == 2 and not record.stop and not self.replaces_lost(record)
            if self.policy.order is not Order.STOP_FIRST and begins:
                assert record.replica in self.begun or self.is_open(), (record, self.clock.ms)
        self.note_begun()

    def note_begun(self) -> None:
        records = self.brain.cluster.latest("web").values()
        placed = {record.replica for record in records if is_live(record) and not record.stop}
        lacking = set(numbers_of(self.web.rollout, self.web.wanted)) - placed
        self.begun = lacking if lacking <= self.begun or self.is_open() else lacking & self.begun

    def replaces_lost(self, record) -> bool:
        """Say whether the replica was lost with its node before: then none that runs well is exchanged."""
        records = self.brain.cluster.of_workload("web")
        return any(
            (one.replica, one.epoch, one.state) == (record.replica, record.epoch - 1, AssignmentState.LOST)
            for one in records
        )

    def is_open(self) -> bool:
        """Say whether the window is open, or was when what is seen now was decided."""
        return any(is_open_in(self.policy.window, (self.clock.ms - ago) // 60_000) for ago in (0, 100))

    def versions(self) -> list[int]:
        records = self.brain.cluster.latest("web").values()
        return sorted(one.version for one in records if is_live(one))

    def update(self, command, replicas: int = 3, **policy) -> None:
        """Ask for the next version as the coordinator's handler does."""
        self.policy = UpdatePolicy(**policy)
        asked = Asked("web", spec("web", **self.asks(command, replicas, **policy)))
        wait = wait_of(self.policy, self.clock.ms)
        if wait is not None:
            asked = replace(asked, opens_ms=wait.opens_ms, reason=wait.reason)
        self.brain.apply(Deploy(at_ms=self.clock.ms, actor="sim", app="", update=(asked,)))


def night(seed, tmp_path, **policy) -> Nights:
    story = Nights(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin(**policy)
    return story


@pytest.mark.parametrize("order", [Order.AUTO, Order.STOP_FIRST])
def test_a_version_waits_for_its_window_and_then_gets_through(tmp_path, seed, order) -> None:
    story = night(seed, tmp_path, order=order)
    story.least = 2 if order is Order.STOP_FIRST else 3
    story.update(NEW, order=order, window=SOON)
    story.run(900)
    assert (story.web.version, story.web.rollout.next, story.versions()) == (1, 2, [1, 1, 1])
    assert (
        "22:30-22:40, 22:50-23:20), which opens on Tuesday 2023-11-14 22:30 UTC" in story.web.rollout.reason
    )
    story.run(300)
    assert (story.web.version, story.web.rollout.phase, story.versions()) == (2, Phase.SETTLED, [2, 2, 2])
    assert story.commands() == {NEW}
    story.is_whole()


def test_new_replicas_are_of_the_old_version_while_the_new_one_waits(tmp_path, seed) -> None:
    story = night(seed, tmp_path)
    story.update(NEW, window=SOON)
    story.run(20)
    story.steer(sized(story.web.rollout, numbers_of(story.web.rollout, 3), 5))
    story.run(20)
    assert story.versions() == [1] * 5
    story.devices[0].crash()
    story.act(SetAvailability(at_ms=0, actor="sim", node_uid="uid-n1", availability=Availability.DRAINING))
    story.run(200)
    assert story.versions() == [1] * 5
    assert not story.devices[1].running
    story.run(1000)
    assert story.versions() == [2] * 5


@pytest.mark.parametrize("order", [Order.AUTO, Order.STOP_FIRST])
def test_what_has_begun_when_the_window_ends_is_finished_and_the_rest_follows_in_the_next(
    tmp_path, seed, order
) -> None:
    story = night(seed, tmp_path, order=order, replicas=6)
    story.update(NEW, order=order, replicas=6, healthy_for_s=200.0, window=SOON)
    story.run(2000 - story.clock.now)
    between = story.versions()
    assert set(between) == {1, 2}
    assert len(between) == 6
    assert (story.web.version, story.web.rollout.next) == (1, 2)
    story.run(1800)
    assert story.versions() == [2] * 6
    assert story.web.rollout.phase is Phase.SETTLED
    story.is_whole()


@pytest.mark.parametrize("policy", list(OnFailure))
def test_a_version_that_fails_after_its_window_is_taken_back_at_once(tmp_path, seed, policy) -> None:
    story = night(seed, tmp_path, replicas=6)
    story.update(NEW, replicas=6, healthy_for_s=200.0, window=SOON, on_failure=policy)
    story.run(2000 - story.clock.now)
    assert set(story.versions()) == {1, 2}
    record = next(one for one in story.brain.cluster.latest("web").values() if one.version == 2)
    device = next(one for one in story.devices if record.assignment_id in one.running)
    device.breaks = True
    device.crash()
    device.boot()
    story.run(100)
    device.breaks = False
    assert story.web.rollout.failed == 2
    if policy is OnFailure.PAUSE:
        assert story.web.rollout.phase is Phase.PAUSED
        return
    story.run(200)
    assert story.versions() == [1] * 6
    assert (story.web.version, story.web.rollout.next) == (1, None)


def test_a_version_that_fails_between_windows_is_noticed_though_its_node_never_seemed_away(tmp_path) -> None:
    test_a_version_that_fails_after_its_window_is_taken_back_at_once(tmp_path, 368007901, OnFailure.REVERT)


def test_what_never_ran_well_is_exchanged_at_once(tmp_path, seed) -> None:
    story = Nights(seed, tmp_path, nodes=3)
    story.run(10)
    story.submit("web", **story.asks(CRASHES))
    story.run(100)
    story.update(NEW, window=SOON)
    story.policy = UpdatePolicy()
    story.run(100)
    assert story.versions() == [2] * 3


def test_somebody_may_begin_at_once_or_drop_what_waits(tmp_path, seed) -> None:
    story = night(seed, tmp_path)
    story.update(NEW, window=SOON)
    story.run(20)
    step = give_up(story.web, story.clock.ms)
    story.steer(step.rollout, step.version)
    story.run(20)
    assert (story.web.rollout.next, story.web.rollout.phase, story.versions()) == (
        None,
        Phase.SETTLED,
        [1] * 3,
    )
    story.update(("serve", "3"), window=SOON)
    story.run(20)
    following = story.brain.cluster.next_version("web")
    step = begin(story.web, following, story.clock.ms, at_once=True)
    story.steer(step.rollout, step.version)
    story.run(200)
    assert story.versions() == [3] * 3


def test_a_restart_does_not_wait_and_keeps_what_does(tmp_path, seed) -> None:
    story = night(seed, tmp_path)
    story.update(NEW, window=SOON)
    story.run(20)
    again = Asked("web", story.web.spec, at_once=True)
    story.brain.apply(Deploy(at_ms=story.clock.ms, actor="sim", app="", update=(again,)))
    story.run(200)
    assert story.versions() == [3] * 3
    assert story.commands() == {GOOD}
    assert story.web.rollout.next == 2
    story.run(1200)
    assert story.commands() == {NEW}


def test_what_runs_everywhere_waits_too(tmp_path, seed) -> None:
    story = Nights(seed, tmp_path, nodes=3)
    story.run(10)
    everywhere = {"mode": Mode.DAEMON, "restart": RestartPolicy.ALWAYS}
    story.submit("web", command=GOOD, **everywhere)
    story.run(20)
    policy = UpdatePolicy(window=SOON)
    wait = wait_of(policy, story.clock.ms)
    asked = Asked("web", spec("web", command=NEW, update=policy, **everywhere), None, *wait)
    story.brain.apply(Deploy(at_ms=story.clock.ms, actor="sim", app="", update=(asked,)))
    story.run(100)
    assert story.versions() == [1] * 3
    story.run(1100)
    assert story.versions() == [2] * 3


@pytest.mark.parametrize("run", range(4))
@pytest.mark.core
def test_whatever_happens_nothing_is_exchanged_outside_a_window_and_all_is_in_the_end(
    tmp_path, seed, run
) -> None:
    """Nodes come and go, are drained, and the coordinator dies; windows come often enough."""
    story = Nights(seed + run, tmp_path, nodes=5)
    dice = story.clock.dice
    story.run(10)
    order = dice.choice([Order.AUTO, Order.STOP_FIRST])
    story.begin(replicas=5, order=order)
    story.update(NEW, replicas=5, order=order, deadline_s=1e6, window=OFTEN)
    for _ in range(6):
        device = dice.choice(story.devices)
        wish = dice.choice(list(Availability))
        story.act(SetAvailability(at_ms=0, actor="sim", node_uid=device.uid, availability=wish))
        if dice.random() < 0.5:
            device.crash()
            story.clock.after(0.5, 40, lambda device=device: None if device.on else device.boot())
        elif dice.random() < 0.5:
            story.brain.crash()
            story.run(dice.uniform(1, 20))
            story.brain.start()
        story.run(dice.uniform(0, 60))
    for device in story.devices:
        wish = Availability.ACTIVE
        story.act(SetAvailability(at_ms=0, actor="sim", node_uid=device.uid, availability=wish))
    story.settle()
    story.run(1200)
    assert story.web.rollout.phase is Phase.SETTLED, story.web.rollout
    assert story.versions() == [2] * 5
    story.is_whole()


@pytest.mark.core
def test_replicas_that_found_no_node_in_the_window_get_the_new_version_after_it(tmp_path) -> None:
    test_whatever_happens_nothing_is_exchanged_outside_a_window_and_all_is_in_the_end(tmp_path, 1200800002, 0)
