"""The output of replicas: buffers in memory, so that logs wear out no memory card and fill no disk.

A buffer keeps raw bytes with their stream, their time and their offset since the beginning, so that a reader
(``line_reader.py``) always knows how much it missed. A follower has no queue: it holds an offset and reads
when it is ready, so a slow follower costs nothing. A replica waits only for a coordinator that keeps its
output. This module uses no disk and no socket. Use a buffer in one event loop, not from several threads.
"""

from __future__ import annotations

import asyncio
from array import array
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, Protocol

from swarmlet.clock import SystemClock
from swarmlet.workloads.logs.output_rate import Keeper

wall_ms = SystemClock().wall_ms

STDOUT = 1
STDERR = 2
#: The stream of a remark.
REMARK = 0

#: Bytes kept of each replica.
BUFFER_BYTES = 256 * 1024
#: Lines kept of each replica.
BUFFER_LINES = 10_000
#: Most bytes of a buffer whose output the coordinator keeps and has not read yet.
_UNREAD_BYTES = 2 * 1024 * 1024
#: About the most bytes that are read at once.
CHUNK_BYTES = 32 * 1024
#: Pieces are filled up to this many bytes, so that many small writes do not become many objects.
_PIECE_BYTES = 4096
#: Bytes that a piece counts besides its data, and bytes for each further time in a piece.
_PIECE_COST = 64
_TIME_COST = 8
#: Remarks kept of each replica.
_MOST_NOTES = 64
#: Low bits of a time in a piece; they hold the first byte to which the time applies.
_AT_BITS = 16
#: Part of each remark that output may be missing.
KILLED = "the agent was killed"
#: Bytes kept of the output of all ended replicas together; the output of the oldest is dropped first.
ENDED_BYTES = 2 * 1024 * 1024
#: Bytes that each buffer counts besides its output, so that their number is limited too.
_ENDED_COST = 1024


class OutputPart(NamedTuple):
    """Output of one stream, or a remark, from ``offset`` on that came at ``at_ms`` (Unix time)."""

    offset: int
    stream: int
    at_ms: int
    data: bytes


class Copier(Protocol):
    """Copies output as it arrives (``persistence/shared_output.py``)."""

    def add(self, offset: int, stream: int, at_ms: int, data: bytes | memoryview) -> None:
        """Copy output or a remark that begins at ``offset``."""
        ...

    def drop(self) -> None:
        """Remove the copy."""
        ...


class _Piece:
    __slots__ = ("at_ms", "data", "latest_ms", "lines", "offset", "stream", "times")

    def __init__(self, offset: int, stream: int, at_ms: int) -> None:
        self.offset = offset
        self.stream = stream
        self.data = bytearray()
        self.lines = 0
        self.at_ms = self.latest_ms = at_ms
        #: Further times, each with the place of its first byte; most pieces have none.
        self.times: array[int] | None = None

    @property
    def end(self) -> int:
        return self.offset + len(self.data)

    def add_time(self, at_ms: int) -> int:
        """Record the time of the data that follows; return the bytes that the record counts."""
        if at_ms == self.latest_ms:
            return 0
        self.latest_ms = at_ms
        if self.times is None:
            self.times = array("Q")
        self.times.append(at_ms << _AT_BITS | len(self.data))
        return _TIME_COST

    def parts(self, begin: int) -> Iterator[OutputPart]:
        """Yield the output from offset ``begin`` on, split by time."""
        low, at_ms = 0, self.at_ms
        for time in (*(self.times or ()), self.latest_ms << _AT_BITS | len(self.data)):
            high = time & (1 << _AT_BITS) - 1
            if high > max(low, begin - self.offset):
                first = max(low, begin - self.offset)
                yield OutputPart(self.offset + first, self.stream, at_ms, bytes(self.data[first:high]))
            low, at_ms = high, time >> _AT_BITS


class Changes:
    """Counts changes, and wakes the tasks that wait for the next one."""

    def __init__(self) -> None:
        self.count = 0
        self._event = asyncio.Event()

    def notify(self) -> None:
        """Wake all waiting tasks: there is more output, or no more will come."""
        self.count += 1
        self._event.set()
        self._event.clear()

    async def wait(self, count: int) -> None:
        """Return once there were more than ``count`` changes."""
        while self.count <= count:
            await self._event.wait()


class LogBuffer:
    """The last output of one replica, over all its restarts."""

    def __init__(
        self,
        max_bytes: int = BUFFER_BYTES,
        max_lines: int = BUFFER_LINES,
        *,
        now_ms: Callable[[], int] = wall_ms,
        all_changes: Changes | None = None,
    ) -> None:
        """Keep at most about ``max_bytes`` bytes and ``max_lines`` lines.

        Args:
            max_bytes: As above.
            max_lines: As above.
            now_ms: Returns the time that is stored with output.
            all_changes: Counts the changes of several buffers.
        """
        self.now_ms = now_ms
        self.changes = Changes()
        self._all_changes = all_changes
        self._latest_ms = 0
        self._notes: deque[tuple[int, OutputPart]] = deque(maxlen=_MOST_NOTES)
        self._max_bytes = max_bytes
        self._max_lines = max_lines
        self._piece_bytes = max(1, min(_PIECE_BYTES, max_bytes // 16))
        self._pieces: deque[_Piece] = deque()
        self._cost = 0
        self._lines = 0
        self.end = 0
        self.closed = False
        #: Copies all further output.
        self.copier: Copier | None = None
        #: How far the coordinator has read, if it keeps the output.
        self.keeper: Keeper | None = None

    def pause(self, now: float) -> float:
        """Return the seconds for which the writer waits at ``now`` before it asks again; 0 to write on."""
        return 0.0 if self.keeper is None else self.keeper.pause(self.end, now)

    @property
    def start(self) -> int:
        """Offset of the oldest byte kept."""
        return self._pieces[0].offset if self._pieces else self.end

    @property
    def size(self) -> int:
        """The bytes that the buffer uses, with overhead."""
        return self._cost

    def append(self, stream: int, data: bytes | memoryview, at_ms: int | None = None) -> None:
        """Add ``data`` of ``stream``, dropping the oldest output when there is too much.

        ``at_ms`` is its time, by default now; no output gets an earlier time than the output before it.
        """
        self._latest_ms = max(self._latest_ms, self.now_ms() if at_ms is None else at_ms)
        view = memoryview(data)
        if self.copier is not None:
            self.copier.add(self.end, stream, self._latest_ms, view)
        while view:
            piece = self._piece_for(stream)
            self._cost += piece.add_time(self._latest_ms)
            part = bytes(view[: self._piece_bytes - len(piece.data)])
            view = view[len(part) :]
            lines = part.count(b"\n")
            piece.data += part
            piece.lines += lines
            self._lines += lines
            self._cost += len(part)
            self.end += len(part)
            self._evict()
        self._notify()

    def note(self, text: str, at_ms: int | None = None) -> None:
        """Add a remark between the output so far and the output that follows."""
        self._latest_ms = max(self._latest_ms, self.now_ms() if at_ms is None else at_ms)
        number = self._notes[-1][0] + 1 if self._notes else 0
        note = OutputPart(self.end, REMARK, self._latest_ms, text.encode())
        self._notes.append((number, note))
        if self.copier is not None:
            self.copier.add(*note)
        self._notify()

    def notes(self, number: int = 0) -> list[tuple[int, OutputPart]]:
        """Return the remarks from the ``number``-th on, each with its number."""
        return [(index, note) for index, note in self._notes if index >= number]

    def restore(self, parts: Iterable[OutputPart]) -> None:
        """Add stored output and remarks, without the output that the buffer has already."""
        for offset, stream, at_ms, data in parts:
            if not self.end:
                self.end = offset  # earlier output is gone
            if stream == REMARK:
                self.note(data.decode("utf-8", "replace"), at_ms)
            elif missing := data[max(0, self.end - offset) :]:
                self.append(stream, missing, at_ms)

    def close(self) -> None:
        """Mark the output as complete: followers end once they have read the rest."""
        self.closed = True
        self._notify()

    def reopen(self) -> None:
        """Mark the output as incomplete again: the replica starts again."""
        self.closed = False

    def tail(self, lines: int | None) -> int:
        """Return the offset at which the last ``lines`` lines begin; 0, for all, when fewer are kept."""
        if lines is None:
            return 0
        if lines <= 0:
            return self.end
        wanted = lines
        for begin in self._line_starts():
            # The newline that ends the output begins no further line.
            wanted -= begin != self.end
            if wanted == 0:
                return begin
        return 0

    def since(self, at_ms: int) -> int:
        """Return the offset at which the first line begins that was not ended before ``at_ms``."""
        first = self.end
        for piece in reversed(self._pieces):
            if piece.latest_ms < at_ms:
                break
            first = next(part.offset for part in piece.parts(0) if part.at_ms >= at_ms)
        if first == self.start:
            return 0
        return next((begin for begin in self._line_starts() if begin <= first), 0)

    def _line_starts(self) -> Iterator[int]:
        """Yield the offsets behind the newlines, the last first."""
        for piece in reversed(self._pieces):
            at = len(piece.data)
            while (at := piece.data.rfind(b"\n", 0, at)) >= 0:
                yield piece.offset + at + 1

    def parts(self, offset: int, limit: int = CHUNK_BYTES) -> list[OutputPart]:
        """Return output from ``offset`` on by its time, at least ``limit`` bytes where there are so many."""
        selected: list[OutputPart] = []
        size = 0
        for piece in self._pieces:
            if piece.end > offset:
                selected += piece.parts(offset)
                size += len(piece.data) + _PIECE_COST
                if size >= limit:
                    break
        return selected

    def data(self, offset: int = 0) -> bytes:
        """Return the kept output from ``offset`` on."""
        pieces = (piece for piece in self._pieces if piece.end > offset)
        return b"".join(piece.data[max(0, offset - piece.offset) :] for piece in pieces)

    def _piece_for(self, stream: int) -> _Piece:
        if self._pieces:
            last = self._pieces[-1]
            has_note = bool(self._notes) and self._notes[-1][1].offset == self.end  # a note splits pieces
            if last.stream == stream and len(last.data) < self._piece_bytes and not has_note:
                return last
        piece = _Piece(self.end, stream, self._latest_ms)
        self._pieces.append(piece)
        self._cost += _PIECE_COST
        return piece

    def _evict(self) -> None:
        while len(self._pieces) > 1 and (self._cost > self._max_bytes or self._lines > self._max_lines):
            if self._is_awaited(self._pieces[0]):
                return
            oldest = self._pieces.popleft()
            self._cost -= len(oldest.data) + _PIECE_COST + _TIME_COST * len(oldest.times or ())
            self._lines -= oldest.lines

    def _is_awaited(self, piece: _Piece) -> bool:
        keeper = self.keeper
        if keeper is None or keeper.is_away:
            return False
        return piece.end > keeper.offset and self._cost <= _UNREAD_BYTES

    def _notify(self) -> None:
        self.changes.notify()
        if self._all_changes is not None:
            self._all_changes.notify()


class LogBuffers:
    """The buffers of all replicas by assignment; buffers of ended replicas are kept while there is room."""

    def __init__(
        self,
        ended_bytes: int = ENDED_BYTES,
        ended: Callable[[str, LogBuffer], None] = lambda _id, _buffer: None,
        now_ms: Callable[[], int] = wall_ms,
    ) -> None:
        """Keep at most ``ended_bytes`` of output of ended replicas; call ``ended`` for each of them."""
        self._now_ms = now_ms
        #: The changes of all buffers.
        self.changes = Changes()
        self._ended_bytes = ended_bytes
        self._on_ended = ended
        self._buffers: dict[str, LogBuffer] = {}
        #: The buffer of each ended replica, with the bytes that it was counted as.
        self._ended: OrderedDict[str, tuple[LogBuffer, int]] = OrderedDict()
        self._ended_cost = 0

    def open(self, assignment_id: str) -> LogBuffer:
        """Return the buffer of an assignment that is about to run; create it if it is missing."""
        buffer = self._buffers.get(assignment_id) or self._take_ended(assignment_id)
        buffer = buffer or LogBuffer(now_ms=self._now_ms, all_changes=self.changes)
        buffer.reopen()
        self._buffers[assignment_id] = buffer
        return buffer

    def find(self, assignment_id: str) -> LogBuffer | None:
        """Return the buffer of an assignment, or ``None`` when there is none."""
        ended = self._ended.get(assignment_id)
        return self._buffers.get(assignment_id) or (None if ended is None else ended[0])

    def all(self) -> dict[str, LogBuffer]:
        """Return all buffers by assignment."""
        return {name: buffer for name, (buffer, _) in self._ended.items()} | self._buffers

    def end(self, assignment_id: str) -> None:
        """Close the buffer of an ended assignment; keep its output while there is room."""
        buffer = self._buffers.pop(assignment_id, None)
        if buffer is None:
            return
        buffer.close()
        self._on_ended(assignment_id, buffer)
        cost = buffer.size + _ENDED_COST
        self._ended[assignment_id] = buffer, cost
        self._ended_cost += cost
        while len(self._ended) > 1 and self._ended_cost > self._ended_bytes:
            self._take_ended(next(iter(self._ended)))

    def _take_ended(self, assignment_id: str) -> LogBuffer | None:
        buffer, cost = self._ended.pop(assignment_id, (None, 0))
        self._ended_cost -= cost
        return buffer
