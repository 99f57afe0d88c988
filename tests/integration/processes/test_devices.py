"""Devices of a node in the hands of work: lent by the owner, allowed by the token, opened alone."""

from __future__ import annotations

import os
import stat
import subprocess
import tty
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.fakes.images import built_image
from tests.integration.capsule import Capsule, Inside
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make devices")

#: A group that nobody has, as i2c and dialout are on a board.
GROUP = 46_001
READS = """
import os
print(os.environ["SWARM_DEVICE_SENSOR"], open(os.environ["SWARM_DEVICE_SENSOR"], "rb").read(12))
try:
    open(os.environ["OTHER"], "rb")
except OSError as refused:
    print(refused.strerror)
"""


class Garden(NamedTuple):
    """A cluster with one node that lends a sensor and a serial line, and another sensor that nobody lends."""

    world: World
    sensor: str
    other: str
    line: int

    def reads(self, node: str = "pi-1") -> list[str]:
        """Have a process on a node read both sensors; return what it says."""
        name = f"read-{uuid.uuid4().hex[:8]}"
        script = ("--", "/usr/bin/python3", "-c", READS)
        words = ("--device", "sensor", "-e", f"OTHER={self.other}", "--constraint", f"name=={node}", *script)
        self.world.stratoswarm_ok("run", "--wait", "--name", name, *words)
        return self.world.stratoswarm_ok("logs", name).splitlines()


@pytest.fixture(scope="module")
def loop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    content = tmp_path_factory.mktemp("loop") / "content"
    content.write_bytes(b"21.5 degrees" + bytes(4084))
    made = subprocess.check_output(["losetup", "--find", "--show", str(content)], text=True).strip()
    try:
        yield made
    finally:
        subprocess.run(["losetup", "--detach", made], check=True)


@pytest.fixture(scope="module")
def sensors(loop: str) -> Iterator[tuple[str, str, str]]:
    """Three devices with the same content, each with a name of its own below /dev."""
    made = [Path(f"/dev/swarmlet-test-{uuid.uuid4().hex[:8]}") for _ in range(3)]
    try:
        for path in made:
            os.mknod(path, 0o600 | stat.S_IFBLK, Path(loop).stat().st_rdev)
            os.chown(path, 0, GROUP)
            path.chmod(0o660)
        first, second, third = map(str, made)
        yield first, second, third
    finally:
        for path in made:
            path.unlink(missing_ok=True)


@pytest.fixture(scope="module")
def garden(tmp_path_factory: pytest.TempPathFactory, sensors: tuple[str, str, str]) -> Iterator[Garden]:
    world = World(tmp_path_factory.mktemp("garden"))
    ours, theirs = os.openpty()
    try:
        tty.setraw(theirs)
        line = os.ttyname(theirs)
        os.chown(line, -1, GROUP)
        Path(line).chmod(0o660)
        world.start_coordinator()
        token = world.token("--allow", "docker")
        world.device("pi-1", token=token, SWARM_DEVICES=f"sensor={sensors[0]},line={line}")
        world.wait_state("pi-1", "ready")
        early = world.stratoswarm("run", "--name", "early", "--device", "sensor", "--", "true")
        assert "join token did not allow device" in early.stderr
        world.stratoswarm_ok("nodes", "readmit", "pi-1", "--allow", "device")
        yield Garden(world, sensors[0], sensors[1], ours)
    finally:
        world.end()
        os.close(ours)
        os.close(theirs)


def test_a_process_opens_the_device_that_it_asked_for_and_no_other(garden: Garden) -> None:
    assert garden.reads() == [f"{garden.sensor} b'21.5 degrees'", "Permission denied"]


def test_a_process_speaks_over_a_serial_line(garden: Garden) -> None:
    script = 'read asked < "$SWARM_DEVICE_LINE"; echo "$asked 21.5" > "$SWARM_DEVICE_LINE"'
    garden.world.stratoswarm_ok("run", "--name", "talk", "--device", "line", "--", "sh", "-c", script)
    os.write(garden.line, b"degrees?\n")
    assert os.read(garden.line, 100) == b"degrees? 21.5\n"


@pytest.mark.docker
def test_a_container_opens_the_device_that_it_asked_for_and_no_other(garden: Garden, tmp_path: Path) -> None:
    with built_image(tmp_path) as image:
        words = ("--device", "sensor", image, "--", "read", garden.sensor, "read", garden.other, "env")
        garden.world.stratoswarm_ok("run", "--wait", "--name", "box", *words)
        said = garden.world.stratoswarm_ok("logs", "box")
    assert "21.5 degrees" in said
    assert "No such file" in said
    assert f"env SWARM_DEVICE_SENSOR={garden.sensor}" in said


def test_work_starts_once_its_device_is_plugged_in(garden: Garden, sensors: tuple[str, str, str]) -> None:
    world, path = garden.world, Path(sensors[2])
    away = path.with_name(f"{path.name}-away")
    path.rename(away)
    try:
        world.device("pi-2", token=world.token("--allow", "device"), SWARM_DEVICES=f"gauge={path}")
        world.wait_state("pi-2", "ready")
        done = world.stratoswarm("run", "--name", "gauge", "--device", "gauge", "--", "sleep", "1000")
        assert f"gauge cannot be used on the node: there is no {path}" in done.stderr
        away.rename(path)
        eventually(lambda: world.workload("gauge").get("running") == 1, "the start")
        (device,) = (world.node("pi-2") or {})["profile"]["devices"]
        assert device == {"name": "gauge", "trouble": "", "paths": [str(path)]}
    finally:
        away.unlink(missing_ok=True)


def test_an_agent_that_gave_root_up_keeps_the_group_of_what_it_lends(garden: Garden, tmp_path: Path) -> None:
    """As in the image, started with ``--device``."""
    world = garden.world
    token, data = tmp_path / "token", tmp_path / "data"
    token.write_text(world.token("--allow", "device"))
    token.chmod(0o600)
    data.mkdir(mode=0o755)
    devices = {path: Path(path) for path in (garden.sensor, garden.other)}
    settings = {
        "SWARM_RUN_AS": "10001:10001",
        "SWARM_DATA_DIR": "/data",
        "SWARM_API_PORT": "0",
        "SWARM_NODE_NAME": "pi-3",
        "SWARM_DEVICES": f"sensor={garden.sensor}",
    }
    capsule = Capsule(tmp_path, binds={"/data": data, "/run/token": token, **devices}, marked=True)
    agent = Inside(capsule.swarmlet("join", "--token-file", "/run/token"), tmp_path / "agent.log", settings)
    try:
        world.wait_state("pi-3", "ready")
        assert garden.reads("pi-3") == [f"{garden.sensor} b'21.5 degrees'", "Permission denied"]
        assert garden.sensor in agent.run("doctor", env=settings).stdout
    finally:
        agent.end()
        print(agent.output)


def test_work_starts_again_when_its_device_comes_back_as_another_file(garden: Garden) -> None:
    world, stick = garden.world, Path(f"/dev/swarmlet-test-{uuid.uuid4().hex[:8]}")
    stick.symlink_to("/dev/zero")
    try:
        world.device("pi-stick", token=world.token("--allow", "device"), SWARM_DEVICES=f"stick={stick}")
        world.wait_state("pi-stick", "ready")
        words = ("--device", "stick", "--", "sh", "-c", "echo $SWARM_DEVICE_STICK; exec sleep 600")
        world.stratoswarm_ok("run", "--name", "replugged", "--restart", "always", *words)
        eventually(lambda: "/dev/zero" in world.stratoswarm("logs", "replugged").stdout, "the first start")
        world.stratoswarm_ok("run", "--name", "once", *words)
        stick.unlink()
        stick.symlink_to("/dev/full")
        remark = (
            "stick was plugged in again, as /dev/full, but the running workload still has the old device file"
        )
        eventually(lambda: remark in world.stratoswarm("why", "once").stdout, "the remark")
        eventually(
            lambda: "/dev/full" in world.stratoswarm("logs", "replugged").stdout.split(), "the next start"
        )
    finally:
        stick.unlink(missing_ok=True)
