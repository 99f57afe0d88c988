"""The journal on a full disk: nothing acknowledged lost, its room its own, nothing stale back."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.errors import SwarmletError
from swarmlet.workloads.persistence.journal import Journal, JournalState
from swarmlet.workloads.persistence.reserve import LEAST, Reserve
from tests.unit.workloads.samples import replica

STATE = JournalState(generation=7, replicas=(replica(),), fences={"w/0": 1})
root_only = pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "swarmlet-test", str(place)], check=True)
    yield place
    subprocess.run(["umount", "-l", str(place)], check=True)


def fill(disk: Path) -> Path:
    filler = disk / "filler"
    with contextlib.suppress(OSError), filler.open("ab", buffering=0) as file:
        while file.write(bytes(4096)):
            pass
    return filler


def generation(disk: Path) -> int:
    state, trouble = Journal(str(disk / "journal")).load()
    assert trouble is None
    return state.generation


@root_only
def test_a_full_disk_takes_the_journal_again_and_again_and_each_state_is_found(disk: Path) -> None:
    journal = Journal(str(disk / "journal"))
    journal.save(STATE)
    filler = fill(disk)
    for n in range(8, 20):
        assert journal.save(replace(STATE, generation=n, fences={"w/0": n, "x" * n * 100: 1}))
        fill(disk)
        assert generation(disk) == n
    again = Journal(str(disk / "journal"))
    again.load()
    assert again.save(replace(STATE, generation=20))
    assert generation(disk) == 20
    filler.unlink()
    again.save(replace(STATE, generation=21))
    assert generation(disk) == 21, "what was written while the disk was full took the place of a newer state"


@root_only
def test_a_journal_of_an_older_agent_gets_its_reserve_at_the_start(disk: Path) -> None:
    Journal(str(disk / "journal")).save(STATE)
    for file in (disk / "journal").glob("reserve-*"):
        file.unlink()
    journal = Journal(str(disk / "journal"))
    assert journal.load() == (STATE, None)
    fill(disk)
    assert journal.save(replace(STATE, generation=8))


@root_only
def test_without_a_reserve_a_full_disk_is_told(disk: Path) -> None:
    journal = Journal(str(disk / "journal"))
    journal.save(STATE)
    for file in (disk / "journal").glob("reserve-*"):
        file.unlink()
    fill(disk)
    with pytest.raises(SwarmletError, match="SWL-302"):
        journal.save(replace(STATE, generation=8, fences={"x" * 9000: 1}))
    assert generation(disk) == 7


def test_a_write_that_was_cut_off_leaves_the_one_before(tmp_path: Path) -> None:
    reserve = Reserve(str(tmp_path))
    reserve.keep(100)
    for n in range(5):
        reserve.write(3, b"state %d" % n)
    newest = max(tmp_path.iterdir(), key=lambda file: file.read_bytes()[:40])
    content = bytearray(newest.read_bytes())
    content[30] ^= 1
    newest.write_bytes(content)
    assert reserve.newest(3) == (b"state 3",)
    assert reserve.newest(4) == (), "a newer slot is on the disk"


def test_its_room_is_real_grows_with_the_journal_and_is_not_touched_again(tmp_path: Path) -> None:
    reserve = Reserve(str(tmp_path))
    reserve.keep(100)
    files = sorted(tmp_path.iterdir())
    assert [file.stat().st_blocks * 512 >= LEAST for file in files] == [True, True]
    before = [file.stat().st_ctime_ns for file in files]
    Reserve(str(tmp_path)).keep(100)
    assert [file.stat().st_ctime_ns for file in files] == before
    reserve.keep(10 * LEAST)
    assert all(file.stat().st_blocks * 512 >= 11 * LEAST for file in files)


def test_after_the_first_all_that_fits_is_written_in_place(tmp_path: Path) -> None:
    journal = Journal(str(tmp_path))
    journal.save(STATE)
    slots = {name: (tmp_path / name).read_bytes() for name in "ab" if (tmp_path / name).exists()}
    files = sorted(path.name for path in tmp_path.iterdir())
    for n in range(8, 12):
        journal.save(replace(STATE, generation=n))
        assert Journal(str(tmp_path)).load() == (replace(STATE, generation=n), None)
    assert {name: (tmp_path / name).read_bytes() for name in slots} == slots
    assert sorted(path.name for path in tmp_path.iterdir()) == files
    long = replace(STATE, generation=12, fences={"x" * 2 * LEAST: 1})
    journal.save(long)
    assert Journal(str(tmp_path)).load() == (long, None)


def test_when_nothing_written_in_place_is_whole_no_older_state_takes_its_place(tmp_path: Path) -> None:
    journal = Journal(str(tmp_path))
    for n in range(7, 10):
        journal.save(replace(STATE, generation=n))
    for file in tmp_path.glob("reserve-*"):
        content = bytearray(file.read_bytes())
        content[60] ^= 1
        file.write_bytes(content)
    state, trouble = Journal(str(tmp_path)).load()
    assert state == JournalState()
    assert trouble is not None
    assert trouble.code == "SWL-309"


def test_damaged_slots_take_the_reserve_with_them(tmp_path: Path) -> None:
    journal = Journal(str(tmp_path))
    journal.save(STATE)
    Reserve(str(tmp_path)).write(1, b"older than anybody knows")
    for name in "ab":
        (tmp_path / name).write_bytes(b"junk")
    assert Journal(str(tmp_path)).load()[0] == JournalState()
    assert Journal(str(tmp_path)).load() == (JournalState(), None)
