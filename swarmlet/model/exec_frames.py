"""The stream between a terminal and a command inside a replica: parts of bytes, each with its kind. Pure.

The head of a part is the one that container engines use: its kind, three zero bytes and the length of the
data (4 bytes, big endian). The programs between the two ends do not read the parts.
"""

from __future__ import annotations

import enum
import struct
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from swarmlet import decoding
from swarmlet.errors import SwarmletError, retold

_HEAD = struct.Struct(">BxxxI")
_CODE = struct.Struct(">i")
_SIZE = struct.Struct(">HH")
#: Bytes of the longest part.
MOST = 64 * 1024


class Part(enum.IntEnum):
    """The kind of a part. ``INPUT`` and ``SIZE`` go to the command, the other parts to the terminal."""

    #: Input of the command; an empty part ends it.
    INPUT = 0
    OUTPUT = 1
    ERRORS = 2
    #: The new rows and columns of the terminal.
    SIZE = 3
    #: The exit code; the last part.
    EXIT = 4
    #: The error that ended the command, in place of an exit code.
    FAILED = 5


class Size(NamedTuple):
    """Rows and columns of a terminal."""

    rows: int
    columns: int


class _Failure(msgspec.Struct, frozen=True):
    code: str
    fields: dict[str, str]


def packed(part: Part, data: bytes = b"") -> bytes:
    """Return a part with ``data``, which has at most :data:`MOST` bytes."""
    return _HEAD.pack(part, len(data)) + data


def packed_exit(code: int) -> bytes:
    """Return the part with an exit code."""
    return packed(Part.EXIT, _CODE.pack(code))


def packed_size(size: Size) -> bytes:
    """Return the part with the size of a terminal."""
    return packed(Part.SIZE, _SIZE.pack(*(min(max(side, 0), 0xFFFF) for side in size)))


def packed_failure(failure: SwarmletError) -> bytes:
    """Return the part with the error that ended the command."""
    fields = {name: str(value)[:1000] for name, value in failure.fields.items()}
    return packed(Part.FAILED, msgspec.json.encode(_Failure(failure.code, fields)))


def read_exit(data: bytes) -> int:
    """Return an exit code; raises ``ValueError`` for any other data."""
    return int(_unpacked(_CODE, data)[0])


def read_size(data: bytes) -> Size:
    """Return the size of a terminal; raises ``ValueError`` for any other data."""
    return Size(*_unpacked(_SIZE, data))


def read_failure(data: bytes) -> SwarmletError:
    """Return the error in a part."""
    failure = decoding.from_json(data, _Failure)
    return retold(failure.code, failure.fields)


def _unpacked(form: struct.Struct, data: bytes) -> tuple[int, ...]:
    if len(data) != form.size:
        raise ValueError(f"got {len(data)} bytes, expected {form.size}")
    return form.unpack(data)


class Parts:
    """Joins received bytes into parts."""

    def __init__(self) -> None:
        self._held = bytearray()

    def feed(self, data: bytes) -> Iterator[tuple[Part, bytes]]:
        """Yield the parts that are complete now.

        Raises:
            ValueError: The bytes are no parts.
        """
        self._held += data
        while len(self._held) >= _HEAD.size:
            kind, length = _HEAD.unpack_from(self._held)
            if length > MOST:
                raise ValueError(f"a part of {length} bytes")
            end = _HEAD.size + length
            if len(self._held) < end:
                return
            payload = bytes(self._held[_HEAD.size : end])
            del self._held[:end]
            yield Part(kind), payload
