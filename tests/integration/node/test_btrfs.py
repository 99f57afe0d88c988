"""On a full btrfs disk, which copies on write, the journal and the identity are still written."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.coordinator.store.connection import open_writer
from swarmlet.identity.store import Vault
from swarmlet.system import copy_on_write
from swarmlet.workloads.persistence.journal import Journal, JournalState
from swarmlet.workloads.persistence.reserve import Reserve
from tests.unit.identity.test_store import member  # noqa: F401 - a fixture


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    if os.geteuid() != 0 or shutil.which("mkfs.btrfs") is None:
        pytest.skip("needs root and btrfs-progs")
    image, place = tmp_path / "image", tmp_path / "disk"
    place.mkdir()
    with image.open("wb") as file:
        file.truncate(128 << 20)
    subprocess.run(["mkfs.btrfs", "-q", image], check=True, capture_output=True)
    if subprocess.run(["mount", "-o", "loop", image, place], check=False).returncode:
        pytest.skip("this kernel mounts no btrfs")
    yield place
    subprocess.run(["umount", place], check=True)
    image.unlink()


def fill(disk: Path) -> None:
    for size in (1 << 20, 4096):
        with contextlib.suppress(OSError), (disk / "wall").open("ab", buffering=0) as wall:
            while True:
                wall.write(os.urandom(size))
                os.fsync(wall.fileno())


def test_the_journal_and_the_identity_are_written_again_and_again(disk: Path, member) -> None:  # noqa: F811
    (disk / "journal").mkdir()
    Reserve(str(disk / "journal")).keep(100)  # as an earlier agent left it
    journal, vault = Journal(str(disk / "journal")), Vault(str(disk))
    journal.save(JournalState(generation=1))
    vault.save(member[2])
    vault.save(member[2])
    for name in ("journal/reserve-a", "journal/reserve-b", "identity/a", "identity/b"):
        assert copy_on_write.is_prepared(str(disk / name))
    for generation in range(2, 8):
        fill(disk)
        journal.save(JournalState(generation=generation))
        vault.save(member[2])
    assert Journal(str(disk / "journal")).load()[0].generation == 7
    assert vault.load() is not None


def test_the_mapped_index_of_the_database_is_written_in_place(disk: Path) -> None:
    for _start in range(2):
        with contextlib.closing(open_writer(disk / "cluster.db")):
            assert copy_on_write.is_prepared(str(disk / "cluster.db-shm"))
