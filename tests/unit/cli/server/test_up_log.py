"""The log of a cluster in the background has a bound, whoever writes into it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.cli.server import up_log

MOST = 1000


@pytest.fixture
def handle(tmp_path: Path) -> Iterator[int]:
    made = up_log.begin(str(tmp_path))
    yield made
    os.close(made)


def test_a_long_log_begins_anew_and_the_one_before_is_kept(tmp_path: Path, handle: int) -> None:
    other = os.dup(handle)  # of a program that knows nothing of it
    for number in range(10):
        os.write(other, f"{number}\n".encode() * MOST)
        up_log.shorten(str(tmp_path), handle, MOST)
        os.write(other, b"next\n")
    os.close(other)
    assert (tmp_path / "up.log").read_bytes() == b"next\n"
    assert (tmp_path / "up.log.1").read_bytes() == b"next\n" + b"9\n" * MOST
    assert (tmp_path / "up.log.1").stat().st_mode & 0o777 == 0o600


def test_the_bound_holds_where_nothing_can_be_kept(tmp_path: Path, handle: int) -> None:
    (tmp_path / "up.log.1").mkdir()
    os.write(handle, bytes(MOST))
    up_log.shorten(str(tmp_path), handle, MOST)
    assert (tmp_path / "up.log").stat().st_size == 0


def test_a_removed_log_gives_its_room_back(tmp_path: Path, handle: int) -> None:
    (tmp_path / "up.log").unlink()
    os.write(handle, bytes(MOST))
    up_log.shorten(str(tmp_path), handle, MOST)
    assert os.fstat(handle).st_size == 0


def test_a_file_that_the_user_chose_is_left_alone(tmp_path: Path, handle: int) -> None:
    os.write(handle, bytes(MOST))
    (tmp_path / "up.log").rename(tmp_path / "mine.log")
    up_log.shorten(str(tmp_path), handle, MOST)
    (tmp_path / "up.log").write_text("of another time")
    up_log.shorten(str(tmp_path), handle, MOST)
    assert (tmp_path / "mine.log").stat().st_size == MOST
