"""The order of an application, over random graphs of services and tasks, with updates, failures and boots.

The scheduler, the store and the supervisor are the product's own. The programs judge the laws:

* a program starts only when those that it depends on meet their conditions;
* a program gets its signal only after the stopping ones that depend on it have ended;
* a good deployment arrives whole, and a failed one leaves every service as it was;
* a backup contains the versions of the last good deployment.
"""

from __future__ import annotations

import asyncio
import itertools
import tempfile
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck as Check
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.dependents import with_dependents
from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.control.deployments.job_runs import decide_jobs
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.deployments.store_command import make_command
from swarmlet.coordinator.nodes import dispatcher
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.retention import KEPT_MS, spent
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.store.work_commands import StopWorkload
from swarmlet.coordinator.transfers.application_lookup import application_named
from swarmlet.coordinator.transfers.working_versions import for_backup, whole_spec_of
from swarmlet.errors import Code, error
from swarmlet.model.membership import Availability
from swarmlet.model.pulls import Pulled
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Condition, HealthCheck, ImageHealth, Mode, Port, Together, Volume
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.workload import Kind, RestartPolicy, WorkloadSpec
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.persistence.journal import Journal, JournalState
from tests.fakes.drivers import FakeDriver, FakeRun
from tests.sim.brain import Brain
from tests.sim.clockwork import Clockwork
from tests.sim.supervised import SupervisedNode, VirtualLoop

CHECK = HealthCheck(command=("check",), restart=False, start_s=10)
STARTED, HEALTHY, SUCCEEDED = Condition
#: Seconds after which a program with such an image ends; one that quits does so with exit code 0.
FAILS_AFTER_S = {"crashes": 0.5, "dies": 20, "quits": 20}


class Part(NamedTuple):
    """A ``task``, or a service with a check in its ``file``, in its ``image``, or with ``none``."""

    kind: str
    after: dict[str, Condition] = {}  # noqa: RUF012 - never changed
    restart_with: tuple[str, ...] = ()
    has_data: bool = False
    order: Order = Order.AUTO


class Program(FakeRun):
    """A container that takes a while to become ready and to end; the tag of its image says what is wrong."""

    def __init__(self, app: Application, job, buffer) -> None:
        super().__init__(job, buffer, stubborn=False)
        self.app, self.clock, self.name = app, app.clock, job.assignment.spec.name
        self.tag, self.part = job.assignment.spec.image.partition(":")[2], app.parts[self.name]
        self.fault = self.tag.partition("-")[2]
        self.ready_at = self.clock.now + (self.part.kind != "none") * self.clock.dice.uniform(0, 6)
        self.image_check = CHECK if self.part.kind == "image" else None
        self.is_signalled = False
        if self.part.kind == "task":
            self.clock.at(self.ready_at, lambda: self.end(int(bool(self.fault))))
        elif self.fault in FAILS_AFTER_S:
            self.clock.at(
                self.clock.now + FAILS_AFTER_S[self.fault], lambda: self.end(int(self.fault != "quits"))
            )

    def meets(self, condition: Condition) -> bool:
        if self.part.kind == "task":
            return condition is STARTED or (self.ended.done() and self.ended.result().success)
        is_ready = self.clock.now >= self.ready_at and self.fault != "sick"
        return not self.ended.done() and not self.is_signalled and (condition is STARTED or is_ready)

    async def try_inside(self, command, buffer) -> Exit:
        return Exit(code=int(not self.meets(HEALTHY)))

    async def terminate(self) -> None:
        self.app.judge_signal(self)
        self.is_signalled = True
        self.clock.after(0, 3, self.end)


class Engine(FakeDriver):
    def __init__(self, app: Application) -> None:
        super().__init__()
        self.app = app

    async def start(self, job, buffer) -> Program:
        if "missing" in job.assignment.spec.image:
            raise error(Code.ENGINE_REFUSED, detail="no such image")
        run = self.runs[job.assignment.assignment_id] = Program(self.app, job, buffer)
        self.app.judge_start(run)
        self.app.programs.append(run)
        return run


class Application:
    """One application on a cluster of two nodes, and the laws that it has broken."""

    def __init__(self, parts: dict[str, Part], clock: Clockwork, directory: Path) -> None:
        self.parts, self.clock, self.brain = parts, clock, Brain(clock, directory)
        self.nodes = [SupervisedNode(name, self.brain, Engine(self), directory) for name in "ab"]
        self.tags = dict.fromkeys(parts, "1")
        self.programs: list[Program] = []
        self.broken: list[str] = []
        self._numbers = itertools.count(2)
        #: The programs that ran when the last step began.
        self._earlier: list[Program] = []
        self._wanted = dict(self.tags)

    # ---- the laws

    def newest(self, name: str) -> Program | None:
        return next((one for one in reversed(self.programs) if one.name == name), None)

    def judge_start(self, run: Program) -> None:
        is_new = not any(one.tag == run.tag for one in self.programs if one.name == run.name)
        for name, condition in run.part.after.items():
            other = self.newest(name)
            if not is_new and (run.fault or self.parts[name].kind == "task"):
                continue  # what ran before needs no task again, and a crash may meet its way back
            is_met = other and (other.meets(condition) or (other.fault and condition is STARTED))
            if not is_met or (is_new and other.tag != self._wanted[name]):
                self.broken.append(f"{self.clock.now:.1f}: {run.name}:{run.tag} began before {name}")

    def judge_signal(self, run: Program) -> None:
        if run.part.order is Order.START_FIRST:  # its old copy outlasts those of its dependencies
            return
        for other in self._earlier if run in self._earlier else ():
            if other.name in run.part.after and other.is_signalled and not other.fault:
                self.broken.append(f"{self.clock.now:.1f}: {other.name} was stopped before {run.name}")
        for other in self.running():
            if run.name in other.part.after and other.is_signalled and other.part.order is Order.AUTO:
                self.broken.append(f"{self.clock.now:.1f}: {run.name} was stopped while {other.name} ended")

    def running(self) -> list[Program]:
        return [one for one in self.programs if not one.ended.done()]

    def versions(self) -> dict[str, str]:
        return {one.name: one.tag for one in self.running() if one.meets(HEALTHY)}

    async def settles(self, tags: dict[str, str]) -> None:
        """Wait until all services run in these versions and nothing changes any more."""
        wanted = {name: tag for name, tag in tags.items() if self.parts[name].kind != "task"}
        for _ in range(40):
            await asyncio.sleep(15)
            if self.versions() == wanted and len(self.running()) == len(wanted) and self._is_calm():
                break
        assert (self.broken, self.versions(), self._is_calm()) == ([], wanted, True), self.reasons()
        self._earlier = self.running()
        assert wanted.items() <= self.backed_up().items()
        assert not any("-" in tag for tag in self.backed_up().values())
        assert self.backed_up().keys() == self.parts.keys()

    def backed_up(self) -> dict[str, str]:
        cluster = self.brain.cluster
        rows = for_backup(cluster, application_named(cluster, "app")).workloads
        return {row.spec.name: whole_spec_of(cluster, row).image.partition(":")[2] for row in rows}

    def _is_calm(self) -> bool:
        return not self.brain.cluster.rolling

    def rows(self) -> dict:
        return {
            row.spec.name: row
            for row in Dependencies(self.brain.cluster, self.brain.cluster.apps.find_instance("app")).members
        }

    def reasons(self) -> str:
        latest = self.brain.cluster.latest
        return "\n".join(f"{row.rollout} {latest(row.workload_id)}" for row in self.rows().values())

    # ---- what happens to it

    def _spec(self, name: str, tag: str) -> WorkloadSpec:
        part = self.parts[name]
        return WorkloadSpec(
            name=name,
            app="app",
            kind=Kind.CONTAINER,
            image=f"{name}:{tag}",
            mode=Mode.BATCH if part.kind == "task" else Mode.SERVICE,
            restart=RestartPolicy.NEVER if part.kind == "task" else RestartPolicy.ON_FAILURE,
            ports=(Port(80),),
            health=CHECK if part.kind == "file" else None,
            volumes=(Volume("data", "/data"),) * part.has_data,
            update=UpdatePolicy(order=part.order, deadline_s=120),
            together=Together(
                (name,), part.after, restart_with=part.restart_with, image_health=ImageHealth()
            ),
        )

    def deploy(self, changed=(), **faults: str) -> dict[str, str]:
        """Deploy new images for some parts, and return the tags of all."""
        number, cluster = next(self._numbers), self.brain.cluster
        tags = self.tags | dict.fromkeys(changed, str(number))
        self._wanted = tags = tags | {name: f"{number}-{fault}" for name, fault in faults.items()}
        specs = [self._spec(name, tag) for name, tag in tags.items()]
        jobs = decide_jobs(cluster, "app", differences(cluster, "app", specs, prune=False), Occasion())
        diffs = with_dependents(cluster, "app", jobs.diffs)
        ids = {name: f"{name}-{number}" for name in tags}
        services = SimpleNamespace(cluster=cluster, clock=SimpleNamespace(wall_ms=lambda: self.clock.ms))
        context = SimpleNamespace(services=services, actor="sim", key="", intent=lambda *_, **__: "")
        plan = Plan(DeployRequest(workloads=(), app="app"), diffs, ids, (), inherited=jobs.inherited)
        self.brain.apply(make_command(context, plan, set()))
        return tags

    async def update(self, changed) -> None:
        self.tags = self.deploy(changed)
        await self.settles(self.tags)

    async def fail(self, changed, name: str, fault: str) -> None:
        self.deploy(changed, **{name: fault})
        await self.settles(self.tags)

    async def fail_twice(self, changed, name: str, fault: str) -> None:
        """Let the coordinator crash in a deployment that fails."""
        self.deploy(changed, **{name: fault})
        await asyncio.sleep(self.clock.dice.uniform(0, 30))
        self.brain.crash()
        await asyncio.sleep(3)
        self.brain.start()
        await self.settles(self.tags)

    async def boot(self, has_coordinator: bool) -> None:
        if not has_coordinator:
            self.brain.crash()
        for node in self.nodes:
            await node.switch_off(cuts_power=True)
            await node.switch_on()
        await self.settles(self.tags)
        if not has_coordinator:
            self.brain.start()
            await self.settles(self.tags)

    async def move(self) -> None:
        here = next(node for node in self.nodes if self.running()[0] in node.driver.runs.values())
        for availability in (Availability.DRAINING, Availability.ACTIVE):
            self.brain.apply(
                SetAvailability(
                    at_ms=self.clock.ms, actor="sim", node_uid=here.uid, availability=availability
                )
            )
            await self.settles(self.tags)
        assert not any(run in here.driver.runs.values() for run in self.running())

    async def stop_and_start(self) -> None:
        for name in reversed(self.parts):
            if not is_over(self.brain.cluster, row := self.rows()[name]):
                self.brain.apply(StopWorkload(at_ms=self.clock.ms, actor="sim", workload_id=row.workload_id))
        await self.settles({})
        await self.update(())


@pytest.fixture(autouse=True)
def _quickly(monkeypatch) -> None:
    """Keep journals in memory, and let nodes forget ended replicas after a minute instead of an hour."""
    disks: dict[str, JournalState] = {}
    monkeypatch.setattr(Journal, "__init__", lambda self, path, _key: setattr(self, "path", path))
    monkeypatch.setattr(Journal, "load", lambda self: (disks.get(self.path, JournalState()), None))
    monkeypatch.setattr(Journal, "save", lambda self, state: disks.update({self.path: state}))
    monkeypatch.setattr(dispatcher, "KEPT_MS", 60_000)


def live(parts: dict[str, Part], story, seed: int = 0) -> None:
    """Let ``story`` happen to an application that is not deployed yet."""
    clock = Clockwork(seed)

    async def main(directory: Path) -> None:
        app = Application(parts, clock, directory)
        asyncio.get_running_loop().set_exception_handler(lambda _, context: app.broken.append(str(context)))
        for node in app.nodes:
            await node.switch_on()
        await asyncio.sleep(1)
        try:
            await story(app)
            assert (app.broken, app.brain.faults()) == ([], ())
        finally:
            for node in app.nodes:
                await node.switch_off(cuts_power=False)

    with (
        tempfile.TemporaryDirectory() as path,
        asyncio.Runner(loop_factory=lambda: VirtualLoop(clock)) as run,
    ):
        run.run(main(Path(path)))


@st.composite
def lives(draw):
    """Draw parts, each after some earlier ones, and what happens to them; the last waits for each task."""
    kinds = draw(st.lists(st.sampled_from(["task", "file", "image", "none"]), min_size=1, max_size=5))
    parts: dict[str, Part] = {}
    for number, kind in enumerate([*kinds, "file"]):
        after = {
            name: SUCCEEDED if part.kind == "task" else draw(st.sampled_from([STARTED, HEALTHY]))
            for name, part in parts.items()
            if draw(st.booleans()) or (part.kind == "task" and number == len(kinds))
        }
        parts[f"p{number}"] = Part(kind, after, tuple(name for name in after if draw(st.booleans())))
    last = f"p{len(kinds)}"
    parts[last] = parts[last]._replace(order=draw(st.sampled_from([Order.AUTO, Order.START_FIRST])))
    faults = [
        (name, fault)
        for name, part in parts.items()
        for fault in (*FAILS_AFTER_S, "missing", *["sick"] * (part.kind != "none"))
    ]
    changed = st.lists(st.sampled_from([*parts]), unique=True, min_size=1)
    failure = st.tuples(st.sampled_from(["fail", "fail_twice"]), changed, st.sampled_from(faults))
    step = st.one_of(
        failure.map(lambda drawn: (*drawn[:2], *drawn[2])),
        st.tuples(st.just("update"), changed),
        st.sampled_from([("boot", True), ("boot", False), ("move",), ("stop_and_start",)]),
    )
    return parts, draw(st.lists(step, min_size=2, max_size=4))


@settings(max_examples=20, suppress_health_check=list(Check))
@given(lives(), st.integers(0, 1000))
def test_an_application_keeps_its_order_whatever_happens(life, dice) -> None:
    async def story(app: Application) -> None:
        await app.update(())
        for name, *arguments in life[1]:
            await getattr(app, name)(*arguments)

    live(life[0], story, dice)


SHOP = {
    "db": Part("image", has_data=True),
    "schema": Part("task", {"db": HEALTHY}),
    "web": Part("none", {"schema": SUCCEEDED}),
    "worker": Part("none", {"db": HEALTHY, "schema": SUCCEEDED}, ("db",)),
}


def test_a_service_that_never_ran_waits_until_a_run_of_its_task_succeeds() -> None:
    async def story(app: Application) -> None:
        for changed in ((), ["web"]):
            app.deploy(changed, schema="crashes")
            await asyncio.sleep(100)
            assert app.versions() == {"db": "1"}
        await app.update(())

    live(SHOP, story)


def test_a_rollback_does_not_start_the_new_version_that_waited_for_the_failed_task() -> None:
    tasks = dict.fromkeys(("p0", "p1", "p2", "p3"), Part("task")) | {"p2": Part("task", {"p0": SUCCEEDED})}

    async def story(app: Application) -> None:
        await app.update(())
        await app.fail(["p0"], "p0", "crashes")
        await app.fail(app.parts, "p0", "crashes")
        assert {one.tag for one in app.programs if one.name == "p4"} == {"1"}

    live(tasks | {"p4": Part("file", dict.fromkeys(tasks, SUCCEEDED))}, story)


def test_no_version_that_never_ran_may_skip_a_failed_task_at_any_step(monkeypatch) -> None:
    async def story(app: Application) -> None:
        await app.update(())
        apply, allowed = app.brain.apply, set()

        def apply_and_look(command):
            result, web = apply(command), app.rows()["web"]
            order = Dependencies(app.brain.cluster, app.brain.cluster.apps.find_instance("app")).start_order
            versions = range(1, web.rollout.newest + 1)
            allowed.update(number for number in versions if order(replace(web, version=number)).met)
            return result

        monkeypatch.setattr(app.brain, "apply", apply_and_look)
        app.deploy(["web"], schema="crashes")
        await app.fail(["web"], "schema", "crashes")
        assert (app.rows()["web"].rollout.newest, allowed) == (3, {1})

    live({"schema": Part("task"), "web": Part("file", {"schema": SUCCEEDED})}, story)


def test_data_stays_with_the_image_that_has_opened_it_and_the_reason_says_so() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        app.deploy(SHOP, web="crashes")
        await app.settles(app.tags | {"db": "3"})
        assert app.rows()["worker"].rollout.reason == (
            "web failed: replica 0 on a: exit code 1; db kept the new version, since a new image may have"
            " converted the data (to roll back: stratoswarm rollback db --to 1); changes made by schema are"
            " not undone unless you restore a backup"
        )

    live(SHOP, story)


def test_a_missing_image_stops_nothing_and_runs_no_task() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        before = list(app.programs)
        await app.fail(SHOP, "worker", "missing")
        assert app.programs == before

    live(SHOP, story)


@pytest.mark.parametrize("name", ["web", "worker"])
def test_a_missing_image_runs_no_early_job(name) -> None:
    async def story(app: Application) -> None:
        await app.update(())
        before = list(app.programs)
        await app.fail(["schema", "web", "worker"], name, "missing")
        assert app.programs == before

    live(SHOP | {"web": SHOP["web"]._replace(order=Order.START_FIRST)}, story)


def test_a_copy_that_starts_first_waits_for_the_new_version_of_its_dependency() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        await app.update(app.parts)

    live({"api": Part("file"), "web": Part("file", {"api": STARTED}, order=Order.START_FIRST)}, story)


def test_an_update_restarts_those_that_ask_for_it_and_a_new_start_runs_the_tasks() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        await app.update(["db"])
        assert [one.name for one in app.programs[4:]] == ["db", "worker"]
        await app.stop_and_start()
        assert [one.name for one in app.programs[6:8]] == ["db", "schema"]

    live(SHOP, story)


@pytest.mark.parametrize(
    ("name", "fault"), [("web", "sick"), ("web", "missing"), ("schema", "crashes"), ("schema", "missing")]
)
def test_a_backup_at_any_moment_of_a_bad_deployment_has_versions_that_work_with_its_data(name, fault) -> None:
    async def story(app: Application) -> None:
        await app.update(())
        app.deploy(SHOP, **{name: fault})
        for _ in range(600):
            database = app.newest("db").tag
            await asyncio.sleep(0.5)
            tags = app.backed_up()
            assert (tags["web"], tags["worker"]) == ("1", "1")
            assert tags["db"] in {database, app.newest("db").tag}
            assert tags["schema"] in {"1", "3"}
        expired = spent(app.brain.cluster, app.clock.ms + 2 * KEPT_MS).workloads
        assert not any(
            app.brain.cluster.workloads[one].spec.image == f"schema:{tags['schema']}" for one in expired
        )

    live(SHOP | {"web": SHOP["web"]._replace(kind="file")}, story)


def test_no_part_of_a_bad_deployment_outlasts_its_retry_in_a_backup_or_after_the_rollback() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        app.tags = app.deploy(["cache"], web="sick")
        await asyncio.sleep(25)
        assert {name for name, row in app.rows().items() if row.changing} == {"web"}
        app.deploy(web="sick")
        await asyncio.sleep(15)
        assert (app.versions(), app.backed_up()) == ({"cache": "3"}, {"cache": "1", "web": "1"})
        await app.settles({"cache": "1", "web": "1"})

    live({"cache": Part("file"), "web": Part("file", {"cache": HEALTHY})}, story)


def test_a_backup_has_the_old_settings_and_the_running_image_if_an_update_pins_the_same_tag(monkeypatch):
    async def story(app: Application) -> None:
        await app.update(())
        plain, pin = app._spec, Pulled("sha256:" + "a" * 64)
        db = replace(plain("db", "1"), pulled=pin, command=("new",))
        monkeypatch.setattr(app, "_spec", lambda name, tag: db if name == "db" else plain(name, tag))
        app.deploy(web="sick")
        await asyncio.sleep(25)
        cluster = app.brain.cluster
        rows = {
            row.spec.name: row for row in for_backup(cluster, application_named(cluster, "app")).workloads
        }
        spec = whole_spec_of(cluster, rows["db"])
        assert (spec.command, spec.pulled) == ((), pin)

    live({"db": SHOP["db"], "web": Part("file")}, story)


def test_the_constraints_of_an_earlier_run_of_a_task_do_not_keep_an_app_from_moving(monkeypatch) -> None:
    async def story(app: Application) -> None:
        plain = app._spec
        pinned = {("schema", "1"): replace(plain("schema", "1"), constraints=("name==a",))}
        monkeypatch.setattr(app, "_spec", lambda name, tag: pinned.get((name, tag)) or plain(name, tag))
        await app.update(())
        await app.update(["schema"])
        await app.move()

    live({"schema": Part("task"), "web": Part("file", {"schema": SUCCEEDED})}, story)


def test_an_app_starts_as_soon_after_its_tenth_boot_as_after_its_first() -> None:
    async def story(app: Application) -> None:
        await app.update(())
        for _ in range(10):
            await asyncio.sleep(100)
            began = app.clock.now
            await app.boot(has_coordinator=True)
            assert app.newest("web").ready_at - began < 10

    live({"db": Part("file"), "web": Part("none", {"db": STARTED})}, story)
