"""No backup goes to the mount point of a disk that is away, also after a new start of the agent."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.integration.harness import World, eventually


def test_a_backup_is_refused_while_the_disk_of_its_folder_is_away(world: World, tmp_path: Path) -> None:
    usb = tmp_path / "usb"
    usb.mkdir()
    backup = ("volume", "backup", "notes", "--folder", "usb")
    if subprocess.run(["mount", "-t", "tmpfs", "usb", usb], check=False).returncode:
        pytest.skip("mounts a file system, which takes root")
    try:
        world.start_coordinator()
        agent = world.device("pi", token=world.token(), SWARM_FOLDERS=f"usb={usb}")
        world.wait_state("pi", "ready")
        world.stratoswarm_ok("run", "-d", "--name", "notes", "--volume", "data:/data", "--", "sleep", "600")
        world.stratoswarm_ok(*backup)
    finally:
        subprocess.run(["umount", "--lazy", usb], check=True)
    refused = world.stratoswarm(*backup)
    assert (refused.returncode, f"is not mounted at {usb}" in refused.stderr) == (1, True), refused.stderr

    agent.stop()
    world.device("pi", SWARM_FOLDERS=f"usb={usb}")
    eventually(
        lambda: "is not mounted" in world.stratoswarm_ok("nodes", "inspect", "pi"), "the node's report"
    )
    assert world.stratoswarm(*backup).returncode
    assert not list(usb.iterdir())
    mark = world.directory / "pi/folders-known/usb"
    assert f"rm {mark}" in refused.stderr
    mark.unlink()
    eventually(lambda: not world.stratoswarm(*backup).returncode, "a backup to the system's disk")
