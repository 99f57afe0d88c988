"""Each template runs as people run it: copied, changed in a few places, deployed. Devices are simulated."""

from __future__ import annotations

import base64
import io
import os
import queue
import re
import socket
import socketserver
import subprocess
import sys
import tarfile
import threading
import tty
import urllib.request
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python

pytestmark = [
    pytest.mark.timeout(180),
    pytest.mark.skipif(
        os.geteuid() != 0, reason="an agent that is no root may not use the simulated devices"
    ),
]
PASSWORD = "correct horse"
#: A bus with one sensor, in the words of the package that the template requires.
SENSOR = """
class SMBus:
    def __init__(self, path): open(path).close()
    def __enter__(self): return self
    def __exit__(self, *_): pass
    def read_i2c_block_data(self, address, register, length):
        assert (address, register, length) == (0x48, 0, 2)
        return [0xFD, 0x80]
"""


@pytest.fixture(scope="module")
def ours() -> Iterator[tuple[int, str]]:
    """A serial adapter: our end of it, and its path."""
    end, line = os.openpty()
    tty.setraw(line)
    os.fchown(line, 0, 5)
    os.fchmod(line, 0o660)  # as adapters have it that belong to a group
    yield end, os.ttyname(line)
    os.close(line)
    os.close(end)


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory, ours: tuple[int, str]) -> Iterator[World]:
    """A cluster with one device, whose owner lends what is simulated."""
    data = tmp_path_factory.getbasetemp() / "data"
    data.mkdir()
    data.chmod(0o755)
    (data / "file").write_text("kept")
    with seen_off(World(tmp_path_factory.mktemp("templates"))) as made:
        use_open_python(made)
        made.start_coordinator()
        devices = f"serial={ours[1]},i2c={ours[1]}"
        lent = {"SWARM_DEVICES": devices, "SWARM_READABLE_DIRS": str(data), "SWARM_ALLOW_EXEC": "true"}
        made.device("server", token=made.token("--allow", "device"), **lent)
        made.wait_state("server", "ready")
        for name in ("mqtt-password", "nas-password"):
            (made.directory / name).write_text(PASSWORD)
            made.stratoswarm_ok("secret", "set", name, "--file", str(made.directory / name))
        yield made


def deploy(
    world: World, name: str, *left_out: str, before: Callable[[], object] = int, **changed: object
) -> None:
    """Copy a template, write other values into its file, leave lines of it out, and deploy it."""
    folder = world.directory / name
    world.stratoswarm_ok("template", "use", name, str(folder), admin=False)
    file = folder / "deploy.yaml"
    lines = [
        f"{line.partition(':')[0]}: {changed[key]}"
        if (key := line.strip().partition(":")[0]) in changed
        else line
        for line in file.read_text().splitlines()
        if line.strip().partition(":")[0] not in left_out
    ]
    file.write_text("\n".join(lines))
    before()
    world.stratoswarm_ok("deploy", "--detach", str(file))


def test_a_serial_adapter_is_reached_by_tcp(world: World, ours: tuple[int, str]) -> None:
    port = free_port()
    deploy(world, "serial-gateway", ports=f"[{{publish: {port}}}]")
    eventually(
        lambda: "ready" in world.stratoswarm("logs", "serial-gateway").stdout, "the adapter being open"
    )
    with socket.create_connection(("127.0.0.1", port), timeout=20) as client:
        client.sendall(b"\x01ask")
        assert os.read(ours[0], 100) == b"\x01ask"
        os.write(ours[0], b"\x02told\r\n")
        assert client.recv(100) == b"\x02told\r\n"
    world.stratoswarm_ok("stop", "serial-gateway")


def test_screens_are_served_a_page(world: World) -> None:
    port = free_port()
    deploy(world, "kiosk-page", ports=f"[{{publish: {port}}}]")

    def page() -> str:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as answer:
            return str(answer.read().decode())

    assert "<title>Kiosk</title>" in eventually(lambda: _tried(page), "the page")


class Web(BaseHTTPRequestHandler):
    """A camera, and a NAS."""

    got: dict[str, bytes]

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"a picture")

    def do_PUT(self) -> None:
        self.got[f"{self.path} {self.headers['Authorization']}"] = self.rfile.read(
            int(self.headers["Content-Length"])
        )
        self.send_response(201)
        self.end_headers()

    def log_message(self, *_words: object) -> None:
        """Say nothing."""


@pytest.fixture
def web() -> Iterator[tuple[str, dict[str, bytes]]]:
    Web.got = {}
    with HTTPServer(("127.0.0.1", 0), Web) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", Web.got
        server.shutdown()


def test_pictures_of_a_camera_are_kept(
    world: World, web: tuple[str, dict[str, bytes]], tmp_path: Path
) -> None:
    deploy(world, "camera-snapshot", CAMERA=f"{web[0]}/capture")
    eventually(lambda: ".jpg" in world.stratoswarm("logs", "camera-snapshot").stdout, "the first picture")
    world.stratoswarm_ok("cp", "camera-snapshot:pictures", str(tmp_path))
    assert [one.read_bytes() for one in tmp_path.rglob("*.jpg")] == [b"a picture"]


def test_folders_reach_a_nas(world: World, web: tuple[str, dict[str, bytes]]) -> None:
    data = world.directory.parent / "data"
    left_out = ("schedule", "timezone")  # its times are no matter of this test
    deploy(world, "nas-backup", *left_out, mode="batch", FOLDERS=data, NAS=f"{web[0]}/backups")
    eventually(lambda: web[1], "the archive")
    ((request, packed),) = web[1].items()
    key = base64.b64encode(f"backup:{PASSWORD}".encode()).decode()
    assert re.fullmatch(rf"/backups/server-[a-z]+day\.tar\.gz Basic {re.escape(key)}", request)
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        kept = archive.extractfile(f"{str(data)[1:]}/file")
        assert kept is not None
        assert kept.read() == b"kept"


class Broker(socketserver.StreamRequestHandler):
    """Takes what is published over MQTT 3.1.1, and says yes to everybody."""

    got: queue.Queue[bytes]

    def handle(self) -> None:
        while head := self.rfile.read(2):
            rest = self.rfile.read(head[1])  # short messages have one byte of length
            self.got.put(rest)
            if head[0] >> 4 == 1:
                self.wfile.write(b"\x20\x02\x00\x00")


def test_temperatures_reach_a_broker(world: World) -> None:
    pip = [
        sys.executable,
        "-m",
        "pip",
        "download",
        "-q",
        "--no-deps",
        "smbus2==0.5.0",
        "-d",
        str(world.directory),
    ]
    if subprocess.run(pip, capture_output=True, timeout=60, check=False).returncode:
        pytest.skip("no packages can be had here")
    Broker.got = queue.Queue()
    simulated = world.directory / "sensor-mqtt/sensor/smbus2.py"
    with socketserver.TCPServer(("127.0.0.1", 0), Broker) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        place = {"MQTT_HOST": "127.0.0.1", "MQTT_PORT": f'"{server.server_address[1]}"'}
        deploy(world, "sensor-mqtt", before=lambda: simulated.write_text(SENSOR), **place)
        assert PASSWORD.encode() in Broker.got.get(timeout=60)
        assert Broker.got.get(timeout=20).endswith(b"home/server/temperature-2.5")
        server.shutdown()


def test_each_task_has_its_part_of_the_files(world: World) -> None:
    """No machine of a test has a GPU: the program runs by itself. How GPUs are given is tested elsewhere."""
    folder = world.directory / "gpu"
    world.stratoswarm_ok("template", "use", "gpu-batch", str(folder), admin=False)
    shown: list[str] = []
    for index in range(4):
        env = {"SWARM_INDEX": str(index), "SWARM_COUNT": "4", "CUDA_VISIBLE_DEVICES": "1"}
        words = [sys.executable, "__main__.py"]
        shown += subprocess.run(
            words, cwd=folder / "work", env=env, capture_output=True, text=True, check=True
        ).stdout.splitlines()
    assert sorted(shown) == [f"example-{n}.txt on GPU 1: 10 bytes" for n in range(1, 6)]
    assert (
        "the node has no GPU" in world.stratoswarm("deploy", "--dry-run", str(folder / "deploy.yaml")).stdout
    )


def _tried(ask: object) -> object:
    try:
        return ask()  # type: ignore[operator]
    except OSError:
        return None
