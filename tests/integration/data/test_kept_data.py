"""Neither a full disk nor another workload with the same name takes an app's data away."""

from __future__ import annotations

import json
import time
from pathlib import Path

import pytest

from swarmlet.coordinator.transfers.schedule import LOOK_S
from tests.integration.asking import requested
from tests.integration.data.test_moves import nodes
from tests.integration.harness import World, eventually
from tests.integration.hostile import fill, small_disk

pytestmark = pytest.mark.timeout(300)


def deploy_shop(world: World, **more: object) -> Path:
    """Deploy the app ``shop`` with the service ``db``; return the folder of its volume."""
    db = {"command": ["sleep", "999"], "volumes": ["orders:data"], "update": {"healthy_for": "0s"}}
    (file := world.directory / "shop.yaml").write_text(
        json.dumps({"app": "shop", "workloads": {"db": db}} | more)
    )
    world.stratoswarm_ok("deploy", str(file))
    eventually(lambda: world.ask("/v1/volumes")["items"], "the volume being reported")
    return next(world.directory.glob("a/volumes/*/db.0.orders/data"))


@pytest.mark.netns
def test_a_scheduled_backup_is_made_once_while_the_coordinators_disk_is_full(world: World) -> None:
    (folder := world.directory / "shelf").mkdir()
    with small_disk(world.cluster_dir, "64m") as disk:
        world.start_coordinator()
        world.device("a", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
        world.wait_state("a", "ready")
        due = time.gmtime(due_s := (time.time() + 90) // 60 * 60)
        deploy_shop(
            world, backup={"schedule": f"{due.tm_min} {due.tm_hour} * * *", "folder": "backups", "keep": 3}
        )
        for _ in range(3):
            world.stratoswarm_ok("backup", "shop", "--folder", "backups")
            time.sleep(1)  # a backup is named after its second
        earlier = sorted(folder.glob("*.tar"))
        fill(disk)
        for number in range(1000):  # the database has some room left in its log
            if requested(disk, "PATCH", "/v1/nodes/a/labels", {"labels": {"n": str(number)}})[0] == "SWL-302":
                break
        eventually(lambda: not earlier[0].exists(), "the scheduled backup", due_s - time.time() + 60)
        time.sleep(2.2 * LOOK_S)  # for two more looks at the schedule
        assert sorted(folder.glob("*.tar"))[:-1] == earlier[1:]
        world.end()


@pytest.mark.core
def test_no_workload_takes_the_name_and_the_volumes_of_a_stopped_service(world: World) -> None:
    world.start_coordinator()
    nodes(world, "a")
    (orders := deploy_shop(world) / "orders").write_text("real")
    world.stratoswarm_ok("stop", "--app", "shop")
    (alone := world.directory / "alone.yaml").write_text("workloads: {db: {command: [sleep, '999']}}")
    for words in (
        ("run", "--name", "db", "-d", "--", "sleep", "999"),
        ("run", "--name", "db", "-d", "--volume", "scratch:scratch", "--", "sleep", "999"),
        ("deploy", str(alone)),
    ):
        refused = world.stratoswarm(*words).stderr
        assert ("SWL-505" in refused, "shop/db is stopped" in refused) == (True, True), refused
    world.stratoswarm_ok("start", "shop")
    assert [(one["app"], one["name"]) for one in world.ask("/v1/volumes")["items"]] == [("shop", "orders")]
    assert (world.workload("db")["spec"]["app"], orders.read_text()) == ("shop", "real")

    world.stratoswarm_ok("rm", "shop", "--volumes", "--yes")
    world.stratoswarm_ok("run", "--name", "db", "-d", "--", "sleep", "999")


def test_a_new_app_does_not_take_the_volume_of_a_stopped_workload(world: World) -> None:
    world.start_coordinator()
    nodes(world, "a")
    world.stratoswarm_ok(
        "run", "--name", "db", "--mode", "service", "-v", "orders:data", "--", "sleep", "999"
    )
    (folder,) = eventually(lambda: [*world.directory.glob("a/volumes/*/db.0.orders/data")], "the volume")
    (folder / "orders").write_text("real")
    world.stratoswarm_ok("stop", "db")
    deploy_shop(world)
    eventually(lambda: len(world.ask("/v1/volumes")["items"]) == 2, "the app's own volume")
    world.stratoswarm_ok("rm", "shop", "--volumes", "--yes")
    world.stratoswarm_ok("start", "db")
    assert (folder / "orders").read_text() == "real"
