"""Streams the output of all replicas of a workload, line by line, from their nodes."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Iterable, Iterator
from contextlib import aclosing
from heapq import heappop, heappush
from typing import NamedTuple

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.logs.replica_text import has_run, missing, unreadable
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.nodes.relay import GONE, BrokenStreamError
from swarmlet.coordinator.state.workload_status import is_seeking, state_of
from swarmlet.coordinator.views.kept_lines import KeptSource, kept_lines, not_here_yet
from swarmlet.errors import Code, NotFoundError, SwarmletError
from swarmlet.model.log_lines import (
    NOBODY,
    Joiner,
    Line,
    LineKind,
    OrderedJoiner,
    Range,
    Reader,
    Seen,
    UnreadableError,
    encode,
    has_parts,
)
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import FINISHED, TERMINAL

#: Seconds between two checks of the nodes that replicas run on.
_LOOK_S = 0.5
#: Seconds before the next request to a node that has sent all its lines.
_AGAIN_S = 0.1
#: Milliseconds before the newest line from which a node is read again after a break.
_BACK_MS = 10_000


class _NodeSource(NamedTuple):
    """A workload or an assignment to read on one node."""

    node_uid: str
    name: str


async def lines(
    context: Context, ref: str, replica: int | None, wanted: Range, *, parts: bool = False
) -> AsyncGenerator[bytes, None]:
    """Return the lines (``log_lines.py``) of all replicas or one; with ``parts`` also unfinished ones."""
    chunks = _in_parts(context, ref, replica, wanted)
    if parts:
        return chunks
    return _joined(chunks, Joiner() if wanted.follow else OrderedJoiner())


async def _joined(chunks: AsyncGenerator[bytes, None], joiner: Joiner) -> AsyncGenerator[bytes, None]:
    """Yield encoded lines, and hold unfinished ones back until their ends."""
    async with aclosing(chunks):
        async for chunk in chunks:
            if joiner.is_empty and not has_parts(chunk):
                yield chunk
            elif whole := b"".join(map(encode, joiner.feed(Reader().feed(chunk)))):
                yield whole
    if rest := b"".join(map(encode, joiner.end())):
        yield rest


def _in_parts(context: Context, ref: str, replica: int | None, wanted: Range) -> AsyncGenerator[bytes, None]:
    collecting = context.services.collecting
    try:
        row = lookup.workload(context, ref)
    except NotFoundError:
        forgotten = None if collecting is None else collecting.logbook.find(ref)
        if collecting is None or forgotten is None:
            raise
        kept = KeptSource(collecting, forgotten[0], replica)
        return kept_lines(kept, wanted, Seen())
    latest = context.services.cluster.latest(row.workload_id)
    if not latest and not row.stopping:
        raise missing(context, row)
    if row.spec.logs is None or collecting is None:
        return _Reading(context, row, replica, wanted).run()
    return _kept_and_new(context, row, replica, wanted, collecting)


async def _kept_and_new(
    context: Context, row: WorkloadRecord, replica: int | None, requested: Range, collecting: LogCollector
) -> AsyncGenerator[bytes, None]:
    """Yield the lines that the coordinator keeps, and then the newer ones.

    A follower with ``since=0`` wants the whole output, and reads it from the disk until the end.
    """
    seen = Seen()
    silent: set[str] = set()
    unanswered = None if requested.follow else silent  # with ``follow``, the nodes are read next
    is_whole = requested == Range(follow=True, since_ms=0)
    kept = KeptSource(collecting, row.workload_id, replica, lambda: is_whole and not _is_over(context, row))
    async for part in kept_lines(kept, requested, seen, unanswered):
        yield part
    if requested.follow:
        since_ms = max(requested.since_ms or 0, seen.newest_ms - _BACK_MS)
        async for part in _Reading(context, row, replica, Range(follow=True, since_ms=since_ms), seen).run():
            yield part
    elif text := not_here_yet(context.services.cluster, row.workload_id, replica, silent):
        yield encode(_aside(context, text))


def _is_over(context: Context, row: WorkloadRecord) -> bool:
    cluster = context.services.cluster
    current = cluster.workloads.get(row.workload_id)
    if current is not None and is_seeking(current, cluster.whole.replicas(row.workload_id)):
        return False
    return current is None or state_of(current, cluster.latest(row.workload_id), cluster.nodes) in FINISHED


def _aside(context: Context, text: str) -> Line:
    return Line(NOBODY, context.services.clock.wall_ms(), LineKind.ASIDE, text.encode())


class _Reading:
    """One reader of a workload's output."""

    def __init__(
        self,
        context: Context,
        row: WorkloadRecord,
        replica: int | None,
        wanted: Range,
        taken: Seen | None = None,
    ) -> None:
        """Read the lines that are ``wanted``, except those in ``taken``."""
        self._is_continued = taken is not None
        self._seen_before = taken or Seen()
        self._context = context
        self._cluster = context.services.cluster
        self._row = row
        self._replica = replica
        self._wanted = wanted
        self._merge = Merge()
        self._tasks: dict[_NodeSource, asyncio.Task[None]] = {}
        self._seen: dict[_NodeSource, Seen] = {}
        #: The assignments with output, even if it is empty.
        self._with_output: set[str] = set()
        #: The assignments that had ended when their node was asked.
        self._read_ended: set[str] = set()
        #: Errors of the nodes that cannot be read from.
        self._broken: dict[str, SwarmletError] = {}
        self._changed = asyncio.Event()
        self._drained = asyncio.Event()

    async def run(self) -> AsyncGenerator[bytes, None]:
        """Yield lines until all are sent, or (``follow``) until the workload is over."""
        follow = self._wanted.follow
        try:
            self._open(self._records(), is_start=True)
            while self._tasks or (follow and (not _is_over(self._context, self._row) or self._unread())):
                if batch := self._batch():
                    yield batch
                for source in [key for key, task in self._tasks.items() if task.done()]:
                    self._tasks.pop(source).result()
                if follow:
                    self._open(self._unread())
                if self._tasks or follow:
                    await self._wait(_LOOK_S if follow else None)
            if batch := self._batch() + self._missing_output():
                yield batch
        finally:
            await cancel_all(self._tasks.values())

    def _records(self) -> list[AssignmentRecord]:
        latest = self._cluster.latest(self._row.workload_id)
        return [record for number, record in latest.items() if self._replica in {None, number}]

    def _unread(self) -> list[AssignmentRecord]:
        """Return the assignments that may have more output, also those that began and ended unnoticed."""
        return [record for record in self._records() if record.assignment_id not in self._read_ended]

    def _batch(self) -> bytes:
        batch = b"".join(map(encode, self._merge.take()))
        if batch:
            self._drained.set()
        return batch

    async def _wait(self, most_s: float | None) -> None:
        try:
            async with asyncio.timeout(most_s):
                await self._changed.wait()
        except TimeoutError:
            return
        self._changed.clear()

    # ---- the nodes

    def _open(self, records: Iterable[AssignmentRecord], *, is_start: bool = False) -> None:
        """Read from each node of these assignments that is not read from yet."""
        busy = set(self._tasks)
        for record in records:
            name = record.workload_id if self._replica is None else record.assignment_id
            source = _NodeSource(record.node_uid, name)
            if source not in busy and record.state in TERMINAL:
                self._read_ended.add(record.assignment_id)
            if source not in self._tasks:
                if is_start:
                    self._merge.expect(str(source))
                self._tasks[source] = asyncio.create_task(self._read(source, record, is_start=is_start))

    async def _read(self, source: _NodeSource, record: AssignmentRecord, *, is_start: bool) -> None:
        try:
            await self._read_lines(source, is_start=is_start)
            self._broken.pop(source.node_uid, None)
        except BrokenStreamError as broken:
            if broken.code not in GONE and source.node_uid not in self._broken:
                self._broken[source.node_uid] = failure = unreadable(self._context, self._row, record, broken)
                if self._wanted.follow:
                    self._remark(failure.what)
            if self._wanted.follow:
                self._merge.caught_up(str(source))
                self._changed.set()
                await asyncio.sleep(_LOOK_S)
        except UnreadableError as broken:
            self._remark(f"{self._name(source)} sent logs that cannot be parsed: {broken}")
        finally:
            self._merge.caught_up(str(source))
            self._changed.set()

    async def _read_lines(self, source: _NodeSource, *, is_start: bool) -> None:
        reader, wanted = Reader(), self._wanted
        if source in self._seen:
            await asyncio.sleep(_AGAIN_S)
        seen = self._seen.setdefault(source, self._seen_before.copy())
        seen.expect_repeats()
        if not is_start:  # later sources are read without ``tail``
            since_ms = max(wanted.since_ms or 0, seen.newest_ms - _BACK_MS)
            wanted = Range(wanted.follow, None, since_ms)
        with self._context.services.members.output(source.node_uid, source.name, wanted) as stream:
            async for chunk in stream.read():
                batch: list[Line] = []
                for line in reader.feed(chunk):
                    if line.kind is LineKind.SO_FAR and line.tag == NOBODY:
                        await self._put(source, batch)
                        batch = []
                        self._merge.caught_up(str(source))
                    elif self._belongs_to(source, line) and seen.is_new(line):
                        batch.append(line)
                await self._put(source, batch)

    def _belongs_to(self, source: _NodeSource, line: Line) -> bool:
        """Return whether a node may send that line, and note that the line's replica has output."""
        name = f"{self._row.workload_id}.{line.tag}"
        record = self._cluster.assignments.get(name)
        if record is None or record.node_uid != source.node_uid:
            return False
        if name not in self._with_output:
            newest = self._cluster.latest(record.workload_id)[record.replica].epoch == record.epoch
            if not newest and record.state in TERMINAL:
                return False
            self._with_output.add(name)
        return True

    async def _put(self, source: _NodeSource, batch: Iterable[Line]) -> None:
        """Pass lines on, and return after they were taken, so that a slow reader slows each node."""
        self._merge.put(str(source), batch)
        while self._merge.holds(str(source)):
            self._drained.clear()
            self._changed.set()
            await self._drained.wait()

    # ---- missing output

    def _remark(self, text: str) -> None:
        self._merge.put("", [_aside(self._context, text)])

    def _name(self, source: _NodeSource) -> str:
        node = self._cluster.nodes.get(source.node_uid)
        return source.node_uid if node is None else node.name

    def _missing_output(self) -> bytes:
        """Return a remark for each replica whose output is gone.

        Raises:
            SwarmletError: There is nothing else to send.
        """
        if self._is_continued:
            return b""
        gone = [
            record for record in self._records()
            if record.assignment_id not in self._with_output and record.node_uid not in self._broken
            and record.state in TERMINAL and has_run(record)
        ]  # fmt: skip
        reasons = [
            unreadable(self._context, self._row, record, BrokenStreamError("", Code.OUTPUT_GONE))
            for record in gone
        ]
        if not self._with_output and (failures := [*self._broken.values(), *reasons]):
            raise failures[0]
        lost = [
            Line(
                f"{record.replica}.{record.epoch}",
                record.state_since_ms,
                LineKind.NOTE,
                failure.what.encode(),
            )
            for record, failure in zip(gone, reasons, strict=True)
        ]
        broken = () if self._wanted.follow else self._broken.values()
        return b"".join(map(encode, (*lost, *(_aside(self._context, failure.what) for failure in broken))))


class Merge:
    """Puts the lines of several nodes in the order in which they were written.

    A node first sends the lines that it has, the oldest line first. Until every node has done so, a line
    waits for the next line of each node that may have an older one. From then on lines pass as they arrive.
    """

    def __init__(self) -> None:
        self._lines: dict[str, deque[Line]] = {}
        #: The next line of each source that has one, by its time.
        self._next: list[tuple[int, str]] = []
        #: Sources that still send their old lines, and those of them whose next line is not known.
        self._behind: set[str] = set()
        self._silent: set[str] = set()

    def expect(self, source: str) -> None:
        """Wait for the old lines of a source."""
        self._behind.add(source)
        if not self._lines.get(source):
            self._silent.add(source)

    def put(self, source: str, lines: Iterable[Line]) -> None:
        """Add the next lines of a source."""
        waiting = self._lines.setdefault(source, deque())
        was_empty = not waiting
        waiting.extend(lines)
        if was_empty and waiting:
            heappush(self._next, (waiting[0].at_ms, source))
            self._silent.discard(source)

    def caught_up(self, source: str) -> None:
        """Stop waiting for a source that has sent its old lines, or will send nothing more."""
        self._behind.discard(source)
        self._silent.discard(source)

    def holds(self, source: str) -> bool:
        """Return whether a line of a source still waits."""
        return bool(self._lines.get(source))

    def take(self) -> Iterator[Line]:
        """Yield the lines that need not wait any more."""
        while self._next and not self._silent:
            _, source = heappop(self._next)
            waiting = self._lines[source]
            line = waiting.popleft()
            if waiting:
                heappush(self._next, (waiting[0].at_ms, source))
            elif source in self._behind:
                self._silent.add(source)
            yield line
