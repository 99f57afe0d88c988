"""Writes and reads the members of a backup, in the pax form that GNU tar has for holes and attributes.

The library's ``tarfile`` gives the blocks. It cannot write holes, and reads headers of any size.
"""

from __future__ import annotations

import os
import re
import tarfile
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Final, NamedTuple
from urllib.parse import unquote_to_bytes

from msgspec.structs import replace

from swarmlet.system import portable
from swarmlet.transfer.holes import MOST_HOLES, chunk_ranges, data_ranges, data_size, holes_between
from swarmlet.transfer.messages import Entry, EntryKind

BLOCK: Final = tarfile.BLOCKSIZE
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


class DamagedError(Exception):
    """The bytes are no member of an archive."""


class Member(NamedTuple):
    """An entry with its whole path, and the offsets of its header, its content and the next member."""

    entry: Entry
    offset: int
    content_offset: int
    end: int

    def content(self, file: int) -> Iterator[bytes]:
        """Yield the chunks of its content."""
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
    path = (root + b"/" + entry.path).removesuffix(b"/")
    link = root + b"/" + entry.link if entry.kind is EntryKind.HARD_LINK else entry.link
    records = {_ATTRIBUTE + _quoted(name): value for name, value in entry.attributes.items()}
    block, ranges = tarfile.TarInfo(), _sparse_map(entry)
    if ranges:
        records |= _SPARSE | {_SPARSE_NAME: path, _SPARSE_SIZE: b"%d" % entry.size}
        block.name = (root + b"/GNUSparseFile.0").decode("ascii", "ignore")[:_NAME]
    else:
        block.name = _text(path, b"path", records)
    block.linkname, block.mode = _text(link, b"linkpath", records), entry.mode
    size = len(ranges) + data_size(entry)
    block.size = _number(size, _LONG, b"size", records)
    block.uid = _number(entry.uid, _SHORT, b"uid", records)
    block.gid = _number(entry.gid, _SHORT, b"gid", records)
    block.mtime = min(max(0, entry.mtime), _LONG - 1)
    if entry.nanoseconds or block.mtime != entry.mtime:
        records[b"mtime"] = b"%s%d.%09d" % (b"-" * (entry.mtime < 0), *divmod(abs(entry.mtime_ns), 10**9))
    block.type = tarfile.REGTYPE if entry.kind is EntryKind.SOCKET else entry.kind.encode()
    block.devmajor, block.devminor = (number % _SHORT for number in _device_numbers(entry.device))
    yield _extended(records | _SOCKET if entry.kind is EntryKind.SOCKET else records, path)
    yield block.tobuf(tarfile.USTAR_FORMAT, "ascii") + ranges
    yield from content
    yield bytes(-size % BLOCK)


def _quoted(name: bytes) -> bytes:
    return name.replace(b"%", b"%25").replace(b"=", b"%3D")


def _text(text: bytes, key: bytes, records: dict[bytes, bytes]) -> str:
    """Return a text for a block; what does not fit there becomes a record."""
    if len(text) >= _NAME or not text.isascii():
        records[key] = text
    return text.decode("ascii", "ignore")[: _NAME - 1]


def _number(number: int, end: int, key: bytes, records: dict[bytes, bytes]) -> int:
    if number < end:
        return number
    records[key] = b"%d" % number
    return 0


def _sparse_map(entry: Entry) -> bytes:
    if not entry.holes:
        return b""
    lines = [b"%d\n%d\n" % pair for pair in (*data_ranges(entry), (entry.size, 0))]
    return _padded(b"%d\n" % len(lines) + b"".join(lines))


def _extended(records: Mapping[bytes, bytes], path: bytes) -> bytes:
    if not records:
        return b""
    data = b"".join(_record(b" %s=%s\n" % pair) for pair in records.items())
    if len(data) > MOST_HEADER or len(records) > _MOST_RECORDS:
        raise ValueError(f"{os.fsdecode(path)[-200:]!r} has more than 4 MB of extended attributes")
    block = tarfile.TarInfo("././@PaxHeader")
    block.type, block.size = tarfile.XHDTYPE, len(data)
    return block.tobuf(tarfile.USTAR_FORMAT, "ascii") + _padded(data)


def _record(text: bytes) -> bytes:
    """Return a record behind its length, which counts its own digits."""
    return b"%d%s" % (len(text) + len(str(len(text) + len(str(len(text))))), text)


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % BLOCK)


# ---- reading


def members(file: int, offset: int = 0) -> Iterator[Member]:
    """Yield the members of an archive from ``offset`` on, without reading their content.

    Raises:
        DamagedError: A header is damaged or too large, or the archive ends.
        OSError: It cannot be read.
    """
    size = os.fstat(file).st_size
    while True:
        try:
            member = _member_at(file, offset)
        except (tarfile.HeaderError, ValueError, KeyError, OverflowError) as fault:
            raise DamagedError from fault
        if member.end > size:
            raise DamagedError
        yield member
        offset = member.end


def _member_at(file: int, offset: int) -> Member:
    block, start = _block_at(file, offset), offset + BLOCK
    records: dict[bytes, bytes] = {}
    if block.type == tarfile.XHDTYPE:
        if not 0 <= block.size <= MOST_HEADER:
            raise DamagedError
        records = _records(portable.read_at(file, block.size, start))
        start += block.size + -block.size % BLOCK
        block, start = _block_at(file, start), start + BLOCK
    entry = _entry(block, records)
    end = start + entry.size + -entry.size % BLOCK
    if _SPARSE.items() <= records.items():
        stored, (entry, length) = entry.size, _sparse_entry(file, start, entry, records)
        start += length
        if length + data_size(entry) != stored:
            raise DamagedError
    return Member(entry, offset, start, end)


def _block_at(file: int, offset: int) -> tarfile.TarInfo:
    return tarfile.TarInfo.frombuf(portable.read_at(file, BLOCK, offset), "ascii", "surrogateescape")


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


def _entry(block: tarfile.TarInfo, records: Mapping[bytes, bytes]) -> Entry:
    kind = EntryKind.SOCKET if _SOCKET.items() <= records.items() else EntryKind(block.type.decode())
    size, time = (
        int(records.get(b"size", block.size)),
        _TIME.fullmatch(records.get(b"mtime", b"%d" % block.mtime)),
    )
    if time is None or size < 0 or (size and kind is not EntryKind.FILE):
        raise DamagedError
    seconds, nanoseconds = divmod(int(time[1] + time[2] + (time[3] or b"").ljust(9, b"0")), 10**9)
    return Entry(
        records.get(b"path", block.name.encode("ascii", "surrogateescape")).removesuffix(b"/"),
        kind,
        block.mode,
        int(records.get(b"uid", block.uid)),
        int(records.get(b"gid", block.gid)),
        seconds,
        records.get(b"linkpath", block.linkname.encode("ascii", "surrogateescape")),
        size,
        nanoseconds=nanoseconds,
        attributes={
            unquote_to_bytes(key.removeprefix(_ATTRIBUTE)): value
            for key, value in records.items()
            if key.startswith(_ATTRIBUTE)
        },
        holes=b"",
        device=_device(block.devmajor, block.devminor),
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
