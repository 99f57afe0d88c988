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


def merge_blocks(blocks: Sequence[Block]) -> Block:
    """Return one block that describes the lines of consecutive ones."""
    tags: dict[str, tuple[int, str]] = {}
    for block in blocks:
        for tag, (at_ms, kinds) in block.tags.items():
            newest_ms, earlier = tags.get(tag, (at_ms, ""))
            tags[tag] = max(at_ms, newest_ms), "".join(dict.fromkeys(earlier + kinds))
    end = blocks[-1].end if blocks else 0
    return Block(end, sum(one.size for one in blocks), sum(one.count for one in blocks), tags)


class Stored(NamedTuple):
    """A block, and the function that returns its encoded lines without their line feeds."""

    block: Block
    read: Callable[[], list[bytes]]


class StoredFile(NamedTuple):
    """All blocks of a file as one, and the function that returns each of them."""

    block: Block
    split: Callable[[], list[Stored]]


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


def order_replicas(files: Sequence[StoredFile], tail: Tail) -> list[int]:
    """Return replicas in the order of their first whole lines, which decides between lines of one time."""
    replicas = {tag.encode(): replica_of(tag) for tag in {tag for file in files for tag in file.block.tags}}
    waiting, order, joiner = set(replicas.values()), list[int](), Joiner()
    if tail.replica is not None or not tail.lines or len(waiting) == 1:
        return order

    def list_expected(block: Block) -> set[int]:
        new = (tag for tag, (at_ms, _) in block.tags.items() if at_ms >= tail.since_ms)
        return waiting.intersection(map(replica_of, new)) if waiting else set()

    for block, read in (one for file in files if list_expected(file.block) for one in file.split()):
        expected = list_expected(block)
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


def select_last(files: Sequence[StoredFile], tail: Tail) -> list[Line]:
    """Return those stored lines, in their order, from which a reader gets the same tail as from all.

    These are the last lines of each replica with all their parts, the lines that never ended, and what
    :class:`~swarmlet.model.log_lines.Seen` needs to know the lines that nodes repeat.
    """
    last = max((at for at, file in enumerate(files) if file.block.tags), default=0)
    times = ((at_ms, tag) for file in files for tag, (at_ms, _) in file.block.tags.items())
    walk = _Walk(tail._replace(live={*tail.live, max(times, default=(0, ""))[1]}))
    for at in reversed(range(len(files))):
        is_last_file = at >= last
        if is_last_file or walk.find_wanted(files[at].block, is_last_file=False):
            for block, read in reversed(files[at].split()):
                if wanted := walk.find_wanted(block, is_last_file=is_last_file):
                    walk.take_lines(block, read(), wanted)
                elif is_last_file and not block.tags:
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

    def find_wanted(self, block: Block, *, is_last_file: bool) -> dict[bytes, _Needs]:
        """Return the tags of which the next earlier block may have needed lines; pass the others' lines."""
        wanted: dict[bytes, _Needs] = {}
        for tag, (newest_ms, kinds) in block.tags.items():
            needs = self._needs.get(tag) or self._needs.setdefault(tag, _Needs(tag, self._tail))
            is_earlier = needs.last_ms is not None and newest_ms < needs.last_ms
            needs.has_last |= is_earlier or not (is_last_file or tag in self._tail.live)
            if self._is_needed(needs, newest_ms, kinds):
                wanted[tag.encode()] = needs
            elif needs.parts and newest_ms >= self._tail.since_ms:
                needs.parts -= needs.list_ended(kinds)
        return wanted

    def take_lines(self, block: Block, encoded: list[bytes], wanted: dict[bytes, _Needs]) -> None:
        """Take the needed lines of a block."""
        for data in reversed(encoded):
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
