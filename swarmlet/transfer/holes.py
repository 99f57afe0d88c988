"""Converts between the holes of a file and the ranges that have data. Pure.

An entry keeps its holes as joined pairs of offset and length: a disk image may have a million.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from swarmlet.transfer.messages import CHUNK, Entry, digest_of, split

#: The most holes of one file.
MOST_HOLES: Final = 1_000_000
_PAIR: Final = struct.Struct(">QQ")

#: An offset in a file, and a length.
Range = tuple[int, int]


def holes_between(ranges: Iterable[Range], size: int) -> bytes:
    """Return the holes of a file of ``size`` bytes that has data in these ascending ranges.

    Raises:
        ValueError: The ranges overlap or lie beyond the size, or there are too many.
    """
    holes, end = bytearray(), 0
    for offset, length in ranges:
        if offset < end or length < 0 or offset + length > size:
            raise ValueError("the holes of a sparse file do not match its size")
        if length:
            holes += _PAIR.pack(end, offset - end) if offset > end else b""
            end = offset + length
        if len(holes) >= MOST_HOLES * _PAIR.size:
            raise ValueError("a sparse file has more than a million holes")
    return bytes(holes + _PAIR.pack(end, size - end) if size > end else holes)


def data_ranges(entry: Entry) -> Iterator[Range]:
    """Yield the ranges between the holes of a file."""
    start = 0
    for offset, length in _PAIR.iter_unpack(entry.holes or b""):
        if offset != start:
            yield start, offset - start
        start = offset + length
    if entry.size != start:
        yield start, entry.size - start


def data_size(entry: Entry) -> int:
    """Return the bytes of a file without its holes."""
    return sum(length for _, length in data_ranges(entry)) if entry.holes else entry.size


def chunk_ranges(entry: Entry) -> Iterator[Range]:
    """Yield the range of each chunk. They end at multiples of a chunk, so a filled hole moves no other."""
    for offset, length in data_ranges(entry):
        for boundary in range(offset - offset % CHUNK, offset + length, CHUNK):
            start = max(offset, boundary)
            yield start, min(offset + length, boundary + CHUNK) - start


def has_valid_holes(entry: Entry) -> bool:
    """Return whether the holes of a file ascend and lie within it."""
    try:
        return not entry.holes or holes_between(data_ranges(entry), entry.size) == entry.holes
    except (ValueError, struct.error):
        return False


def with_guessed_holes(entry: Entry) -> Entry:
    """Return a file whose holes nobody looked for with its whole chunks of zeros as holes."""
    if entry.holes is not None or entry.size < CHUNK:
        return entry
    zeros, digests = digest_of(bytes(CHUNK)), list(split(entry.chunks))
    if zeros not in digests or len(digests) != -(-entry.size // CHUNK):
        return entry
    data = [(index * CHUNK, digest) for index, digest in enumerate(digests) if digest != zeros]
    ranges = ((offset, min(CHUNK, entry.size - offset)) for offset, _ in data)
    try:
        holes = holes_between(ranges, entry.size)
    except ValueError:
        return entry
    return replace(entry, holes=holes, chunks=b"".join(digest for _, digest in data))


def with_zeros(entry: Entry, chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the chunks of a file with zeros in the place of its holes."""
    end = 0
    for offset, length in (*chunk_ranges(entry), (entry.size, 0)):
        yield from (bytes(min(CHUNK, offset - start)) for start in range(end, offset, CHUNK))
        if length:
            yield next(chunks, b"")
        end = offset + length
    yield from chunks  # lets the reader see the end, where it looks for a change
