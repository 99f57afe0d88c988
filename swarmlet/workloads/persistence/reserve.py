"""Reserves disk space for the journal's state, so that it can be written even on a full disk.

Two files with real blocks are written in turn and in place: no write needs a new block, and a crash during a
write leaves the other file whole. Freeing blocks first, as the coordinator's reserve does, would not work:
the workload that fills the disk would use them before the journal. A record names the generation of the slots
that it follows, and is valid until a newer slot exists. The methods block on the disk: do not call them on
the event loop.

Additions may follow a record in its file. Each begins in a new block, so that a crash damages nothing before
it, and its checksum continues the one before, so that it counts behind no other record.
"""

from __future__ import annotations

import contextlib
import errno
import os
import struct
from pathlib import Path
from typing import Final, NamedTuple
from zlib import crc32

from swarmlet.system import copy_on_write

#: The size of each file is a multiple of this many bytes.
LEAST: Final = 64 * 1024
_MAGIC: Final = b"swlresv1"
#: Magic, generation followed, number of the record, length of its payload.
_HEAD: Final = struct.Struct(">8sQQI")
_SUM: Final = struct.Struct(">I")
#: The length of an addition's payload.
_LENGTH: Final = struct.Struct(">I")
_BLOCK: Final = 4096
_NOT_OFFERED: Final = frozenset({errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL})


class _Record(NamedTuple):
    follows: int
    number: int
    payload: bytes
    additions: tuple[bytes, ...]


class _End(NamedTuple):
    """The end of what was written last: its file, its offset, and its checksum."""

    path: Path
    offset: int
    checksum: int


class Reserve:
    """The two files under the journal's directory."""

    def __init__(self, directory: str) -> None:
        """Use ``directory``; :meth:`keep` creates the files."""
        self._paths = [Path(directory, "reserve-a"), Path(directory, "reserve-b")]
        self._held = 0
        #: Number and file of the next record, once the files were read.
        self._next: tuple[int, Path] | None = None
        self._end: _End | None = None

    def fits(self, size: int) -> bool:
        """Return whether the files have room for a record of ``size`` bytes."""
        return size + _HEAD.size + _SUM.size <= self._held

    def keep(self, size: int) -> None:
        """Reserve space for records of ``size`` bytes that grow a little, if the disk has it.

        Call this only while no record is valid: on a file system without ``fallocate`` it writes zeros.
        """
        if size + size // 8 + _HEAD.size + _SUM.size <= self._held:
            return
        wanted = LEAST * (1 + (size + size // 4) // LEAST)
        try:
            for path in self._paths:
                _discard_if_copied(path)
                _allocate(path, wanted)
        except OSError:
            return  # full, or read-only: the next write that succeeds tries again
        self._held = wanted

    def write(self, follows: int, payload: bytes) -> None:
        """Write ``payload`` to the disk, synced, in place of the older record.

        Args:
            follows: Generation of the newest whole slot.
            payload: The encoded state.

        Raises:
            OSError: No space was reserved, or the file cannot be written.
        """
        self._end = None
        if self._next is None:
            numbers = [-1 if record is None else record.number for record in map(_read, self._paths)]
            self._next = max(numbers) + 1, self._paths[numbers.index(min(numbers))]
        (number, older), self._next = self._next, None  # a failed write may leave any content
        body = _HEAD.pack(_MAGIC, follows, number, len(payload)) + payload
        self._end = _write_summed(_End(older, 0, 0), body)
        self._next = number + 1, next(path for path in self._paths if path != older)

    def append(self, payload: bytes) -> bool:
        """Add ``payload`` to the record that was written last, synced; return false if there is no room.

        Raises:
            OSError: The file cannot be written; the record takes no further additions.
        """
        end, self._end = self._end, None
        body = _LENGTH.pack(len(payload)) + payload
        if end is None or _round_up(end.offset) + len(body) + _SUM.size > self._held:
            return False
        self._end = _write_summed(end, body)
        return True

    def newest(self, generation: int) -> tuple[bytes, ...]:
        """Return the newest record and its additions; nothing if a slot of a later ``generation`` exists."""
        records = (one for one in map(_read, self._paths) if one is not None and one.follows >= generation)
        record = max(records, key=lambda record: record.number, default=None)
        return () if record is None else (record.payload, *record.additions)

    def is_lost(self, generation: int) -> bool:
        """Return whether both files held valid states and both are damaged, which no crash can cause."""
        return all(
            followed is not None and followed >= generation for followed in map(_followed, self._paths)
        )

    def renew(self, size: int) -> None:
        """Remove old records, and reserve space for new records of ``size`` bytes."""
        if any(map(_read, self._paths)):
            self.drop()
            self.keep(size)

    def drop(self) -> None:
        """Remove every record, and free the space until :meth:`keep` reserves it again."""
        self._held, self._next, self._end = 0, None, None
        for path in self._paths:
            with contextlib.suppress(OSError):
                path.unlink()


def _round_up(offset: int) -> int:
    return offset + -offset % _BLOCK


def _write_summed(end: _End, body: bytes) -> _End:
    """Write bytes and their checksum from the next block on, synced; return their end.

    Raises:
        OSError: The file cannot be written.
    """
    start, checksum = _round_up(end.offset), crc32(body, end.checksum)
    content = memoryview(body + _SUM.pack(checksum))
    descriptor = os.open(end.path, os.O_WRONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
    try:
        written = 0
        while written < len(content):
            written += os.pwrite(descriptor, content[written:], start + written)
        os.fdatasync(descriptor)
    finally:
        os.close(descriptor)
    return _End(end.path, start + written, checksum)


def _read(path: Path) -> _Record | None:
    """Return the record in a file if it is whole. Bytes behind its additions belong to older records."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
        with open(descriptor, "rb") as file:  # noqa: PTH123 - a descriptor
            head = file.read(_HEAD.size)
            if len(head) < _HEAD.size or not head.startswith(_MAGIC):
                return None
            _, follows, number, length = _HEAD.unpack(head)
            size, checksum, payloads = os.fstat(descriptor).st_size, 0, list[bytes]()
            while length <= size:
                payload = file.read(length)
                checksum = crc32(head + payload, checksum)
                if file.read(_SUM.size) != _SUM.pack(checksum):
                    break
                payloads.append(payload)
                file.seek(_round_up(file.tell()))
                head = file.read(_LENGTH.size)
                length = int.from_bytes(head)
    except OSError:
        return None
    return _Record(follows, number, payloads[0], (*payloads[1:],)) if payloads else None


def _followed(path: Path) -> int | None:
    """Return the generation that the record in a file follows, even if the record is damaged."""
    try:
        with path.open("rb") as file:
            head = file.read(_HEAD.size)
    except OSError:
        return None
    return int(_HEAD.unpack(head)[1]) if len(head) == _HEAD.size and head.startswith(_MAGIC) else None


def _discard_if_copied(path: Path) -> None:
    """Remove a file that btrfs copies on write, where a new one would be written in place."""
    if copy_on_write.is_prepared(str(path.parent)) and not copy_on_write.is_prepared(str(path)):
        path.unlink(missing_ok=True)


def _allocate(path: Path, size: int) -> None:
    """Allocate real blocks for a file up to ``size``, unless it has them.

    Raises:
        OSError: There is no space, or the file cannot be written.
    """
    with contextlib.suppress(FileNotFoundError):
        if path.stat(follow_symlinks=False).st_blocks * 512 >= size:
            return
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        try:
            os.posix_fallocate(descriptor, 0, size)
        except OSError as failure:
            if failure.errno not in _NOT_OFFERED:
                raise
            os.pwrite(descriptor, bytes(size), 0)
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
