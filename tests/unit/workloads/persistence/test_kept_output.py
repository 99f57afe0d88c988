"""What ended replicas wrote is kept on disk within a bound, whole or not at all."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable, Callable
from pathlib import Path

from swarmlet.workloads.logs.output import STDERR, STDOUT, LogBuffer
from swarmlet.workloads.persistence import kept_output
from swarmlet.workloads.persistence.kept_output import KeptOutput, _pack, _unpack


def wrote(text: bytes) -> LogBuffer:
    buffer = LogBuffer()
    buffer.append(STDOUT, text)
    return buffer


async def text(kept: KeptOutput, name: str) -> bytes | None:
    parts = await kept.read(name)
    return None if parts is None else b"".join(part.data for part in parts)


def play(
    directory: Path, act: Callable[[KeptOutput, Callable[[], Awaitable[None]]], Awaitable[None]]
) -> None:
    async def run() -> None:
        tasks: list[asyncio.Task[None]] = []

        async def written() -> None:
            while tasks:
                await tasks.pop()

        await act(KeptOutput(directory, lambda work: tasks.append(asyncio.create_task(work))), written)
        await written()

    asyncio.run(run())


def test_output_is_read_as_it_was_written_also_by_another_agent(tmp_path: Path) -> None:
    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("a", wrote(b"precious\n"))
        assert await text(kept, "a") == b"precious\n"
        kept.put("silent", wrote(b""))
        await written()
        later = KeptOutput(tmp_path / "output", lambda _work: None)
        assert [await text(later, name) for name in ("a", "silent", "nobody")] == [b"precious\n", b"", None]
        assert (tmp_path / "output" / "a.lines").stat().st_mode & 0o777 == 0o600

    play(tmp_path / "output", act)


def test_those_that_wrote_nothing_share_a_file_of_bounded_length(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kept_output, "_SILENT_BYTES", 100)

    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("loud", wrote(b"x"))
        for number in range(50):
            kept.put(f"task-{number}", wrote(b""))
            if number % 3 == 0:
                await written()
        await written()
        assert sorted(path.name for path in tmp_path.iterdir()) == [".silent", "loud.lines"]
        assert (tmp_path / ".silent").stat().st_size <= 100
        for one in (kept, KeptOutput(tmp_path, lambda _work: None)):
            assert [await text(one, f"task-{number}") for number in (0, 49)] == [None, b""]
            assert {"loud", "task-49"} <= await one.assignments()
        assert await kept.take("task-49") == []
        later = KeptOutput(tmp_path, lambda _work: None)
        assert [await text(later, name) for name in ("task-48", "task-49")] == [b"", None]

    play(tmp_path, act)


def test_output_that_a_power_cut_left_in_part_counts_as_gone(tmp_path: Path) -> None:
    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("a", wrote(b"x" * 100))
        await written()
        for size in (0, 3, 50):
            with (tmp_path / "a.lines").open("r+b") as file:
                file.truncate(size)
            assert await kept.read("a") is None

    play(tmp_path, act)


def test_what_ended_first_makes_room_also_for_what_another_agent_kept(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kept_output, "MOST_BYTES", 3 * 5096)

    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        for name in "abcd":
            kept.put(name, wrote(b"x" * 900))
            await written()
        assert sorted(path.name for path in tmp_path.iterdir()) == ["b.lines", "c.lines", "d.lines"]

    play(tmp_path, act)

    async def again(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("e", wrote(b"x" * 900))
        await written()
        assert sorted(path.name for path in tmp_path.iterdir()) == ["c.lines", "d.lines", "e.lines"]

    play(tmp_path, again)


def test_a_disk_that_takes_nothing_costs_only_the_output(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")

    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("a", wrote(b"x"))
        await written()
        assert await kept.read("a") is None

    play(tmp_path / "file" / "output", act)


def test_on_a_full_disk_all_of_it_makes_room(tmp_path: Path, monkeypatch) -> None:
    async def act(kept: KeptOutput, written: Callable[[], Awaitable[None]]) -> None:
        kept.put("a", wrote(b"x"))
        await written()

        def full(_path: Path, _text: bytes) -> None:
            raise OSError(errno.ENOSPC, "No space left on device")

        monkeypatch.setattr(kept, "_write_one", full)
        kept.put("b", wrote(b"x"))
        await written()
        assert not (tmp_path / "output").exists()

    play(tmp_path / "output", act)


def packed(buffer: LogBuffer, limit: int) -> LogBuffer:
    parts = _unpack(_pack(buffer, limit))
    assert parts is not None
    (again := LogBuffer()).restore(parts)
    return again


def test_of_a_long_output_the_end_is_kept() -> None:
    buffer = LogBuffer()
    buffer.append(STDOUT, b"a" * 5000, 1)
    buffer.append(STDERR, b"b" * 5000, 2)
    end = packed(buffer, 6000)
    assert 4000 <= end.start < 4100
    assert end.data() == b"a" * (5000 - end.start) + b"b" * 5000
    assert packed(buffer, 20_000).data() == b"a" * 5000 + b"b" * 5000
    assert packed(LogBuffer(), 10).data() == b""


def test_times_streams_and_remarks_are_kept() -> None:
    buffer = LogBuffer()
    buffer.append(STDOUT, b"one\n", 10)
    buffer.note("exit code 1; started again", 20)
    buffer.append(STDERR, b"two\n", 30)
    buffer.note("over", 40)
    again = packed(buffer, 1000)
    assert again.parts(0) == buffer.parts(0)
    assert again.notes() == buffer.notes()


def test_many_small_writes_stay_within_the_bound() -> None:
    buffer = LogBuffer()
    for at_ms in range(3000):
        buffer.append(STDOUT, b"x", at_ms)
    assert len(_pack(buffer, 6000)) <= 6200
    assert len(packed(buffer, 6000).data()) > 300


def test_what_is_none_is_refused() -> None:
    assert _unpack(b"x") is None
    assert _unpack(b"\x93\x01") is None
