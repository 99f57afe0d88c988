"""Keeps the chunks and listings that a receiver got, in a directory of their own, until they are used.

The directory outlives an interrupted transfer, so that the next one continues. It may lie in a folder to
which workloads write: no link in it is followed, and each chunk that is read is checked against its digest.
"""

from __future__ import annotations

import contextlib
import errno
import os
import struct
import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from itertools import chain
from typing import IO, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.system import portable
from swarmlet.system.private_files import release_pages
from swarmlet.transfer.channel import read_pages
from swarmlet.transfer.holes import data_size
from swarmlet.transfer.messages import (
    CHUNK,
    DIGEST,
    SMALL,
    Entry,
    Have,
    Tree,
    digest_of,
    is_label,
    is_named,
    split,
)

#: Bytes of a file of chunks. Each is deleted after its last use, so using the chunks takes little more room.
_SEGMENT_BYTES: Final = 16 * 1024 * 1024
#: Seconds within which a file of chunks has to arrive to be cheaper to send again than to keep on the disk.
_QUICK_S: Final = 1.0
#: Precedes each chunk: its digest and its length.
_HEAD: Final = struct.Struct(f">{DIGEST}sI")
_CHUNKS: Final = ".chunks"
#: Bytes that are written at a time, and read at a time in search of the heads of chunks.
_BUFFER_BYTES, _INDEXED_BYTES = 128 * 1024, 16 * 1024
#: The place of a chunk is one number: its segment, its offset there and its length, with 32 bits for each.
_LOW: Final = (1 << 32) - 1
#: Seconds to wait for an interrupted transfer to end, and between two tries.
_LOCK_S, _LOOK_S = 5.0, 0.05
#: The file with the places of the chunks in the last backup (``basis.py``).
BASIS_INDEX: Final = "basis"


@contextlib.contextmanager
def staging(path: str) -> Iterator[Staging]:
    """Open or create the directory ``path`` for the length of a block; one transfer uses it at a time.

    Raises:
        SwarmletError: ``SWL-571``: the disk is full; ``SWL-576``: it cannot be written; ``SWL-572``: another
            transfer uses it.
    """
    try:
        with contextlib.suppress(FileExistsError):
            os.mkdir(path, 0o700)  # noqa: PTH102 - as all here
        with contextlib.ExitStack() as stack:
            folder = None
            if portable.HAS_OPEN_DIRECTORIES:
                folder = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
                stack.callback(os.close, folder)
            _lock(folder, path, stack)
            with contextlib.closing(Staging(path, folder)) as opened:
                try:
                    yield opened
                finally:
                    with contextlib.suppress(OSError):  # it stays unless it is empty
                        os.rmdir(path)  # noqa: PTH106 - as above
    except OSError as failure:
        raise unwritable(os.path.dirname(path), failure) from failure  # noqa: PTH120 - as above


def unwritable(path: str, failure: OSError) -> SwarmletError:
    """Return the error for a failure to write below ``path``."""
    if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
        return error(Code.NO_ROOM_FOR_COPY, path=path, detail="the disk became full")
    return error(
        Code.TRANSFER_FAILED, detail=f"{path} cannot be written: {(failure.strerror or str(failure)).lower()}"
    )


def _lock(folder: int | None, path: str, stack: contextlib.ExitStack) -> None:
    until = time.monotonic() + _LOCK_S
    while True:
        try:
            return portable.lock_directory(path, folder, stack)
        except BlockingIOError:
            if time.monotonic() >= until:
                raise error(Code.COPY_UNDER_WAY, detail=f"another copy is being written to {path}") from None
        except OSError:
            return None  # some network file systems have no locks
        time.sleep(_LOOK_S)


class Basis:
    """The chunks in an earlier backup."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        #: The offset of each chunk times 2**32, plus its length.
        self.places: dict[bytes, int] = {}

    def add(self, digest: bytes, offset: int, length: int) -> None:
        """Record the place of a chunk."""
        self.places[digest] = offset << 32 | min(length, CHUNK)

    def read(self, digest: bytes) -> bytes:
        """Return what is now at the place of a chunk; nothing if that cannot be read."""
        offset, length = divmod(self.places[digest], 1 << 32)
        with contextlib.suppress(OSError, OverflowError):
            return portable.read_at(self._file.fileno(), length, offset)
        return b""


class Staging:
    """The chunks and listings in one directory."""

    def __init__(self, path: str, folder: int | None) -> None:
        """Use the directory by its descriptor ``folder``, or by its path where directories have none."""
        self.path = path
        self._folder = folder
        self._places: dict[bytes, int] = {}
        self._writing: IO[bytes] | None = None
        #: The bytes of the open segment.
        self._written = 0
        #: Whether the chunks are those of a restore. They are not forced to the disk, and go after their
        #: use: as far as memory allows, the disk then writes the data only once.
        self._is_restore = False
        #: Bytes of all chunks.
        self.size = 0
        #: Further chunks, which need not be sent.
        self.basis: Basis | None = None
        names = (name.removesuffix(_CHUNKS) for name in self._names() if name.endswith(_CHUNKS))
        self._segments = sorted(int(name) for name in names if name.isdecimal())
        for segment in self._segments:
            self._index(segment)
        #: The number of chunks in each segment that is cheap to send again, and in the open one.
        self._cheap: dict[int, int] = {}
        self._count = 0
        #: When the open segment began; ``None`` if it has to stay anyway.
        self._cheap_since: float | None = None
        self._is_resumed = bool(self._segments)
        #: Whether chunks were deleted while more arrived.
        self.is_partial = False

    def _names(self) -> list[str]:
        return os.listdir(self.path if self._folder is None else self._folder)  # noqa: PTH208 - a descriptor

    def _at(self, name: str) -> str:
        return os.path.join(self.path, name) if self._folder is None else name  # noqa: PTH118 - a text

    def _index(self, segment: int) -> None:
        """Add the chunks of a segment; its last one may be cut off."""
        with self.open(f"{segment}{_CHUNKS}") as file:
            size, offset, head = os.fstat(file.fileno()).st_size, 0, _HEAD.size
            while len(window := portable.read_at(file.fileno(), _INDEXED_BYTES, offset)) >= head:
                start, last = offset, offset + len(window) - head
                while offset <= last:
                    digest, length = _HEAD.unpack_from(window, offset - start)
                    offset += head + length
                    if not length or offset > size:
                        return
                    self._places[digest] = (segment << 32 | offset - length) << 32 | length
                    self.size += length

    def open(self, name: str) -> IO[bytes]:
        """Open a file of the directory to read."""
        flags = os.O_RDONLY | portable.PLAIN_FILE
        return os.fdopen(os.open(self._at(name), flags, dir_fd=self._folder), "rb")

    def create(self, name: str) -> IO[bytes]:
        """Create a file that only its owner may read, in the place of an earlier one."""
        self.delete(name)
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
        return os.fdopen(os.open(self._at(name), flags, 0o600, dir_fd=self._folder), "wb", _BUFFER_BYTES)

    def rename(self, name: str, path: str) -> None:
        """Rename a file of the directory; ``path`` is absolute, or another name in the directory."""
        os.replace(self._at(name), self._at(path), src_dir_fd=self._folder, dst_dir_fd=self._folder)

    def delete(self, name: str) -> None:
        """Delete a file of the directory, if it exists."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._at(name), dir_fd=self._folder)

    @property
    def free(self) -> int:
        """The bytes that are free on its disk."""
        return portable.free_bytes(self.path, self._folder)

    # ---- chunks

    def have(self) -> Have:
        """Return the digests of all chunks."""
        digests = {*self._places, *self._in_basis} if self.basis else self._places
        return Have(b"".join(sorted(digests)), exact=True, takes_labels=True)

    @property
    def _in_basis(self) -> Collection[bytes]:
        return self.basis.places if self.basis else ()

    def add(self, data: bytes, digest: bytes) -> None:
        """Store a chunk, unless it is stored. Its digest is checked when it is read."""
        digest = digest if len(digest) == DIGEST else digest_of(data)  # older senders name none
        if digest in self._places or not data:
            return
        if self._writing is None or self._written >= _SEGMENT_BYTES:
            self.close()
            self._note_if_cheap()
            self._segments.append(self._segments[-1] + 1 if self._segments else 0)
            self._writing, self._written = self.create(f"{self._segments[-1]}{_CHUNKS}"), 0
        length, offset = len(data), self._written + _HEAD.size
        self._writing.write(_HEAD.pack(digest, length))
        self._writing.write(data)
        self._places[digest] = (self._segments[-1] << 32 | offset) << 32 | length
        self._written = offset + length
        self.size += length
        self._count += 1
        self._is_restore = is_label(digest)
        if not self._is_restore:  # it may be used again
            self._cheap_since = None

    def _note_if_cheap(self) -> None:
        """Note whether the full segment came quickly.

        The first one never counts. So a transfer that was interrupted knows that, and then keeps all.
        """
        now = time.monotonic()
        if self._cheap_since is not None and now - self._cheap_since < _QUICK_S:
            self._cheap[self._segments[-1]] = self._count
        self._count = 0
        self._cheap_since = now if self._segments and not self._is_resumed else None

    def delete_if_cheap(self, segment: int, read: int) -> None:
        """Delete a segment of a restore that came quickly, if the chunks that were read are all of it."""
        if self._cheap.get(segment) == read:
            self.is_partial = True
            self.delete(f"{segment}{_CHUNKS}")

    def flush(self) -> None:
        """Let other threads read the chunks that were added."""
        if self._writing is not None:
            self._writing.flush()

    def close(self) -> None:
        """Write the chunks that were added."""
        writing, self._writing = self._writing, None
        if writing is not None:
            with writing:
                if not self._is_restore:
                    release_pages(writing)

    def discard(self) -> None:
        """Delete all files of the directory."""
        with contextlib.suppress(OSError):
            self.close()
        for name in self._names():
            self.delete(name)

    # ---- listings

    def listing(self, sources: Iterable[str]) -> Iterator[Tree | Entry]:
        """Yield the trees that some senders listed, each followed by its entries.

        Raises:
            SwarmletError: ``SWL-570``: one of them has not finished.
        """
        return chain.from_iterable(self._read_pages(sources))

    def _read_pages(self, sources: Iterable[str]) -> Iterator[list[Tree | Entry]]:
        for source in sources:
            try:
                file = self.open(listing_name(source))
            except FileNotFoundError:
                raise error(Code.TRANSFER_INTERRUPTED) from None
            with file:
                yield from read_pages(file.read)

    def rename_listing(self, source: str, other: str) -> None:
        """Make the listing of one sender that of another; raise ``OSError`` if there is none."""
        self.rename(listing_name(source), listing_name(other))

    def contents(self, sources: Iterable[str]) -> Contents:
        """Return a reader for the content of all entries that some senders listed, in their order.

        Raises:
            SwarmletError: As :meth:`listing`; ``SWL-576``: a chunk is missing.
        """
        uses, total = dict.fromkeys(self._segments, 0), 0
        for entry in self.listing(sources):
            if isinstance(entry, Entry):
                total += data_size(entry)
                for digest in split(entry.chunks):
                    if place := self._places.get(digest):
                        uses[place >> 64] += 1
                    elif digest not in self._in_basis:
                        raise error(Code.TRANSFER_FAILED, detail="a part of a file is missing")
        frees = any(map(is_label, self._places)) or self.free < 2 * total + _SEGMENT_BYTES
        return Contents(self, self._places, uses, frees=frees)

    def contents_so_far(self) -> Contents:
        """Return a reader for the content of entries while more arrive; it deletes only cheap chunks."""
        return _ContentsSoFar(self, self._places, Counter[int](), frees=False)

    def delete_chunks(self) -> None:
        """Delete all chunks."""
        for segment in self._segments:
            self.delete(f"{segment}{_CHUNKS}")


def listing_name(source: str) -> str:
    """Return the name of the file with a sender's listing."""
    return f"{digest_of(source.encode()).hex()}.listing"


class Contents:
    """Reads the content of each listed entry once; with ``frees`` chunks go after their last use."""

    def __init__(
        self, staged: Staging, places: dict[bytes, int], uses: dict[int, int], *, frees: bool
    ) -> None:
        self._staged = staged
        self._places = places
        self._uses = uses
        self._frees = frees
        #: The segment that was read last.
        self._last = 0
        #: The bytes that were read last, with their segment and offset as in a place.
        self._window, self._window_start = b"", 0
        for segment in uses:
            self._free(segment)

    def of(self, entry: Entry) -> Iterator[bytes]:
        """Yield the content of an entry, without its holes.

        Raises:
            SwarmletError: ``SWL-576``: it is damaged. The next transfer sends the damaged part again.
        """
        place = self._places.get(entry.chunks) if entry.size < SMALL else None
        if place and place & _LOW == entry.size and not entry.holes:  # one small chunk, as most files have
            return iter((self._read(entry.chunks, place),))
        return self._read_chunks(entry)

    def _read_chunks(self, entry: Entry) -> Iterator[bytes]:
        size, expected = 0, data_size(entry)
        for digest in split(entry.chunks):
            place = self._places.get(digest)
            data = self._read(digest, place) if place else self._read_basis(digest)
            size += len(data)
            if size > expected:
                break
            yield data
        if size != expected:
            raise error(
                Code.TRANSFER_FAILED, detail=f"{os.fsdecode(entry.path)} does not have the expected size"
            )

    def _read_basis(self, digest: bytes) -> bytes:
        data = self._staged.basis.read(digest) if self._staged.basis else b""
        if digest_of(data) != digest:
            self._staged.delete(BASIS_INDEX)
            raise error(
                Code.TRANSFER_FAILED,
                detail="the previous backup changed while the new backup was being built from it",
            )
        return data

    def _read(self, digest: bytes, place: int) -> bytes:
        segment, start, length = place >> 64, (place >> 32) - self._window_start, place & _LOW
        if start < 0 or start + length > len(self._window):  # the next small chunks mostly follow this one
            with self._staged.open(f"{segment}{_CHUNKS}") as file:
                self._window = portable.read_at(file.fileno(), max(length, SMALL), place >> 32 & _LOW)
            start, self._window_start = 0, place >> 32
        data = self._window[start : start + length]
        if not is_named(data, digest):
            self._staged.delete(f"{segment}{_CHUNKS}")
            raise error(
                Code.TRANSFER_FAILED,
                detail=f"the received data was damaged on disk, in {self._staged.path}",
            )
        self._uses[segment] -= 1
        if segment != self._last or not self._uses[segment]:
            self._free(segment)
            self._last = segment
        return data

    def _free(self, segment: int) -> None:
        if self._frees and not self._uses[segment]:
            self._staged.delete(f"{segment}{_CHUNKS}")


class _ContentsSoFar(Contents):
    """Reads chunks while more arrive, and deletes cheap ones so that the disk need not write them twice."""

    def _free(self, segment: int) -> None:
        if segment != self._last:  # which is full by now, unless this is a chunk of zeros
            self._staged.delete_if_cheap(self._last, -self._uses[self._last])
