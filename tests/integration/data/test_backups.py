"""Backups of an application, and restores: under another name, over its data, into a new cluster."""

from __future__ import annotations

import contextlib
import gzip
import os
import re
import shutil
import subprocess
import tarfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from tests.fakes.images import remove_image, shell_tar
from tests.fakes.ports import free_port
from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off

pytestmark = pytest.mark.timeout(240)

#: Writes the same number into two files, again and again; says at each start what it finds.
COUNTER = """
app: shop
workloads:
  db:
    command:
      - sh
      - -c
      - |
        echo "found $(cat data/note 2>/dev/null) $WORD $(cat greeting)"; echo "$SWARM_NODE_NAME" > data/note
        echo $WORD >> data/words
        n=0; while :; do n=$((n+1)); echo $n >> data/a; echo $n >> data/z; sleep 0.01; done
    env: {WORD: sesame}
    files: {greeting: {content: hello}}
    volumes: ["data:data"]
    ports: [{publish: PORT}]
    stop_grace: 1s
    update: {healthy_for: 0s}
    backup: {command: "echo dumped > data/dump && head -c 900000 /dev/urandom > data/m"}
"""


def counter(world: World, window: str = "") -> Path:
    file = world.directory / "shop.yaml"
    text = COUNTER.replace("healthy_for: 0s", f"healthy_for: 0s, {window}") if window else COUNTER
    file.write_text(text.replace("PORT", str(free_port())))
    world.stratoswarm_ok("deploy", str(file))
    return file


def says(world: World, name: str, text: str) -> None:
    eventually(lambda: text in world.stratoswarm("logs", name).stdout, f"{name} saying {text!r}")


def cluster(world: World, node: str, *allow: str, **env: str) -> None:
    world.start_coordinator()
    world.device(node, token=world.token(*allow), **env)
    world.wait_state(node, "ready")


@pytest.mark.core
def test_a_backup_is_of_one_moment_and_comes_back_anywhere(world: World, tmp_path: Path) -> None:
    cluster(world, "a")
    closed = f"window: '{time.strftime('%a', time.gmtime(time.time() + 3 * 86400))} 02:00-03:00'"
    file = counter(world, closed)
    path = world.stratoswarm_ok("volume", "backup", "shop", str(tmp_path)).strip()
    with tarfile.open(path) as archive:
        first, last, dump = (
            archive.extractfile(f"shop/volumes/db/0/data/{name}").read() for name in ("a", "z", "dump")
        )
    assert first.count(b"\n") - last.count(b"\n") in {0, 1}
    assert dump == b"dumped\n"
    (listed,) = world.ask("/v1/volumes")["items"]
    assert listed["backed_up_ms"]
    assert world.workload("db")["assignments"][0]["restarts"] == 0
    assert "already exists" in world.stratoswarm("volume", "backup", "shop", path).stderr

    assert (
        "has the extension of a compressed file"
        in world.stratoswarm("volume", "backup", "shop", f"{path}.gz").stderr
    )
    Path(f"{path}.gz").write_bytes(gzip.compress(Path(path).read_bytes(), 1))
    assert "gunzip" in world.stratoswarm("volume", "restore", f"{path}.gz").stderr

    refused = world.stratoswarm("volume", "restore", path)
    assert (refused.returncode, "would destroy existing data: db/data on a" in refused.stderr) == (
        2,
        True,
    )
    assert "publishes no ports" in world.stratoswarm("volume", "restore", path, "--as", "copy").stderr
    says(world, "copy/db", "found a sesame hello")

    # A later version never sees the restored data, though the window for updates is closed.
    file.write_text(file.read_text().replace("sesame", "later").replace(f", {closed}", ""))
    world.stratoswarm_ok("deploy", str(file))
    world.stratoswarm_ok("volume", "restore", path, "--replace")
    (words,) = (tmp_path / "a").glob("volumes/*/db.0.data/data/words")
    assert eventually(lambda: words.read_text().split()[1:], "the restored version beginning") == ["sesame"]

    (tmp_path / "new").mkdir()
    world.end()
    with seen_off(World(tmp_path / "new")) as new:
        cluster(new, "b")
        Path(f"{path}.cut").write_bytes(Path(path).read_bytes()[:-3000])
        assert "SWL-573" in new.stratoswarm("volume", "restore", f"{path}.cut").stderr
        assert not new.ask("/v1/workloads")["items"]
        new.stratoswarm_ok("volume", "restore", path)
        says(new, "db", "found a sesame hello")


@pytest.mark.core
def test_backups_of_all_formats_are_restored(world: World, tmp_path: Path) -> None:
    cluster(world, "b")
    for number in (1, 2):
        sample = Path(__file__).parents[2] / f"released/volume-backup-{number}.tar"
        world.stratoswarm_ok("volume", "restore", str(sample), "--as", f"format-{number}")
        says(world, f"format-{number}/db", "found a sesame hello")
    (file,) = tmp_path.glob("b/volumes/*/*/data/index")
    assert (file.stat().st_size, file.stat().st_blocks, os.getxattr(file, "user.kind")) == (
        2**30,
        0,
        b"index",
    )


def test_backups_go_to_a_lent_folder_and_a_failed_one_deletes_none(world: World, tmp_path: Path) -> None:
    folder = tmp_path / "shelf"
    folder.mkdir()
    for day in (1, 2):
        (folder / f"shop-2020010{day}T000000Z.tar").touch()
    cluster(world, "a")
    file = counter(world)
    world.device("nas", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
    world.wait_state("nas", "ready")
    backup = ("volume", "backup", "shop", "--folder", "backups", "--keep", "2")
    assert "deleted" not in world.stratoswarm_ok(*backup), "damaged files do not count as backups"
    time.sleep(1)  # a backup is named after its second
    assert "deleted shop-20200101T000000Z.tar" in world.stratoswarm_ok(*backup)
    kept = sorted(folder.iterdir())
    assert len(kept) == 2
    assert "--folder NAME" in world.stratoswarm("volume", "restore", kept[1].name).stderr
    (folder / "diary").touch()
    refused = world.stratoswarm("volume", "restore", "diary", "--folder", "backups").stderr
    assert "has no backup named diary" in refused
    assert f"specify one of {kept[1].name}" in refused
    (folder / "diary").unlink()
    restored = world.stratoswarm("volume", "restore", "shop", "--folder", "backups", "--replace")
    assert (restored.returncode, f"{kept[1].name} is intact" in restored.stderr) == (0, True)
    assert "0 of 1 run" not in restored.stderr.splitlines()[-1]
    says(world, "db", "found a sesame hello")

    failing = "echo no login for $WORD; echo see above; f() { echo $2; }; f --password tiger-lily; exit 3;"
    file.write_text(file.read_text().replace("echo dumped > data/dump &&", failing))
    world.stratoswarm_ok("deploy", str(file))
    failed = world.stratoswarm(*backup)
    assert "SWL-575" in failed.stderr
    assert "no login for (sealed) | see above | (sealed)" in failed.stderr
    assert "x-backup: command" in failed.stderr
    assert sorted(folder.glob("*.tar")) == kept

    file.write_text(file.read_text().replace("backup: {", "backup: {schedule: night, folder: nope, "))
    assert "no node shares a host folder named nope" in world.stratoswarm("deploy", str(file)).stderr
    assert "at 0 4 * * * (UTC) to the host folder nope, keeping the last 7" in world.stratoswarm_ok(
        "inspect", "db"
    )
    file.write_text(file.read_text().replace("nope", "backups"))
    assert "shares" not in world.stratoswarm("deploy", str(file), "--dry-run").stderr


TWO = """
app: shop
workloads:
  db:
    command:
      - sh
      - -c
      - echo $WORD >> x/log; echo $WORD >> y/log; echo $(cat x/log) / $(cat y/log); exec sleep 600
    env: {WORD: old}
    volumes: ["x:x", "y:y"]
    stop_grace: 1s
    update: {healthy_for: 0s}
"""


def advised(world: World, *words: str) -> list[str]:
    """Return the words of the restore that the refusal of a command names."""
    refusal = world.stratoswarm(*words).stderr
    found = re.search(r"stratoswarm (volume restore .*?)(  |;|$)", refusal, re.MULTILINE)
    assert found, refusal
    return re.sub(r" --data-dir \S+", "", found[1]).split()


def test_a_refused_restore_names_the_command_for_a_lost_volume_and_for_a_node_set_up_anew(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    device = world.device("a", token=world.token())
    world.wait_state("a", "ready")
    file, path = tmp_path / "shop.yaml", str(tmp_path / "shop.tar")
    file.write_text(TWO)
    world.stratoswarm_ok("deploy", str(file))
    says(world, "db", "old / old")
    world.stratoswarm_ok("volume", "backup", "shop", path)
    file.write_text(TWO.replace("old", "new"))
    world.stratoswarm_ok("deploy", str(file))
    says(world, "db", "old new / old new")
    device.stop()
    shutil.rmtree(next((tmp_path / "a").glob("volumes/*/db.0.y/data")))
    device = world.device("a")
    eventually(lambda: "db/y is not on a" in world.workload("db")["reason"], "the loss")
    assert "specify one of db/x" in world.stratoswarm("volume", "restore", path, "--only", "z").stderr
    command = advised(world, "volume", "restore", path)
    assert command[3:] == ["--only", "db/y"]
    world.stratoswarm_ok(*command)
    says(world, "db", "new / old new\n")
    assert "old new new / old new\n" in world.stratoswarm_ok("logs", "db")

    device.stop()
    shutil.rmtree(tmp_path / "a")
    device = world.device("a", token=world.token())
    world.wait_state("a-2", "ready")
    world.wait_state("a", "down")
    assert "stratoswarm nodes recover" in world.stratoswarm("nodes", "rm", "a").stderr
    assert "restore FILE --to NODE --replace" in world.stratoswarm("nodes", "recover", "a").stdout
    parting = world.stratoswarm("volume", "restore", path, "--only", "y", "--to", "a-2", "--replace")
    assert "db/x would stay on a" in parting.stderr
    command = advised(world, "volume", "restore", path)
    assert command[3:] == ["--to", "a-2", "--replace"]
    world.stratoswarm_ok(*command)
    says(world, "db", "old old / old old")
    world.stratoswarm_ok("nodes", "rm", "a")
    device.stop()
    assert " 0 kB" not in world.stratoswarm_ok("volume", "ls"), "it was only not measured yet"


# ---- containers

OWNERS = """
name: {app}
services:
  db:
    image: {image}
    command:
      - sh
      - -c
      - |
        cd /data; stat -c '%n %u:%g %a %h' . * ../declared/*; echo listed
        [ -e own ] || {{ mkdir own; touch own/file ../declared/too; ln own/file twin; ln -s own link
        chown -R 70:33 own .; chown 999 twin; chmod 750 . own; chmod 600 twin; echo made; }}; exec sleep 600
    volumes: ["data:/data"]
    stop_grace_period: 1s
volumes: {{data: }}
"""
FOUND = [
    ". 70:33 750 3",
    "link 70:33 777 1",
    "own 70:33 750 2",
    "twin 999:33 600 2",
    "../declared/too 0:0 644 1",
]


@pytest.fixture(params=["docker", "docker by its archives", "rootless podman"])
def engine(request: pytest.FixtureRequest) -> Iterator[tuple[str, str]]:
    """The socket of an engine, and an image. The agent cannot see the files of an engine in a cell."""
    image = f"swarmlet-test-backup-{uuid.uuid4().hex[:12]}"

    def load(client: docker.APIClient) -> None:
        changes = ["ENV PATH=/bin", "VOLUME /declared"]
        client.import_image_from_data(shell_tar(), repository=image, tag="latest", changes=changes)

    if request.param == "docker":
        with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
            load(client)
            yield "auto", image
            remove_image(client, image)
        return
    is_podman = request.param == "rootless podman"
    own.lacking(*(("podman", "catatonit", "newuidmap", "slirp4netns") if is_podman else ("dockerd",)))
    with own.cell() as cell:
        if not is_podman:
            (cell.place / "data").mkdir()
            cell.start(f"mount -t tmpfs none {cell.place}/data && touch {cell.place}/mounted")
            eventually((cell.place / "mounted").exists, "the engine's own disk")
        socket = own.podman(cell, rootless=True) if is_podman else own.dockerd(cell)
        with contextlib.closing(own.answering(socket, cell.place / "log")) as client:
            load(client)
        yield f"unix://{socket}", image


@pytest.mark.docker
def test_owners_and_rights_in_the_volumes_of_containers_come_back(
    world: World, tmp_path: Path, engine: tuple[str, str]
) -> None:
    socket, image = engine
    cluster(world, "a", "--allow", "docker", SWARM_DOCKER_HOST=socket)
    network = "" if socket == "auto" else "    network_mode: none\n"
    text = OWNERS.format(app="shop", image=image).replace("    stop_grace", f"{network}    stop_grace")
    (tmp_path / "compose.yaml").write_text(text)
    world.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"), "--detach")
    says(world, "db", "made")
    backup = ("volume", "backup", "shop", str(tmp_path / "shop.tar"))
    done = world.stratoswarm(*backup)
    if "cannot pause" in done.stderr:  # a rootless engine with the first version of control groups
        assert "podman" in socket
        world.stratoswarm_ok("stop", "--app", "shop")
        done = world.stratoswarm(*backup)
    assert done.returncode == 0, done.stderr
    listing = subprocess.run(["tar", "-tvf", backup[-1], "--numeric-owner"], capture_output=True, check=True)
    assert b"-rw------- 999/33" in listing.stdout
    world.stratoswarm_ok("volume", "restore", backup[-1], "--as", "copy", "--detach")
    says(world, "copy/db", "listed")
    assert world.stratoswarm_ok("logs", "copy/db").splitlines()[:-1] == FOUND
    for app in ("shop", "copy"):
        world.stratoswarm("stop", "--app", app)
    for volume in world.ask("/v1/volumes")["items"]:
        world.stratoswarm_ok("volume", "rm", f"{volume['workload']}/{volume['name']}", "--yes")
    assert not os.listdir(tmp_path / "a/volumes/transfers")  # noqa: PTH208


def test_a_restore_to_one_node_leaves_the_other_volumes_of_a_daemon_alone(
    world: World, tmp_path: Path
) -> None:
    cluster(world, "a")
    world.device("b", token=world.token())
    world.wait_state("b", "ready")
    world.stratoswarm_ok("run", "--name", "meter", "--global", "-v", "data:data", "--", "sleep", "999")
    eventually(lambda: world.workload("meter")["running"] == 2, "both replicas")
    files = [folder / "newer" for folder in sorted(world.directory.glob("[ab]/volumes/*/meter.*/data"))]
    backup = world.stratoswarm_ok("backup", "meter", str(tmp_path)).strip()
    for words, kept in (
        (("--only", "meter/data", "--to", "a"), [False, True]),
        (("--to", "b"), [True, False]),
        (("--only", "meter/on-a/data", "--to", "b"), [True, True]),
        ((), [False, False]),
    ):
        for file in files:
            file.touch()
        done = world.stratoswarm("restore", backup, "--replace", *words)
        assert ([file.exists() for file in files], done.returncode) == (kept, 2 * all(kept)), done.stderr
