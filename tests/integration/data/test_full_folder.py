"""The disk of a folder of backups fills up while a backup is written there."""

from __future__ import annotations

import os
import time

import pytest

from tests.integration.data.test_backups import cluster
from tests.integration.harness import World, eventually
from tests.integration.hostile import remount, small_disk

pytestmark = [pytest.mark.netns, pytest.mark.timeout(240)]

BACK_UP = "volume", "backup", "db", "--folder", "backups", "--keep", "1"


def test_the_last_backup_stays_whole_at_whichever_step_the_disk_is_full(world: World) -> None:
    cluster(world, "a")
    world.stratoswarm_ok("run", "--name", "db", "--mode", "service", "-v", "data:data", "--", "sleep", "999")
    (volume,) = eventually(lambda: [*world.directory.glob("a/volumes/*/db.0.data/data")], "the volume")
    (volume / "table").write_bytes(os.urandom(1_000_000))
    with small_disk(world.directory / "shelf", "20m") as folder:
        world.device("nas", token=world.token("--allow", "device"), SWARM_FOLDERS=f"backups={folder}")
        world.wait_state("nas", "ready")
        world.stratoswarm_ok(*BACK_UP)
        (good,) = folder.iterdir()
        content = good.read_bytes()
        (volume / "table").write_bytes(os.urandom(1_000_000))
        time.sleep(1)  # a backup is named after its second

        # With a limit on files the check for room passes, and each try gets one file further.
        for files in range(2, 20):
            remount(folder, f"nr_inodes={files}")
            if (done := world.stratoswarm(*BACK_UP)).returncode == 0:
                break
            assert ("SWL-571" in done.stderr, "the disk became full" in done.stderr) == (True, True), (
                done.stderr
            )
            assert ([*folder.glob("*.tar")], good.read_bytes()) == ([good], content)
        assert files > 5
        assert "verified" in done.stdout
        assert [path.name > good.name for path in folder.iterdir()] == [True]
