"""Reads the output of replicas: of several by lines and ordered by time, or of one unchanged as text."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from heapq import merge
from itertools import chain
from operator import attrgetter

from swarmlet.model.log_lines import NOBODY, Line, LineKind, Range, encode, split
from swarmlet.workloads.logs.output import CHUNK_BYTES, KILLED, REMARK, STDERR, Changes, LogBuffer, OutputPart

#: Seconds in which new lines gather before they are sent together.
_GATHER_S = 0.02
#: Unfinished lines are sent as parts at each multiple of these milliseconds. The times of the output alone
#: decide that, so a reader that comes again after a break gets the same parts, and can leave them out.
_CUT_MS = 250
#: The stream of a remark on dropped output, which does not end the line before it.
_DROPPED = -1
_BY_TIME = attrgetter("at_ms")


class LineReader:
    """Reads the buffer of one replica. The time of a line is that of its end."""

    def __init__(self, tag: str, buffer: LogBuffer, wanted: Range, *, keeps: bool = False) -> None:
        """Begin with the last ``wanted.tail`` lines, but with no line older than ``wanted.since_ms``.

        ``keeps`` says that the reader is the coordinator that keeps the output.
        """
        self._keeps = keeps
        self._tag = tag
        self._buffer = buffer
        self._since_ms = wanted.since_ms or 0
        cut_ms = self._since_ms - self._since_ms % _CUT_MS
        self._offset = max(buffer.tail(wanted.tail), 0 if wanted.since_ms is None else buffer.since(cut_ms))
        self._next_note = 0
        #: The unfinished line of each stream.
        self._unfinished: dict[int, bytes] = {}
        self._at_ms = 0
        #: Whether :meth:`text` ended within a line.
        self._is_within_line = False

    @property
    def holds_part(self) -> bool:
        """Whether an unfinished line waits to be sent."""
        return bool(self._unfinished)

    def lines(self, *, over: bool) -> Iterator[Line]:
        """Yield the lines since the last call, and unfinished ones that are due; with ``over`` all are."""
        for part in self._new_parts():
            if self._is_due(part.at_ms):
                yield from self._rest()
            if part.stream > REMARK:
                yield from self._split(part)
                continue
            if part.stream == REMARK:
                yield from self._rest()
            yield Line(self._tag, part.at_ms, LineKind.NOTE, part.data)
        if over or (self._offset == self._buffer.end and self._is_due(self._buffer.now_ms())):
            yield from self._rest()

    def _is_due(self, at_ms: int) -> bool:
        return self.holds_part and at_ms // _CUT_MS != self._at_ms // _CUT_MS

    def text(self) -> Iterator[bytes]:
        """Yield the output since the last call unchanged, with a line of its own where some is missing."""
        behind_gap = b""
        for part in self._new_parts():
            if part.stream > REMARK:
                self._is_within_line = not part.data.endswith(b"\n")
                yield part.data
            elif part.stream == _DROPPED:
                yield b"... %b ...\n" % part.data + behind_gap
                behind_gap = b""
            elif KILLED.encode() in part.data and part.offset >= self._buffer.start:
                remark = b"%b... %b ...\n" % (b"\n" if self._is_within_line else b"", part.data)
                self._is_within_line = False
                if part.offset == self._offset:
                    yield remark
                else:
                    behind_gap += remark  # the output before it was dropped, which is reported first

    def _new_parts(self) -> Iterator[OutputPart]:
        """Yield the output since the last call, with the remarks between it."""
        last = self._buffer.end
        self._confirm()
        while self._offset < last:
            for part in self._buffer.parts(self._offset):
                yield from self._remarks(part.offset)
                if part.offset > self._offset:
                    dropped = b"%d bytes dropped" % (part.offset - self._offset)
                    yield OutputPart(part.offset, _DROPPED, part.at_ms, dropped)
                self._offset = part.offset + len(part.data)
                self._confirm()
                yield part
        yield from self._remarks(self._offset)  # the buffer may have grown since

    def _confirm(self) -> None:
        if self._keeps and self._buffer.keeper is not None:
            self._buffer.keeper.has_read(self._offset)

    def _remarks(self, until: int) -> Iterator[OutputPart]:
        for number, note in self._buffer.notes(self._next_note):
            if note.offset > until:
                return
            self._next_note = number + 1
            if note.offset >= self._offset and note.at_ms >= self._since_ms:
                yield note

    def _split(self, part: OutputPart) -> Iterator[Line]:
        self._at_ms = part.at_ms
        pieces, unfinished = split(self._unfinished.pop(part.stream, b"") + part.data)
        if part.at_ms >= self._since_ms:
            yield from (self._line(part.stream, text, ended=ended) for text, ended in pieces)
        if unfinished:
            self._unfinished[part.stream] = unfinished

    def _rest(self) -> Iterator[Line]:
        if self._at_ms >= self._since_ms:
            yield from (self._line(stream, text, ended=False) for stream, text in self._unfinished.items())
        self._unfinished.clear()

    def _line(self, stream: int, text: bytes, *, ended: bool) -> Line:
        whole, part = (
            (LineKind.ERR, LineKind.ERR_PART) if stream == STDERR else (LineKind.OUT, LineKind.OUT_PART)
        )
        return Line(self._tag, self._at_ms, whole if ended else part, text)


async def read_lines(
    buffers: Callable[[], Mapping[str, LogBuffer]],
    changes: Changes,
    goes_on: Callable[[], bool],
    wanted: Range,
    *,
    keeps: bool = False,
) -> AsyncGenerator[bytes, None]:
    """Yield the output of several replicas in encoded lines, ordered by time, at most 32 KiB at once.

    Args:
        buffers: Returns the buffer of each replica by its tag; later replicas are added.
        changes: Counts the changes of all these buffers.
        goes_on: Says whether more replicas may begin to write; followers wait for them.
        wanted: The range of lines; replicas that are added later are read from their beginning.
        keeps: Whether the reader is the coordinator that keeps the output.
    """
    readers: dict[str, LineReader] = {}
    is_first = True
    while True:
        count, current = changes.count, buffers()
        over = not wanted.follow or (not goes_on() and all(buffer.closed for buffer in current.values()))
        readers |= {
            tag: LineReader(tag, buffer, wanted, keeps=keeps)
            for tag, buffer in current.items()
            if tag not in readers
        }
        lines: Iterable[Line] = merge(*(reader.lines(over=over) for reader in readers.values()), key=_BY_TIME)
        if is_first:
            is_first, wanted = False, wanted._replace(tail=None)
            lines = chain(lines, [Line(tag, 0, LineKind.SO_FAR, b"") for tag in (*readers, NOBODY)])
        for chunk in _chunks(map(encode, lines)):
            yield chunk
        if over:
            return
        holds_part = any(reader.holds_part for reader in readers.values())
        with suppress(TimeoutError):
            async with asyncio.timeout(_CUT_MS / 1000 if holds_part else None):
                await changes.wait(count)
        await asyncio.sleep(_GATHER_S)


async def read_text(buffer: LogBuffer, wanted: Range) -> AsyncGenerator[bytes, None]:
    """Yield the output of one replica unchanged, at most 32 KiB at once, as soon as it comes."""
    reader = LineReader("", buffer, wanted)
    while True:
        count, over = buffer.changes.count, buffer.closed or not wanted.follow
        for chunk in _chunks(reader.text()):
            yield chunk
        if over:
            return
        await buffer.changes.wait(count)


def _chunks(pieces: Iterable[bytes]) -> Iterator[bytes]:
    chunk = bytearray()
    for piece in pieces:
        if chunk and len(chunk) + len(piece) > CHUNK_BYTES:
            yield bytes(chunk)
            chunk.clear()
        chunk += piece
    if chunk:
        yield bytes(chunk)
