"""Lines of output, each with its replica and its time, from nodes to users. Pure.

Each line is ``TAG TIME KIND TEXT``, ended by a line feed. ``TAG`` is the end of an assignment's id (``0.1``:
replica 0, epoch 1), ``TIME`` Unix milliseconds (0: unknown), ``KIND`` one character of :class:`LineKind`, and
``TEXT`` the written bytes, which are any bytes but line feeds.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from enum import StrEnum
from heapq import heappop, heappush
from itertools import count
from typing import Final, NamedTuple

#: The most bytes of text in one line; longer lines come in parts.
LONGEST: Final = 16 * 1024
#: The most bytes of the head of a line.
_HEAD: Final = 64
#: The most bytes of lines that wait behind an unfinished one.
_HELD: Final = 2 * 1024 * 1024
_LINE: Final = re.compile(rb"([0-9]{1,9}\.[0-9]{1,18}|-) ([0-9]{1,15}) ([oeOEnsa]) (.*)\Z", re.DOTALL)
_GAP: Final = re.compile(rb"\A(?:[0-9]+ bytes dropped\Z|the output of .* is gone)")
_PART: Final = re.compile(rb"\n[^ ]+ [0-9]+ [OE] ")


class Range(NamedTuple):
    """The requested part of an output.

    Attributes:
        follow: Whether to continue as more is written.
        tail: The number of last lines of each replica to begin with; ``None`` for all stored lines.
        since_ms: The time before which lines are left out (Unix milliseconds).
    """

    follow: bool = False
    tail: int | None = None
    since_ms: int | None = None


class LineKind(StrEnum):
    """The kind of a line."""

    OUT = "o"
    ERR = "e"
    #: Lines without their ends: they are too long, or the rest has not come yet.
    OUT_PART = "O"
    ERR_PART = "E"
    #: A remark about the output, such as the number of dropped lines.
    NOTE = "n"
    #: The end of the lines that were stored at the time of the request; sent once for each replica, without
    #: text.
    SO_FAR = "s"
    #: A remark for the reader, which is not part of the output.
    ASIDE = "a"


#: Kinds of lines whose end is missing.
PARTS: Final = frozenset({LineKind.OUT_PART, LineKind.ERR_PART})
_PART_OF: Final = {
    LineKind.OUT: LineKind.OUT_PART,
    LineKind.ERR: LineKind.ERR_PART,
    **{kind: kind for kind in PARTS},
}
#: The tag of lines without a replica.
NOBODY: Final = "-"
#: The id that requests the agent's own lines in place of a workload's; no workload has it.
AGENT: Final = "@agent"


class Line(NamedTuple):
    """One line; ``tag`` names its replica, ``at_ms`` is the time of its end."""

    tag: str
    at_ms: int
    kind: LineKind
    text: bytes

    @property
    def replica(self) -> int:
        """The number of the replica; -1 for a line without a replica."""
        return replica_of(self.tag)

    @property
    def is_gap(self) -> bool:
        """Whether it is a remark that stands for output which is gone."""
        return self.kind is LineKind.NOTE and _GAP.search(self.text) is not None


def replica_of(tag: str) -> int:
    """Return the number of the replica that a tag names; -1 for the tag of lines without a replica."""
    return -1 if tag == NOBODY else int(tag.partition(".")[0])


def beginning_of(step: str) -> str:
    """Return the remark before the output of a step, or of the program after its steps."""
    return f"step {step} begins" if step else "the program begins"


def encode(line: Line) -> bytes:
    """Return the bytes of a line."""
    return f"{line.tag} {line.at_ms} {line.kind.value} ".encode() + line.text + b"\n"


def split(text: bytes) -> tuple[list[tuple[bytes, bool]], bytes]:
    """Split text into lines, and long lines into parts.

    Return each with whether the line ends there, and the text behind them, whose end has not come yet.
    """
    pieces: list[tuple[bytes, bool]] = []
    for line in text.split(b"\n"):
        pieces += [(line[at : at + LONGEST], False) for at in range(0, len(line) or 1, LONGEST)]
        pieces[-1] = pieces[-1][0], True
    return pieces[:-1], pieces[-1][0]


def has_parts(data: bytes) -> bool:
    """Return whether encoded lines have a part among them, without decoding them."""
    return _PART.search(b"\n" + data) is not None


class Joiner:
    """Joins the parts of lines that were sent before their ends, for readers that show whole lines."""

    def __init__(self) -> None:
        #: The unfinished lines by replica and kind.
        self._unfinished: dict[tuple[str, LineKind], Line] = {}

    @property
    def is_empty(self) -> bool:
        """Whether no line waits for its end."""
        return not self._unfinished

    def feed(self, lines: Iterable[Line]) -> Iterator[Line]:
        """Yield the lines that are whole now, too long to wait, or cut off by a remark."""
        for line in lines:
            if line.kind not in _PART_OF:
                if line.kind is LineKind.NOTE:
                    yield from self.rest(line.tag)
                yield line
                continue
            key = line.tag, _PART_OF[line.kind]
            head = self._unfinished.pop(key, None)
            text = line.text if head is None else head.text + line.text
            if len(text) > LONGEST:
                yield Line(line.tag, line.at_ms, key[1], text[:LONGEST])
                text = text[LONGEST:]
            joined = line if head is None else line._replace(text=text)
            if line.kind in PARTS:
                self._unfinished[key] = joined
            else:
                yield joined

    def rest(self, tag: str | None = None) -> list[Line]:
        """Return and forget the unfinished lines of one replica, or of all."""
        return [self._unfinished.pop(key) for key in list(self._unfinished) if tag in {None, key[0]}]

    def end(self) -> Iterator[Line]:
        """Yield all lines that are left."""
        return iter(self.rest())


class LastLines:
    """Keeps the last lines of one replica, each with all its parts."""

    def __init__(self, most: int | None) -> None:
        self._ended = deque[list[Line]](maxlen=most)
        self._unfinished: dict[tuple[str, LineKind], list[Line]] = {}

    def add(self, line: Line) -> None:
        """Add the next line or part; a remark ends the unfinished lines before it."""
        if line.kind in PARTS:
            self._unfinished.setdefault((line.tag, line.kind), []).append(line)
        elif line.kind in _PART_OF:
            self._ended.append([*self._unfinished.pop((line.tag, _PART_OF[line.kind]), ()), line])
        else:
            for key in [key for key in self._unfinished if key[0] == line.tag and line.kind is LineKind.NOTE]:
                self._ended.append(self._unfinished.pop(key))
            self._ended.append([line])

    def end(self) -> list[Line]:
        """Return the kept lines and their parts; those that never ended count as the newest."""
        self._ended.extend(self._unfinished.values())
        return [part for parts in self._ended for part in parts]


class OrderedJoiner(Joiner):
    """Joins the parts of stored lines, and keeps a line that never ends at the place of its time.

    Later lines wait until it is known whether the line ends, as long as they have at most ``_HELD`` bytes.
    """

    def __init__(self) -> None:
        super().__init__()
        #: A heap of the lines that wait, by their time and their arrival.
        self._held: list[tuple[int, int, Line]] = []
        self._arrivals = count()
        self._size = 0

    def feed(self, lines: Iterable[Line]) -> Iterator[Line]:
        """Yield the whole lines that no unfinished one can come before."""
        self._hold(super().feed(lines))
        oldest_ms = min((line.at_ms for line in self._unfinished.values()), default=None)
        while self._held and (oldest_ms is None or self._held[0][0] <= oldest_ms or self._size > _HELD):
            line = heappop(self._held)[-1]
            self._size -= len(line.text) + _HEAD
            yield line

    def end(self) -> Iterator[Line]:
        """Yield all lines that are left."""
        self._hold(self.rest())
        return self.feed(())

    def _hold(self, lines: Iterable[Line]) -> None:
        for line in lines:
            heappush(self._held, (line.at_ms, next(self._arrivals), line))
            self._size += len(line.text) + _HEAD


class UnreadableError(ValueError):
    """The received bytes are no line."""


class Reader:
    """Splits received bytes into lines."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> Iterator[Line]:
        """Yield the lines that ``data`` completes.

        Raises:
            UnreadableError: The bytes are no line.
        """
        *complete, self._rest = (self._rest + data).split(b"\n")
        for line in complete:
            yield decode(line)
        if len(self._rest) > LONGEST + _HEAD:
            raise UnreadableError("a log line is not terminated")


def decode(data: bytes) -> Line:
    """Return the line that some bytes without a line feed encode.

    Raises:
        UnreadableError: The bytes are no line.
    """
    match = _LINE.match(data)
    if match is None:
        raise UnreadableError("the data is not a valid log line")
    tag, at_ms, kind, text = match.groups()
    return Line(tag.decode(), int(at_ms), LineKind(kind.decode()), text)


#: Most milliseconds by which an engine logs a line later than the agent has read it.
_LATE_MS = 100


class Seen:
    """Remembers the newest received lines, so that lines that are sent again after a break can be left out.

    The lines of one replica come in the order of their times. So the class stores for each replica the time
    of its newest line, and the number of lines with that time. A container's engine repeats them to the next
    agent with its own times, which may be a little later; there their texts tell.
    """

    def __init__(self) -> None:
        self._last: dict[str, tuple[int, int]] = {}
        self._again: dict[str, int] = {}
        #: The hashes of the lines with the newest time.
        self._texts: dict[str, list[int]] = {}
        self.newest_ms = 0

    def expect_repeats(self, tags: Collection[str] | None = None) -> None:
        """Expect repeated lines from now on, of all replicas or of those with these tags."""
        known = self._last if tags is None else [tag for tag in tags if tag in self._last]
        self._again |= {tag: self._last[tag][1] for tag in known}

    def copy(self) -> Seen:
        """Return an independent copy."""
        other = Seen()
        other._last, other.newest_ms = dict(self._last), self.newest_ms
        other._texts = {tag: list(texts) for tag, texts in self._texts.items()}
        return other

    def to_lines(self) -> list[Line]:
        """Return lines from which :meth:`add_stored` restores this state."""
        return [
            Line(tag, at_ms, LineKind.SO_FAR, str(count).encode())
            for tag, (at_ms, count) in self._last.items()
        ]

    def add_stored(self, line: Line) -> None:
        """Count a stored line, or restore a line of :meth:`to_lines`."""
        if line.kind is LineKind.SO_FAR:
            self._last[line.tag] = line.at_ms, int(line.text or b"0")
        else:
            self.is_new(line)

    def newest_of(self, tag: str) -> int:
        """Return the time of the newest line of one replica; 0 when there is none."""
        return self._last.get(tag, (0, 0))[0]

    def is_new(self, line: Line) -> bool:
        """Return whether a line is new output, and count it."""
        if line.kind is LineKind.SO_FAR:
            return False
        last_ms, count = self._last.get(line.tag, (0, 0))
        if line.tag in self._again:
            if line.at_ms < last_ms:
                return False
            is_late = line.at_ms <= last_ms + _LATE_MS and hash(line.text) in self._texts.get(line.tag, ())
            if (line.at_ms == last_ms or is_late) and self._again[line.tag]:
                self._again[line.tag] -= 1
                return False
            del self._again[line.tag]
        self._last[line.tag] = line.at_ms, count + 1 if line.at_ms == last_ms else 1
        if line.at_ms != last_ms:
            self._texts[line.tag] = []
        self._texts.setdefault(line.tag, []).append(hash(line.text))
        self.newest_ms = max(self.newest_ms, line.at_ms)
        return True
