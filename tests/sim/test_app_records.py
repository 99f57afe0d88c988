"""What users get from the records of apps: projects stay apart, and a service that has left stays away."""

from __future__ import annotations

import contextlib
import json
import sqlite3

import pytest

from tests.sim.app_life.life import begin_life
from tests.sim.app_life.world import open_world


def write_project(world, project, **top):
    """Write the project ``PROJECT/docker``, whose password is its name; return the folder."""
    folder = world.folder / project / "docker"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "password").write_text(project)
    web = {"image": f"{project}:1", "restart": "always", "volumes": ["data:/data"]}
    file = {"services": {"web": web}, "volumes": {"data": {}}}
    (folder / "compose.yaml").write_text(json.dumps(file | top))
    return str(folder)


def list_images(world):
    world.sleep(15)
    return sorted(program.image for program in world.list_running())


def list_apps(world):
    return {
        one["name"]: one["state"] for one in json.loads(world.run_well("apps", "-q", "-o", "json"))["items"]
    }


def test_a_second_project_of_the_same_folder_name_replaces_neither_the_first_nor_its_data() -> None:
    with open_world() as world:
        wiki, shop = write_project(world, "wiki"), write_project(world, "shop")
        world.run_well("deploy", "--no-adopt", wiki)
        for change in ((), ("stop", "--app", "docker"), ("rm", "docker", "--yes")):
            if change:
                world.run_well(*change)
            for options in ((), ("--detach",), ("--dry-run",)):
                code, output = world.run("deploy", "--no-adopt", shop, *options)
                assert (code != 0, wiki in output, "-p docker" in output) == (True, True, True), output
        world.run_well("deploy", "--no-adopt", wiki)
        world.run_well("deploy", "--no-adopt", write_project(world, "shop", name="shop"))
        assert list_images(world) == ["shop:1", "wiki:1"]


def test_a_project_that_has_moved_is_confirmed_once_and_nothing_restarts() -> None:
    with open_world() as world:
        world.run_well("deploy", "--no-adopt", write_project(world, "wiki"))
        running, moved = (
            world.list_running(),
            str((world.folder / "wiki").rename(world.folder / "moved") / "docker"),
        )
        assert world.run("deploy", "--no-adopt", moved).code != 0
        world.run_well("deploy", "--no-adopt", moved, "-p", "docker")
        world.run_well("deploy", "--no-adopt", moved)
        assert world.list_running() == running


def test_a_name_is_free_for_another_project_once_the_app_and_its_data_are_gone() -> None:
    with open_world() as world:
        world.run_well("deploy", "--no-adopt", write_project(world, "wiki"))
        world.run_well("rm", "docker", "--volumes", "--yes")
        world.sleep(15)
        world.run_well("deploy", "--no-adopt", write_project(world, "shop"))
        assert list_images(world) == ["shop:1"]


def test_a_refused_deployment_leaves_the_secrets_of_the_running_app() -> None:
    with open_world() as world:

        def deploy(project):
            services = {"web": {"image": "web:1", "restart": "always", "secrets": ["password"]}}
            folder = write_project(
                world, project, services=services, secrets={"password": {"file": "password"}}
            )
            return world.run("deploy", "--no-adopt", "--detach", folder).code

        assert deploy("wiki") == 0
        before = world.run_well("secret", "ls", "-q", "-o", "json")
        assert deploy("shop") != 0
        assert "password" in before
        assert (
            json.loads(world.run_well("secret", "ls", "-q", "-o", "json"))["items"]
            == json.loads(before)["items"]
        )


@pytest.mark.parametrize("prune", [True, False])
def test_a_renamed_service_is_gone_under_its_old_name(prune) -> None:
    with begin_life() as life:
        life.deploy()
        life.stop_service("db")
        life.rename("db", "store")
        life.deploy(prune=prune)
        assert list_apps(life.world) == {"shop": "running"}
        life.stop()
        life.start()


def test_a_stopped_service_is_pruned_for_good() -> None:
    with begin_life() as life:
        life.deploy()
        life.stop_service("web")
        del life.file["web"]
        life.deploy(prune=True)
        assert list_apps(life.world) == {"shop": "running"}
        life.stop()
        life.start()


def test_a_pruned_job_is_in_no_backup_and_runs_again_when_it_returns() -> None:
    with begin_life() as life:
        life.change_image("seed")
        first = life.file["seed"]
        life.deploy()
        life.change_image("seed")
        life.deploy()
        del life.file["seed"]
        life.deploy(prune=True)
        life.back_up()
        life.remove(with_volumes=True)
        life.restore(life.backups[0])
        life.file["seed"] = first
        life.deploy()
        (database,) = (one for one in life.world.list_running() if one.folders)
        assert database.read("data", "done")[-1] == first.image


def test_a_new_leader_adopts_the_apps_of_an_earlier_store_and_nothing_restarts() -> None:
    with begin_life() as life:
        life.deploy()
        life.stop_service("db")
        life.rename("db", "store")
        life.deploy()
        life.stop_service("web")
        world, running = life.world, life.world.list_running()
        world.kill_leader()
        world.sleep(1)
        with contextlib.closing(sqlite3.connect(world.folder / "cluster/cluster.db")) as db:
            db.executescript(
                "DELETE FROM definition; DELETE FROM instance; DELETE FROM app_name; DELETE FROM app;"
                " UPDATE workload SET instance_id = ''; UPDATE cluster SET keeps_apps = 0"
            )
        life.check()
        (app,) = world.read_store().apps
        assert (app.name, app.names, world.list_running()) == ("shop", {"web": "web", "store": "db"}, running)
        life.start()
        assert list_apps(world) == {"shop": "running"}
