"""Output is told by lines: whole ones, in the order in which they came, each with its replica and time."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import aclosing

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.log_lines import LONGEST, Joiner, Line, LineKind, Range, Reader, Seen
from swarmlet.workloads.logs.line_reader import LineReader, read_lines
from swarmlet.workloads.logs.output import STDERR, STDOUT, Changes, LogBuffer


def told(
    buffers: Mapping[str, LogBuffer], *, tail: int | None = None, since_ms: int | None = None
) -> list[Line]:
    async def read() -> list[Line]:
        reader = Reader()
        parts = read_lines(lambda: buffers, Changes(), lambda: False, Range(tail=tail, since_ms=since_ms))
        return [
            line async for part in parts for line in reader.feed(part) if line.kind is not LineKind.SO_FAR
        ]

    return asyncio.run(read())


def two() -> dict[str, LogBuffer]:
    first, second = LogBuffer(), LogBuffer()
    first.append(STDOUT, b"a1\na", 10)
    second.append(STDERR, b"b1\n", 20)
    first.append(STDERR, b"oops\n", 25)
    first.append(STDOUT, b"2\n", 30)
    second.append(STDOUT, b"b2", 40)
    return {"0.1": first, "1.1": second}


def test_lines_of_several_replicas_come_whole_and_by_their_time() -> None:
    assert told(two()) == [
        Line("0.1", 10, LineKind.OUT, b"a1"),
        Line("1.1", 20, LineKind.ERR, b"b1"),
        Line("0.1", 25, LineKind.ERR, b"oops"),
        Line("0.1", 30, LineKind.OUT, b"a2"),
        Line("1.1", 40, LineKind.OUT_PART, b"b2"),
    ]


def test_the_last_lines_are_those_of_each() -> None:
    assert [line.text for line in told(two(), tail=1)] == [b"2", b"b2"]
    assert told(two(), tail=0) == []


def test_since_leaves_out_what_ended_before() -> None:
    assert [line.text for line in told(two(), since_ms=25)] == [b"oops", b"a2", b"b2"]
    assert [line.text for line in told(two(), since_ms=41)] == []


def test_what_was_dropped_and_remarks_stand_where_they_belong() -> None:
    buffer = LogBuffer(max_bytes=1024)
    for number in range(100):
        buffer.append(STDOUT, b"%099d\n" % number, number)
    buffer.append(STDOUT, b"left", 100)
    buffer.note("exit code 1; started again", 101)
    buffer.append(STDOUT, b"new\n", 102)
    lines = told({"0.1": buffer})
    assert lines[0][2:] == (LineKind.NOTE, f"{buffer.start} bytes dropped".encode())
    assert [(line.kind, line.text) for line in lines[-3:]] == [
        (LineKind.OUT_PART, b"left"),
        (LineKind.NOTE, b"exit code 1; started again"),
        (LineKind.OUT, b"new"),
    ]


def test_a_line_that_is_too_long_comes_in_parts() -> None:
    buffer = LogBuffer()
    buffer.append(STDOUT, b"x" * (2 * LONGEST + 5) + b"\n", 1)
    assert [(line.kind, len(line.text)) for line in told({"0.1": buffer})] == [
        (LineKind.OUT_PART, LONGEST),
        (LineKind.OUT_PART, LONGEST),
        (LineKind.OUT, 5),
    ]


def test_followers_hear_of_replicas_that_start_later_and_end_with_the_last() -> None:
    async def follow() -> list[bytes]:
        changes = Changes()
        buffers = {"0.1": LogBuffer(all_changes=changes, now_ms=lambda: 0)}
        buffers["0.1"].append(STDOUT, b"first\n")
        goes_on = True
        parts = read_lines(lambda: buffers, changes, lambda: goes_on, Range(follow=True))
        reader = Reader()
        found: list[bytes] = []
        async for part in parts:
            found += [line.text for line in reader.feed(part) if line.text]
            if found == [b"first"]:
                buffers["0.1"].close()
                # Its clock stands still: else the unfinished line may be due before the end.
                buffers["1.1"] = LogBuffer(all_changes=changes, now_ms=buffers["0.1"].now_ms)
                buffers["1.1"].append(STDOUT, b"second\nthird")
            elif found[-1] == b"second":
                goes_on = False
                buffers["1.1"].close()
        return found

    assert asyncio.run(follow()) == [b"first", b"second", b"third"]


@given(st.lists(st.tuples(st.integers(0, 2), st.binary(max_size=30)), max_size=40))
def test_nothing_is_lost_and_nothing_mixed(writes: list[tuple[int, bytes]]) -> None:
    buffers = {f"{number}.1": LogBuffer() for number in range(3)}
    for at_ms, (number, data) in enumerate(writes):
        buffers[f"{number}.1"].append(STDOUT, data, at_ms)
    lines = told(buffers)
    assert [line.at_ms for line in lines] == sorted(line.at_ms for line in lines)
    for number in range(3):
        mine = [line for line in lines if line.tag == f"{number}.1"]
        text = b"".join(line.text + (b"\n" if line.kind is LineKind.OUT else b"") for line in mine)
        assert text == b"".join(data for to, data in writes if to == number)


def test_a_follower_gets_an_unfinished_line_though_nothing_follows() -> None:
    async def follow() -> Line:
        now_ms = 0
        buffer = LogBuffer(now_ms=lambda: now_ms)
        buffer.append(STDOUT, b"working...")
        parts = read_lines(lambda: {"0.1": buffer}, buffer.changes, lambda: True, Range(follow=True))
        async with aclosing(parts):
            assert b"working" not in await anext(parts)
            now_ms = 1000
            return next(Reader().feed(await anext(parts)))

    assert asyncio.run(follow()) == Line("0.1", 0, LineKind.OUT_PART, b"working...")


WRITES = st.lists(
    st.tuples(st.integers(0, 300), st.sampled_from([STDOUT, STDERR]), st.text("ab\r\n", max_size=4)),
    max_size=20,
)


@given(WRITES, st.integers(0, 20))
def test_a_follower_that_comes_again_gets_each_byte_once(
    writes: list[tuple[int, int, str]], received: int
) -> None:
    now_ms = 1
    buffer = LogBuffer(now_ms=lambda: now_ms)
    reader, live = LineReader("0.1", buffer, Range(follow=True)), list[Line]()
    for pause_ms, stream, text in writes:
        now_ms += pause_ms
        live += reader.lines(over=False)
        buffer.append(stream, text.encode())
    live += reader.lines(over=True)
    seen = Seen()
    lines = [line for line in live[:received] if seen.is_new(line)]
    seen.expect_repeats()
    lines += [line for line in told({"0.1": buffer}, since_ms=seen.newest_ms) if seen.is_new(line)]
    assert lines == live
    joiner = Joiner()
    joined = [*joiner.feed(lines), *joiner.rest()]
    for stream, kinds in ((STDOUT, "oO"), (STDERR, "eE")):
        *whole, rest = "".join(text for _, to, text in writes if to == stream).encode().split(b"\n")
        assert [line.text for line in joined if line.kind in kinds] == whole + [rest] * bool(rest)
