"""PostgreSQL and a web app under steady writes, through updates and moves: ``make proof ONLY=life``."""

from __future__ import annotations

import contextlib
import http.client
import os
import shutil
import tarfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from itertools import count, pairwise
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_NODE
from tests.fakes.images import remove_containers
from tests.fakes.ports import free_port
from tests.integration.compose.test_real_programs import READY_S, RECIPE, images  # noqa: F401 - a fixture
from tests.integration.harness import Running, World, eventually
from tests.integration.hostile import seen_off

pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(3600),
    pytest.mark.proof("life"),
]

#: The updates that fail, by their numbers: variables of the Compose file.
BROKEN = {
    3: {"WEB_START": "exit 3"},
    7: {"DB_FOLDER": "/etc/passwd/data"},
    11: {"DB_MEMORY": "4000g"},
    14: {"WEB_START": "exec /missing"},
    18: {"DB_MEMORY": "7m"},
}
WHILE_OTHER_IS_OFF = 9


class Observer:
    """Uploads numbered files all the time, and remembers when each was acknowledged."""

    def __init__(self) -> None:
        self.port = free_port()
        self.acknowledged: dict[int, float] = {}
        self._is_over = threading.Event()

    def _ask(self, query: str, data: bytes | None = None) -> bytes | None:
        with (
            contextlib.suppress(OSError, http.client.HTTPException),
            urllib.request.urlopen(f"http://127.0.0.1:{self.port}/?{query}", data, timeout=20) as answer,
        ):
            return answer.read()
        return None

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        def write() -> None:
            for number in count():
                if self._is_over.wait(0.05):
                    return
                if self._ask(f"number={number}", os.urandom(2000)) == b"stored":
                    self.acknowledged[number] = time.time()

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            self._is_over.set()
            thread.join()

    @contextlib.contextmanager
    def step(self, name: str, *, backup_s: float | None = None) -> Iterator[None]:
        """Find every write after a block; after a restore, all before its backup began at ``backup_s``."""
        began = time.time()
        yield
        ended = time.time()
        eventually(lambda: max(self.acknowledged.copy().values(), default=0) > ended, "a write", READY_S)
        wanted = self.acknowledged.copy()
        missing = wanted.keys() - {*map(int, eventually(lambda: self._ask("all"), "the list").split())}
        assert all(backup_s is not None and backup_s < wanted[number] < began for number in missing), name
        for number in missing:
            del self.acknowledged[number]
        times = [began, *sorted(at for at in wanted.values() if at > began)]
        gap = max(later - earlier for earlier, later in pairwise(times))
        counts = f"{len(wanted)} writes, {len(missing)} lost"
        print(f"{name}: {ended - began:.0f} s, longest gap {gap:.1f} s, {counts}")


def join(world: World, name: str, **env: str) -> Running:
    agent = world.device(name, token=world.token("--allow", "docker,device"), **env)
    eventually(lambda: world.ask(f"/v1/nodes/{name}").get("state") == "ready", f"{name} joining")
    return agent


def wipe(world: World, name: str, agent: Running) -> None:
    """Destroy all that a device has, as a dead memory card does."""
    label = {"label": f"{LABEL_NODE}={world.ask(f'/v1/nodes/{name}')['node_uid']}"}
    agent.kill()
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        remove_containers(client, label["label"])
        for volume in client.volumes(filters=label)["Volumes"] or ():
            client.remove_volume(volume["Name"])
        for network in client.networks(filters=label):
            client.remove_network(network["Id"])
    shutil.rmtree(world.directory / name)


def began_s(backup: Path) -> float:
    """Return the second in which a backup began, and check that the dump is in it."""
    with tarfile.open(backup) as archive:
        assert b"COPY public.uploads" in archive.extractfile("album/volumes/db/0/dumps/all.sql").read()
        return archive.getmember("album/backup.json").mtime


def test_no_acknowledged_write_is_missing_but_those_after_a_restored_backup(
    world: World, tmp_path: Path
) -> None:
    observer, folder, shelf = Observer(), tmp_path / "album", tmp_path / "shelf"
    shutil.copytree(RECIPE / "album", folder)
    shelf.mkdir()

    def deploy(version: int, **variables: str) -> int:
        tags = {"WEB_TAG": 1 + version % 2, "DB_TAG": 1 + version // 2 % 2}
        settings = {"PORT": observer.port, "VERSION": version, **tags, **variables}
        (folder / ".env").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        done = world.stratoswarm("deploy", str(folder), timeout_s=700)
        print("".join(f"    {line}\n" for line in done.stderr.splitlines() if "error" in line), end="")
        return done.returncode

    world.start_coordinator()
    first = join(world, "first", SWARM_FOLDERS=f"backups={shelf}")
    with observer.writing():
        with observer.step("the first start"):
            assert deploy(0) == 0
        second = join(world, "second")
        for version in range(1, 21):
            if version == WHILE_OTHER_IS_OFF:
                second.kill()
                world.wait_state("second", "down")
            with observer.step(f"update {version} {BROKEN.get(version, '')}"):
                assert bool(deploy(version, **BROKEN.get(version, {}))) == (version in BROKEN)
            if version == WHILE_OTHER_IS_OFF:
                second = world.device("second")
                world.wait_state("second", "ready")
        with observer.step("a move"):
            world.stratoswarm_ok("migrate", "album", "--to", "second")
        with observer.step("a scheduled backup"):
            assert deploy(20, SCHEDULE="* * * * *") == 0
            backup = eventually(lambda: max(shelf.glob("*.tar"), default=None), "a backup", 120)
            assert deploy(20) == 0

        wipe(world, "second", second)
        with observer.step("a node set up anew, and a restore", backup_s=began_s(backup)):
            world.wait_state("second", "down")
            second = join(world, "second")
            eventually(lambda: "SWL-589" in world.stratoswarm_ok("ps"), "a word about the lost data")
            assert not world.workload("db")["running"]
            world.stratoswarm_ok("volume", "restore", str(backup), "--to", "second")
        with observer.step("a backup to this machine"):
            backup = Path(world.stratoswarm_ok("volume", "backup", "album", str(tmp_path)).strip())

        wipe(world, "second", second)
        wipe(world, "first", first)
        world.end()
        (tmp_path / "new").mkdir()
        with seen_off(World(tmp_path / "new")) as new:
            with observer.step("a restore into a new cluster", backup_s=began_s(backup)):
                new.start_coordinator()
                third = join(new, "third")
                new.stratoswarm_ok("volume", "restore", str(backup))
            wipe(new, "third", third)
