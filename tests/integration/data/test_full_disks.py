"""A full disk is one problem, and the apps on it can still be backed up; by real processes."""

from __future__ import annotations

import os
import tarfile
from base64 import b64encode
from pathlib import Path

import pytest

from tests.integration.asking import requested
from tests.integration.data.test_backups import says
from tests.integration.harness import World, eventually
from tests.integration.hostile import refused, seen_off, small_disk, take_room

pytestmark = [
    pytest.mark.timeout(240),
    pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root"),
]

APP = """
app: shop
workloads:
  db:
    command: [sh, -c, "echo precious > data/note; echo written; exec sleep 900"]
    volumes: ["data:data"]
    stop_grace: 1s
    update: {healthy_for: 0s}
"""


def deploy_shop(world: World, *node_options: str) -> None:
    world.start_coordinator()
    world.device("a", *node_options, token=world.token(), SWARM_DOCKER_HOST="off")
    world.wait_state("a", "ready")
    (file := world.directory / "shop.yaml").write_text(APP)
    world.stratoswarm_ok("deploy", str(file))
    says(world, "db", "written")


def list_problems(world: World) -> list[str]:
    return [f"{one['summary']}: {one['detail']}" for one in world.ask("/v1/problems")["items"]]


def read_backed_up_note(world: World) -> bytes:
    with tarfile.open(world.stratoswarm_ok("backup", "shop", str(world.directory)).strip()) as archive:
        (name,) = (name for name in archive.getnames() if name.endswith("/note"))
        return archive.extractfile(name).read()


def test_a_node_with_a_full_disk_is_one_problem_and_can_be_backed_up(tmp_path: Path) -> None:
    with small_disk(tmp_path / "a", "40m") as disk, seen_off(World(tmp_path)) as world:
        deploy_shop(world)
        take_room(disk)
        (problem,) = eventually(lambda: list_problems(world), "the problem")
        assert "the node's disk is full" in problem
        assert read_backed_up_note(world) == b"precious\n"


def test_the_full_disk_of_a_coordinator_and_its_node_is_one_problem_and_named_everywhere(
    tmp_path: Path,
) -> None:
    with small_disk(tmp_path / "cluster", "60m") as disk, seen_off(World(tmp_path)) as world:
        deploy_shop(world, "--data-dir", str(disk / "node"))
        assert list_problems(world) == []
        filler = take_room(disk)
        told = f"the coordinator's disk, which holds {disk}, is full"
        eventually(lambda: "disk-full" in world.stratoswarm_ok("nodes", "ls"), "the node noticing it")
        (problem,) = list_problems(world)
        assert told in problem
        status = world.stratoswarm("cluster", "status")
        assert "problems:   1;" in status.stdout
        assert told in status.stderr

        # SQLite has some room left in its log.
        value = {"value": b64encode(os.urandom(48_000)).decode()}
        assert any(
            requested(disk, "PUT", f"/v1/secrets/s{number}", value)[0] != "taken" for number in range(200)
        )
        refused(world.stratoswarm("nodes", "label", "a", "room=lab"), "SWL-302", 1)
        assert read_backed_up_note(world) == b"precious\n"
        stalled = world.stratoswarm("stop", "--app", "shop")
        assert "the coordinator's disk is full" in stalled.stderr

        filler.unlink()
        eventually(lambda: world.workload("db")["state"] == "stopped", "the stop being recorded", 60)
        eventually(lambda: not list_problems(world), "the problem ending", 60)
