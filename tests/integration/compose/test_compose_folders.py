"""Folders and files of Compose files on a node with a real engine: each service finds what it mounts."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers import identity
from tests.fakes.images import built_image, no_containers_left
from tests.integration.harness import World, eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


@pytest.fixture
def image(tmp_path: Path) -> Iterator[str]:
    with built_image(tmp_path) as name:
        yield name


@pytest.fixture
def home(home: Home) -> Iterator[Home]:
    """The cluster of ``up``, of whose node the engine keeps nothing."""
    home.up()
    uid = home.wait_state(home.own_node, "ready")["node_uid"]
    label = f"{identity.LABEL_NODE}={uid}"
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        with no_containers_left(label):
            yield home
        for volume in client.volumes(filters={"label": label})["Volumes"] or ():
            client.remove_volume(volume["Name"], force=True)


def says(world: World, name: str, text: str) -> None:
    eventually(lambda: text in world.stratoswarm("logs", name).stdout, f"{name} saying {text!r}")


def test_a_folder_that_is_not_there_keeps_what_is_written_and_a_changed_file_is_an_update(
    home: Home, tmp_path: Path, image: str
) -> None:
    (tmp_path / "menu.txt").write_text("soup")
    (tmp_path / "compose.yaml").write_text(f"""
services:
  kitchen:
    image: {image}
    init: true
    command: [read, /etc/menu.txt, read, /notes/new, write, /notes/new, sleep, forever]
    volumes: ["./menu.txt:/etc/menu.txt:ro", "./notes:/notes"]
""")
    deploy = ("deploy", str(tmp_path / "compose.yaml"), "--detach")
    (hint,) = home.stratoswarm(*deploy).stderr.splitlines()
    assert "no scheduled backup" in hint
    says(home, "kitchen", "read soup\nread: No such file or directory\nwrite: done\n")
    (volume,) = json.loads(home.stratoswarm_ok("volume", "ls", "-o", "json"))["items"]
    assert "notes" in home.stratoswarm_ok("volume", "ls", "--app", volume["app"])
    assert "notes" not in home.stratoswarm_ok("volume", "ls", "--app", "other")
    (tmp_path / "menu.txt").write_text("cake")
    assert "files" in home.stratoswarm_ok(*deploy)
    says(home, "kitchen", "read cake\nread x\nwrite: done\n")
    home.stratoswarm_ok("stop", "kitchen")


def test_services_share_a_volume_that_begins_with_the_folder_beside_the_file(
    home: Home, tmp_path: Path, image: str
) -> None:
    (tmp_path / "soups" / "deep").mkdir(parents=True)
    (tmp_path / "soups" / "deep" / "monday").write_text("leek")
    (tmp_path / "compose.yaml").write_text(f"""
services:
  cook:
    image: {image}
    init: true
    user: "1000:1000"
    command: [read, /soups/deep/monday, write, /soups/deep/monday, write, /soups/new, sleep, forever]
    volumes: ["./soups:/soups"]
  guest:
    image: {image}
    init: true
    user: "2000:2000"
    command: [read, /menu/new, write, /menu/new, sleep, forever]
    volumes: ["./soups:/menu:ro"]
""")
    deploy = ("deploy", str(tmp_path / "compose.yaml"), "--detach")
    (hint,) = home.stratoswarm(*deploy).stderr.splitlines()
    assert "no scheduled backup" in hint
    says(home, "cook", "read leek\nwrite: done\nwrite: done\n")
    says(home, "guest", "write: Read-only file system\n")
    home.stratoswarm_ok("restart", "guest")  # it may have looked before the cook wrote
    says(home, "guest", "read x\nwrite: Read-only file system\n")
    (listed,) = home.ask("/v1/volumes")["items"]
    assert (listed["workload"], listed["name"]) == ("cook", "soups")

    assert home.stratoswarm_ok(*deploy).count("unchanged") == 2
    home.stratoswarm_ok("restart", "cook")
    says(home, "cook", "read x\n")
    home.stratoswarm_ok("stop", "cook")
    assert "SWL-592" in home.stratoswarm("volume", "rm", "soups", "--yes").stderr
    home.stratoswarm_ok("stop", "guest")


def test_a_folder_of_a_device_is_found_on_the_device_that_lends_it(
    home: Home, tmp_path: Path, image: str
) -> None:
    films = tmp_path / "films"
    films.mkdir()
    (films / "list").write_text("Metropolis")
    (tmp_path / "cinema").mkdir()
    (tmp_path / "cinema/compose.yaml").write_text(f"""
services:
  player:
    image: {image}
    init: true
    command: [read, /films/list, write, /films/new, sleep, forever]
    volumes: ["{films}:/films:ro"]
""")
    deploy = ("deploy", str(tmp_path / "cinema"))
    for more in ("--detach", "--dry-run"):
        refused = home.stratoswarm(*deploy, more)
        assert refused.returncode == 2
        assert f"Run  swarmlet share {films}:ro  on the node that has the folder" in refused.stderr
    assert not home.ask("/v1/workloads")["items"]

    home.device("pi-2", token=home.token("--allow", "docker"), SWARM_FOLDERS=f"films={films}:ro")
    home.wait_state("pi-2", "ready")
    assert "1 on pi-2" in home.stratoswarm_ok(*deploy, "--dry-run")
    home.stratoswarm_ok(*deploy, "--detach")
    says(home, "player", "read Metropolis\nwrite: Read-only file system\n")
    assert f"films ({films})" in home.stratoswarm_ok("nodes", "inspect", "pi-2")
    home.stratoswarm_ok("stop", "player")
