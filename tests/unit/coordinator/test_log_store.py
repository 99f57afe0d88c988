"""Kept output: read from a time on, within a bound, and whole after a crash."""

from __future__ import annotations

import os
import time
from pathlib import Path
from unittest import mock

import pytest

from swarmlet.coordinator import log_store
from swarmlet.coordinator.log_store import LogStore
from swarmlet.model.log_lines import Line, LineKind, Seen


def line(at_ms: int, text: bytes = b"x") -> Line:
    return Line("0.1", at_ms, LineKind.OUT, text)


def texts(book: LogStore, workload: str = "w") -> list[bytes]:
    return [one.text for lines in book.read(workload) for one in lines if one.kind is LineKind.OUT]


def test_lines_are_read_as_they_came_also_by_the_next_coordinator_and_once(tmp_path: Path) -> None:
    book, kept = LogStore(tmp_path / "logs", 10**9), Seen()
    assert book.add("w", "web", [line(1, b"a"), line(2, b"b")], 60, kept)
    kept.add_stored(line(1))
    kept.add_stored(line(2))
    assert book.add("w", "web", [line(2, b"c")], 60, kept)
    later = LogStore(tmp_path / "logs", 10**9)
    assert texts(later) == [b"a", b"b", b"c"]
    seen = later.stored_state("w")
    assert later.add("w", "web", [line(5, b"d")], 60, seen)
    again = LogStore(tmp_path / "logs", 10**9).stored_state("w")
    again.expect_repeats()
    told = [line(2, b"b"), line(2, b"c"), line(5, b"d"), line(5, b"e")]
    assert [one.text for one in told if again.is_new(one)] == [b"e"]
    assert texts(later) == [b"a", b"b", b"c", b"d"]
    assert later.find("web") == ("w", "web")
    assert later.find("lamp") is None


def test_a_part_that_a_power_cut_left_takes_nothing_else_with_it(tmp_path: Path) -> None:
    LogStore(tmp_path, 10**9).add("w", "web", [line(1, b"a")], 60, Seen())
    (file,) = (tmp_path / "w").glob("*.gz")
    with file.open("ab") as out:
        out.write(b"\x1f\x8b\x08 torn")
    book = LogStore(tmp_path, 10**9)
    book.add("w", "web", [line(2, b"b")], 60, Seen())
    assert texts(book) == [b"a", b"b"]


def test_what_is_too_old_or_too_much_goes_the_oldest_first(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_store, "FILE_BYTES", 1000)
    book = LogStore(tmp_path, 10_000)
    for number in range(60):
        assert book.add("w", "web", [line(number, os.urandom(300).replace(b"\n", b""))], 60, Seen())
    assert 5000 < sum(file.stat().st_size for file in (tmp_path / "w").glob("*.gz")) < 12_000
    for file in (tmp_path / "w").glob("*.gz"):
        os.utime(file, (0, 0))
    LogStore(tmp_path, 10_000).tidy()
    assert not (tmp_path / "w").exists()


def test_lines_that_are_to_be_kept_longer_than_those_before_go_to_another_file(tmp_path: Path) -> None:
    book = LogStore(tmp_path, 10**9)
    book.add("w", "web", [line(1, b"a")], 60, Seen())
    book.add("w", "web", [line(2, b"b")], 86_400, Seen())
    for file in (tmp_path / "w").glob("*.gz"):
        os.utime(file, (time.time() - 3600,) * 2)
    book.tidy()
    assert texts(book) == [b"b"]


def test_the_first_lines_of_many_workloads_do_not_each_search_all_the_others(tmp_path: Path) -> None:
    book = LogStore(tmp_path, 10**9)
    with mock.patch.object(book, "tidy", wraps=book.tidy) as tidy, mock.patch("time.monotonic") as clock:
        for number in range(20):
            clock.return_value = 0 if number < 15 else 61
            assert book.add(f"w{number}", "task", [line(1)], 60, Seen())
    assert tidy.call_count == 2
