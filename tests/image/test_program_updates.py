"""Real agents take a new version from their cluster, and go back from a broken one."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes.ports import free_port
from tests.fakes.waiting import eventually
from tests.image import programs, rootfs
from tests.image.boxes import Box
from tests.image.updating import BACK_S, Updating, updating

pytestmark = [pytest.mark.docker, pytest.mark.image, pytest.mark.timeout(600)]


@pytest.fixture
def world() -> Iterator[Updating]:
    with updating() as made:
        made.start_coordinator()
        yield made


@pytest.fixture
def box(world: Updating) -> Iterator[Box]:
    """The node ``boxed``, in a container that nothing starts again."""
    made = Box(f"swlt-update-{os.getpid()}")
    variables = ("-e", "SWARM_NODE_NAME=boxed", "-e", f"SWARM_API_PORT={free_port()}")
    image = rootfs.tag_of(programs.PLATFORM) or ""
    words = ("--network", "host", "-v", "/data", *variables, image, "join", "--token", world.token())
    try:
        assert rootfs.docker("run", "--detach", "--name", made.name, *words).returncode == 0
        world.wait_state("boxed", "ready", BACK_S)
        yield made
    finally:
        print(made.output[-5000:])
        rootfs.docker("rm", "--force", "--volumes", made.name)


def test_a_broken_version_is_taken_back_and_a_good_one_stays(world: Updating, box: Box) -> None:
    agent = world.member("plain")
    world.member("unwilling", SWARM_UPDATES="false")
    script = world.directory / "work.py"
    script.write_text("import sqlite3, sys, time; print(sys.prefix); time.sleep(600)")
    world.stratoswarm_ok("run", "--name", "work", "--global", "--restart", "always", "--python", str(script))

    world.offer("0.9.0", "crashes")
    code, said = world.update("plain")
    assert code != 0
    assert "the new version exited with code 3 before it connected" in said
    world.runs("plain", __version__)
    assert world.stored("plain") == []

    world.offer("0.9.1")
    code, said = world.update()
    assert (code, "unwilling cannot be updated: updates are turned off with SWARM_UPDATES=false" in said) == (
        0,
        True,
    ), said
    for name in ("plain", "boxed"):
        world.runs(name, "0.9.1")
    eventually(lambda: world.stratoswarm_ok("logs", "work").count("programs/0.9.1") == 2, "work", BACK_S)
    # The process that was started still stands for the agent, without an interpreter and without the token.
    assert Path(f"/proc/{agent.process.pid}/exe").readlink().name == "swarmlet"
    assert "swarm_join_" not in Path(f"/proc/{box.pid}/cmdline").read_text()
    assert (agent.stop(), box.stop()[0]) == (0, 0)

    again = world.device("plain")
    subprocess.run(["docker", "start", box.name], check=True, capture_output=True)
    eventually(
        lambda: "accepting work" in again.output.rpartition("received a signal to stop")[2],
        "its start",
        BACK_S,
    )
    assert "programs/0.9.1" in str(Path(f"/proc/{again.process.pid}/exe").readlink())
    eventually(lambda: box.run("status", "-o", "json").returncode in {0, 8}, "its start", BACK_S)
    assert box.status()["version"] == "0.9.1"
