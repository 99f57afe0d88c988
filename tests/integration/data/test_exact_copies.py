"""A copy is the same as its original, after a backup, a restore, a move and an adoption."""

from __future__ import annotations

import contextlib
import json
import os
import stat
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import docker
import pytest
from hypothesis import given, settings

from tests.fakes.images import shell_image
from tests.integration import own_engines as own
from tests.integration.containers.test_pulls import QUICK, compose, runs, version
from tests.integration.data.test_moves import nodes, places
from tests.integration.harness import World, eventually
from tests.integration.registries import Registry
from tests.trees import Node, create_tree, described, trees

pytestmark = pytest.mark.timeout(300)

SLEEPER = """
workloads:
  db: {command: [sleep, "600"], volumes: ["data:data"], stop_grace: 0s, update: {healthy_for: 0s}}
"""


@pytest.fixture(scope="module")
def forest() -> list[list[Node]]:
    """Random trees, which one volume holds side by side: so one cluster copies them all."""
    found = []

    @settings(max_examples=30, deadline=None, database=None)
    @given(trees())
    def collect(tree: list[Node]) -> None:
        found.append(tree)

    collect()
    return found


def plant(forest: list[list[Node]], top: Path, **ids: object) -> None:
    for number, tree in enumerate(forest):
        create_tree(tree, top / str(number), **ids)
    os.setxattr(top, "user.top", b"too")


def unpacked(backup: str, tree: str) -> Path:
    """Return a volume of a backup as GNU tar unpacks it."""
    place = Path(f"{backup}.d")
    place.mkdir()
    subprocess.run(["tar", "--xattrs", "--xattrs-include=*", "-xpf", backup, "-C", place], check=True)
    return place / tree


def without_sockets(files: dict[bytes, dict], original: dict[bytes, dict]) -> dict[bytes, dict]:
    """Return files but those that tar cannot make."""
    return {path: one for path, one in files.items() if not stat.S_ISSOCK(int(original[path]["mode"], 8))}


def test_the_volume_of_a_process_stays_the_same(world: World, tmp_path: Path, forest) -> None:
    def volume(node: str, name: str) -> Path:
        return next(tmp_path.glob(f"{node}/volumes/*/{name}.0.data/data"))

    world.start_coordinator()
    nodes(world, "a")
    (tmp_path / "db.yaml").write_text(SLEEPER)
    world.stratoswarm_ok("deploy", str(tmp_path / "db.yaml"))
    status = volume("a", "db").stat()
    plant(forest, volume("a", "db"), owner=(status.st_uid, status.st_gid))
    original = described(volume("a", "db"), owners=False)

    backup = world.stratoswarm_ok("volume", "backup", "db", str(tmp_path)).strip()
    in_backup = described(unpacked(backup, "db/volumes/db/0/data"), owners=False)
    assert without_sockets(in_backup, original) == without_sockets(original, original)
    world.stratoswarm_ok("volume", "restore", backup, "--as", "look")
    assert described(volume("a", "look"), owners=False) == original

    nodes(world, "b")
    if os.geteuid() == 0:
        os.mknod(volume("a", "db") / "null", stat.S_IFCHR | 0o600, os.makedev(1, 3))
        refused = world.stratoswarm("migrate", "db", "--to", "b")
        assert (refused.returncode, "would lose the device file of 'null' in db/data" in refused.stderr) == (
            1,
            True,
        )
        assert places(world) == [("data", "a")] * 2
        (volume("a", "db") / "null").unlink()
        original = described(volume("a", "db"), owners=False)
    world.stratoswarm_ok("migrate", "db", "--to", "b")
    assert described(volume("b", "db"), owners=False) == original
    assert len({one["owner"] for one in described(volume("b", "db")).values()}) == 1


class Ground(NamedTuple):
    """An engine with an image that has a shell; ``first_id`` precedes the machine's ids for it."""

    socket: str
    client: docker.APIClient
    image: str
    first_id: int = 0


@pytest.fixture(params=[pytest.param("docker", marks=pytest.mark.docker), "rootless podman"])
def ground(request: pytest.FixtureRequest) -> Iterator[Ground]:
    own.lacking()
    if request.param == "docker":
        with contextlib.closing(docker.APIClient(version="auto")) as client, shell_image() as image:
            yield Ground("unix:///var/run/docker.sock", client, image)
        return
    own.lacking("podman", "catatonit", "newuidmap")
    with own.cell() as cell:
        socket = own.podman(cell, rootless=True)
        with contextlib.closing(own.answering(socket, cell.place / "log")) as client:
            yield Ground(f"unix://{socket}", client, own.with_shell(cell, socket), 199_999)


def test_the_volume_of_a_container_stays_the_same(
    world: World, tmp_path: Path, forest, ground: Ground
) -> None:
    client, app = ground.client, f"shop{uuid.uuid4().hex[:8]}"

    def volume() -> dict[bytes, dict]:
        (found,) = client.volumes(filters={"label": f"stratoswarm.volume={app}.0.data"})["Volumes"] or [None]
        return described(Path(found["Mountpoint"]))

    world.start_coordinator()
    for name in "ab":
        world.device(name, token=world.token("--allow", "docker"), SWARM_DOCKER_HOST=ground.socket)
        world.wait_state(name, "ready")
    world.stratoswarm_ok("nodes", "cordon", "b")
    service = {
        "image": ground.image,
        "command": ["sleep", "600"],
        "network_mode": "none",
        "volumes": ["data:/d"],
    }
    project = {"name": app, "services": {app: service | QUICK}, "volumes": {"data": None}}
    (tmp_path / "compose.yaml").write_text(json.dumps(project))
    labels = {"com.docker.compose.project": app, "com.docker.compose.service": app}
    config = client.create_host_config(binds=[f"{app}_data:/d"], network_mode="none")
    container = client.create_container(ground.image, ["true"], labels=labels, host_config=config)
    try:
        top = Path(client.inspect_volume(f"{app}_data")["Mountpoint"])
        plant(forest, top, first_id=ground.first_id)
        original, images = described(top), ground.first_id and set(client.images(quiet=True))
        adopted = world.stratoswarm(
            "deploy", str(tmp_path / "compose.yaml"), "--adopt", DOCKER_HOST=ground.socket
        )
        assert adopted.returncode == 0, adopted.stderr
        assert volume() == original

        world.stratoswarm_ok("nodes", "uncordon", "b")
        world.stratoswarm_ok("migrate", app, "--to", "b")
        assert (places(world), volume()) == ([("data", "b")], original)

        world.stratoswarm_ok("stop", "--app", app)
        backup = world.stratoswarm_ok("volume", "backup", app, str(tmp_path)).strip()
        restored = world.stratoswarm("volume", "restore", backup, "--replace")
        assert (restored.returncode, "warning" in restored.stderr, volume()) == (0, False, original)
        if ground.first_id:  # no other test uses this engine
            assert set(client.images(quiet=True)) == images
    finally:
        world.stratoswarm("stop", "--app", app)
        world.stratoswarm("volume", "rm", f"{app}/data", "--yes")
        client.remove_container(container, force=True)
        client.remove_volume(f"{app}_data")


@pytest.mark.docker
def test_a_move_keeps_the_image_that_ran(
    world: World, tmp_path: Path, engine: docker.APIClient, hub: Registry
) -> None:
    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    name = version(hub, "sixteen")
    file = compose(tmp_path, {"volumes": {"data": None}}, web={"image": name, "volumes": ["data:/d"]})
    world.stratoswarm_ok("deploy", file)
    try:
        nodes(world, "b", allow=("--allow", "docker"))
        version(hub, "seventeen")
        engine.pull(name)
        moved = world.stratoswarm("migrate", "shop", "--to", "b")
        assert (moved.returncode, "keeps its current image" in moved.stderr) == (0, True), moved.stderr
        runs(world, "sixteen")
        assert "unchanged" in world.stratoswarm_ok("deploy", file)
        world.stratoswarm_ok("deploy", file, "--pull")
        runs(world, "seventeen")
    finally:
        world.stratoswarm("stop", "--app", "shop")
        world.stratoswarm("volume", "rm", "web/data", "--yes")


@pytest.mark.docker
def test_a_copy_changes_nothing_of_its_original(
    world: World, tmp_path: Path, engine: docker.APIClient
) -> None:
    app, tag = f"shop{uuid.uuid4().hex[:8]}", f"app{uuid.uuid4().hex[:8]}:1"

    def push(word: str) -> None:
        with shell_image(f"ENV VERSION={word}") as image:
            engine.tag(image, *tag.split(":"))
            world.stratoswarm_ok("image", "push", tag)
            engine.remove_image(tag)
        world.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"))

    def images() -> dict[str, str]:
        return {image["name"]: image["digest"] for image in world.ask("/v1/images")["items"]}

    (tmp_path / "films").mkdir(mode=0o777)
    (tmp_path / "films").chmod(0o777)
    world.start_coordinator()
    world.device(
        "a", token=world.token("--allow", "docker,device"), SWARM_FOLDERS=f"films={tmp_path / 'films'}"
    )
    world.wait_state("a", "ready")
    writes = ["sh", "-c", "echo $$VERSION > /films/last && echo wrote $$VERSION; exec sleep 600"]
    web = {"image": tag, "command": writes, "volumes": ["data:/d", f"{tmp_path / 'films'}:/films"]}
    task = {"image": tag, "command": ["true"], "restart": "no", "volumes": ["data:/d"], "depends_on": ["web"]}
    project = {"name": app, "services": {"web": web | QUICK, "init": task}, "volumes": {"data": None}}
    (tmp_path / "compose.yaml").write_text(json.dumps(project))
    try:
        push("old")
        world.stratoswarm_ok("stop", "--app", app)
        assert "is stopped" in world.stratoswarm("migrate", app, "--to", "a").stderr
        backup = world.stratoswarm_ok("volume", "backup", app, str(tmp_path)).strip()
        push("new")
        before = images()
        world.stratoswarm_ok("volume", "restore", backup, "--as", "look")
        eventually(lambda: "wrote old" in world.stratoswarm("logs", "look/web").stdout, "the copy writing")
        assert (images().keys() - before.keys(), images()[tag]) == ({f"{tag}-look"}, before[tag])
        assert (tmp_path / "films/last").read_text() == "new\n"
        (tmp_path / "other.yaml").write_text(f"app: other\n{SLEEPER}")
        world.stratoswarm_ok("deploy", str(tmp_path / "other.yaml"))
        assert (
            "other is already running"
            in world.stratoswarm("volume", "restore", backup, "--as", "other").stderr
        )
        plain = world.stratoswarm("volume", "restore", backup, "--replace", "--dry-run")
        assert f"{tag} will point to the image from the backup" in plain.stderr
    finally:
        for name in (app, "look", "other"):
            world.stratoswarm("stop", "--app", name)
        for volume in world.ask("/v1/volumes")["items"]:
            world.stratoswarm("volume", "rm", f"{volume['workload']}/{volume['name']}", "--yes")


@pytest.mark.docker
def test_an_image_of_no_registry_is_not_exchanged_in_silence(
    world: World, tmp_path: Path, engine: docker.APIClient
) -> None:
    name, tag = f"web{uuid.uuid4().hex[:8]}", f"mine{uuid.uuid4().hex[:8]}:1"
    web = {"image": tag, "command": ["sleep", "600"], "volumes": ["data:/d"], "pull_policy": "never"}
    file = compose(tmp_path, {"volumes": {"data": None}}, **{name: web})
    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image("ENV VERSION=one") as one, shell_image("ENV VERSION=two") as two:
        try:
            engine.tag(one, *tag.split(":"))
            world.stratoswarm_ok("deploy", file)
            engine.tag(two, *tag.split(":"))
            nodes(world, "b", allow=("--allow", "docker"))
            assert "b cannot get the exact image" in world.stratoswarm("migrate", "shop", "--to", "b").stderr
            backup = world.stratoswarm_ok("volume", "backup", "shop", str(tmp_path)).strip()
            refused = world.stratoswarm("volume", "restore", backup, "--replace")
            assert refused.returncode != 0
            assert "would run a different image" in refused.stderr
            world.stratoswarm_ok("volume", "restore", backup, "--replace", "--partial")
        finally:
            world.stratoswarm("stop", "--app", "shop")
            world.stratoswarm("volume", "rm", f"{name}/data", "--yes")
            engine.remove_image(tag)
