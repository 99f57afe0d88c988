"""Finds the last lines of stored output without decoding the lines before them. Pure.

Stored output comes in blocks, and a :class:`Block` says which replicas wrote which kinds of lines in it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final, NamedTuple

import msgspec

from swarmlet.model.log_lines import Joiner, Line, LineKind, decode, replica_of

#: Bytes of text from which a block is full.
BLOCK_BYTES: Final = 128 * 1024
#: Lines that a full block has for each of its tags, so that descriptions stay far smaller than the output.
_LINES_PER_TAG: Final = 50
#: The kinds of the lines that end an unfinished one, by the kind of that one.
_ENDS: Final = {LineKind.OUT_PART: "on", LineKind.ERR_PART: "en"}


class Block(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Describes consecutive stored lines. A block without tags has the state that a file begins with.

    Attributes:
        end: The offset behind it in its file.
        size: The bytes of its texts.
        count: The number of its lines.
        tags: For each tag the time of its newest line, and the characters of the kinds of its lines.
    """

    end: int
    size: int
    count: int
    tags: dict[str, tuple[int, str]]

    @property
    def takes_more(self) -> bool:
        """Whether the next lines belong to this block."""
        return bool(self.tags) and (self.size < BLOCK_BYTES or self.count < _LINES_PER_TAG * len(self.tags))


def add_to_blocks(blocks: tuple[Block, ...], end: int, lines: Iterable[Line]) -> tuple[Block, ...]:
    """Return the blocks of a file after some lines were added, which end at the offset ``end``."""
    is_continued = bool(blocks) and blocks[-1].takes_more
    last = blocks[-1] if is_continued else Block(end, 0, 0, {})
    size, count, tags = last.size, last.count, dict(last.tags)
    for tag, at_ms, kind, text in lines:
        if kind is not LineKind.SO_FAR:
            newest_ms, kinds = tags.get(tag, (-1, ""))
            if at_ms > newest_ms or kind not in kinds:
                tags[tag] = max(at_ms, newest_ms), kinds if kind in kinds else kinds + kind
            size += len(text)
            count += 1
    return (*blocks[: len(blocks) - is_continued], Block(end, size, count, tags))


class Stored(NamedTuple):
    """A block, and the function that returns its encoded lines without their line feeds."""

    block: Block
    read: Callable[[], list[bytes]]


class Tail(NamedTuple):
    """A request for the last lines of each replica.

    Attributes:
        lines: How many lines of each replica.
        since_ms: The time before which lines are left out.
        replica: The only replica to show, if any.
        live: The tags whose lines a node may still repeat with other times.
    """

    lines: int
    since_ms: int = 0
    replica: int | None = None
    live: Collection[str] = ()


def order_replicas(stored: Sequence[Stored], tail: Tail) -> list[int]:
    """Return replicas in the order of their first whole lines, which decides between lines of one time."""
    tags = {tag for block, _ in stored for tag in block.tags}
    replicas = {tag.encode(): replica_of(tag) for tag in tags}
    waiting, order, joiner = set(replicas.values()), list[int](), Joiner()
    if tail.replica is not None or not tail.lines:
        return order
    for block, read in stored:
        if len(waiting) + len(order) == 1 or not waiting:
            break
        new = (tag for tag, (at_ms, _) in block.tags.items() if at_ms >= tail.since_ms)
        expected = {replicas[tag.encode()] for tag in new} & waiting
        for data in read() if expected else ():
            replica = replicas.get(data[: data.find(b" ")])
            if replica not in expected or (line := decode(data)).at_ms < tail.since_ms:
                continue
            if any(joiner.feed([line])):
                order.append(line.replica)
                waiting.remove(line.replica)
                expected.remove(line.replica)
                if not expected:
                    break
    return order


def select_last(stored: Sequence[Stored], tail: Tail) -> list[Line]:
    """Return those stored lines, in their order, from which a reader gets the same tail as from all.

    These are the last lines of each replica with all their parts, the lines that never ended, and what
    :class:`~swarmlet.model.log_lines.Seen` needs to know the lines that nodes repeat.
    """
    written = [at for at, one in enumerate(stored) if one.block.tags]
    last_file = max((at for at in range(max(written, default=0)) if not stored[at].block.tags), default=0)
    times = ((at_ms, tag) for block, _ in stored for tag, (at_ms, _) in block.tags.items())
    walk = _Walk(tail._replace(live={*tail.live, max(times, default=(0, ""))[1]}))
    for at in reversed(range(len(stored))):
        block, read = stored[at]
        if block.tags:
            walk.pass_block(block, read, is_last_file=at >= last_file)
        elif at >= last_file:
            walk.taken += map(decode, reversed(read()))
    return walk.taken[::-1]


class _Needs:
    """What is still needed of the earlier lines of one tag."""

    def __init__(self, tag: str, tail: Tail) -> None:
        self.replica = replica_of(tag)
        self.is_shown = tail.replica in {None, self.replica} and tail.lines > 0
        #: The time of its last line, and whether all lines with that time were found.
        self.last_ms: int | None = None
        self.has_last = False
        #: The kinds of parts that may be the beginning of a line which was taken, or which never ended.
        self.parts = set(_ENDS) if self.is_shown else set()

    def list_ended(self, kinds: str) -> set[LineKind]:
        """Return the needed kinds of parts that a line of one of these kinds ends."""
        return {part for part in self.parts if any(end in kinds for end in _ENDS[part])}


class _Walk:
    """Goes from the newest line to the oldest, and takes those that are needed."""

    def __init__(self, tail: Tail) -> None:
        self.taken: list[Line] = []
        self._tail = tail
        self._needs: dict[str, _Needs] = {}
        #: The whole lines that were taken of each replica.
        self._counts = Counter[int]()

    def pass_block(self, block: Block, read: Callable[[], list[bytes]], *, is_last_file: bool) -> None:
        """Take the needed lines of a block; read it only if it may have some."""
        wanted: dict[bytes, _Needs] = {}
        for tag, (newest_ms, kinds) in block.tags.items():
            needs = self._needs.get(tag) or self._needs.setdefault(tag, _Needs(tag, self._tail))
            is_earlier = needs.last_ms is not None and newest_ms < needs.last_ms
            needs.has_last |= is_earlier or not (is_last_file or tag in self._tail.live)
            if self._is_needed(needs, newest_ms, kinds):
                wanted[tag.encode()] = needs
            elif needs.parts and newest_ms >= self._tail.since_ms:
                needs.parts -= needs.list_ended(kinds)
        for data in reversed(read() if wanted else ()):
            name = data[: data.find(b" ")]
            if name not in wanted:
                continue
            needs, line = wanted[name], decode(data)
            if self._takes(needs, line):
                self.taken.append(line)
                continue
            kinds = block.tags[line.tag][1]
            # An end among these kinds may be that of a line which was taken, so it has to be found.
            is_settled = not needs.list_ended(kinds) and needs.parts.isdisjoint(kinds)
            if is_settled or line.at_ms < self._tail.since_ms:
                del wanted[name]
                if not wanted:
                    break

    def _is_short(self, needs: _Needs) -> bool:
        return needs.is_shown and self._counts[needs.replica] < self._tail.lines

    def _is_needed(self, needs: _Needs, newest_ms: int, kinds: str) -> bool:
        """Return whether a needed line may be among lines of these kinds, up to this time."""
        may_be_shown = self._is_short(needs) or not needs.parts.isdisjoint(kinds)
        return not needs.has_last or (may_be_shown and newest_ms >= self._tail.since_ms)

    def _takes(self, needs: _Needs, line: Line) -> bool:
        """Return whether the next earlier line of a tag is needed, and count it."""
        if needs.last_ms is None:
            needs.last_ms = line.at_ms
        needs.has_last |= line.at_ms != needs.last_ms
        is_recent = line.at_ms >= self._tail.since_ms
        if not needs.has_last or (is_recent and self._is_short(needs)):
            self._counts[needs.replica] += is_recent and line.kind not in _ENDS
            return True
        if is_recent and line.kind in needs.parts:
            return True
        needs.parts -= needs.list_ended(line.kind)
        return False
