"""What users get from revisions and from the record of done jobs, beyond what random lives check."""

from __future__ import annotations

import contextlib
import json
import sqlite3

import pytest

from tests.sim.app_life.life import Mishap, begin_life
from tests.sim.app_life.world import open_world


def deploy(world, services, *options, code=0):
    """Deploy the services of the app ``shop``; those that are no jobs keep running."""
    services = {
        name: {"restart": "no" if "-job" in one["image"] else "always"} | one
        for name, one in services.items()
    }
    volumes = {mount.partition(":")[0]: {} for one in services.values() for mount in one.get("volumes", ())}
    file = {"name": "shop", "services": services, "volumes": volumes}
    (world.folder / "compose.yaml").write_text(json.dumps(file))
    result = world.run("deploy", "--no-adopt", *options)
    assert result.code == code, result.output
    world.sleep(30)
    return result.output


def list_images(world):
    world.sleep(30)
    return sorted(program.image for program in world.list_running())


def after(name, condition):
    return {"depends_on": {name: {"condition": f"service_{condition}"}}}


def migrated(database, number=1):
    """Return an app whose job reaches a database over the network."""
    return {
        "db": {"image": "db:1"} | database,
        "migrate": {"image": f"migrate-job:{number}"} | after("db", "started"),
        "web": {"image": f"web:{number}"} | after("migrate", "completed_successfully"),
    }


STORED = {"volumes": ["data:/data"]}


@contextlib.contextmanager
def open_counting_world():
    """Yield a cluster, and the images of the jobs that have started in it."""
    runs = []
    with open_world(lambda program: runs.extend([program.image] * program.is_job)) as world:
        yield world, runs


def test_a_rollback_brings_back_what_was_pruned_stops_what_was_added_and_a_second_one_undoes_it() -> None:
    with open_world() as world:
        deploy(world, {"web": {"image": "web:1"}, "cache": {"image": "cache:1"}})
        deploy(world, {"web": {"image": "web:2"}, "search": {"image": "search:1"}}, "--prune")
        said = world.run_well("rollback", "shop")
        assert ("search: stopped" in said, "web: 1 of 1 running, version 1" in said) == (True, True), said
        assert list_images(world) == ["cache:1", "web:1"]
        world.run_well("rollback", "shop")
        assert list_images(world) == ["search:1", "web:2"]


def test_a_service_goes_back_to_its_definition_before_whatever_restarts_came_between() -> None:
    with open_world() as world:
        deploy(world, {"web": {"image": "web:1"}, "db": {"image": "db:1"}})
        deploy(world, {"web": {"image": "web:2"}, "db": {"image": "db:2"}})
        world.run_well("restart", "shop/web")
        world.run_well("rollback", "shop/web")
        assert list_images(world) == ["db:2", "web:1"]
        world.run_well("rollback", "shop")
        assert list_images(world) == ["db:2", "web:2"]


def test_a_stopped_service_stays_stopped_at_a_rollback_and_starts_in_the_earlier_version() -> None:
    with open_world() as world:
        deploy(world, {"web": {"image": "web:1"}, "db": {"image": "db:1"}})
        deploy(world, {"web": {"image": "web:2"}, "db": {"image": "db:2"}})
        world.run_well("stop", "shop/db")
        world.run_well("rollback", "shop")
        assert list_images(world) == ["web:1"]
        world.run_well("start", "shop")
        assert list_images(world) == ["db:1", "web:1"]


def test_a_rollback_passes_over_a_deployment_that_has_failed() -> None:
    with open_world() as world:
        for image, code in (("web:1", 0), ("web:2", 0), ("web:3bad", 1)):
            deploy(world, {"web": {"image": image}}, code=code)
        world.run_well("rollback", "shop")
        assert list_images(world) == ["web:1"]


def test_a_new_service_that_fails_takes_its_deployment_back_and_the_error_names_it() -> None:
    with open_world() as world:
        deploy(world, {"web": {"image": "web:1"}})
        said = deploy(world, {"web": {"image": "web:2"}, "cache": {"image": "cache:1bad"}}, code=1)
        assert ("cache" in said, "exit code 1" in said, "by a user" in said) == (True, True, False), said
        assert list_images(world) == ["web:1"]
        assert json.loads(world.run_well("apps", "-q", "-o", "json"))["items"][0]["workloads"] == {
            "web": "running"
        }


def test_a_start_says_that_it_leaves_an_unfinished_deployment_behind() -> None:
    with begin_life() as life:
        life.deploy()
        life.mishap = Mishap("overlap", 2)
        life.deploy_bad("web")
        life.stop()
        assert "the last deployment of shop was rolled back" in life.world.run_well("start", "shop")


@pytest.mark.parametrize(("database", "times"), [(STORED, 1), ({}, 3)])
def test_a_job_runs_at_a_start_only_if_no_volume_keeps_its_result(database, times) -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(database))
        world.run_well("stop", "--app", "shop")
        world.run_well("start", "shop")
        world.run_well("rm", "shop", "--yes")
        deploy(world, migrated(database))
        deploy(world, migrated(database))
        assert (runs, list_images(world)) == (["migrate-job:1"] * times, ["db:1", "web:1"])


def test_a_volume_of_its_own_does_not_keep_what_a_job_has_done_to_a_service_without_one() -> None:
    with open_counting_world() as (world, runs):
        services = migrated({})
        deploy(world, services | {"migrate": services["migrate"] | STORED})
        world.run_well("stop", "--app", "shop")
        world.run_well("start", "shop")
        assert runs == ["migrate-job:1"] * 2


def test_a_job_runs_again_when_a_volume_that_it_has_reached_is_deleted() -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(STORED))
        world.run_well("stop", "--app", "shop")
        world.run_well("volume", "rm", "db/data", "--yes")
        world.run_well("start", "shop")
        assert runs == ["migrate-job:1"] * 2


def test_a_job_runs_again_on_request() -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(STORED))
        world.run_well("stop", "shop/migrate")
        deploy(world, migrated(STORED))
        world.run_well("trigger", "shop/migrate")
        world.sleep(30)
        assert runs == ["migrate-job:1"] * 3


def test_the_old_file_reruns_no_job_after_its_new_version_has_failed() -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(STORED))
        deploy(world, migrated(STORED, "2bad"), code=1)
        said = deploy(world, migrated(STORED))
        assert (runs, "already succeeded" in said) == (["migrate-job:1", "migrate-job:2bad"], True), said
        assert json.loads(world.run_well("apps", "-q", "-o", "json"))["items"][0]["state"] == "running"


def test_a_restore_of_one_volume_runs_the_migration_that_its_data_lacks_and_says_so() -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(STORED))
        world.run_well("backup", "shop", "1.tar")
        deploy(world, migrated(STORED, 2))
        said = world.run_well("restore", "1.tar", "--replace", "--only", "data")
        assert (runs[1:], "migrate will run" in said) == (["migrate-job:2"] * 2, True), said


def test_an_app_that_was_restored_without_its_job_running_can_be_backed_up_moved_and_deployed() -> None:
    with begin_life() as life:
        life.change_image("migrate")
        life.deploy()
        life.back_up()
        life.remove(with_volumes=True)
        life.restore(life.backups[0])
        life.move()
        life.back_up()
        life.let_days_pass()
        life.deploy()
        life.restore(life.backups[1], elsewhere=True)


def test_an_adopted_app_rolls_back_its_last_update_and_reruns_no_job() -> None:
    with open_counting_world() as (world, runs):
        deploy(world, migrated(STORED))
        deploy(world, migrated(STORED, 2))
        world.kill_leader()
        world.sleep(1)
        with contextlib.closing(sqlite3.connect(world.folder / "cluster/cluster.db")) as db:
            db.executescript(
                "DELETE FROM definition; DELETE FROM instance; DELETE FROM app_name; DELETE FROM app;"
                " UPDATE workload SET instance_id = ''; UPDATE cluster SET keeps_apps = 0"
            )
        world.sleep(30)
        assert world.read_store().cluster.keeps_apps
        world.run_well("stop", "--app", "shop")
        world.run_well("start", "shop")
        world.run_well("rollback", "shop")
        assert (runs, list_images(world)) == (["migrate-job:1", "migrate-job:2"], ["db:1", "web:1"])
