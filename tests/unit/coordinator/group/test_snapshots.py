"""A copy of another coordinator's database is put in place whole, also after an interruption."""

from __future__ import annotations

import contextlib
import shutil
from pathlib import Path

import pytest

from swarmlet._native import Quorum
from swarmlet.coordinator.group.group_store import begin_log
from swarmlet.coordinator.group.identity import LOG
from swarmlet.coordinator.group.snapshots import COPY, applied_in, put_in_place
from swarmlet.coordinator.store.applied_entry import AppliedEntry, write_applied
from swarmlet.coordinator.store.connection import open_writer
from swarmlet.errors import SwarmletError
from swarmlet.model import coordinator_paths


def database(path: Path, entry: int) -> None:
    """Make a database that is at an entry."""
    with contextlib.closing(open_writer(path)) as db:
        write_applied(db, AppliedEntry(entry, 2, (1, 2, 3), ()))


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Return the directory of a coordinator whose log begins behind entry 50."""
    database(tmp_path / coordinator_paths.DATABASE, 50)
    begin_log(tmp_path / LOG, 1, 50, 2)
    return tmp_path


def opens_at(directory: Path) -> int:
    """Return the entry of the database, with which the log goes on."""
    entry = applied_in(directory / coordinator_paths.DATABASE)
    Quorum(str(directory / LOG), entry.log_index, entry.term, [1, 2, 3], []).close()
    return entry.log_index


def test_a_newer_copy_takes_the_place_of_the_database(directory: Path) -> None:
    database(directory / COPY, 90)
    put_in_place(directory)
    assert opens_at(directory) == 90
    assert not list(directory.glob(f"{COPY}*"))
    put_in_place(directory)
    assert opens_at(directory) == 90


def test_an_interrupted_one_is_put_in_place_by_the_next_start(directory: Path) -> None:
    database(directory / COPY, 90)
    before = shutil.copy(directory / coordinator_paths.DATABASE, directory / "before")
    copy = shutil.copy(directory / COPY, directory / "copy")
    put_in_place(directory)
    # As if only the log had begun anew.
    Path(before).rename(directory / coordinator_paths.DATABASE)
    Path(copy).rename(directory / COPY)
    put_in_place(directory)
    assert opens_at(directory) == 90


def test_an_older_copy_changes_nothing(directory: Path) -> None:
    database(directory / COPY, 20)
    put_in_place(directory)
    assert opens_at(directory) == 50
    assert not (directory / COPY).exists()


def test_a_database_of_a_coordinator_that_was_alone_is_no_copy(tmp_path: Path) -> None:
    open_writer(tmp_path / COPY).close()
    with pytest.raises(SwarmletError, match="several coordinators"):
        applied_in(tmp_path / COPY)
