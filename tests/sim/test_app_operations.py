"""An operation on the data of an app ends whole, whatever dies at whichever step."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from types import SimpleNamespace

import pytest

from swarmlet.cli.admin import node_recover
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import operations
from swarmlet.coordinator.control.context import LockCheckingWriter
from swarmlet.coordinator.control.restores import from_backups
from swarmlet.coordinator.store.commands import MarkRestored
from swarmlet.coordinator.store.work_commands import ChangeObjects, StopWorkload
from swarmlet.errors import Exit, SwarmletError
from swarmlet.link.stream_targets import InstallTarget
from swarmlet.model.membership import Availability
from swarmlet.model.requests import AvailabilityRequest
from swarmlet.workloads.streams.transfers import Transfers
from tests.sim.app_life.life import Life, Mishap, begin_life

RESTORE = ("restore", "shop", "--folder", "backups", "--replace")


def deploy_twice(life: Life) -> None:
    """Back up an app to the folder, and give it other versions and more data."""
    life.change_image("migrate")
    life.deploy()
    life.back_up(to_folder=True)
    for name in ("migrate", "db", "web"):
        life.change_image(name)
    life.deploy()


def list_images(life: Life) -> list[str]:
    return sorted(one.image for one in life.world.list_running())


def list_results(life: Life) -> list[str]:
    """Return the code of each stored change that has ended; that of a success is empty."""
    views = (one.read_view() for one in life.world.read_store().operations)
    return [view.code for view in views if view.ended and not view.name.startswith("the backup")]


OPERATIONS = {
    "restore": lambda life: life.restore(life.in_folder),
    "restore-elsewhere": lambda life: life.restore(life.in_folder, elsewhere=True),
    "restore-only": lambda life: life.restore_data(life.in_folder),
    "migrate": Life.move,
    "backup": lambda life: life.back_up(to_folder=True),
    "rm": lambda life: life.remove(with_volumes=True),
}


@pytest.mark.parametrize("first", [1, 2, 3])
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_new_leader_completes_an_operation_from_any_step(name, first) -> None:
    with begin_life() as life:
        for step in itertools.count(first, 3):
            life.file.pop("migrate", None)
            deploy_twice(life)
            known = life.world.read_store().operations
            life.mishap, deaths = Mishap("leader", step), life.world.deaths
            OPERATIONS[name](life)
            assert life.last_code == 0, life.story[-1]
            (stored,) = (one for one in life.world.read_store().operations if one not in known)
            assert (stored.read_view().ended, stored.read_view().code, stored.plan) == (True, "", b"")
            if life.world.deaths == deaths:
                break
        assert step > 3


def kill_leader_at(monkeypatch, life: Life, stage: str) -> None:
    """Kill the leader once, when an operation reports a stage."""
    report = Job.report

    def report_and_die(job: Job, text: str) -> None:
        report(job, text)
        if text.startswith(stage):
            monkeypatch.setattr(Job, "report", report)
            life.world.kill_leader()

    monkeypatch.setattr(Job, "report", report_and_die)


def test_a_restore_does_not_replace_what_was_written_during_a_long_outage(monkeypatch) -> None:
    with begin_life() as life:
        deploy_twice(life)
        life.world.leader_away_s = 1000
        kill_leader_at(monkeypatch, life, "copying the data")
        assert life.world.run(*RESTORE).code == Exit.UNREACHABLE
        life.world.sleep(1000)
        life.check()
        assert list_results(life) == ["SWL-582"]


@contextlib.contextmanager
def slow_restore(monkeypatch):
    """Yield a life with a restore whose copy takes for ever under this leader, and the id of that restore."""
    send = from_backups._Target.send

    async def hang(*_arguments) -> None:
        monkeypatch.setattr(from_backups._Target, "send", send)
        await asyncio.Event().wait()

    with begin_life() as life:
        deploy_twice(life)
        monkeypatch.setattr(from_backups._Target, "send", hang)
        command = life.world.begin(*RESTORE)
        assert life.world.finish(command, 10) is None
        command.is_killed = True
        life.world.finish(command)
        yield life, life.world.read_store().operations[-1].read_view().id


def test_a_restore_that_has_copied_for_long_outlasts_its_leader_with_the_same_backup(monkeypatch) -> None:
    with slow_restore(monkeypatch) as (life, _):
        life.world.sleep(1000)
        (good,) = life.world.folder.glob("**/shop-*.tar")
        good.with_name("shop-21000101T000000Z.tar").write_text("a later backup")
        life.world.kill_leader()
        life.states = [app.restore(life.in_folder.states[0]) for app in life.states]
        life.check()
        assert list_results(life) == [""]


def test_a_new_leader_does_not_go_on_with_a_restore_that_was_cancelled(monkeypatch) -> None:
    async def hang(_target) -> None:
        await asyncio.Event().wait()

    with slow_restore(monkeypatch) as (life, job_id):
        monkeypatch.setattr(from_backups._Target, "discard", hang)
        life.world.wait_for(operations.cancel(SimpleNamespace(services=life.world._wiring), job_id))
        life.world.kill_leader()
        life.check()
        assert list_results(life) == ["SWL-585"]


def test_a_deployment_that_backs_up_first_outlasts_its_leader(monkeypatch) -> None:
    with begin_life() as life:
        life.backup_folder = "backups"
        life.deploy()
        life.change_image("db")
        kill_leader_at(monkeypatch, life, "copying the data")
        life.deploy()
        assert (life.world.deaths, list_images(life), list_results(life)) == (1, ["db:2", "web:0"], [""])
        assert len([*life.world.folder.glob("**/shop-*.tar")]) == 1


@pytest.mark.parametrize("stage", ["looking for backups", "copying the data", "writing the volumes"])
def test_a_recovery_brings_back_all_apps_through_a_change_of_the_leader(monkeypatch, stage) -> None:
    with begin_life() as life:
        world = life.world
        life.write_file(life.file)
        world.run_well("nodes", "cordon", "b")
        (world.folder / "blog.yaml").write_text(
            "services: {db: {image: 'blog:0', volumes: [d:/d]}}\nvolumes: {d: }"
        )
        for app, file in (("shop", "compose.yaml"), ("blog", "blog.yaml")):
            world.run_well("deploy", file, "-p", app, "--no-adopt")
            world.run_well("backup", app, "--folder", "backups")
        world.run_well("nodes", "uncordon", "b")
        world.wait_for(world.nodes["a"].cut_power())
        world.sleep(120)
        monkeypatch.setattr(node_recover, "agree", lambda *_: kill_leader_at(monkeypatch, life, stage))
        world.run_well("nodes", "recover", "a")
        assert (world.deaths, list_images(life)) == (1, ["blog:0", "db:0", "web:0"])


@contextlib.contextmanager
def stall_restore():
    """Yield a life whose restore waits for the node ``a``, which lost power right after its exchange.

    Its client is dead.
    """
    install = Transfers._install
    with begin_life() as life, pytest.MonkeyPatch.context() as monkeypatch:
        deploy_twice(life)
        world, node = life.world, life.world.nodes["a"]
        assert life.find_node() == "a"

        async def install_and_die(self, target: InstallTarget):
            monkeypatch.setattr(Transfers, "_install", install)
            await install(self, target)
            world.loop.create_task(node.cut_power())
            await world.loop.create_future()

        monkeypatch.setattr(Transfers, "_install", install_and_die)
        command = world.begin(*RESTORE)
        assert world.finish(command, 200) is None
        assert "waiting for a, which does not respond" in "".join(command.output)
        command.is_killed = True
        world.finish(command)
        yield life
        assert world.faults.found == []


def test_a_restore_waits_for_its_node_through_a_change_of_the_leader() -> None:
    with stall_restore() as life:
        life.world.kill_leader()
        life.world.sleep(60)
        life.world.wait_for(life.world.switch_on(life.world.nodes["a"]))
        life.world.sleep(60)
        assert list_results(life) == [""]
        life.states = [app.restore(life.in_folder.states[0]) for app in life.states]
        life.check()


@pytest.mark.parametrize(
    "words", [("deploy",), ("rollback", "shop"), ("restart", "--app", "shop"), ("scale", "shop/web", "2")]
)
def test_nothing_changes_an_app_while_a_restore_holds_it(words) -> None:
    with stall_restore() as life:
        life.change_image("web")
        life.write_file(life.file)
        code, output = life.world.run(*words)
        assert (code, "SWL-572: the restore of shop is in progress: waiting for a" in output) == (1, True), (
            output
        )


def test_no_change_of_kubernetes_objects_passes_the_lock() -> None:
    with stall_restore() as life:
        services = life.world._wiring  # it has the cluster, the transfers and the writer
        row = next(row for row in services.cluster.workloads.values() if not row.stopping)
        stop = StopWorkload(at_ms=life.world.clock.wall_ms(), actor="kubectl", workload_id=row.workload_id)
        command = ChangeObjects(at_ms=stop.at_ms, actor=stop.actor, name="pod/web", steps=(stop,))
        with pytest.raises(SwarmletError, match="the restore of shop is in progress"):
            life.world.wait_for(LockCheckingWriter(services, "").apply(command))


def test_a_waiting_restore_is_a_problem_and_stop_ends_it_before_any_version_runs() -> None:
    with stall_restore() as life:
        assert "restore again with  --to NODE" in life.world.run("problems", "-o", "wide").output
        life.world.run("stop", "--app", "shop")
        assert list_results(life)[0] == "SWL-585"
        life.world.wait_for(life.world.switch_on(life.world.nodes["a"]))
        life.world.sleep(120)
        assert list_images(life) == []


@pytest.mark.parametrize("words", [(*RESTORE, "--to", "b"), ("nodes", "recover", "a", "--yes")])
def test_a_restore_on_another_node_takes_the_place_of_a_waiting_one(words) -> None:
    with stall_restore() as life:
        life.world.run_well(*words)
        assert list_results(life)[-2:] == ["SWL-585", ""]
        assert {(one.node, one.image) for one in life.world.list_running()} == {("b", "db:0"), ("b", "web:0")}


@pytest.mark.parametrize(("cordoned", "result"), [("", {"b"}), ("b", set())])
def test_a_recovery_uses_the_confirmed_node_or_none(monkeypatch, cordoned, result) -> None:
    with begin_life() as life:
        life.deploy()
        life.back_up(to_folder=True)
        life.world.wait_for(life.world.nodes["a"].cut_power())
        life.world.sleep(120)

        def agree(*_question) -> None:
            api = _question[-2]
            for name in filter(None, [cordoned]):
                api.nodes.set_availability(name, AvailabilityRequest(availability=Availability.CORDONED))

        monkeypatch.setattr(node_recover, "agree", agree)
        code, output = life.world.run("nodes", "recover", "a")
        assert {one.node for one in life.world.list_running()} == result
        assert bool(code) is ("the plan to restore it on b no longer holds" in output) is bool(cordoned)


def test_a_removal_with_volumes_cancels_a_restore_and_leaves_nothing() -> None:
    with stall_restore() as life:
        assert "nothing was removed, because a" in life.world.run("rm", "shop", "--volumes", "--yes").output
        life.world.wait_for(life.world.switch_on(life.world.nodes["a"]))
        life.world.sleep(0.2)
        life.world.run_well("rm", "shop", "--volumes", "--yes")
        life.states = [app.remove(with_volumes=True) for app in life.states]
        life.check()


def test_a_restart_reaches_all_services_without_its_client() -> None:
    with begin_life() as life:
        life.deploy()
        before = life.world.list_running()
        life.mishap = Mishap("client", 1)
        life.restart()
        assert [one in before for one in life.world.list_running()] == [False, False]


def test_a_deleted_backup_is_a_problem_until_the_next_one() -> None:
    with begin_life() as life:
        life.deploy()
        life.back_up(to_folder=True)
        assert "verified" in life.world.run_well("volume", "ls")
        (file,) = life.world.folder.glob("**/shop-*.tar")
        file.unlink()
        life.world.sleep(660)
        assert "the last backup of shop is gone" in life.world.run("problems").output
        assert "backup deleted" in life.world.run_well("volume", "ls")
        life.back_up(to_folder=True)
        assert "backup of shop" not in life.world.run("problems").output
        assert "verified" in life.world.run_well("volume", "ls")


def test_a_cluster_backup_brings_back_no_unfinished_operation() -> None:
    with stall_restore() as life:
        assert [bool(one.plan) for one in life.world.read_store().operations] == [False, True]
        life.world.apply(
            MarkRestored(at_ms=life.world.clock.wall_ms(), actor="sim", number=1, keep_access=True)
        )
        assert [bool(one.plan) for one in life.world.read_store().operations] == [False]
