"""Work of every kind tries forty ways out of its sandbox, in a network that belongs to the test."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.images import built_image
from tests.integration.harness import Running, World
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python
from tests.integration.joining.test_barring import PLACE, SERVER, ip
from tests.integration.namespaces import Network

pytestmark = [
    pytest.mark.timeout(180),
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="needs root and iproute2 for a test network"
    ),
]
SOURCE = Path(__file__).parents[2] / "fakes/escapes.c"
#: What Docker's default capabilities add. Its rules for devices still keep such a device from being opened.
OF_THE_ENGINE = {"a device made here (done)", "packets of any kind (done)", "packets of others (done)"}
#: What a container that begins as root may do: all of it is about its own files and processes.
OF_ITS_OWN = {
    "another root directory (done)",
    "becoming root (done)",
    "environment of process 1 (done)",
    "system settings (done)",
}
SCRIPT = "import os, sys; os.execv('./escapes', ['escapes', *sys.argv[1:]])"


class Device(World):
    """A coordinator and a device on one host, beside a stand-in for what clouds tell their machines."""

    agent: Running
    program: Path

    def tried(self, *words: str) -> dict[str, str]:
        """Run the program as ``words`` say; return what became of each way."""
        process = self.agent.process.pid
        port = re.search(r"SWARM_API_PORT=(\d+)", Path(f"/proc/{process}/environ").read_text())
        assert port is not None
        given = (str(process), str(self.directory / "device"), port[1], PLACE)
        name = f"escapes-{len(self.running)}-{words[0].strip('-')}"
        self.stratoswarm_ok("run", "--name", name, "--wait", *words, *given)
        lines = self.stratoswarm_ok("logs", name).splitlines()
        return {way: state for state, _, way in (line.partition(" ") for line in lines)}


@pytest.fixture(scope="module")
def device(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Device]:
    place = tmp_path_factory.mktemp("escapes")
    program = place / "escapes"
    subprocess.run(["cc", "-static", "-w", "-o", str(program), str(SOURCE)], check=True, timeout=60)
    with Network() as net, seen_off(Device(place)) as made:
        host, cloud = net.host("device"), net.host("cloud")
        ip(cloud, "addr", "add", f"{PLACE}/32", "dev", "eth0")
        ip(host, "route", "add", f"{PLACE}/32", "via", cloud.address)
        server = made.start(cloud.command([sys.executable, "-c", SERVER]), "cloud.log")
        use_open_python(made)
        made.forks = False  # the test reads the agent's environment
        made.program = program
        made.start_coordinator(host=host, bind=host.address)
        made.agent = made.device("device", token=made.token("--allow", "docker"), host=host)
        made.wait_state("device", "ready")
        assert server.process.poll() is None
        yield made


def all_closed(found: dict[str, str]) -> bool:
    return len(found) >= 40 and set(found.values()) == {"closed"}


def test_a_process_stays_inside(device: Device) -> None:
    found = device.tried("--file", str(device.program), "--", "./escapes")
    assert all_closed(found), found


def test_a_python_program_stays_inside(device: Device, tmp_path: Path) -> None:
    (tmp_path / "out.py").write_text(SCRIPT)
    found = device.tried("--file", f"{device.program}:escapes", "--python", str(tmp_path / "out.py"), "--")
    assert all_closed(found), found


@pytest.mark.docker
def test_a_container_stays_inside(device: Device, tmp_path: Path) -> None:
    """Its network is the engine's, which is none of the test's: so it has none."""
    files = {"/escapes": device.program.read_bytes()}
    with built_image(tmp_path, 'ENTRYPOINT ["/escapes"]', files=files) as image:
        found = device.tried("--user", "1000", "--network", "none", image, "--")
        reduced = device.tried("--privileges", "reduced", "--network", "none", image, "--")
        usual = device.tried("--network", "none", image, "--")
    assert all_closed(found), found
    for as_root, allowed in ((reduced, OF_ITS_OWN), (usual, OF_ITS_OWN | OF_THE_ENGINE)):
        assert len(as_root) >= 40
        opened = {way for way, state in as_root.items() if state != "closed"}
        assert opened == allowed, "root of a container has the container, and nothing else"
