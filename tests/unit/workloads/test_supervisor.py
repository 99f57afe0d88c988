"""The supervisor over a real journal and runs that a test ends: what is told, kept and restarted."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError, error
from swarmlet.link.messages import Desired
from swarmlet.model.cron import run_name
from swarmlet.model.log_lines import LineKind, Range, Reader
from swarmlet.model.spec import Schedule
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Kind, Observation, OnPartition, Resources, RestartPolicy
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle import restarts, task_queues
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.persistence.committer import Committer
from swarmlet.workloads.persistence.journal import Journal, JournalState
from swarmlet.workloads.persistence.shared_output import Surviving
from swarmlet.workloads.supervisor import Settings, Supervisor
from tests.fakes.drivers import FakeDriver
from tests.fakes.waiting import until
from tests.unit.workloads.samples import assignment, change, snapshot

NODE = Node("c" * 32, "11111111-2222-3333-4444-555555555555", "node-1")


class Scene:
    """One node whose agent can be ended and started again."""

    def __init__(self, tmp_path: Path, limits: Limits = Limits()) -> None:  # noqa: B008 - immutable
        self.path = tmp_path
        self.limits = limits
        self.processes = FakeDriver()
        self.containers = FakeDriver()
        self.told: list[Observation] = []
        self.supervisor = self._new()

    def _new(self) -> Supervisor:
        made = Supervisor(
            Settings(str(self.path), NODE, self.limits),
            now_ms=lambda: 1_700_000_000_000,
            clock=SystemClock(),
            rng=random.Random(1),
            drivers={Kind.PROCESS: self.processes, Kind.CONTAINER: self.containers},
        )
        made.subscribe(lambda: self.told.append(made.observations()[-1]))
        return made

    async def restart(self) -> None:
        """Let the agent end as it is asked to, and another start on the same disk."""
        await self.supervisor.close()
        self.supervisor = self._new()
        await self.supervisor.start()
        self.supervisor.lease(held=True)

    async def crash(self) -> None:
        """The agent dies: processes die with it, containers run on, and a new agent starts."""
        assert self.supervisor._main is not None
        self.supervisor._closing = True
        self.supervisor._main.cancel()
        await asyncio.wait([self.supervisor._main])
        survivors = {name: run for name, run in self.containers.runs.items() if not run.ended.done()}
        self.processes, self.containers = FakeDriver(), FakeDriver()
        self.containers.surviving = survivors
        self.supervisor = self._new()
        await self.supervisor.start()

    def state(self, name: str = "w.0.1") -> State | None:
        found = [one.state for one in self.supervisor.observations() if one.assignment_id == name]
        return found[-1] if found else None

    def reason(self, name: str = "w.0.1") -> str:
        return next(one.reason for one in self.supervisor.observations() if one.assignment_id == name)

    def has_started(self, times: int) -> bool:
        return len(self.processes.started) == times

    async def until(self, condition: Callable[[], object], what: str = "") -> None:
        await until(condition, what)

    async def until_state(self, state: State, name: str = "w.0.1") -> None:
        try:
            await self.until(lambda: self.state(name) is state)
        except AssertionError:
            pytest.fail(f"{name} is {self.state(name)}, not {state}")


def play(tmp_path: Path, act: Callable[[Scene], Awaitable[None]], limits: Limits = Limits()) -> None:  # noqa: B008
    async def run() -> None:
        scene = Scene(tmp_path, limits)
        await scene.supervisor.start()
        try:
            await act(scene)
        finally:
            await scene.supervisor.close()

    asyncio.run(run())


def test_work_runs_and_its_end_is_told_until_it_is_acknowledged(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        up = scene.supervisor
        assert await up.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        assert up.active == 1
        scene.processes.runs["w.0.1"].end(3)
        await scene.until_state(State.FAILED)
        (last,) = up.unacknowledged()
        assert (last.reason, last.exit_code) == ("exit code 3", 3)
        await up.acknowledge((("w.0.1", 1, last.sequence - 1),))
        assert up.unacknowledged() == (last,)
        await up.acknowledge((("w.0.1", 1, last.sequence),))
        assert up.unacknowledged() == ()
        told = {one.sequence: one.state for one in scene.told if one.state is not State.PREPARING}
        assert list(told.values()) == [State.RUNNING, State.FAILED]
        assert up.active == 0

    play(tmp_path, act)


def test_an_assignment_is_on_disk_before_it_starts(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        on_disk: list[JournalState] = []
        scene.processes.on_start = lambda _: on_disk.append(Journal(str(tmp_path / "journal")).load()[0])
        await scene.supervisor.apply(snapshot(assignment(), generation=4))
        await scene.until_state(State.RUNNING)
        assert [one.assignment for one in on_disk[0].replicas] == [assignment()]
        assert on_disk[0].generation == 4

    play(tmp_path, act)


def test_generations_are_followed_and_gaps_refused(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        up = scene.supervisor
        assert up.generation == 0
        assert not await up.apply(change(assignment(), base=3))
        assert await up.apply(snapshot(generation=3))
        assert await up.apply(change(assignment(), base=3))
        assert up.generation == 4
        assert not await up.apply(change(assignment(), base=3))
        await scene.until_state(State.RUNNING)
        assert scene.processes.started == ["w.0.1"]
        assert await up.apply(snapshot(generation=2))
        assert up.generation == 2
        await scene.until_state(State.STOPPED)

    play(tmp_path, act)


def test_a_repeated_snapshot_restarts_nothing_and_writes_nothing(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        await scene.supervisor.apply(snapshot(assignment()))
        slots = sorted((tmp_path / "journal").iterdir())
        before = [slot.read_bytes() for slot in slots]
        for _ in range(5):
            await scene.supervisor.apply(snapshot(assignment()))
        assert [slot.read_bytes() for slot in slots] == before
        assert scene.processes.started == ["w.0.1"]

    play(tmp_path, act)


def test_what_a_snapshot_omits_is_stopped_removed_and_forgotten(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        up = scene.supervisor
        await up.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        await up.apply(snapshot(generation=2))
        await scene.until_state(State.STOPPED)
        await scene.until(lambda: scene.processes.removed == ["w.0.1"])
        (last,) = up.unacknowledged()
        await up.acknowledge((("w.0.1", 1, last.sequence),))
        assert up.observations() == ()
        await up.apply(snapshot(generation=3))
        assert Journal(str(tmp_path / "journal")).load()[0].replicas == ()
        await scene.until(lambda: scene.processes.swept[-1:] == [[]])
        assert [chunk async for chunk in up.output("w.0.1", Range(), lines=False)]

    play(tmp_path, act)


def test_a_stubborn_replica_is_killed_after_its_grace(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.processes.stubborn = True
        await scene.supervisor.apply(snapshot(assignment(stop_grace_s=0.05)))
        await scene.until_state(State.RUNNING)
        await scene.supervisor.apply(snapshot(assignment(stop_grace_s=0.05, stop=True), generation=2))
        await scene.until_state(State.STOPPED)
        assert "was killed" in scene.reason()

    play(tmp_path, act)


def test_an_assignment_that_arrives_stopped_never_runs(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment(stop=True)))
        await scene.until_state(State.STOPPED)
        assert scene.processes.started == []

    play(tmp_path, act)


def test_a_stop_gives_up_a_preparation(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.containers.preparing = asyncio.Event()
        await scene.supervisor.apply(snapshot(assignment(image="big")))
        await scene.until_state(State.PREPARING)
        await scene.supervisor.apply(snapshot(assignment(image="big", stop=True), generation=2))
        await scene.until_state(State.STOPPED)
        scene.containers.preparing.set()
        await asyncio.sleep(0.01)
        assert scene.containers.started == []

    play(tmp_path, act)


def test_a_failed_start_is_told_with_its_code(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.processes.failures = [error("SWL-501", command="/bin/nope", node="node-1")]
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.FAILED)
        assert scene.reason() == "SWL-501: the command /bin/nope does not exist on the node node-1"

    play(tmp_path, act)


def test_what_the_system_refuses_is_a_fault_of_the_node_and_is_tried_again(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        def refused(_: object) -> None:
            raise OSError(24, "Too many open files")

        scene.processes.on_start = refused
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until(lambda: scene.supervisor.start_fault)
        assert "Too many open files" in scene.supervisor.start_fault

    play(tmp_path, act)


def test_a_fault_of_a_driver_fails_the_replica_and_nothing_else(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def act(scene: Scene) -> None:
        def broken(_: object) -> None:
            raise ZeroDivisionError

        scene.processes.on_start = broken
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.FAILED)
        assert "SWL-799" in scene.reason()
        scene.processes.on_start = lambda _: None
        await scene.supervisor.apply(change(assignment("b.0.1", workload="b"), base=1))
        await scene.until_state(State.RUNNING, "b.0.1")

    play(tmp_path, act)
    assert "ZeroDivisionError" in caplog.text


def test_restarts_follow_the_policy_and_are_counted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(restarts, "BACKOFF_BASE_S", 0.001)

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment(restart=RestartPolicy.ON_FAILURE)))
        for run in range(1, 4):
            await scene.until(partial(scene.has_started, run))
            await scene.until_state(State.RUNNING)
            scene.processes.runs["w.0.1"].end(1)
            await scene.until(partial(scene.has_started, run + 1))
        await scene.until_state(State.RUNNING)
        scene.processes.runs["w.0.1"].end(0)
        await scene.until_state(State.SUCCEEDED)
        (last,) = scene.supervisor.observations()
        assert last.restarts == 3

    play(tmp_path, act)


# ---- limits


def test_over_the_limit_fails_and_over_the_sum_waits_for_room(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        big = assignment("big.0.1", workload="big", resources=Resources(memory_mb=600))
        one = assignment("a.0.1", workload="a", resources=Resources(memory_mb=400))
        two = assignment("b.0.1", workload="b", resources=Resources(memory_mb=200))
        free = assignment("c.0.1", workload="c")
        await scene.supervisor.apply(snapshot(big, one, two, free))
        await scene.until_state(State.FAILED, "big.0.1")
        assert "SWL-506" in scene.reason("big.0.1")
        await scene.until_state(State.RUNNING, "a.0.1")
        await scene.until_state(State.ASSIGNED, "b.0.1")
        await scene.until_state(State.RUNNING, "c.0.1")
        assert scene.processes.runs["c.0.1"].job.bounds.memory_mb == 512
        assert "200 MB requested, 48 of 512 MB free" in scene.reason("b.0.1")
        scene.processes.runs["a.0.1"].end(0)
        await scene.until_state(State.RUNNING, "b.0.1")

    play(tmp_path, act, Limits(memory_mb=512))


# ---- the lease


def test_a_lapsed_lease_stops_stop_replicas_until_the_cluster_confirms(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        up = scene.supervisor
        one = assignment("one.0.1", workload="one", on_partition=OnPartition.STOP)
        keep = assignment("keep.0.1", workload="keep")
        await up.apply(snapshot(one, keep))
        await scene.until_state(State.RUNNING, "keep.0.1")
        await scene.until(lambda: scene.state("one.0.1") is State.ASSIGNED)
        assert scene.reason("one.0.1") == rc.WAITS_LEASE
        up.lease(held=True)
        await scene.until_state(State.RUNNING, "one.0.1")
        up.lease(held=False)
        await scene.until_state(State.PREPARING, "one.0.1")
        assert scene.state("keep.0.1") is State.RUNNING
        up.lease(held=True)
        await asyncio.sleep(0.02)
        assert scene.processes.started.count("one.0.1") == 1, "it started before the cluster confirmed it"
        await up.apply(snapshot(one, keep, generation=2))
        await scene.until_state(State.RUNNING, "one.0.1")
        assert scene.processes.started == ["keep.0.1", "one.0.1", "one.0.1"]

    play(tmp_path, act)


def test_a_newer_epoch_starts_only_after_the_older_one_ended(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.processes.stubborn = True
        await scene.supervisor.apply(snapshot(assignment("w.0.1", 1)))
        await scene.until_state(State.RUNNING, "w.0.1")
        await scene.supervisor.apply(change(assignment("w.0.2", 2), base=1))
        await scene.until_state(State.STOPPING, "w.0.1")
        await scene.until(lambda: scene.state("w.0.2") is State.ASSIGNED)
        assert scene.reason("w.0.2") == rc.WAITS_PREDECESSOR
        scene.processes.stubborn = False
        scene.processes.runs["w.0.1"].end(0)
        await scene.until_state(State.RUNNING, "w.0.2")

    play(tmp_path, act)


# ---- restarts of the agent


def test_after_a_crash_processes_start_again_and_containers_are_adopted(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        process, container = assignment("p.0.1", workload="p"), assignment("c.0.1", workload="c", image="x")
        await scene.supervisor.apply(snapshot(process, container, generation=9))
        await scene.until_state(State.RUNNING, "p.0.1")
        await scene.until_state(State.RUNNING, "c.0.1")
        sequences = {one.assignment_id: one.sequence for one in scene.supervisor.observations()}
        await scene.crash()
        assert scene.supervisor.generation == 9
        await scene.until_state(State.RUNNING, "p.0.1")
        await scene.until_state(State.RUNNING, "c.0.1")
        assert scene.processes.started == ["p.0.1"]
        assert scene.containers.started == []
        after = {one.assignment_id: one for one in scene.supervisor.observations()}
        assert all(after[name].sequence > number for name, number in sequences.items())
        assert (after["p.0.1"].restarts, after["c.0.1"].restarts) == (1, 0)
        assert await scene.supervisor.apply(change(base=9, removed=("p.0.1",)))

    play(tmp_path, act)


def test_a_container_that_is_gone_after_a_reboot_is_started_again(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment(image="x")))
        await scene.until_state(State.RUNNING)
        scene.containers.runs.clear()
        await scene.crash()
        await scene.until(lambda: scene.containers.started == ["w.0.1"])
        await scene.until_state(State.RUNNING)

    play(tmp_path, act)


def test_an_end_told_before_a_crash_is_told_again_and_not_undone(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        scene.processes.runs["w.0.1"].end(0)
        await scene.until_state(State.SUCCEEDED)
        (before,) = scene.supervisor.unacknowledged()
        await scene.crash()
        assert scene.supervisor.unacknowledged() == (before,)
        await scene.supervisor.apply(snapshot(assignment(), generation=2))
        await asyncio.sleep(0.02)
        assert scene.processes.started == []

    play(tmp_path, act)


def test_close_stops_processes_leaves_containers_and_keeps_the_journal(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        process, container = assignment("p.0.1", workload="p"), assignment("c.0.1", workload="c", image="x")
        await scene.supervisor.apply(snapshot(process, container))
        await scene.until_state(State.RUNNING, "p.0.1")
        await scene.until_state(State.RUNNING, "c.0.1")
        told = len(scene.told)
        await scene.supervisor.close()
        assert scene.processes.runs["p.0.1"].ended.done()
        assert not scene.containers.runs["c.0.1"].ended.done()
        assert {one.state for one in scene.told[told:]} <= {State.RUNNING}, "it told of an end"
        kept = Journal(str(tmp_path / "journal")).load()[0]
        assert {one.assignment.assignment_id for one in kept.replicas} == {"p.0.1", "c.0.1"}
        assert not any(one.ended for one in kept.replicas)

    play(tmp_path, act)


def test_close_kills_what_does_not_end(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.processes.stubborn = True
        await scene.supervisor.apply(snapshot(assignment(stop_grace_s=0.05)))
        await scene.until_state(State.RUNNING)
        await scene.supervisor.close()
        assert scene.processes.runs["w.0.1"].ended.result().signal == 9

    play(tmp_path, act)


def test_leaving_ends_everything_and_empties_the_journal(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        process, container = assignment("p.0.1", workload="p"), assignment("c.0.1", workload="c", image="x")
        await scene.supervisor.apply(snapshot(process, container))
        await scene.until_state(State.RUNNING, "p.0.1")
        await scene.until_state(State.RUNNING, "c.0.1")
        await scene.supervisor.stop_all("this node left the cluster")
        assert scene.processes.runs["p.0.1"].ended.done()
        assert scene.containers.runs["c.0.1"].ended.done()
        assert (scene.processes.removed, scene.containers.removed) == (["p.0.1"], ["c.0.1"])
        assert Journal(str(tmp_path / "journal")).load()[0] == JournalState()
        assert scene.supervisor.observations() == ()

    play(tmp_path, act)


def test_leaving_in_a_hurry_kills_what_has_minutes_to_end(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.processes.stubborn = True
        await scene.supervisor.apply(snapshot(assignment(stop_grace_s=600.0)))
        await scene.until_state(State.RUNNING)
        leaving = asyncio.create_task(scene.supervisor.stop_all("this node left the cluster"))
        await scene.until(lambda: scene.state() is State.STOPPING)
        scene.supervisor.hurry()
        await leaving
        assert scene.processes.runs["w.0.1"].ended.result().signal == 9

    play(tmp_path, act)


# ---- bad disks


def test_a_damaged_journal_starts_empty_says_so_and_leaves_containers_until_a_snapshot(
    tmp_path: Path,
) -> None:
    (tmp_path / "journal").mkdir()
    for name in "ab":
        (tmp_path / "journal" / name).write_bytes(b"junk")

    async def act(scene: Scene) -> None:
        trouble = scene.supervisor.trouble()
        assert trouble is not None
        assert "SWL-309" in trouble
        assert scene.containers.swept == []
        await scene.supervisor.apply(snapshot(assignment(image="x")))
        await scene.until(lambda: scene.containers.swept == [["w.0.1"]])
        assert scene.supervisor.trouble() is None

    play(tmp_path, act)


def test_after_losing_the_journal_numbers_go_on_beyond_what_was_told(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        (before,) = scene.supervisor.observations()
        for slot in (tmp_path / "journal").iterdir():
            slot.write_bytes(b"junk")
        await scene.crash()
        scene.supervisor._now_ms = lambda: 1_700_000_060_000
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        (after,) = scene.supervisor.observations()
        assert after.sequence > before.sequence

    play(tmp_path, act)


@pytest.mark.parametrize(
    "fault", [error("SWL-302", path="journal"), error("SWL-301", path="journal", detail="?"), MemoryError()]
)
def test_a_journal_that_cannot_be_written_starts_nothing_new_ends_what_it_must_and_recovers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: Exception
) -> None:
    monkeypatch.setattr("swarmlet.workloads.persistence.committer.RETRY_S", 0.01)
    full = False
    save = Journal.save

    def maybe(journal: Journal, state: JournalState) -> bool:
        if full:
            raise fault
        return save(journal, state)

    monkeypatch.setattr(Journal, "save", maybe)

    async def act(scene: Scene) -> None:
        nonlocal full
        up = scene.supervisor
        await up.apply(snapshot(assignment("a.0.1", workload="a")))
        await scene.until_state(State.RUNNING, "a.0.1")
        full = True
        with pytest.raises(SwarmletError):
            await up.apply(change(assignment("b.0.1", workload="b"), base=1, removed=("a.0.1",)))
        assert up.generation == 1
        assert not up.records
        assert "SWL-" in (up.trouble() or "")
        # What ended is told and removed: its files may be what fills the disk.
        await scene.until_state(State.STOPPED, "a.0.1")
        await scene.until(lambda: scene.processes.removed == ["a.0.1"])
        assert scene.processes.started == ["a.0.1"]
        full = False
        await scene.until_state(State.RUNNING, "b.0.1")
        assert up.trouble() is None
        assert up.records
        assert up.generation == 2

    play(tmp_path, act)


def test_what_the_journal_knows_starts_after_a_crash_though_nothing_can_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def read_only(_: Journal, __: JournalState) -> bool:
        raise error("SWL-301", path="journal", detail="read-only file system")

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        monkeypatch.setattr(Journal, "save", read_only)
        await scene.crash()
        await scene.until_state(State.RUNNING)
        assert scene.processes.started == ["w.0.1"]

    play(tmp_path, act)


def test_an_engine_that_answers_ends_the_pauses_of_those_replicas_that_found_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("swarmlet.workloads.lifecycle.transitions.backoff_s", lambda *_: 3600.0)

    async def act(scene: Scene) -> None:
        always = {"image": "x", "restart": RestartPolicy.ALWAYS}
        scene.containers.failures = [error("SWL-555", device="i2c", node="n", detail="unplugged", hint="")]
        other = assignment("v.0.1", workload="v", **always)
        await scene.supervisor.apply(snapshot(other))
        await scene.until(lambda: scene.state("v.0.1") and "tried again" in scene.reason("v.0.1"))
        scene.containers.failures = [error("SWL-503", detail="it starts")]
        await scene.supervisor.apply(snapshot(other, assignment(**always), generation=2))
        await scene.until(lambda: scene.state() and "tried again" in scene.reason())
        assert scene.supervisor.start_fault.startswith("SWL-503")
        scene.supervisor.engine_answers()
        assert scene.supervisor.start_fault == ""
        await scene.until_state(State.RUNNING)
        assert scene.state("v.0.1") is State.PREPARING

    play(tmp_path, act)


def test_engine_trouble_is_shown_only_while_a_container_is_wanted(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.containers.said = "SWL-503: no engine"
        assert scene.supervisor.trouble() is None
        await scene.supervisor.apply(snapshot(assignment(image="x")))
        assert scene.supervisor.trouble() == "SWL-503: no engine"

    play(tmp_path, act)


# ---- output


def test_output_is_followed_to_the_end_and_an_unknown_name_is_an_error(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        up = scene.supervisor
        scene.processes.preparing = asyncio.Event()
        await up.apply(snapshot(assignment()))
        found = bytearray()

        async def read() -> None:
            async for part in up.output("w.0.1", Range(follow=True), lines=False):
                found.extend(part)

        reader = asyncio.create_task(read())
        await asyncio.sleep(0)
        scene.processes.preparing.set()
        await scene.until_state(State.RUNNING)
        scene.processes.runs["w.0.1"].buffer.append(1, b"x" * 100_000)
        scene.processes.runs["w.0.1"].end(0)
        await asyncio.wait_for(reader, 5)
        assert bytes(found) == b"hello from w.0.1\n" + b"x" * 100_000
        last = [part async for part in up.output("w.0.1", Range(tail=1), lines=False)]
        assert b"".join(last) == b"x" * 100_000
        assert max(map(len, last)) <= 32 * 1024
        with pytest.raises(SwarmletError, match="SWL-504"):
            await anext(aiter(up.output("nobody", Range(), lines=False)))

    play(tmp_path, act)


def test_output_of_ended_work_can_be_read_after_the_agent_was_killed(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        kept = tmp_path / "output" / "w.0.1.lines"
        await scene.supervisor.apply(snapshot(assignment()))
        await scene.until_state(State.RUNNING)
        assert not kept.exists()
        scene.processes.runs["w.0.1"].end(0)
        await scene.until_state(State.SUCCEEDED)
        await scene.until(kept.exists)
        await scene.crash()
        up = scene.supervisor
        assert (
            b"".join([part async for part in up.output("w.0.1", Range(follow=True), lines=False)])
            == b"hello from w.0.1\n"
        )
        kept.unlink()
        with pytest.raises(SwarmletError, match="SWL-513"):
            await anext(aiter(up.output("w.0.1", Range(), lines=False)))
        await up.stop_all("removed")
        assert not kept.parent.exists()

    play(tmp_path, act)


def test_a_name_that_is_no_name_is_not_taken(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async def act(scene: Scene) -> None:
        bad = [assignment(name, workload=str(n)) for n, name in enumerate(["../up", "a/b", "", ".x", "a..b"])]
        await scene.supervisor.apply(snapshot(*bad, assignment()))
        await scene.until_state(State.RUNNING)
        assert scene.processes.started == ["w.0.1"]

    play(tmp_path, act)
    assert caplog.text.count("is not a valid id") == 5


def test_many_changes_share_few_writes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    writes = 0
    save = Journal.save

    def counted(journal: Journal, state: JournalState) -> bool:
        nonlocal writes
        written = save(journal, state)
        writes += written
        return written

    monkeypatch.setattr(Journal, "save", counted)

    async def act(scene: Scene) -> None:
        many = [assignment(f"w{n}.0.1", workload=f"w{n}") for n in range(100)]
        await scene.supervisor.apply(snapshot(*many))
        await scene.until(lambda: len(scene.processes.started) == 100)
        assert writes <= 3
        for run in scene.processes.runs.values():
            run.end(0)
        await scene.until(
            lambda: all(one.state is State.SUCCEEDED for one in scene.supervisor.observations())
        )
        assert writes <= 12
        assert Committer is not None

    play(tmp_path, act)


async def told(scene: Scene) -> list[tuple[LineKind, bytes]]:
    reader = Reader()
    parts = scene.supervisor.output("w", Range(), lines=True)
    lines = [line async for part in parts for line in reader.feed(part)]
    return [(line.kind, line.text) for line in lines if line.kind is not LineKind.SO_FAR]


def test_output_of_what_goes_on_with_the_next_agent_is_there_with_its_runs(tmp_path: Path) -> None:
    hello = (LineKind.OUT, b"hello from w.0.1")

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment(restart=RestartPolicy.ALWAYS)))
        await scene.until_state(State.RUNNING)
        scene.processes.runs["w.0.1"].end(3)
        await scene.until(lambda: len(scene.processes.started) == 2)
        again = [hello, (LineKind.NOTE, b"exit code 3; restarted"), hello]
        assert await told(scene) == again
        await scene.restart()
        await scene.until(lambda: len(scene.processes.started) == 3)
        again += [(LineKind.NOTE, b"the agent was restarted, and the workload with it"), hello]
        assert await told(scene) == again
        await scene.crash()
        await scene.until(lambda: len(scene.processes.started) == 1)
        killed = b"the agent was killed, and the workload with it; the last log lines may be missing"
        assert await told(scene) == [*again, (LineKind.NOTE, killed), hello]

    play(tmp_path, act)


def test_output_that_nothing_kept_is_marked_as_gone_from_the_first_run_on(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Surviving, "_look", lambda _self: False)

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(snapshot(assignment(restart=RestartPolicy.ALWAYS)))
        await scene.until_state(State.RUNNING)
        await scene.crash()
        await scene.until(lambda: len(scene.processes.started) == 1)
        gone = b"earlier log lines are lost: the agent was killed, and is restarting the workload"
        assert await told(scene) == [(LineKind.NOTE, gone), (LineKind.OUT, b"hello from w.0.1")]

    play(tmp_path, act)


def test_output_of_what_ended_right_before_the_agent_was_killed_is_there(tmp_path: Path) -> None:
    copier = Surviving(tmp_path / "output").copy("w.0.1")
    assert copier is not None, "/dev/shm has to be in memory"
    copier.add(0, 1, 1_600_000_000_000, b"last words\n")

    async def act(scene: Scene) -> None:
        assert await told(scene) == [(LineKind.OUT, b"last words")]
        await scene.restart()
        assert await told(scene) == [(LineKind.OUT, b"last words")]

    play(tmp_path, act)


def test_a_schedule_is_followed_over_restarts_and_its_output_stays(tmp_path: Path) -> None:
    hello, name = (LineKind.OUT, b"hello from w.0.1"), run_name(1_700_000_000 // 3600 * 3600)
    begins = (LineKind.NOTE, f"starting the run scheduled for {name}".encode())

    async def act(scene: Scene) -> None:
        # The run of this hour was due before the agent came.
        hourly = assignment(schedule=Schedule("0 * * * *", since=1_700_000_000 - 5400))
        await scene.supervisor.apply(snapshot())
        await scene.supervisor.apply(change(hourly, base=1))
        await scene.until_state(State.RUNNING)
        scene.processes.runs["w.0.1"].end(3)
        await scene.until_state(State.PREPARING)
        rests = "next run 2023-11-14 23:00 UTC; the last run failed: exit code 3"
        assert scene.reason() == rests
        assert scene.supervisor.active == 0
        await scene.restart()
        await scene.until(lambda: scene.reason() == rests)
        assert scene.has_started(1)
        agent = (LineKind.NOTE, b"the agent was restarted")
        assert await told(scene) == [begins, hello, agent]
        await scene.supervisor._committer.flush()
        await scene.crash()
        await scene.until(lambda: scene.reason() == rests)
        assert await told(scene) == [begins, hello, agent, (LineKind.NOTE, b"the agent was killed")]
        await scene.supervisor.apply(snapshot(generation=2))
        await scene.until_state(State.STOPPED)

    play(tmp_path, act)


def tasks(count: int, at_once: int) -> Desired:
    made = (assignment(f"w.{number}.1", replica=number) for number in range(count))
    return snapshot(*(replace(one, at_once=at_once) for one in made))


def test_tasks_that_came_ahead_take_turns_and_all_their_ends_are_told(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(task_queues, "PATIENCE_S", 3600)

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(tasks(8, at_once=2))
        for number in range(8):
            await scene.until(partial(scene.has_started, min(8, number + 2)))
            scene.processes.runs[f"w.{number}.1"].end()
            await scene.until_state(State.SUCCEEDED, f"w.{number}.1")
        assert scene.processes.started == [f"w.{number}.1" for number in range(8)]
        assert not scene.supervisor._reconciler()._queues._queues

    play(tmp_path, act)


def test_a_task_that_is_stopped_in_the_queue_never_starts_and_the_next_agent_keeps_the_turns(
    tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(task_queues, "PATIENCE_S", 3600)

    async def act(scene: Scene) -> None:
        desired = tasks(3, at_once=1)
        await scene.supervisor.apply(desired)
        await scene.supervisor.apply(change(replace(desired.assignments[1], stop=True), base=1))
        await scene.until_state(State.STOPPED, "w.1.1")
        await scene.crash()
        await scene.until_state(State.RUNNING)
        assert scene.processes.started == ["w.0.1"]
        scene.processes.runs["w.0.1"].end()
        await scene.until_state(State.RUNNING, "w.2.1")
        assert scene.processes.started == ["w.0.1", "w.2.1"]

    play(tmp_path, act)


def test_tasks_behind_a_long_one_go_back_to_the_cluster_without_having_run(
    tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(task_queues, "PATIENCE_S", 0.01)

    async def act(scene: Scene) -> None:
        await scene.supervisor.apply(tasks(5, at_once=1))
        for number in range(1, 5):
            await scene.until_state(State.STOPPED, f"w.{number}.1")
        await scene.until_state(State.RUNNING)
        assert scene.reason("w.4.1") == task_queues.GIVEN_BACK
        assert scene.processes.started == ["w.0.1"]

    play(tmp_path, act)
