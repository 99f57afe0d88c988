"""Output buffers: bounded, raw, and honest about what was dropped."""

from __future__ import annotations

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.log_lines import Range
from swarmlet.workloads.logs.line_reader import read_text
from swarmlet.workloads.logs.output import KILLED, STDERR, STDOUT, LogBuffer, LogBuffers


async def collect(buffer: LogBuffer, *, tail: int | None = None, follow: bool = False) -> bytes:
    return b"".join([chunk async for chunk in read_text(buffer, Range(follow, tail))])


def test_bytes_are_kept_raw_with_their_stream() -> None:
    buffer = LogBuffer(now_ms=lambda: 1)
    buffer.append(STDOUT, b"one\xff\x00")
    buffer.append(STDERR, b"two\n")
    buffer.append(STDERR, b"three")
    parts = [(part.offset, part.stream, part.data) for part in buffer.parts(0)]
    assert parts == [(0, STDOUT, b"one\xff\x00"), (5, STDERR, b"two\nthree")]


def test_a_reader_knows_how_much_it_missed() -> None:
    buffer = LogBuffer(max_bytes=4096)
    buffer.append(STDOUT, bytes(100_000))
    assert buffer.start > 90_000
    told = f"... {buffer.start} bytes dropped ...\n".encode()
    assert asyncio.run(collect(buffer)) == told + bytes(100_000 - buffer.start)
    assert buffer.size <= 4096


def test_who_asks_for_all_or_more_than_is_kept_is_told_what_was_dropped() -> None:
    buffer = LogBuffer(max_lines=100)
    for _ in range(1000):
        buffer.append(STDOUT, b"x" * 60 + b"\n")
    for tail in (None, 500):
        assert asyncio.run(collect(buffer, tail=tail)).startswith(
            f"... {buffer.start} bytes dropped ...\nx".encode()
        )
    assert asyncio.run(collect(buffer, tail=2)) == (b"x" * 60 + b"\n") * 2


def test_lines_are_bounded_too() -> None:
    buffer = LogBuffer(max_lines=100)
    for _ in range(10_000):
        buffer.append(STDOUT, b"x" * 60 + b"\n")
    assert 0 < buffer.data().count(b"\n") <= 100


def test_many_small_alternating_writes_stay_within_the_bound() -> None:
    buffer = LogBuffer(max_bytes=8192)
    for n in range(5000):
        buffer.append(STDOUT if n % 2 else STDERR, b"a")
    assert buffer.size <= 8192


@given(st.lists(st.tuples(st.sampled_from([STDOUT, STDERR]), st.binary(max_size=300)), max_size=60))
def test_what_is_kept_is_the_end_of_what_was_written(writes: list[tuple[int, bytes]]) -> None:
    buffer = LogBuffer(max_bytes=2048)
    for stream, data in writes:
        buffer.append(stream, data)
    written = b"".join(data for _, data in writes)
    assert buffer.data() == written[buffer.start :]
    assert buffer.data(buffer.start + 7) == written[buffer.start + 7 :]
    assert buffer.end == len(written)
    assert buffer.size <= 2048 + 64


@given(st.lists(st.sampled_from([b"a\n", b"bb\n", b"\n", b"c"]), max_size=40), st.integers(0, 12))
def test_a_tail_is_the_last_lines(parts: list[bytes], wanted: int) -> None:
    buffer = LogBuffer(max_bytes=64 * 1024)
    for part in parts:
        buffer.append(STDOUT, part)
    text = b"".join(parts)
    lines = text.splitlines(keepends=True)
    expected = b"".join(lines[-wanted:]) if wanted else b""
    assert text[buffer.tail(wanted) :] == expected


def test_without_follow_a_reader_ends_at_what_is_there() -> None:
    buffer = LogBuffer()
    buffer.append(STDOUT, b"1\n2\n3\n")
    assert asyncio.run(collect(buffer, tail=2)) == b"2\n3\n"
    assert asyncio.run(collect(buffer)) == b"1\n2\n3\n"
    assert asyncio.run(collect(LogBuffer())) == b""


def test_a_follower_gets_what_comes_until_the_ring_is_closed() -> None:
    async def scene() -> bytes:
        buffer = LogBuffer()
        buffer.append(STDOUT, b"before ")
        reader = asyncio.create_task(collect(buffer, follow=True))
        for part in (b"during ", b"and "):
            await asyncio.sleep(0)
            buffer.append(STDERR, part)
        buffer.append(STDOUT, b"after")
        buffer.close()
        return await asyncio.wait_for(reader, 5)

    assert asyncio.run(scene()) == b"before during and after"


def test_a_slow_follower_costs_nothing_and_is_told() -> None:
    async def scene() -> tuple[bytes, bytes]:
        buffer = LogBuffer(max_bytes=4096)
        reader = read_text(buffer, Range(follow=True))
        buffer.append(STDOUT, b"x" * 100)
        first = await anext(reader)
        buffer.append(STDOUT, b"y" * 50_000)
        second = await anext(reader)
        await reader.aclose()
        return first, second

    first, second = asyncio.run(scene())
    assert first == b"x" * 100
    dropped, _, rest = second.partition(b" bytes dropped ...\n")
    assert int(dropped.removeprefix(b"... ")) == 50_000 - len(rest) > 40_000


def test_a_follower_that_goes_away_leaves_nothing_behind() -> None:
    async def scene() -> int:
        buffer = LogBuffer()
        reader = asyncio.create_task(collect(buffer, follow=True))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        reader.cancel()
        await asyncio.gather(reader, return_exceptions=True)
        return len(buffer.changes._event._waiters)

    assert asyncio.run(scene()) == 0


def test_output_of_the_ended_is_kept_while_there_is_room() -> None:
    outputs = LogBuffers(ended_bytes=10_000)
    for n in range(5):
        outputs.open(f"w{n}").append(STDOUT, bytes(4000))
        outputs.end(f"w{n}")
    assert outputs.find("w0") is None
    last = outputs.find("w4")
    assert last is not None
    assert last.closed
    again = outputs.open("w4")
    assert again is last
    assert not again.closed


def test_silent_replicas_that_ended_are_not_kept_without_end() -> None:
    outputs = LogBuffers(ended_bytes=100_000)
    for n in range(1000):
        outputs.open(f"w{n}")
        outputs.end(f"w{n}")
    assert outputs.find("w999") is not None
    assert sum(outputs.find(f"w{n}") is not None for n in range(1000)) < 100
    for n in range(1000):
        outputs.open(f"w{n}")
    assert outputs._ended_cost == 0


def test_output_as_it_is_has_a_line_where_some_may_be_missing() -> None:
    buffer = LogBuffer()
    buffer.append(STDOUT, b"one\n")
    buffer.note("exit code 1; started again")
    buffer.append(STDOUT, b"two")
    buffer.note(f"{KILLED}; more may be missing")
    assert asyncio.run(collect(buffer)) == b"one\ntwo\n... the agent was killed; more may be missing ...\n"
    buffer.append(STDOUT, b"three\n")
    marked = b"... the agent was killed; more may be missing ...\nthree\n"
    assert asyncio.run(collect(buffer)) == b"one\ntwo\n" + marked
    assert asyncio.run(collect(buffer, tail=1)).endswith(marked)


def test_dropped_output_is_reported_before_the_remark_behind_it() -> None:
    buffer = LogBuffer(max_lines=1)
    buffer.append(STDOUT, b"one\ntwo\n")
    buffer.note(KILLED)
    buffer.append(STDOUT, b"three\n")
    expected = b"... 8 bytes dropped ...\n... the agent was killed ...\nthree\n"
    assert asyncio.run(collect(buffer)) == expected
