"""What a command says of an app's data is true, and what would lose some is refused."""

from __future__ import annotations

import json
import os
import shutil
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from swarmlet.client.api.deployments import DeploymentsRoutes
from tests.sim.app_life.world import open_world
from tests.sim.test_app_data import deploy, find, list_images, refused, service, write_file

NIGHTLY = {"schedule": "0 4 * * *", "folder": "backups"}


def test_a_backup_has_a_stopped_service_and_a_restore_leaves_it_idle() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data"), "web": service("web:1", "files:/files")})
        find(world, "web:1").append("files", "wrote cat")
        world.run_well("stop", "shop/web")
        world.run_well("backup", "shop", "one.tar")
        world.run_well("rm", "shop", "--volumes", "--yes")
        assert "web had no replicas when the backup was made" in world.run_well("restore", "one.tar")
        assert list_images(world) == ["pg:1"]
        world.run_well("scale", "shop/web", "1")
        assert find(world, "web:1").read("files", "wrote") == ("cat",)


def test_a_backup_without_a_service_that_has_no_replicas_is_written_but_fails_unless_that_is_accepted() -> (
    None
):
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data"), "web": service("web:1", "files:/files")})
        world.run_well("scale", "shop/web", "0")
        for place in (("one.tar",), ("--folder", "backups")):
            said = refused(world, "backup", "shop", *place)
            assert "SWL-567: the backup of shop is done, but it lacks the volumes of web" in said
        assert len([*world.folder.glob("**/*.tar")]) == 2
        assert "lacks the volumes of web" in world.run_well("backup", "shop", "two.tar", "--partial")
        assert "lacks the volumes of web" in world.run_well(
            "backup", "shop", "--folder", "backups", "--partial"
        )


def test_a_schedule_has_to_exclude_the_network_share_that_its_backups_lack() -> None:
    share = {"type": "nfs", "device": ":/films", "o": "addr=192.0.2.9"}

    def plan(world, **backup):
        services = {"db": service("pg:1", "data:/data", "films:/films")}
        file = {"services": services, "volumes": {"data": {}, "films": {"driver_opts": share}}}
        (world.folder / "compose.yaml").write_text(json.dumps(file | {"x-backup": NIGHTLY | backup}))
        return world.run("deploy", "-p", "shop", "--no-adopt", "--privileged", "--dry-run").output

    with open_world() as world:
        assert "add  exclude: [films]  to  x-backup" in plan(world)
        assert "exclude" not in plan(world, exclude=["films"])


@pytest.mark.parametrize("lender", ["a", "nas"])
def test_a_first_deployment_says_if_data_and_backups_are_on_one_node(lender) -> None:
    with open_world() as world:
        node = world.nodes[lender]
        node.share("usb")
        world.wait_for(node.cut_power())
        world.wait_for(world.switch_on(node))
        world.run_well("nodes", "cordon", "b")
        said = deploy(
            world, {"db": service("pg:1", "data:/data")}, **{"x-backup": NIGHTLY | {"folder": "usb"}}
        )
        assert ("a will have both the data of shop and its backups" in said) is (lender == "a")


def test_a_fresh_clone_deletes_no_file_from_a_volume_unasked() -> None:
    with open_world() as world:
        (world.folder / "uploads").mkdir()
        for name in (".gitkeep", "cat.jpg", "dog.jpg"):
            (world.folder / "uploads" / name).write_text(name)
        services = {"web": {"image": "web:1", "restart": "always", "volumes": ["./uploads:/uploads"]}}
        (world.folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
        world.run_well("deploy", "--no-adopt")
        (world.folder / "uploads/dog.jpg").unlink()
        assert "this deletes dog.jpg from the volume uploads" in world.run_well("deploy", "--no-adopt")

        (clone := world.folder / "clone/uploads").mkdir(parents=True)
        (clone / ".gitkeep").write_text(".gitkeep")
        shutil.copy(world.folder / "compose.yaml", clone.parent)
        os.chdir(clone.parent)  # the world goes back to the earlier folder
        before = find(world, "web:1")
        said = refused(world, "deploy", "--no-adopt")
        assert "this would delete cat.jpg from the volume uploads" in said
        assert find(world, "web:1") is before
        assert "this deletes cat.jpg" in world.run_well("deploy", "--no-adopt", "--overwrite", "uploads")


@pytest.mark.parametrize(("node", "is_cordoned"), [("a", False), ("b", False), ("b", True)])
def test_a_new_app_starts_on_the_confirmed_node_or_on_none(monkeypatch, node, is_cordoned) -> None:
    apply, confirmed = DeploymentsRoutes.apply, {"db": node, "web": node}
    monkeypatch.setattr(
        DeploymentsRoutes, "apply", lambda api, one: apply(api, replace(one, confirmed=confirmed))
    )
    with open_world() as world:
        if is_cordoned:
            world.run_well("nodes", "cordon", node)
        write_file(world, {"db": service("pg:1", "data:/data"), "web": service("web:1")})
        _, said = world.run("deploy", "--no-adopt")
        assert [one.node for one in world.list_running()] == ([] if is_cordoned else [node, node]), said
        assert ("the plan to start db on b no longer holds" in said) is is_cordoned


def test_the_clock_of_a_node_does_not_decide_which_copy_of_a_volume_counts() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data")}, **{"x-together": False})
        old = find(world, "pg:1")
        old.append("data", "wrote old")
        other = world.nodes["b" if old.node == "a" else "a"]
        other.engine.volumes._clock = SimpleNamespace(
            wall_ms=lambda: world.clock.wall_ms() - 86_400_000, boot=world.clock.boot
        )
        world.run_well("migrate", "shop/db", "--to", other.name, "--leave-volumes")
        world.sleep(30)
        find(world, "pg:1").append("data", "wrote new")
        world.run_well("stop", "--app", "shop")
        world.sleep(30)
        world.run_well("start", "shop")
        assert find(world, "pg:1").read("data", "wrote") == ("new",)


def test_services_that_wait_for_each_other_do_not_lose_their_order_to_their_data() -> None:
    def pinned(image, volume, node):
        return service(image, volume) | {
            "deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}}
        }

    with open_world() as world:
        apart = {"db": pinned("pg:1", "data:/data", "a"), "web": pinned("web:1", "files:/files", "b")}
        deploy(world, apart, **{"x-together": False})
        free = {"db": service("pg:1", "data:/data"), "web": service("web:1", "files:/files")}
        deploy(world, free, **{"x-together": False})
        write_file(world, free | {"web": free["web"] | {"depends_on": ["db"]}})
        assert "web would not wait for its  depends_on" in refused(world, "deploy", "--no-adopt")


def migrating(job: str, **web):
    waits = {"depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
    return {"migrate": {"image": f"migrate-job:{job}", "volumes": ()}, "web": service("web:1") | waits | web}


def test_the_name_of_a_job_that_several_apps_have_means_none_of_them() -> None:
    with open_world() as world:
        for app in ("shop", "blog"):
            deploy(world, migrating("1"), name=app)
        assert "stratoswarm trigger blog/migrate" in deploy(world, migrating("1"), name="blog")
        assert "blog/migrate, shop/migrate" in refused(world, "trigger", "migrate")


def test_an_app_that_serves_again_after_a_failed_migration_is_running() -> None:
    with open_world() as world:
        deploy(world, migrating("1"))
        deploy(world, migrating("1", image="web:2"))
        write_file(world, migrating("2bad", image="web:3"))
        refused(world, "deploy", "--no-adopt")
        (app,) = json.loads(world.run_well("apps", "-q", "-o", "json"))["items"]
        assert app["state"] == "running"
        assert "so this goes from revision 2 to 1" in world.run_well("rollback", "shop")


def test_a_renamed_database_that_keeps_its_new_image_answers_to_its_old_name_too() -> None:
    def find_names() -> tuple[str, ...]:
        return find(world, "pg:2").job.assignment.spec.together.names

    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data"), **migrating("1")})
        renamed = {"postgres": service("pg:2", "data:/data"), **migrating("2bad", image="web:2")}
        renamed["migrate"]["depends_on"] = ["postgres"]
        write_file(world, renamed)
        refused(world, "deploy", "--no-adopt")
        assert (list_images(world), find_names()) == (["pg:2", "web:1"], ("postgres", "db"))
        world.run_well("stop", "--app", "shop")
        world.run_well("start", "shop")
        assert (find_names(), world.compare_records()) == (("postgres", "db"), "")


def test_a_migration_runs_first_although_the_service_that_waits_for_it_has_a_volume() -> None:
    first = {"volumes": ["files:/files"], "deploy": {"update_config": {"order": "start-first"}}}
    with open_world() as world:
        deploy(world, migrating("1", **first))
        before = find(world, "web:1")
        write_file(world, migrating("2bad", image="web:2", **first))
        said = refused(world, "deploy", "--no-adopt")
        assert "runs before the old version stops" in said
        assert "two replicas cannot share a volume" in said
        assert find(world, "web:1") is before
        deploy(world, migrating("3", image="web:3", **first))
        assert list_images(world) == ["web:3"]
