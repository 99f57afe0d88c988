"""A node whose disk is full is freed by stopping what fills it, and runs on meanwhile (N1, N9).

By real processes on disks of their own: in memory, and ext4, whose last blocks only root may have.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.disks import ext4
from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import as_stranger, seen_off, small_disk

pytestmark = [
    pytest.mark.timeout(150),
    pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root"),
]

#: The user as which the image runs the agent.
AGENT = 10_001
#: Fills its disk unless it did so in an earlier life, and stays.
FAT = "[ -e big ] || cat /dev/zero > big; exec sleep 7778"


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    with seen_off(World(tmp_path)) as made:
        made.start_coordinator()
        yield made


def listed(world: World, name: str) -> str:
    """Return the line of a node or workload as people see it."""
    for words in (["nodes", "ls"], ["ps"]):
        for line in world.stratoswarm_ok(*words).splitlines():
            if line.split()[0] == name:
                return line
    return ""


def running(marks: str) -> int:
    """Return how many processes have this variable's value, as the system counts them."""
    found = 0
    for environment in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            found += marks.encode() in environment.read_bytes()
    return found


def start_on(world: World, node: str, name: str, *command: str) -> str:
    """Ask for a workload on one node; return a mark that its processes have."""
    mark = f"MARK={uuid.uuid4()}"
    where = ["--constraint", f"name=={node}", "--restart", "always", "--env", mark]
    world.stratoswarm_ok("run", "-d", "--name", name, *where, "--", *command)
    return mark


def give(world: World, place: Path, user: int) -> None:
    """Have agents run as ``user``, and let ``place`` be theirs."""
    if user:
        world.of_devices = TODAY._replace(swarmlet=tuple(as_stranger(TODAY.swarmlet, user)))
    shutil.chown(place, user, user)


@pytest.mark.parametrize(
    ("disk", "user"), [(small_disk, 0), (ext4, 0), (ext4, AGENT)], ids=["tmpfs", "ext4", "ext4-as-the-image"]
)
def test_a_node_whose_disk_is_full_runs_on_tells_it_and_is_freed_by_a_stop(world, disk, user) -> None:
    with disk(world.directory / "small", "40m") as place:
        give(world, place, user)
        agent = world.device("small", token=world.token(), SWARM_DOCKER_HOST="off")
        world.wait_state("small", "ready")
        steady = start_on(world, "small", "steady", "sleep", "7777")
        start_on(world, "small", "fat", "sh", "-c", FAT)
        eventually(lambda: "disk-full" in listed(world, "small"), "the full disk being told")
        eventually(lambda: running(steady), "the steady workload running")
        # No new work goes there.
        start_on(world, "small", "late", "sleep", "7779")
        eventually(lambda: "small" in listed(world, "late"), "the newcomer having a reason to wait")
        assert world.ask("/v1/workloads/late")["assignments"] == []
        # A power cut: what ran runs again, on a disk without a free block.
        agent.kill()
        eventually(lambda: not running(steady), "the workload ending with its agent")
        agent = world.device("small", SWARM_DOCKER_HOST="off")
        eventually(lambda: running(steady), "the steady workload running again")
        assert shutil.disk_usage(place).free < 1_000_000
        world.wait_state("small", "ready")
        assert world.ask("/v1/workloads/late")["assignments"] == []
        # A stop frees it.
        world.stratoswarm_ok("stop", "fat")
        eventually(lambda: shutil.disk_usage(place).free > 20_000_000, "its files being removed")
        eventually(lambda: world.ask("/v1/workloads/late")["running"] == 1, "the newcomer running")
        eventually(lambda: "disk-full" not in listed(world, "small"), "the node being well again")
        assert running(steady)
        assert agent.stop() == 0


def break_down(place: Path) -> None:
    """Have ext4 find an error of its own: it takes no further write, as on a card that wears out."""
    device = subprocess.run(
        ["findmnt", "-no", "SOURCE", str(place)], capture_output=True, text=True, check=True
    )
    trigger = Path("/sys/fs/ext4", Path(device.stdout.strip()).name, "trigger_fs_error")
    try:
        trigger.write_text("a test")
    except OSError:
        pytest.skip("the kernel does not let a file system be broken here")


def test_on_a_disk_that_broke_down_work_goes_on_and_a_stop_ends_it(world: World) -> None:
    with ext4(world.directory / "small", "80m") as place:
        give(world, place, AGENT)
        agent = world.device("small", token=world.token(), SWARM_DOCKER_HOST="off")
        world.wait_state("small", "ready")
        steady = start_on(world, "small", "steady", "sleep", "7777")
        other = start_on(world, "small", "other", "sleep", "7778")
        eventually(lambda: running(steady) and running(other), "both running")
        break_down(place)
        world.stratoswarm_ok("stop", "other")
        assert not running(other)
        assert running(steady)
        # Kernels from 6.12 to 6.14 do not tell that it is read-only; then the journal finds out.
        told = re.compile("disk-(read-only|unwritable)")
        eventually(lambda: told.search(listed(world, "small")), "the disk being told")
        agent.kill()
        eventually(lambda: not running(steady), "the workload ending with its agent")
        world.device("small", SWARM_DOCKER_HOST="off")
        eventually(lambda: running(steady), "the steady workload running again")
        eventually(lambda: not running(other), "the stopped one staying away")
