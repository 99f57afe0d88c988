"""The Compose files of ``fixtures/compose`` on Docker and on a rootless Podman."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import socket
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import docker
import pytest

from tests.fakes.images import build_program, remove_image, shell_tar
from tests.fakes.ports import free_port
from tests.fakes.waiting import MANY_CONTAINERS_S
from tests.integration import own_engines as own
from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import as_stranger

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

CASES = Path(__file__).parents[2] / "fixtures/compose"
#: What a service prints, by its file and its name.
PRINTED = {
    ("begins-as-root", "desk"): "app",
    ("device-by-another-path", "radio"): "4",
    ("entrypoint", "clock"): "from the file",
    ("files-beside", "kitchen"): "soup of the day|monday",
    ("first-process", "chief"): "1|ran",
    ("folder-of-its-own", "pad"): "1",
    ("folder-of-the-device", "player"): "metropolis",
    ("host-name", "post"): "mail.example.com",
    ("image-and-build", "baked"): "just built",
    ("image-and-build", "ready"): "as it was",
    ("names", "shop"): "the till has 12|the till has 12",
    ("right-in-the-file", "door"): "open",
    ("second-app", "cash_desk"): "the other till",
    ("secret-file", "safe"): "16",
    ("several-files", "sum"): "1 2",
    ("shared", "reader"): "page 1",
    ("user-by-name", "clerk"): "app",
    ("writes-at-home", "painter"): "colour = green|and blue|100",
}

#: What the answer to ``never`` says, by line.
REFUSED = {5: "privileged", 6: "host-network", 8: "socket", 9: "metrics", 10: "net-admin", 11: "sandbox"}


class Device(NamedTuple):
    """A node with an engine: the name of ``case:1`` there, the folder that it lends, and its namespaces."""

    image: str
    films: Path
    cell: own.Cell | None = None

    def ask(self, address: tuple[str, int], question: bytes, kind: int = socket.SOCK_STREAM) -> bytes:
        """Return the answer from a port of the coordinator; nothing when there is none."""
        with self.cell.new_socket(kind) if self.cell else socket.socket(type=kind) as client:
            client.settimeout(2)
            try:
                client.connect(address)
                client.sendall(question)
                if kind == socket.SOCK_DGRAM:
                    return client.recv(4096)
                return b"".join(iter(lambda: client.recv(4096), b""))
            except OSError:
                return b""

    def opens(self, port: int, address: str = "127.0.0.1") -> bool:
        """Return whether the page of a service opens at an address of the coordinator."""
        return self.ask((address, port), b"GET / HTTP/1.0\r\n\r\n").endswith(b"hello\n")


def load(client: docker.APIClient, image: str) -> None:
    data = shell_tar(with_right=True)
    client.import_image_from_data(data, repository=image, tag="latest", changes=["ENV PATH=/bin"])


@pytest.fixture
def base() -> Iterator[str]:
    """The name of the image that the files call ``case:1``, in the engine that builds."""
    image = f"swarmlet-test-case-{uuid.uuid4().hex[:12]}"
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        load(client, image)
        yield image
        for built in client.images(filters={"label": image}, quiet=True):
            remove_image(client, built)
        remove_image(client, image)


def lent(place: Path) -> dict[str, str]:
    """Return the settings of a node that lends a device, and a new folder in ``place``."""
    (place / "films").mkdir()
    (place / "films/metropolis").touch()
    return {"SWARM_DEVICES": "stick=/dev/zero", "SWARM_FOLDERS": f"films={place / 'films'}"}


@pytest.fixture(params=["docker", "rootless podman"])
def device(request: pytest.FixtureRequest, world: World, base: str, tmp_path: Path) -> Iterator[Device]:
    """The node of a cluster. With a rootless engine the agent runs as its user, and all in its network."""
    if request.param == "docker":
        world.start_coordinator()
        world.device("pi-1", token=world.token("--allow", "docker,device"), **lent(tmp_path))
        yield Device(base, tmp_path / "films")
        return
    own.lacking("podman", "catatonit", "newuidmap", "slirp4netns")
    with own.cell() as cell:
        engine, home = own.podman(cell, rootless=True), cell.place / "home"
        with contextlib.closing(own.answering(engine, cell.place / "log")) as client:
            load(client, base)
        world.of_cluster = TODAY._replace(stratoswarm=cell.in_network(TODAY.stratoswarm))
        world.start_coordinator()
        world.of_cluster = TODAY
        token = home / "token"
        token.touch(mode=0o600)
        token.write_text(world.token("--allow", "docker,device"))
        os.chown(token, own.UID, own.UID)
        join = [*TODAY.swarmlet, "join", "--token-file", str(token), "--data-dir", str(home / "node")]
        settings = {"SWARM_NODE_NAME": "pi-1", "SWARM_DOCKER_HOST": f"unix://{engine}", **lent(home)}
        agent = world.start(cell.in_network(as_stranger(join, own.UID)), "pi-1.log", None, **settings)
        yield Device(base, home / "films", cell)
        agent.stop()


def test_a_compose_file_gives_what_docker_compose_gives(world: World, tmp_path: Path, device: Device) -> None:
    page_port, mirror_port = free_port(), free_port()
    own_words = {"case:1": device.image, "/srv/films": device.films, "8099": page_port, "5514": mirror_port}
    apps = {
        file.stem: file.stem for file in sorted(CASES.glob("*.yaml")) if file.stem != "several-files.base"
    }
    apps["image-and-build"] = device.image  # the name of what is built, which no other test may have
    for app in apps.values():
        shutil.copytree(CASES, tmp_path / app)
        for file in (*(tmp_path / app).glob("*.yaml"), tmp_path / app / "baked.Dockerfile"):
            written = re.sub("|".join(own_words), lambda word: str(own_words[word[0]]), file.read_text())
            file.write_text(written)
    build_program(tmp_path / "udp")
    world.wait_state("pi-1", "ready")

    refused = world.stratoswarm("deploy", str(tmp_path / apps.pop("never") / "never.yaml"))
    assert (refused.returncode, world.view("ps")["items"]) == (2, [])
    for line, word in REFUSED.items():
        assert re.search(f"never.yaml:{line} .*{word}", refused.stderr), refused.stderr
    for case, app in apps.items():
        done = world.stratoswarm("deploy", str(tmp_path / app / f"{case}.yaml"), "--detach")
        assert done.returncode == 0, done.stderr
        assert f"building {app}-ready" not in done.stderr, "its image is there"

    def lines(case: str, service: str) -> list[str]:
        return world.stratoswarm("logs", f"{apps[case]}/{service}").stdout.splitlines()

    for (case, service), text in PRINTED.items():
        try:
            eventually(lambda: lines(case, service) == text.split("|"), deadline_s=MANY_CONTAINERS_S)  # noqa: B023
        except AssertionError:
            why = world.stratoswarm("ps", "-a", "--app", apps[case]).stdout
            pytest.fail(f"{service} of {case} printed {lines(case, service)}, not {text}:\n{why}")
    eventually(lambda: lines("order", "shop"), "the shop opening")
    times = [float(lines("order", service)[0].split()[0]) for service in ("store", "move", "shop")]
    assert times == sorted(times)
    world.stratoswarm_ok("restart", "pad")
    eventually(lambda: "2" in lines("folder-of-its-own", "pad"), "the pad counting its starts")
    eventually(lambda: device.opens(page_port), "the page opening")
    assert not device.opens(page_port, "127.0.0.2")
    mirror = ("127.0.0.1", mirror_port)
    eventually(lambda: b"ping" in device.ask(mirror, b"ping", socket.SOCK_DGRAM), "the datagram coming back")
    eventually(lambda: device.opens(mirror_port), "the page beside the datagrams opening")
    if device.cell is not None:  # the engine opens nothing to other machines
        listed = subprocess.check_output(device.cell.in_network(["ss", "-Hlntup"]), text=True).splitlines()
        forwarded = [line.split()[4].rpartition(":")[0] for line in listed if "rootlessport" in line]
        assert forwarded == ["127.0.0.1"] * 3
    for app in apps.values():
        world.stratoswarm_ok("stop", "--app", app, "--no-wait")
