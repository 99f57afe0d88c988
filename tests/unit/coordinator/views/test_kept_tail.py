"""The last lines of kept output are those that reading all of it gives, and cost no more for a long one."""

from __future__ import annotations

import asyncio
import errno
import gzip
import itertools
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from swarmlet.coordinator import log_store
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.log_store import LogStore
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.kept_lines import KeptSource, kept_lines
from swarmlet.model import log_lines, log_tail
from swarmlet.model.log_lines import Joiner, LastLines, Line, LineKind, Range, Reader, Seen, encode
from tests.fakes.records import CLUSTER, assignment, node, workload

TAGS = ("0.1", "0.2", "1.1", "2.1", "-")
LIVE = ("0.2", "1.1")


def read_plainly(store: LogStore, wanted: Range, replica: int | None) -> tuple[list[Line], Seen]:
    """Return the tail, and what was seen, from all stored lines."""
    tails = defaultdict(lambda: LastLines(wanted.tail))
    seen, joiner, since_ms = Seen(), Joiner(), wanted.since_ms or 0
    stored = [line for lines in store.read("w", since_ms) for line in lines]
    for line in stored:
        seen.add_stored(line)
    output = (line for line in stored if line.kind is not LineKind.SO_FAR and line.at_ms >= since_ms)
    for line in [*joiner.feed(line for line in output if replica in {None, line.replica}), *joiner.rest()]:
        tails[line.replica].add(line)
    return sorted(itertools.chain(*map(LastLines.end, tails.values())), key=lambda line: line.at_ms), seen


def read_tail(store: LogStore, wanted: Range, replica: int | None = None) -> tuple[list[Line], Seen]:
    cluster, seen = ClusterState(CLUSTER), Seen()
    cluster.load([node("a")], [workload(replicas=2)], [assignment(epoch=2), assignment(replica=1)])
    source = KeptSource(LogCollector(cluster, mock.Mock(), store), "w", replica)

    async def read() -> bytes:
        return b"".join([chunk async for chunk in kept_lines(source, wanted, seen)])

    return list(Reader().feed(asyncio.run(read()))), seen


def add(store: LogStore, lines: list[Line], kept: Seen) -> None:
    assert store.add("w", "web", lines, 3600, kept)
    for line in lines:
        kept.add_stored(line)


class Write(NamedTuple):
    """Lines as their tag, the milliseconds since the one before, and their kind; and what happens next."""

    lines: list[tuple[str, int, str]]
    then: str


def write_history(directory: Path, history: list[Write]) -> LogStore:
    store, kept, numbers = LogStore(directory, 10**9), Seen(), itertools.count()
    clocks = dict.fromkeys(TAGS, 1)
    for write in history:
        lines = []
        for tag, passed_ms, kind in write.lines:
            clocks[tag] += passed_ms
            lines.append(Line(tag, clocks[tag], LineKind(kind), b"<%d>" % next(numbers)))
        with mock.patch("time.time_ns", return_value=max(clocks.values()) * 1_000_000):
            add(store, lines, kept)
        files = sorted(directory.glob("w/*.gz"))
        if write.then == "power cut":
            files[-1].write_bytes(files[-1].read_bytes()[:-12])
        if write.then == "expiry" and files[1:]:
            files[0].unlink()
        for index in directory.glob("w/*.index") if write.then == "damaged index" else ():
            index.write_bytes(index.read_bytes()[:-3])
        if write.then in {"restart", "power cut"}:
            store = LogStore(directory, 10**9)
            kept = store.stored_state("w")
    return store


LINES = st.tuples(st.sampled_from(TAGS), st.sampled_from((0, 0, 1, 2)), st.sampled_from("ooooeOOEEn"))
EVENTS = st.sampled_from(("",) * 6 + ("restart", "power cut", "expiry", "damaged index"))
WRITES = st.builds(Write, st.lists(LINES, min_size=1, max_size=14), EVENTS)
RANGES = st.builds(Range, tail=st.integers(0, 6), since_ms=st.none() | st.integers(0, 12))


@given(
    st.lists(WRITES, min_size=1, max_size=12),
    st.lists(st.tuples(RANGES, st.sampled_from((None, None, 0, 1))), min_size=3, max_size=3),
    st.sampled_from((1, 20, 1000)),
    st.sampled_from((1, 300, 10_000)),
)
@example(
    [Write([("-", 0, kind) for kind in kinds], "") for kinds in ("O", "eo", "o")],
    [(Range(tail=2), None)],
    1,
    1,
)
def test_a_tail_is_the_same_as_from_all_lines(
    history: list[Write], requests: list[tuple[Range, int | None]], block_bytes: int, file_bytes: int
) -> None:
    with (
        tempfile.TemporaryDirectory() as directory,
        mock.patch.multiple(log_tail, BLOCK_BYTES=block_bytes, _LINES_PER_TAG=1),
        mock.patch.object(log_store, "FILE_BYTES", file_bytes),
        mock.patch.object(log_lines, "LONGEST", 7),
    ):
        store = write_history(Path(directory), history)
        for wanted, replica in requests:
            (lines, seen), (expected, all_seen) = (
                read(store, wanted, replica) for read in (read_tail, read_plainly)
            )
            assert lines == expected
            assert sorted(seen.to_lines()) == sorted(all_seen.to_lines())
            assert seen.newest_ms == all_seen.newest_ms
            assert [seen._texts.get(tag) for tag in LIVE] == [all_seen._texts.get(tag) for tag in LIVE]


@pytest.mark.parametrize(("tail", "sizes"), [(1, [3]), (2, [40_000, 3]), (3, [5, 40_000, 3])])
def test_a_long_line_counts_once_and_comes_whole(tmp_path: Path, tail: int, sizes: list[int]) -> None:
    store, pieces = LogStore(tmp_path, 10**9), log_lines.split(b"first\n" + b"x" * 40_000 + b"\nend\n")[0]
    kinds = {True: LineKind.OUT, False: LineKind.OUT_PART}
    add(store, [Line("0.2", at, kinds[ends], text) for at, (text, ends) in enumerate(pieces, 1)], Seen())
    lines = read_tail(store, Range(tail=tail))[0]
    text = b"".join(line.text + b"\n" * (line.kind is LineKind.OUT) for line in lines)
    assert [*map(len, text.splitlines())] == sizes


def write_long_log(directory: Path, writes: int) -> LogStore:
    """Store a replica that wrote only at first, a line that never ended, and a replica that wrote on."""
    store, kept = LogStore(directory, 10**9), Seen()
    add(store, [Line("1.1", 1, LineKind.OUT, b"quiet"), Line("0.2", 1, LineKind.ERR_PART, b"open")], kept)
    for begin in range(2, 100 * writes, 100):
        add(store, [Line("0.2", at, LineKind.OUT, b"%020d" % at) for at in range(begin, begin + 100)], kept)
    return store


@pytest.mark.parametrize("since_ms", [None, 1])
def test_a_long_log_is_read_no_more_than_a_short_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, since_ms: int | None
) -> None:
    monkeypatch.setattr(log_tail, "BLOCK_BYTES", 2000)
    monkeypatch.setattr(log_store, "FILE_BYTES", 3000)
    reads = []
    for writes in (10, 100):
        store = write_long_log(tmp_path / str(writes), writes)
        with mock.patch.object(log_store, "_unpack", wraps=log_store._unpack) as unpack:
            lines, _ = read_tail(store, Range(tail=2, since_ms=since_ms))
        assert [line.text for line in lines] == [b"quiet", b"open", b"%020d" % (100 * writes + 1)]
        reads.append(unpack.call_count)
    assert reads[0] == reads[1] <= 4


def test_a_file_without_an_index_gets_one_and_loses_it_when_it_expires(tmp_path: Path) -> None:
    lines = [Line("0.2", at, LineKind.OUT, b"x") for at in range(5)]
    file = tmp_path / "w" / f"{1:015}-0.gz"
    file.parent.mkdir()
    file.write_bytes(gzip.compress(b"") + gzip.compress(b"".join(map(encode, lines))))
    store = LogStore(tmp_path, 10**9)
    assert read_tail(store, Range(tail=2))[0] == lines[-2:]
    assert file.with_suffix(".index").exists()
    store.tidy()
    assert not file.parent.exists()


def test_a_write_that_failed_halfway_hides_no_later_lines(tmp_path: Path) -> None:
    store, kept = LogStore(tmp_path, 10**9), Seen()
    first, second = (Line("0.2", at, LineKind.OUT, b"x") for at in (1, 2))
    add(store, [first], kept)
    (file,) = tmp_path.glob("w/*.gz")

    def fill_disk(data: bytes) -> None:
        with open(file, "ab") as target:  # noqa: PTH123 - Path.open is replaced
            target.write(data[:15])
        raise OSError(errno.ENOSPC, "no space")

    with mock.patch.object(Path, "open", mock.mock_open()) as opened:
        opened.return_value.write = fill_disk
        with pytest.raises(OSError, match="no space"):
            add(store, [second], kept)
    add(store, [second], kept)
    assert read_tail(store, Range(tail=5))[0] == [first, second]
    assert list(tmp_path.glob("w/*.gz")) == [file]
