"""After a failed or partial deployment an app has services of two files. It can still be restored."""

from __future__ import annotations

import copy
import json

import pytest

from swarmlet.model import cron
from tests.fakes.images import shell_image
from tests.integration.harness import World

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]


def service(**fields) -> dict:
    quick = {"stop_grace_period": "0s", "deploy": {"update_config": {"monitor": "1s"}}, "restart": "always"}
    return {"image": "IMAGE", "command": ["sleep", "999"], **quick, **fields}


def first_file() -> dict:
    migrated = {"migrate": {"condition": "service_completed_successfully"}}
    return {
        "name": "shop",
        "services": {
            "db": service(volumes=["data:/data"]),
            "migrate": {"image": "IMAGE", "command": ["true"]},
            "web": service(depends_on=migrated, volumes=["files:/data"]),
        },
        "volumes": {"data": {}, "files": {}, "queue": {}},
        "x-backup": {"schedule": "night", "folder": "backups"},
    }


def failing(new: dict) -> None:
    new["services"]["migrate"]["command"] = ["false"]
    new["services"]["web"]["environment"] = {"VERSION": "2"}


def a_failed_update_changes_the_schedule(_old: dict, new: dict) -> None:
    failing(new)
    new["x-backup"]["schedule"] = "week"


def the_schedule_changes_and_a_service_leaves_the_file(_old: dict, new: dict) -> None:
    del new["services"]["web"]
    new["x-backup"]["schedule"] = "week"


def a_failed_update_shares_a_new_volume_with_a_new_service(_old: dict, new: dict) -> None:
    failing(new)
    new["services"]["web"]["volumes"].append("queue:/queue")
    new["services"]["worker"] = service(volumes=["queue:/data"])


def only_a_service_that_left_the_file_still_uses_a_volume(old: dict, new: dict) -> None:
    old["services"]["worker"] = service(volumes=["files:/data"])
    del new["services"]["web"]["volumes"]


@pytest.mark.parametrize(
    "change",
    [
        a_failed_update_changes_the_schedule,
        the_schedule_changes_and_a_service_leaves_the_file,
        a_failed_update_shares_a_new_volume_with_a_new_service,
        only_a_service_that_left_the_file_still_uses_a_volume,
    ],
)
def test_an_app_starts_and_is_restored_after(world: World, change) -> None:
    (shelf := world.directory / "shelf").mkdir()
    world.start_coordinator()
    token = world.token("--allow", "device,docker,exec")
    world.device("pi", token=token, SWARM_FOLDERS=f"backups={shelf}", SWARM_ALLOW_EXEC="true")
    world.wait_state("pi", "ready")
    new = copy.deepcopy(old := first_file())
    change(old, new)
    file, before, after = (world.directory / name for name in ("compose.yaml", "before.tar", "after.tar"))

    def schedules() -> set[str]:
        return {item["spec"]["backup"]["schedule"] for item in world.view("ps")["items"]}

    with shell_image() as image:
        file.write_text(json.dumps(old).replace("IMAGE", image))
        world.stratoswarm_ok("deploy", str(file))
        world.stratoswarm_ok("backup", "shop", str(before))
        file.write_text(json.dumps(new).replace("IMAGE", image))
        has_failed = new["services"]["migrate"]["command"] == ["false"]
        assert world.stratoswarm("deploy", str(file)).returncode == has_failed
        assert schedules() == {cron.WORDS[new["x-backup"]["schedule"]]}
        user = "worker" if "worker" in old["services"] else "db"
        world.stratoswarm_ok("exec", user, "--", "touch", "/data/mine")
        world.stratoswarm_ok("backup", "shop", str(after))
        world.stratoswarm_ok("restore", str(before), "--replace", "--dry-run")
        for first, second in (
            (("stop", "--app", "shop"), ("start", "shop")),
            (("rm", "shop", "--volumes", "--yes"), ("restore", str(after))),
        ):
            world.stratoswarm_ok(*first)
            world.stratoswarm_ok(*second)
            assert "mine" in world.stratoswarm_ok("exec", user, "--", "ls", "/data")
            assert schedules() == {cron.WORDS[new["x-backup"]["schedule"]]}
        world.stratoswarm_ok("rm", "shop", "--volumes", "--yes")
