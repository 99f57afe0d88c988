"""An app whose update or migration has failed can still be backed up, restored and started."""

from __future__ import annotations

import uuid
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.containers.test_pulls import compose
from tests.integration.data.test_moves import nodes
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(240)


@pytest.mark.docker
def test_a_service_that_never_had_an_image_does_not_prevent_a_restore(world: World, tmp_path: Path) -> None:
    name = f"db{uuid.uuid4().hex[:8]}"
    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        command = ["sh", "-c", "cat /d/note; echo kept > /d/note; exec sleep 600"]
        services = {name: {"image": image, "command": command, "volumes": ["data:/d"]}}
        typo = {"image": "misspelt:1", "pull_policy": "never"}
        try:
            world.stratoswarm_ok("deploy", compose(tmp_path, {"volumes": {"data": None}}, **services))
            file = compose(tmp_path, {"volumes": {"data": None}}, typo=typo, **services)
            world.stratoswarm_ok("deploy", file, "--detach")
            backup = world.stratoswarm_ok("backup", "shop", str(tmp_path)).strip()
            assert (
                "typo will not start"
                in world.stratoswarm("restore", backup, "--as", "copy", "--detach").stderr
            )
            eventually(
                lambda: "kept" in world.stratoswarm("logs", f"copy/{name}").stdout, "the restored data"
            )
        finally:
            for app in ("shop", "copy"):
                world.stratoswarm("rm", app, "--volumes", "--yes")


@pytest.mark.docker
def test_an_app_with_a_migration_is_restored_while_its_update_lacks_an_image(world: World, tmp_path: Path):
    db = f"db{uuid.uuid4().hex[:8]}"

    def project(base: str, image: str) -> str:
        sleeps = {"command": ["sleep", "600"], "environment": {"VERSION": image}}
        own = {"image": image, "pull_policy": "never"}
        services = {
            db: sleeps | {"image": base, "volumes": ["data:/d"]},
            "migrate": own | {"command": ["true"], "restart": "no", "depends_on": [db]},
            "web": own
            | sleeps
            | {"depends_on": {"migrate": {"condition": "service_completed_successfully"}}},
        }
        return compose(tmp_path, {"volumes": {"data": None}}, **services)

    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        try:
            world.stratoswarm_ok("deploy", project(image, image))
            stalled = world.stratoswarm("deploy", project(image, "misspelt:1"))
            assert (stalled.returncode, "SWL-588" in stalled.stderr) == (6, True), stalled.stderr
            backup = world.stratoswarm_ok("backup", "shop", str(tmp_path)).strip()
            done = world.stratoswarm("restore", backup, "--as", "copy")
            assert (done.returncode, "migrate will run" in done.stderr) == (0, False), done.stderr
            assert "misspelt:1" in world.stratoswarm_ok("apps", "-o", "json")
        finally:
            for app in ("shop", "copy"):
                world.stratoswarm("rm", app, "--volumes", "--yes")


@pytest.mark.docker
def test_a_migration_that_is_not_safe_to_repeat_is_not_repeated_by_a_restore(world: World, tmp_path: Path):
    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        both = {"image": image, "volumes": ["data:/d"], "pull_policy": "never"}
        web = f"web{uuid.uuid4().hex[:8]}"
        once = {"command": ["sh", "-c", "echo ran >> /d/runs; mkdir /d/table"], "restart": "no"}
        after = {"migrate": {"condition": "service_completed_successfully"}}
        services = {web: both | {"command": ["sleep", "600"], "depends_on": after}, "migrate": both | once}
        try:
            world.stratoswarm_ok("deploy", compose(tmp_path, {"volumes": {"data": None}}, **services))
            backup = world.stratoswarm_ok("backup", "shop", str(tmp_path)).strip()
            world.stratoswarm_ok("restore", backup, "--replace")
            world.stratoswarm_ok("backup", "shop", str(tmp_path / "after.tar"))
            assert b"\0ran\n\0" in (tmp_path / "after.tar").read_bytes()
            world.stratoswarm_ok("restore", backup, "--as", "copy")
            assert world.workload("copy%2Fmigrate")["state"] == "succeeded"
            assert world.workload("shop%2Fmigrate")["name"] == "shop/migrate"
        finally:
            for app in ("shop", "copy"):
                world.stratoswarm("rm", app, "--volumes", "--yes")


@pytest.mark.docker
def test_an_app_starts_with_the_migration_that_worked_after_a_later_one_failed(world: World, tmp_path: Path):
    def project(image: str, program: str) -> str:
        after = {"migrate": {"condition": "service_completed_successfully"}}
        web = {
            "image": image,
            "command": ["sleep", "600"],
            "environment": {"V": program},
            "depends_on": after,
        }
        return compose(tmp_path, {}, web=web, migrate={"image": image, "command": ["sh", "-c", program]})

    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        try:
            world.stratoswarm_ok("deploy", project(image, "echo worked"))
            assert world.stratoswarm("deploy", project(image, "exit 1")).returncode == 1
            world.stratoswarm_ok("stop", "--app", "shop")
            world.stratoswarm_ok("start", "shop")
            (app,) = world.view("apps")["items"]
            assert app["workloads"] == {"migrate": "succeeded", "web": "running"}
            assert "worked" in world.stratoswarm_ok("logs", "migrate")
        finally:
            world.stratoswarm("rm", "shop")


@pytest.mark.docker
@pytest.mark.timeout(400)
@pytest.mark.parametrize("volumes", [[], ["state:/s"]], ids=["without data", "with data"])
def test_earlier_runs_of_a_migration_do_not_tie_an_app_to_their_node(world: World, tmp_path: Path, volumes):
    web, migrate = (f"{name}{uuid.uuid4().hex[:8]}" for name in ("web", "migrate"))

    def deploy(program: str) -> int:
        after = {migrate: {"condition": "service_completed_successfully"}}
        services = {
            migrate: {"image": image, "command": ["sh", "-c", program], "volumes": volumes},
            web: {"image": image, "command": ["sleep", "600"], "volumes": ["data:/d"], "depends_on": after},
        }
        file = compose(tmp_path, {"volumes": {"data": None, "state": None}}, **services)
        return world.stratoswarm("deploy", file).returncode

    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        try:
            assert deploy("echo one") == 0
            world.stratoswarm_ok("backup", "shop", first := str(tmp_path / "first.tar"))
            world.stratoswarm_ok("restore", first, "--replace")
            assert (deploy("echo two"), deploy("exit 1")) == (0, 1)
            lost = nodes(world, "b", "c", allow=("--allow", "docker"))["b"]
            world.stratoswarm("migrate", "shop", "--to", "b")  # the failed migration fails again
            world.stratoswarm_ok("nodes", "rm", "a")
            world.stratoswarm_ok("backup", "shop", second := str(tmp_path / "second.tar"))

            lost.kill()
            world.wait_state("b", "down")
            world.stratoswarm_ok("restore", second, "--replace", "--to", "c")
            assert world.workload(web)["spec"]["together"]["after"]
            world.stratoswarm_ok("nodes", "rm", "b")
            assert (deploy("echo three"), world.view("apps")["items"][0]["nodes"]) == (0, ["c"])
        finally:
            world.stratoswarm("rm", "shop", "--volumes", "--yes")


@pytest.mark.docker
def test_a_restore_does_not_start_a_service_that_was_scaled_to_zero(world: World, tmp_path: Path):
    def replicas(app: str) -> int:
        return world.workload(f"{app}%2Fmailer")["running"]

    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image() as image:
        sleeps = {"image": image, "command": ["sleep", "600"], "restart": "always"}
        services = {f"db{uuid.uuid4().hex[:8]}": sleeps | {"volumes": ["data:/d"]}, "mailer": sleeps}
        try:
            world.stratoswarm_ok("deploy", compose(tmp_path, {"volumes": {"data": None}}, **services))
            world.stratoswarm_ok("scale", "mailer", "0")
            backup = world.stratoswarm_ok("backup", "shop", str(tmp_path)).strip()
            for app, options in (("shop", ["--replace"]), ("copy", ["--as", "copy"])):
                done = world.stratoswarm("restore", backup, *options)
                assert (done.returncode, "mailer had no replicas" in done.stderr) == (0, True), done.stderr
                assert replicas(app) == 0
                world.stratoswarm_ok("scale", f"{app}/mailer", "1")
                assert replicas(app) == 1
            world.stratoswarm_ok("restore", backup, "--replace")
            assert replicas("shop") == 1
        finally:
            for app in ("shop", "copy"):
                world.stratoswarm("rm", app, "--volumes", "--yes")
