"""An app's data stays with it: through renames, in host folders, and in backups that others write beside."""

from __future__ import annotations

import json

import pytest

from swarmlet.coordinator.transfers import application_lookup
from tests.sim.app_life.world import open_world


def service(image, *volumes, **more):
    return {"image": image, "restart": "always", "volumes": volumes, **more}


def write_file(world, services, name="shop", **top):
    sources = {mount.partition(":")[0] for one in services.values() for mount in one["volumes"]}
    volumes = {source: {} for source in sources if not source.startswith("/")}
    file = {"name": name, "services": services, "volumes": volumes, **top}
    (world.folder / "compose.yaml").write_text(json.dumps(file))


def deploy(world, services, *options, **top):
    write_file(world, services, **top)
    return world.run_well("deploy", "--no-adopt", *options)


def refused(world, *words):
    code, output = world.run(*words)
    assert code != 0, output
    return output


def find(world, image):
    (program,) = (one for one in world.list_running() if one.image == image)
    return program


def list_images(world):
    world.sleep(15)
    return sorted(program.image for program in world.list_running())


# ---- renames


def test_a_renamed_service_starts_with_its_data_once_the_old_one_has_stopped() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data")})
        old = find(world, "pg:1")
        old.append("data", "wrote orders")
        old.stubborn = True  # it takes all of its grace
        renamed = {"postgres": service("pg:2", "data:/data")}
        assert "renamed from db" in deploy(world, renamed, "--dry-run")
        deploy(world, renamed, "--detach")
        world.sleep(5)
        assert [one.image for one in world.list_running()] == ["pg:1"]
        world.sleep(60)
        assert find(world, "pg:2").read("data", "wrote") == ("orders",)
        assert "postgres" in world.run_well("volume", "ls")
        assert world.run_well("volume", "ls", "-q", "-o", "name").split() == ["postgres/data"]
        world.run_well("rollback", "shop")
        assert find(world, "pg:1").read("data", "wrote") == ("orders",)


def test_a_failed_rename_brings_the_old_service_back() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data")})
        find(world, "pg:1").append("data", "wrote orders")
        write_file(world, {"postgres": service("pg:2bad", "data:/data")})
        refused(world, "deploy", "--no-adopt")
        assert list_images(world) == ["pg:1"]
        assert find(world, "pg:1").read("data", "wrote") == ("orders",)


def test_a_service_that_is_only_left_out_is_not_renamed() -> None:
    with open_world() as world:
        services = {"db": service("pg:1", "data:/data")}
        deploy(world, services)
        find(world, "pg:1").append("data", "wrote orders")
        deploy(world, services | {"dump": service("pg:2", "data:/data")}, "--without", "db")
        assert list_images(world) == ["pg:1", "pg:2"]
        assert find(world, "pg:2").read("data", "wrote") == ("orders",)


def test_a_volume_outlives_its_first_service_through_a_move_a_backup_and_a_copy() -> None:
    with open_world() as world:
        worker = service("worker:1", "uploads:/uploads", "cache:/cache")
        deploy(world, {"web": service("web:1", "uploads:/uploads"), "worker": worker})
        for volume in ("uploads", "cache"):
            find(world, "worker:1").append(volume, f"wrote {volume}")
        deploy(world, {"worker": worker}, "--prune")
        world.run_well("migrate", "shop", "--to", "b" if find(world, "worker:1").node == "a" else "a")
        assert "does not include" not in world.run_well("backup", "shop", "shop.tar")
        find(world, "worker:1").append("uploads", "wrote damage")
        world.run_well("restore", "shop.tar", "--replace", "--only", "uploads")
        world.run_well("stop", "--app", "shop")
        world.run_well("start", "shop")
        world.run_well("restore", "shop.tar", "--as", "copy")
        programs = world.list_running()
        assert len({one.folders["uploads"] for one in programs}) == 2
        for program in programs:
            assert [program.read(name, "wrote") for name in ("uploads", "cache")] == [
                ("uploads",),
                ("cache",),
            ]


def test_a_volume_without_a_name_stays_apart_from_one_of_the_app_that_has_its_name() -> None:
    with open_world() as world:
        cache = service("cache:1", "/data")
        deploy(world, {"cache": cache, "db": service("pg:1", "data:/data")})
        find(world, "pg:1").append("data", "wrote orders")
        deploy(world, {"cache": cache, "store": service("pg:2", "data:/data")})
        assert find(world, "pg:2").read("data", "wrote") == ("orders",)
        assert find(world, "cache:1").read("data", "wrote") == ()


def test_data_without_a_name_follows_the_one_new_service_with_its_image() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "/data")})
        find(world, "pg:1").append("data", "wrote orders")
        write_file(world, {"one": service("pg:2", "/data"), "two": service("pg:3", "/data")})
        assert "either one or two could get its data" in refused(world, "deploy", "--no-adopt")
        deploy(world, {"one": service("pg:2", "/data"), "two": service("other:1", "/data")})
        assert list_images(world) == ["other:1", "pg:2"]
        assert find(world, "pg:2").read("data", "wrote") == ("orders",)


def test_a_service_does_not_return_on_another_node_than_its_app() -> None:
    with open_world() as world:
        services = {"db": service("pg:1", "data:/data")}
        deploy(world, services)
        world.run_well("backup", "shop", "shop.tar")
        deploy(world, services := services | {"search": service("search:1", "index:/index")})
        first = find(world, "pg:1").node
        world.run_well("restore", "shop.tar", "--replace", "--to", "b" if first == "a" else "a")
        assert f"its volume index is on {first}" in refused(world, "deploy", "--no-adopt")
        world.run_well("volume", "rm", "search/index", "--node", first, "--yes")
        deploy(world, services)
        assert len({one.node for one in world.list_running()}) == 1


# ---- host folders


def share(world, *, common=False):
    """Let the nodes a and b share a folder ``config``, and return its path on each."""
    paths = {}
    for node in (world.nodes["a"], world.nodes["b"]):
        paths[node.name] = node.share("config", world.folder / "nfs" if common else None)
        world.wait_for(node.cut_power())
        world.wait_for(world.switch_on(node))
    world.sleep(10)
    return paths


def run_app(world, name="home", services=("web",), **top):
    workloads = {one: {"image": f"{one}:1", "folders": ["config:/config"]} for one in services}
    (world.folder / "app.json").write_text(json.dumps({"app": name, "workloads": workloads, **top}))
    world.run_well("deploy", "app.json")
    world.sleep(10)
    return find(world, f"{services[0]}:1").node


@pytest.mark.parametrize("common", [False, True])
def test_a_host_folder_keeps_its_app_on_its_node_unless_it_is_common_storage(common) -> None:
    with open_world() as world:
        share(world, common=common)
        node = world.nodes[run_app(world)]
        world.wait_for(node.cut_power())
        world.sleep(600)
        assert len(world.list_running()) == common
        world.wait_for(world.switch_on(node))
        world.sleep(60)
        if not common:
            for words in (
                ("migrate", "web", "--to", "b" if node.name == "a" else "a"),
                ("nodes", "drain", node.name),
            ):
                assert "host folders do not move" in refused(world, *words)
            world.run_well("rm", "home")
            assert run_app(world) == node.name


def test_a_host_folder_is_restored_and_loses_files_only_if_it_is_named() -> None:
    with open_world() as world:
        folder = share(world)[run_app(world)]
        (folder / "users").mkdir()
        (folder / "users/ana").write_text("good")
        world.run_well("backup", "home", "home.tar")
        assert "verified" in world.run_well("volume", "ls")
        (folder / "users/ana").write_text("damaged")
        (folder / "users/ben").write_text("new")
        assert "--replace" in refused(world, "restore", "home.tar")
        assert "--clean config" in world.run_well("restore", "home.tar", "--replace")
        assert {one.name: one.read_text() for one in folder.glob("users/*")} == {"ana": "good", "ben": "new"}
        assert "specify one of config" in refused(
            world, "restore", "home.tar", "--replace", "--clean", "/srv"
        )
        world.run_well("restore", "home.tar", "--replace", "--clean", "config")
        assert sorted(one.name for one in folder.rglob("*")) == ["ana", "users"]

        (folder / "users/ana").write_text("later")
        assert "files in host folders are kept" in world.run_well("rm", "home", "--volumes", "--yes")
        assert "differs from the backup in users/ana" in refused(
            world, "restore", "home.tar", "--to", folder.parent.name
        )
        assert (folder / "users/ana").read_text() == "later"


def test_a_copy_gets_the_files_of_a_host_folder_in_a_volume() -> None:
    with open_world() as world:
        folder = share(world)[run_app(world)]
        (folder / "journal").write_text("wrote notes\n")
        world.run_well("backup", "home", "home.tar")
        world.run_well("restore", "home.tar", "--as", "copy")
        (copy,) = (one for one in world.list_running() if one.folders)
        assert copy.read("config", "wrote") == ("notes",)


def test_an_app_with_a_host_folder_is_recovered_with_its_files() -> None:
    with open_world() as world:
        paths = share(world)
        lost = run_app(world)
        (paths[lost] / "notes").write_text("kept")
        world.run_well("backup", "home", "--folder", "backups")
        world.wait_for(world.nodes[lost].cut_power())
        world.sleep(120)
        world.run_well("nodes", "recover", lost, "--yes")
        assert (paths[find(world, "web:1").node] / "notes").read_text() == "kept"


@pytest.mark.parametrize("why", ["has more than", "is also mounted by other", "is common storage"])
def test_a_folder_that_may_be_more_than_the_data_of_an_app_has_to_be_named(monkeypatch, why) -> None:
    with open_world() as world:
        monkeypatch.setattr(application_lookup, "MOST_UNNAMED", 1000)
        folder = share(world, common="common" in why)[node := run_app(world)]
        (folder / "film").write_bytes(b"film" * (300 if "more" in why else 1))
        if "other" in why:
            world.run_well(
                "run",
                "--name",
                "other",
                "--folder",
                "config:/c:ro",
                "--constraint",
                f"name=={node}",
                "other:1",
            )
        output = refused(world, "backup", "home", "home.tar")
        assert why in output
        assert "include: [config]" in output
        run_app(world, backup={"include": ["config"]})
        world.run_well("backup", "home", "home.tar")
        assert b"film" in (world.folder / "home.tar").read_bytes()
        run_app(world, backup={"exclude": ["config"]})
        world.run_well("backup", "home", "other.tar")
        assert b"film" not in (world.folder / "other.tar").read_bytes()


# ---- backups in one folder


def run_with_volume(world, app, **top):
    workloads = {"db": {"image": f"{app.replace('_', '.')}:1", "volumes": ["data:/data"]}}
    (world.folder / "app.json").write_text(json.dumps({"app": app, "workloads": workloads, **top}))
    world.run_well("deploy", "app.json")
    return find(world, workloads["db"]["image"])


def list_backups(world):
    return sorted((world.folder / "nas/backups").glob("*.tar"))


def test_apps_whose_backups_have_one_name_keep_their_own() -> None:
    with open_world() as world:
        apps = ("my_app", "my-app")
        for app in apps:
            run_with_volume(world, app).append("data", f"wrote {app}")
        for app in apps * 2:
            world.run_well("backup", app, "--folder", "backups", "--keep", "1")
        assert len(list_backups(world)) == 2
        for app in apps:
            world.run_well("rm", app, "--volumes", "--yes")
            world.run_well("restore", app, "--folder", "backups")
            assert find(world, f"{app.replace('_', '.')}:1").read("data", "wrote") == (app,)


def test_apps_whose_backups_have_one_name_both_follow_their_schedules() -> None:
    with open_world() as world:
        for app in ("my_app", "my-app"):
            run_with_volume(world, app, backup={"schedule": "hour", "folder": "backups", "keep": 1})
        world.clock.now += 3600
        world.sleep(120)
        assert len(list_backups(world)) == 2


def test_a_damaged_backup_does_not_push_out_a_whole_one() -> None:
    with open_world() as world:
        run_with_volume(world, "shop")
        for number in range(4):
            world.sleep(2)
            world.run_well("backup", "shop", "--folder", "backups", "--keep", "2")
            if number == 1:
                first, damaged = list_backups(world)
                damaged.write_bytes(damaged.read_bytes().replace(b"deployment.json", b"deployment.jsom"))
            assert number != 2 or first.exists()
        assert len(list_backups(world)) == 2
        assert not damaged.exists()


# ---- backups before a deployment

NIGHTLY = {"x-backup": {"schedule": "0 0 1 1 *", "folder": "backups", "keep": 1}}


def test_data_is_backed_up_before_a_job_or_a_new_image_touches_it() -> None:
    with open_world() as world:
        services = {"db": service("pg:1", "data:/data"), "web": service("web:1")}
        deploy(world, services, **NIGHTLY)
        find(world, "pg:1").append("data", "wrote orders")
        world.run_well("backup", "shop", "--folder", "backups", "--keep", "1")
        deploy(world, services := services | {"web": service("web:2")}, **NIGHTLY)
        deploy(world, services | {"db": service("pg:2", "data:/data")}, "--no-backup", **NIGHTLY)
        (regular,) = list_backups(world)
        for number in range(3, 7):
            output = deploy(
                world, services := services | {"db": service(f"pg:{number}", "data:/data")}, **NIGHTLY
            )
        assert (len(list_backups(world)), regular.exists()) == (4, True)
        find(world, "pg:6").append("data", "wrote damage")
        world.run_well(*output.partition("this state back:  stratoswarm ")[2].splitlines()[0].split())
        assert find(world, "pg:5").read("data", "wrote") == ("orders",)

        services["db"] = service("pg:5", "data:/data")
        services["web"]["depends_on"] = {"migrate": {"condition": "service_completed_successfully"}}
        services["migrate"] = service("migrate-job:1", restart="no")
        assert "will first be backed up" in deploy(world, services, "--dry-run", **NIGHTLY)
        never = {"x-backup": NIGHTLY["x-backup"] | {"before_deploy": False}}
        assert "backed up" not in deploy(world, services, **never)


def test_nothing_is_deployed_if_the_backup_before_fails() -> None:
    with open_world() as world:
        deploy(world, {"db": service("pg:1", "data:/data")}, **NIGHTLY)
        world.wait_for(world.nodes["nas"].cut_power())
        world.sleep(120)
        write_file(world, {"db": service("pg:2", "data:/data")}, **NIGHTLY)
        assert "--no-backup" in refused(world, "deploy", "--no-adopt")
        assert list_images(world) == ["pg:1"]
