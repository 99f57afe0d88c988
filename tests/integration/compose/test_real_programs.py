"""Apps of real databases and web servers, deployed from Compose files: ``make proof ONLY=programs``."""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import shutil
import subprocess
import tarfile
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import docker
import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import Running, World, eventually

pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(1200),
    pytest.mark.proof("programs"),
]

RECIPE = Path(__file__).parents[2] / "fixtures" / "programs"
#: What the image of each program says beside its entry point, as the usual images of such programs do.
IMAGES = {
    "mariadb": ["VOLUME /var/lib/mysql", "EXPOSE 3306"],
    "postgres": ["ENV PGDATA=/var/lib/postgresql/data", "VOLUME /var/lib/postgresql/data", "EXPOSE 5432"],
    "redis": ["VOLUME /data", "WORKDIR /data", "EXPOSE 6379"],
    "nginx": ["EXPOSE 80"],
    "php": ["WORKDIR /var/www/html", "EXPOSE 80"],
}
READY_S = 90.0


@pytest.fixture(scope="module", autouse=True)
def images() -> Iterator[None]:
    """Make the images, each with the tags of two versions. The image below them stays for the next time."""
    for needed in ("debootstrap", "docker"):
        if shutil.which(needed) is None:
            pytest.skip(f"{needed} is not installed")
    if os.geteuid() != 0:
        pytest.skip("debootstrap needs root")
    base = f"swarmlet-programs/base:{hashlib.sha256((RECIPE / 'base.sh').read_bytes()).hexdigest()[:12]}"
    client = docker.APIClient(version="auto", timeout=600)
    if not client.images(base):
        subprocess.run([str(RECIPE / "base.sh"), base], check=True)
    start = io.BytesIO()
    with tarfile.open(fileobj=start, mode="w") as archive:
        archive.add(RECIPE / "start.sh", "start.sh")
    tags = []
    for program, lines in IMAGES.items():
        container = client.create_container(base, ["/start.sh"])["Id"]
        client.put_archive(container, "/", start.getvalue())
        changes = [f'ENTRYPOINT ["/start.sh", "{program}"]', "CMD []", *lines]
        repository = f"swarmlet-programs/{program}"
        image = client.commit(container, repository, "1", changes=changes)["Id"]
        client.tag(image, repository, "2")
        tags += [f"{repository}:1", f"{repository}:2"]
        client.remove_container(container, v=True)
    yield
    for tag in tags:
        for container in client.containers(all=True, filters={"ancestor": tag}):  # of a test that failed
            client.remove_container(container["Id"], force=True, v=True)
        client.remove_image(tag, force=True)
    client.close()


class Application:
    """An application of ``tests/fixtures/programs`` that keeps notes."""

    def __init__(self, world: World, name: str) -> None:
        """Copy its files to where it is deployed."""
        self.world, self.port = world, free_port()
        self.folder = world.directory / name
        shutil.copytree(RECIPE / name, self.folder)
        (self.folder / "html").mkdir()
        shutil.copy(RECIPE / "index.php", self.folder / "html")
        (self.folder / "password.txt").write_text("sesame\n")

    def deploy(self, version: int) -> None:
        """Deploy it with this version of its images."""
        (self.folder / ".env").write_text(f"TAG={version}\nPORT={self.port}\nPASSWORD=sesame\n")
        done = self.world.stratoswarm("deploy", str(self.folder), timeout_s=300)
        assert done.returncode == 0, done.stderr

    def ask(self, note: str | None = None) -> list[str]:
        """Add a note if there is one; return all lines of the answer, none while it does not answer."""
        data = None if note is None else note.encode()
        with (
            contextlib.suppress(OSError),
            urllib.request.urlopen(f"http://127.0.0.1:{self.port}/", data, timeout=10) as answer,
        ):
            return str(answer.read().decode()).splitlines()
        return []

    def add(self, note: str) -> None:
        """Add a note once the application answers."""
        eventually(self.ask, "the application answering", READY_S)
        assert note in self.ask(note)


def prove(world: World, name: str, services: tuple[str, ...], counts: Callable[[int], list[str]]) -> None:
    """Write notes before each thing that happens to an application, and read all of them after it."""
    world.start_coordinator()
    agent = world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    application = Application(world, name)
    notes: list[str] = []

    def after(what: str) -> None:
        wanted = [*counts(len(notes)), "notes:", *notes]
        eventually(lambda: application.ask() == wanted, f"all notes there after {what}", READY_S)
        notes.append(f"after {what}")
        application.add(notes[-1])

    application.deploy(1)
    after("the first start")
    world.stratoswarm_ok("restart", *services)
    after("a restart")
    application.deploy(2)
    after("an update")
    _cut_power(world, agent)
    after("a power cut of the cluster")
    world.stratoswarm_ok("stop", "--app", name)
    application.deploy(2)
    after("a stop")
    world.stratoswarm_ok("stop", "--app", name)
    for volume in world.view("volume", "ls")["items"]:
        world.stratoswarm_ok("volume", "rm", f"{volume['workload']}/{volume['name']}", "--yes")


def _cut_power(world: World, agent: Running) -> None:
    """Kill agent and coordinator, and start them again."""
    assert world.coordinator is not None
    agent.kill()
    world.coordinator.kill()
    world.start_coordinator()
    world.device("pi-1")
    world.wait_state("pi-1", "ready")


def test_an_application_with_mariadb_and_php_keeps_what_it_was_given(world: World) -> None:
    prove(world, "notes", ("db", "app"), lambda _: [])


def test_an_application_with_postgresql_redis_and_nginx_keeps_what_it_was_given(world: World) -> None:
    prove(world, "shop", ("db", "cache", "web"), lambda count: [f"counted {count}"])
