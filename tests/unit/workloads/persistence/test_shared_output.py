"""What running replicas wrote is there after their agent was killed, as far as memory outlives it."""

from __future__ import annotations

import tempfile
from pathlib import Path

from swarmlet.workloads.logs.output import STDERR, STDOUT, LogBuffer
from swarmlet.workloads.persistence.shared_output import Copy, Surviving


def copied(place: Surviving, name: str = "w.0.1") -> LogBuffer:
    buffer = LogBuffer()
    buffer.copier = place.copy(name)
    assert buffer.copier is not None, "/dev/shm has to be in memory"
    return buffer


def test_the_next_agent_takes_what_was_written_with_its_times_and_remarks(tmp_path: Path) -> None:
    buffer = copied(Surviving(tmp_path))
    buffer.append(STDOUT, b"one\n", 1000)
    buffer.note("started again", 2000)
    buffer.append(STDERR, b"two", 3000)
    found = Surviving(tmp_path).take()
    (after := LogBuffer()).restore(found["w.0.1"])
    assert [part[1:] for part in after.parts(0)] == [(STDOUT, 1000, b"one\n"), (STDERR, 3000, b"two")]
    assert after.notes() == buffer.notes()
    assert Surviving(tmp_path).take() == {}


def test_of_much_output_the_newest_is_there_and_the_memory_is_bounded(tmp_path: Path) -> None:
    place = Surviving(tmp_path)
    buffer, written = copied(place), b"".join(b"%08d\n" % number for number in range(100_000))
    for at in range(0, len(written), 50_000):
        buffer.append(STDOUT, written[at : at + 50_000])
    assert sum(path.stat().st_size for path in place._home.iterdir()) < 300_000
    (after := LogBuffer()).restore(place.take()["w.0.1"])
    kept = after.data()
    assert len(kept) >= 64 * 1024
    assert written.endswith(kept)
    assert after.end == len(written)


def test_what_the_disk_has_already_is_not_told_twice(tmp_path: Path) -> None:
    buffer = copied(place := Surviving(tmp_path))
    buffer.append(STDOUT, b"one\ntwo\n")
    (after := LogBuffer()).append(STDOUT, b"one\n")
    after.restore(place.take()["w.0.1"])
    assert after.data() == b"one\ntwo\n"


def test_a_file_cut_short_gives_what_is_whole(tmp_path: Path) -> None:
    buffer = copied(place := Surviving(tmp_path))
    buffer.append(STDOUT, b"one\n")
    buffer.append(STDOUT, b"two\n")
    (file,) = place._home.iterdir()
    file.write_bytes(file.read_bytes()[:-2])
    (after := LogBuffer()).restore(place.take()["w.0.1"])
    assert after.data() == b"one\n"


def test_without_memory_that_outlives_it_nothing_is_copied(tmp_path: Path) -> None:
    assert Surviving(tmp_path, shared=Path("/proc")).copy("w.0.1") is None
    copy = Copy(tmp_path / "a file" / "w.0.1")
    (tmp_path / "a file").write_text("in the way")
    copy.add(0, STDOUT, 1, b"text")
    copy.add(4, STDOUT, 1, b"text")
    assert (tmp_path / "a file").read_text() == "in the way"


def test_copies_lie_where_the_unit_keeps_them(tmp_path, monkeypatch) -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm", suffix="-kept") as kept:
        monkeypatch.setenv("RUNTIME_DIRECTORY", f"/run/other:{kept}")
        copied(Surviving(tmp_path)).append(1, b"last words")
        assert list(Surviving(tmp_path, Path(kept)).take()) == ["w.0.1"]
