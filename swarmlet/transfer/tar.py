"""Writes and reads the members of a backup, in the pax form that GNU tar has for holes and attributes.

The library's ``tarfile`` cannot write holes, reads headers of any size, and is ten times as slow.
"""

from __future__ import annotations

import os
import re
import struct
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import Final
from urllib.parse import unquote_to_bytes
from zlib import adler32

import msgspec
from msgspec.structs import replace

from swarmlet.system import portable
from swarmlet.transfer.holes import MOST_HOLES, chunk_ranges, data_ranges, data_size, holes_between
from swarmlet.transfer.messages import SMALL, Entry, EntryKind

BLOCK: Final = 512
#: The end of an archive.
END: Final = bytes(2 * BLOCK)
#: The most bytes of the path, the link and the attributes of one file.
MOST_HEADER: Final = 4 * 1024 * 1024
_MOST_RECORDS: Final = 20_000
_ATTRIBUTE: Final = b"SCHILY.xattr."
_SOCKET: Final = {b"SCHILY.filetype": b"socket"}
_SPARSE: Final = {b"GNU.sparse.major": b"1", b"GNU.sparse.minor": b"0"}
_SPARSE_NAME, _SPARSE_SIZE = b"GNU.sparse.name", b"GNU.sparse.realsize"
#: The bytes of a name in a block, and the ends of its short and long numbers.
_NAME, _SHORT, _LONG = 100, 8**7, 8**11
_RECORD: Final = re.compile(rb"([0-9]{1,9}) ([^=]{1,1024})=")
_TIME: Final = re.compile(rb"(-?)([0-9]{1,19})(?:\.([0-9]{0,9})[0-9]*)?")
#: The records of most members: a time with its nanoseconds, and nothing else.
_ONLY_TIME: Final = re.compile(rb"30 mtime=([0-9]{10})\.([0-9]{9})\n")
_ONLY_TIME_BYTES: Final = 30
#: The type of a block that precedes records.
_EXTENDED: Final = b"x"
#: The fields of a block that are read: name, mode, uid, gid, size, mtime, checksum, type, link, device.
_FIELDS: Final = struct.Struct("100s7sx7sx7sx11sx11sx6s2xc100s72x7sx7sx167x")
_BLANK_CHECKSUM: Final = b" " * 8
#: The offset of the type in a block, behind the checksum.
_TYPE: Final = 156
#: The bytes of a header with few records.
_USUAL_HEADER: Final = 3 * BLOCK
#: The lower half of Adler-32 is one more than the sum of the bytes, modulo this. It is quicker than ``sum``.
_ADLER: Final = 65521
_KINDS: Final[dict[bytes, EntryKind]] = {
    kind.encode(): kind for kind in EntryKind if kind is not EntryKind.SOCKET
}
_TYPES: Final = {kind: sign for sign, kind in _KINDS.items()}
_DEVICES: Final = frozenset({_TYPES[EntryKind.CHARACTER_DEVICE], _TYPES[EntryKind.BLOCK_DEVICE]})
_FILE, _DIRECTORY = EntryKind.FILE, EntryKind.DIRECTORY


class DamagedError(Exception):
    """The bytes are no member of an archive."""


class Member(msgspec.Struct, frozen=True, gc=False):
    """An entry with its whole path, and the offsets of its header, its content and the next member.

    ``data`` is all of a small content, if it was read with the header.
    """

    entry: Entry
    offset: int
    content_offset: int
    end: int
    data: bytes = b""

    def content(self, file: int) -> Iterator[bytes]:
        """Yield the chunks of its content."""
        return iter((self.data,)) if self.data else self._read_chunks(file)

    def _read_chunks(self, file: int) -> Iterator[bytes]:
        offset = self.content_offset
        for _, length in chunk_ranges(self.entry):
            yield portable.read_at(file, length, offset)
            offset += length


def _device(major: int, minor: int) -> int:
    """Return the number of a device as Linux makes it (makedev(3)); ``ValueError`` if it has none."""
    if not (0 <= major < 2**32 and 0 <= minor < 2**32):
        raise ValueError("it is not a device")
    return major >> 12 << 44 | minor >> 8 << 20 | (major & 0xFFF) << 8 | minor & 0xFF


def _device_numbers(device: int) -> tuple[int, int]:
    """Return the major and the minor number of a device of Linux."""
    return device >> 32 & 0xFFFFF000 | device >> 8 & 0xFFF, device >> 12 & 0xFFFFFF00 | device & 0xFF


# ---- writing


def member_bytes(entry: Entry, root: bytes, content: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the bytes of an entry in an archive that has its tree at ``root``.

    Raises:
        ValueError: Its attributes are too large.
    """
    yield make_header(entry, root)
    yield from content
    yield make_padding(entry)


def make_padding(entry: Entry) -> bytes:
    """Return the bytes that follow the content of an entry."""
    return bytes(-data_size(entry) % BLOCK)


def make_header(entry: Entry, root: bytes) -> bytes:
    """Return the bytes before the content of an entry, in an archive that has its tree at ``root``.

    Raises:
        ValueError: Its attributes are too large.
    """
    path = b"%s/%s" % (root, entry.path) if entry.path else root
    name, size, uid, gid, mtime, ranges = path, entry.size, entry.uid, entry.gid, entry.mtime, b""
    records: dict[bytes, bytes] = {}
    if entry.attributes:
        records = {_ATTRIBUTE + _quoted(key): value for key, value in entry.attributes.items()}
    if entry.holes:
        records |= _SPARSE | {_SPARSE_NAME: path, _SPARSE_SIZE: b"%d" % size}
        name, ranges = _to_ascii(root + b"/GNUSparseFile.0")[:_NAME], _sparse_map(entry)
        size = len(ranges) + data_size(entry)
    elif len(path) >= _NAME or not path.isascii():
        name = _text(path, b"path", records)
    tail = _FILE_TAIL if entry.kind is _FILE else _describe_kind(entry, root, records)
    if size >= _LONG or uid >= _SHORT or gid >= _SHORT:
        size = _number(size, _LONG, b"size", records)
        uid, gid = _number(uid, _SHORT, b"uid", records), _number(gid, _SHORT, b"gid", records)
    if entry.nanoseconds and not records and 10**9 <= mtime < _LONG:
        extended = _ONLY_TIME_FORM % (mtime, entry.nanoseconds)
    else:
        if entry.nanoseconds or not 0 <= mtime < _LONG:
            records[b"mtime"] = b"%s%d.%09d" % (b"-" * (mtime < 0), *divmod(abs(entry.mtime_ns), 10**9))
        extended, mtime = _extended(records, path), min(max(0, mtime), _LONG - 1)
    name += b"/" if entry.kind is _DIRECTORY else b""
    return extended + _make_block(name, entry.mode, uid, gid, size, mtime, tail) + ranges


def _describe_kind(entry: Entry, root: bytes, records: dict[bytes, bytes]) -> bytes:
    """Return the end of the block of an entry that is no regular file; what does not fit becomes a record."""
    link = root + b"/" + entry.link if entry.kind is EntryKind.HARD_LINK else entry.link
    records |= _SOCKET if entry.kind is EntryKind.SOCKET else {}
    return _make_tail(_TYPES.get(entry.kind, _TYPES[_FILE]), _text(link, b"linkpath", records), entry.device)


def _make_tail(sign: bytes, link: bytes = b"", device: int = 0) -> bytes:
    """Return the bytes of a block behind its checksum; they are all ASCII."""
    major, minor = (number % _SHORT for number in _device_numbers(device))
    numbers = b"%07o\0%07o\0" % (major, minor) if sign in _DEVICES else b""
    return struct.pack("c100s72s183s", sign, link, b"ustar\x0000", numbers)


_FILE_TAIL: Final = _make_tail(_TYPES[_FILE])


def _make_block(name: bytes, mode: int, uid: int, gid: int, size: int, mtime: int, tail: bytes) -> bytes:  # noqa: PLR0913, PLR0917 - its fields
    """Return a block of ASCII, whose bytes therefore add up to less than the modulus of Adler-32."""
    head = b"%s%07o\0%07o\0%07o\0%011o\0%011o\0" % (name.ljust(_NAME, b"\0"), mode, uid, gid, size, mtime)
    return b"%s%06o\0 %s" % (head, (adler32(head + _BLANK_CHECKSUM + tail) & 0xFFFF) - 1, tail)


@lru_cache(16)
def _make_extended_block(size: int) -> bytes:
    return _make_block(b"././@PaxHeader", 0o644, 0, 0, size, 0, _make_tail(_EXTENDED))


_ONLY_TIME_FORM: Final = b"%s30 mtime=%%d.%%09d\n%s" % (
    _make_extended_block(_ONLY_TIME_BYTES),
    bytes(BLOCK - _ONLY_TIME_BYTES),
)


def _to_ascii(text: bytes) -> bytes:
    return text.decode("ascii", "ignore").encode()


def _quoted(name: bytes) -> bytes:
    return name.replace(b"%", b"%25").replace(b"=", b"%3D")


def _text(text: bytes, key: bytes, records: dict[bytes, bytes]) -> bytes:
    """Return a text for a block; what does not fit there becomes a record."""
    if len(text) >= _NAME or not text.isascii():
        records[key] = text
    return _to_ascii(text)[: _NAME - 1]


def _number(number: int, end: int, key: bytes, records: dict[bytes, bytes]) -> int:
    if number < end:
        return number
    records[key] = b"%d" % number
    return 0


def _sparse_map(entry: Entry) -> bytes:
    lines = [b"%d\n%d\n" % pair for pair in (*data_ranges(entry), (entry.size, 0))]
    return _padded(b"%d\n" % len(lines) + b"".join(lines))


def _extended(records: Mapping[bytes, bytes], path: bytes) -> bytes:
    if not records:
        return b""
    data = b"".join(map(_record, records.items()))
    if len(data) > MOST_HEADER or len(records) > _MOST_RECORDS:
        raise ValueError(f"{os.fsdecode(path)[-200:]!r} has more than 4 MB of extended attributes")
    return _make_extended_block(len(data)) + _padded(data)


def _record(pair: tuple[bytes, bytes]) -> bytes:
    text = b" %s=%s\n" % pair
    return _make_length(len(text)) + text


@lru_cache(16)
def _make_length(length: int) -> bytes:
    """Return the number before a record of so many bytes; it counts its own digits."""
    return b"%d" % (length + len(str(length + len(str(length)))))


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % BLOCK)


# ---- reading


def members(file: int, offset: int = 0) -> Iterator[Member]:
    """Yield the members of an archive from ``offset`` on, without reading their content.

    Raises:
        DamagedError: A header is damaged or too large, or the archive ends.
        OSError: It cannot be read.
    """
    size, window, start = os.fstat(file).st_size, b"", offset
    while True:
        if offset + _USUAL_HEADER > start + len(window):
            window, start = portable.read_at(file, SMALL, offset), offset
        try:
            member = _member_at(file, offset, window, offset - start)
        except (struct.error, ValueError, KeyError, OverflowError) as fault:
            raise DamagedError from fault
        if member.end > size:
            raise DamagedError
        yield member
        offset = member.end


def _member_at(file: int, offset: int, window: bytes, index: int) -> Member:
    """Return the member at an offset of a file; ``window`` has the bytes there from ``index`` on."""
    block, extended, length = window[index : index + BLOCK], b"", BLOCK
    if block[_TYPE : _TYPE + 1] == _EXTENDED:
        size = _read_extended_size(block)
        length += size + -size % BLOCK + BLOCK
        if index + length > len(window):
            window, index = portable.read_at(file, length, offset), 0
        extended = window[index + BLOCK : index + BLOCK + size]
        block = window[index + length - BLOCK : index + length]
    entry, start = _read_block(block, extended), offset + length
    size = entry.size
    end = start + size + -size % BLOCK
    if len(extended) > _ONLY_TIME_BYTES and _SPARSE.items() <= (records := _records(extended)).items():
        entry, length = _sparse_entry(file, start, entry, records)
        if length + data_size(entry) != size:
            raise DamagedError
        return Member(entry, offset, start + length, end)
    data = window[index + length : index + length + size]
    return Member(entry, offset, start, end, data if len(data) == size else b"")


@lru_cache(16)
def _read_extended_size(block: bytes) -> int:
    size = int(_split_block(block)[4], 8)
    if not 0 <= size <= MOST_HEADER:
        raise DamagedError
    return size


def _split_block(block: bytes) -> tuple[bytes, ...]:
    """Return the fields of a block that agrees with its checksum."""
    fields = _FIELDS.unpack(block)
    total = adler32(block[: _TYPE - 8] + _BLANK_CHECKSUM + block[_TYPE:]) & 0xFFFF
    if total != (int(fields[6], 8) + 1) % _ADLER:
        raise DamagedError
    return fields


def _read_block(block: bytes, extended: bytes) -> Entry:
    """Return the entry that a block and the records before it describe."""
    name, mode, uid, gid, size, mtime, _, sign, link, major, minor = _split_block(block)
    time = _ONLY_TIME.fullmatch(extended)
    entry = Entry(
        name.partition(b"\0")[0].removesuffix(b"/"),
        _KINDS[sign],
        int(mode, 8),
        int(uid, 8),
        int(gid, 8),
        int(time[1]) if time else int(mtime, 8),
        link.partition(b"\0")[0],
        int(size, 8),
        b"",
        int(time[2]) if time else 0,
        {},
        b"",
        _device(int(major, 8), int(minor, 8)) if sign in _DEVICES else 0,
    )
    if extended and not time:
        entry = _apply_records(entry, _records(extended))
    if entry.size < 0 or (entry.size and entry.kind is not _FILE):
        raise DamagedError
    return entry


def _records(data: bytes) -> dict[bytes, bytes]:
    records, offset = dict[bytes, bytes](), 0
    for _ in range(_MOST_RECORDS + 1):
        if offset == len(data):
            return records
        found = _RECORD.match(data, offset)
        if found is None or not found.end() < (offset := offset + int(found[1])) <= len(data):
            break
        records[found[2]] = data[found.end() : offset - 1]
    raise DamagedError


def _apply_records(entry: Entry, records: Mapping[bytes, bytes]) -> Entry:
    """Return the entry of a block with what its records say instead."""
    time = _TIME.fullmatch(records.get(b"mtime", b"%d" % entry.mtime))
    if time is None:
        raise DamagedError
    seconds, nanoseconds = divmod(int(time[1] + time[2] + (time[3] or b"").ljust(9, b"0")), 10**9)
    return replace(
        entry,
        path=records.get(b"path", entry.path).removesuffix(b"/"),
        kind=EntryKind.SOCKET if _SOCKET.items() <= records.items() else entry.kind,
        uid=int(records.get(b"uid", entry.uid)),
        gid=int(records.get(b"gid", entry.gid)),
        mtime=seconds,
        link=records.get(b"linkpath", entry.link),
        size=int(records.get(b"size", entry.size)),
        nanoseconds=nanoseconds,
        attributes={
            unquote_to_bytes(key.removeprefix(_ATTRIBUTE)): value
            for key, value in records.items()
            if key.startswith(_ATTRIBUTE)
        },
    )


def _sparse_entry(file: int, start: int, entry: Entry, records: Mapping[bytes, bytes]) -> tuple[Entry, int]:
    """Return a file with its holes, and the bytes of the map before its content."""
    end, size = start, int(records[_SPARSE_SIZE])

    def numbers() -> Iterator[int]:
        nonlocal end
        rest = b""
        while len(rest) < BLOCK and end < start + entry.size:
            *lines, rest = (rest + portable.read_at(file, BLOCK, end)).split(b"\n")
            end += BLOCK
            yield from map(int, lines)
        raise DamagedError

    read = numbers()
    count = next(read)
    if not 0 <= count <= MOST_HOLES + 2 or not 0 <= size < 2**63:
        raise DamagedError
    holes = holes_between(islice(zip(read, read, strict=False), count), size)
    return replace(entry, path=records[_SPARSE_NAME], size=size, holes=holes), end - start
