"""Updates, moves and drains on virtual time: an observer counts what serves at every moment."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.store.work_commands import Asked, Deploy, Steer, SteerWorkload
from swarmlet.model.membership import Availability
from swarmlet.model.rollout import Phase, numbers_of, sized
from swarmlet.model.spec import Mode
from swarmlet.model.update_policy import OnFailure, Order, UpdatePolicy
from swarmlet.model.workload import RestartPolicy
from tests.fakes.records import spec
from tests.sim.test_cluster import Story

GOOD, CRASHES, MISSING = ("serve",), ("crash",), ("missing",)


class Updates(Story):
    """A story with one service, ``web``, whose replicas are counted where they run."""

    least = 0

    def serving(self) -> int:
        return sum(
            device.journal[name].spec.command not in {CRASHES, MISSING}
            for device in self.devices
            for name in device.running
        )

    def watch(self) -> None:
        super().watch()
        assert self.serving() >= self.least, (self.clock.now, self.web.rollout)

    @property
    def web(self):
        return self.brain.cluster.workloads["web"]

    def commands(self) -> set[tuple[str, ...]]:
        return {device.journal[name].spec.command for device in self.devices for name in device.running}

    def begin(self, replicas: int = 3, **policy) -> None:
        self.submit("web", **self.asks(GOOD, replicas, **policy))
        for _ in range(20):
            self.run(10)
            if self.serving() == replicas:
                break
        assert self.serving() == replicas

    @staticmethod
    def asks(command, replicas: int = 3, **policy) -> dict:
        return {
            "command": command,
            "replicas": replicas,
            "restart": RestartPolicy.ALWAYS,
            "mode": Mode.SERVICE,
            "update": UpdatePolicy(**policy),
        }

    def update(self, command, replicas: int = 3, **policy) -> None:
        asked = Asked("web", spec("web", **self.asks(command, replicas, **policy)))
        self.brain.apply(Deploy(at_ms=self.clock.ms, actor="sim", app="", update=(asked,)))

    def steer(self, rollout, version: int | None = None) -> None:
        rollout = replace(rollout, revision=self.web.rollout.revision + 1)
        steer = Steer("web", version or self.web.version, rollout)
        self.brain.apply(SteerWorkload(at_ms=self.clock.ms, actor="sim", steer=steer))


@pytest.mark.parametrize("order", list(Order))
def test_an_update_leaves_as_many_as_it_may(tmp_path, seed, order) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin(replicas=5, order=order, max_unavailable=2)
    story.least = 3 if order is Order.STOP_FIRST else 5
    story.update(("serve", "2"), replicas=5, order=order, max_unavailable=2)
    story.run(300)
    assert story.commands() == {("serve", "2")}
    assert story.web.rollout.phase is Phase.SETTLED
    assert story.serving() == story.web.wanted == len(story.web.numbers) == 5
    story.is_whole()


@pytest.mark.parametrize("bad", [CRASHES, MISSING])
@pytest.mark.parametrize("canary", [0, 1])
@pytest.mark.parametrize("order", [Order.AUTO, Order.STOP_FIRST])
def test_an_update_that_crashes_goes_back_by_itself(tmp_path, seed, order, canary, bad) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin(order=order)
    story.least = 2 if order is Order.STOP_FIRST else 3
    story.update(bad, order=order, canary=canary)
    story.run(300)
    rollout = story.web.rollout
    assert (rollout.phase, story.web.version, rollout.failed) == (Phase.SETTLED, 1, 2)
    assert "replica" in rollout.reason
    assert story.commands() == {GOOD}
    story.is_whole()
    story.update(("serve", "3"), order=order)  # a number is never given twice
    story.run(300)
    assert story.web.version == 3
    assert story.commands() == {("serve", "3")}


def test_an_update_that_is_to_pause_waits_for_somebody(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin()
    story.least = 3
    story.update(CRASHES, on_failure=OnFailure.PAUSE)
    story.run(300)
    assert story.web.rollout.phase is Phase.PAUSED
    step = go_back(story.web, story.clock.ms)
    story.steer(step.rollout, step.version)
    story.run(100)
    assert story.commands() == {GOOD}
    assert story.web.rollout.phase is Phase.SETTLED


def test_a_canary_is_watched_before_the_others_follow(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=5)
    story.run(10)
    story.begin(replicas=4, healthy_for_s=30.0)
    story.least = 4
    story.update(("serve", "2"), replicas=4, canary=1, healthy_for_s=30.0)
    story.run(20)
    new = [
        name
        for device in story.devices
        for name in device.running
        if "2" in device.journal[name].spec.command
    ]
    assert len(new) == 1
    story.run(400)
    assert story.commands() == {("serve", "2")}


def test_the_latest_of_two_updates_wins_and_a_version_that_never_got_through_is_no_good_one(
    tmp_path, seed
) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin()
    story.least = 3
    story.update(("serve", "2"))
    story.run(3)
    story.update(CRASHES)
    story.run(300)
    assert story.web.version == 1
    assert story.commands() == {GOOD}


def test_a_coordinator_that_dies_in_the_middle_goes_on_where_things_stand(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin(replicas=4)
    story.least = 4
    story.update(("serve", "2"), replicas=4)
    for _ in range(8):
        story.run(7)
        story.brain.crash()
        story.run(5)
        story.brain.start()
    story.run(200)
    assert story.commands() == {("serve", "2")}
    story.is_whole()


def test_a_node_that_was_away_gets_the_new_version_when_it_is_back(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    everywhere = {"command": GOOD, "mode": Mode.DAEMON, "restart": RestartPolicy.ALWAYS}
    story.submit("web", **everywhere)
    story.run(20)
    assert [len(device.running) for device in story.devices] == [1, 1, 1, 1]
    away = story.devices[2]
    away.set_cut(cut=True)
    story.run(30)
    story.brain.apply(
        Deploy(
            at_ms=story.clock.ms, actor="sim", app="",
            update=(Asked("web", spec("web", **{**everywhere, "command": ("serve", "2")})),),
        )
    )  # fmt: skip
    story.run(900)  # longer than an update may take
    assert story.web.rollout.phase is Phase.ROLLING
    assert sorted(len(device.running) for device in story.devices) == [1, 1, 1, 1]
    away.set_cut(cut=False)
    story.run(200)
    assert story.commands() == {("serve", "2")}
    assert story.web.rollout.phase is Phase.SETTLED
    story.is_whole()


def test_a_new_node_gets_its_replica_of_what_runs_everywhere(tmp_path, seed) -> None:
    from tests.sim.device import Device  # noqa: PLC0415

    story = Updates(seed, tmp_path, nodes=3)
    story.run(10)
    story.submit("web", command=GOOD, mode=Mode.DAEMON, restart=RestartPolicy.ALWAYS)
    story.run(20)
    story.devices.append(Device("late", story.clock, story.brain, 0.0))
    story.run(20)
    assert [len(device.running) for device in story.devices] == [1, 1, 1, 1]
    drained = story.devices[0]
    story.act(SetAvailability(at_ms=0, actor="sim", node_uid=drained.uid, availability=Availability.DRAINING))
    story.run(20)
    assert [len(device.running) for device in story.devices] == [0, 1, 1, 1]
    story.act(SetAvailability(at_ms=0, actor="sim", node_uid=drained.uid, availability=Availability.ACTIVE))
    story.run(20)
    assert [len(device.running) for device in story.devices] == [1, 1, 1, 1]
    story.is_whole()


def test_a_drained_service_never_has_fewer_replicas(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=3)
    story.run(10)
    story.begin(replicas=6)
    story.least = 6
    drained = story.devices[0]
    story.act(SetAvailability(at_ms=0, actor="sim", node_uid=drained.uid, availability=Availability.DRAINING))
    story.run(100)
    assert not drained.running
    story.is_whole()


def test_a_replica_whose_copies_crash_elsewhere_stays_on_its_drained_node_until_it_is_drained_again(
    tmp_path, seed
) -> None:
    story = Updates(seed, tmp_path, nodes=3)
    story.run(10)
    story.begin(replicas=3)
    story.least = 3
    drained, *others = story.devices
    for device in others:
        device.breaks = True

    def let(availability: Availability) -> None:
        story.act(SetAvailability(at_ms=0, actor="sim", node_uid=drained.uid, availability=availability))

    let(Availability.DRAINING)
    story.run(300)
    assert drained.running
    assert story.web.rollout.kept
    assert "replica" in story.web.rollout.stuck
    assert (story.web.rollout.active, len(story.web.numbers)) == (False, 3)
    begun = sum(sum(device.starts.values()) for device in others)
    story.run(300)
    assert sum(sum(device.starts.values()) for device in others) == begun, "it is not tried again and again"
    for device in others:
        device.breaks = False
    let(Availability.ACTIVE)
    story.run(20)
    assert (story.web.rollout.kept, story.web.rollout.stuck) == ((), "")
    let(Availability.DRAINING)
    story.run(100)
    assert not drained.running
    story.is_whole()


def test_a_service_whose_only_node_is_drained_waits(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=1)
    story.run(10)
    story.begin(replicas=3)
    story.act(SetAvailability(at_ms=0, actor="sim", node_uid="uid-n0", availability=Availability.DRAINING))
    story.run(100)
    assert story.serving() == 0
    assert "drained" in story.web.pending_reason


def test_scaling_adds_and_ends_replicas_and_touches_no_other(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=3)
    story.run(10)
    story.begin(replicas=3)
    for count in (5, 2, 0, 4):
        story.steer(sized(story.web.rollout, numbers_of(story.web.rollout, 3), count))
        story.run(20)
        assert story.serving() == count
        story.is_whole()
    starts = [count for device in story.devices for count in device.starts.values()]
    assert max(starts) == 1


@pytest.mark.parametrize("run", range(6))
def test_an_update_gets_through_whatever_happens(tmp_path, seed, run) -> None:
    """Nodes come and go, the coordinator dies, versions follow each other: the last good one runs."""
    story = Updates(seed + run, tmp_path, nodes=5)
    dice = story.clock.dice
    story.run(10)
    order = dice.choice(list(Order))
    story.begin(replicas=4, order=order)
    for device in story.devices:
        device.hostile = 0.2
    good = GOOD
    for number in range(2, 7):
        story.update(("serve", str(number)), replicas=4, order=order, deadline_s=1e6)
        good = "serve", str(number)
        for _ in range(3):
            device = dice.choice(story.devices)
            if dice.random() < 0.5:
                device.crash()
                story.clock.after(0.5, 40, lambda device=device: None if device.on else device.boot())
            elif dice.random() < 0.5:
                story.brain.crash()
                story.run(dice.uniform(1, 20))
                story.brain.start()
            story.run(dice.uniform(0, 30))
    story.settle()
    story.run(400)
    assert story.web.rollout.phase is Phase.SETTLED, story.web.rollout
    assert story.web.rollout.failed is None
    assert story.commands() == {good}
    assert story.serving() == 4
    story.is_whole()


def test_a_paused_update_stays_as_far_as_it_is_and_goes_on_from_there(tmp_path, seed) -> None:
    story = Updates(seed, tmp_path, nodes=4)
    story.run(10)
    story.begin(replicas=4)
    story.least = 4
    story.update(("serve", "2"), replicas=4)
    story.run(25)
    story.steer(replace(story.web.rollout, phase=Phase.PAUSED))
    new = {
        name
        for device in story.devices
        for name in device.running
        if "2" in device.journal[name].spec.command
    }
    assert 0 < len(new) < 4
    story.run(100)
    assert new <= {name for device in story.devices for name in device.running}
    story.steer(replace(story.web.rollout, phase=Phase.ROLLING, since_ms=story.clock.ms))
    story.run(200)
    assert story.commands() == {("serve", "2")}
    assert story.web.rollout.phase is Phase.SETTLED
