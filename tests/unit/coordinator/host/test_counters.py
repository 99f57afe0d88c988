"""A number in a file: kept whole, and anything else in its place is none."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.coordinator.host.counters import read_number, write_number


def test_a_number_is_kept_and_replaced(tmp_path: Path) -> None:
    path = tmp_path / "port"
    assert read_number(path, 100) is None
    for number in (7, 99):
        write_number(path, number)
        assert read_number(path, 100) == number
    assert [one.name for one in tmp_path.iterdir()] == ["port"]


@pytest.mark.parametrize(
    "content", [b"", b"0", b"100", b"-1", b"1.5", b"x", b"\xff", b"\xd9\xa7", b"9" * 5000]
)
def test_what_is_no_such_number_is_none(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "port").write_bytes(content)
    assert read_number(tmp_path / "port", 100) is None


def test_where_nothing_can_be_written_nothing_is_raised(tmp_path: Path) -> None:
    write_number(tmp_path / "none" / "port", 7)
    assert not (tmp_path / "none").exists()
