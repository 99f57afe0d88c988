"""Stores files that users upload for nodes, by their digest, in ``content/``. Blocks on the disk.

Clients upload a file in parts, and continue an interrupted upload. Files that no workload needs any more are
deleted after a while.
"""

from __future__ import annotations

import contextlib
import errno
import os
import threading
import time
from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from swarmlet.errors import Code, error
from swarmlet.model.digest import Growing, sha256_of_file
from swarmlet.model.names import is_digest

_PART = ".part"
#: Bytes that stay free for the database.
_RESERVED_BYTES = 256 * 1024 * 1024
#: Seconds for which an unneeded file is kept: it may be uploaded for the next workload.
KEPT_S = 86_400.0


_Piece = bytes | bytearray | memoryview


def _sync(descriptor: int) -> None:
    with contextlib.suppress(OSError):  # the final fsync reports errors
        os.fdatasync(descriptor)
    os.close(descriptor)


class Content:
    """``content/<digest>``; used by several threads."""

    def __init__(self, directory: Path) -> None:
        """Use ``directory``, which is created on the first upload."""
        self._directory = directory
        #: Hashes of incomplete files by digest. The lock protects them: two clients may upload the same file.
        self._growing: dict[str, Growing] = {}
        self._adding = threading.Lock()
        #: Syncs the received parts during an upload, so that the sync at its end is short.
        self._syncing = ThreadPoolExecutor(1, thread_name_prefix="sync")

    @property
    def directory(self) -> Path:
        """The folder of the files."""
        return self._directory

    def progress_of(self, digest: str) -> tuple[int, bool]:
        """Return how many bytes of a file are stored, and whether the file is complete.

        The call renews the file's age, because the client relies on it from now on.
        """
        for name, is_complete in ((digest, True), (f"{digest}{_PART}", False)):
            with contextlib.suppress(FileNotFoundError):
                os.utime(self._directory / name)
                return (self._directory / name).stat().st_size, is_complete
        return 0, False

    def has(self, digest: str) -> bool:
        """Return whether a file is complete, and renew its age; ``digest`` may be any text."""
        return is_digest(digest) and self.progress_of(digest)[1]

    def is_well(self, digest: str) -> bool:
        """Return whether a file matches its digest; delete it otherwise, so that it is uploaded again."""
        with contextlib.suppress(FileNotFoundError), (self._directory / digest).open("rb") as file:
            if sha256_of_file(file).hexdigest() == digest:
                return True
            (self._directory / digest).unlink()
        return False

    def add(self, digest: str, offset: int, size: int, pieces: Iterable[_Piece]) -> int:
        """Add a part of a file in pieces, which are written and hashed as they come; return the stored size.

        Raises:
            SwarmletError: ``SWL-302`` if the disk is full, ``SWL-522`` if the file does not match its digest.
        """
        with self._adding:
            present, is_complete = self.progress_of(digest)
            if is_complete or offset != present:
                return present  # a repeated part, or a gap before it: the caller continues from here
            return self._add(digest, offset, size, pieces)

    def add_whole(self, digest: str, size: int, pieces: Iterable[_Piece]) -> None:
        """Store a file from its start, in place of any part of it; raises as :meth:`add`."""
        with self._adding:
            if not self.progress_of(digest)[1]:
                (self._directory / f"{digest}{_PART}").unlink(missing_ok=True)
                self._growing.pop(digest, None)
                self._add(digest, 0, size, pieces)

    def _add(self, digest: str, offset: int, size: int, pieces: Iterable[_Piece]) -> int:
        part = self._directory / f"{digest}{_PART}"
        growing = self._growing.pop(digest, None) or Growing()
        try:
            self._directory.mkdir(mode=0o700, exist_ok=True)
            self.check_room(size - offset)
            with part.open("ab") as file:
                with part.open("rb") as earlier:  # parts that another coordinator wrote
                    actual = growing.follow(earlier)
                for piece in pieces:
                    file.write(piece)
                    actual = growing.update(piece)
                    offset += len(piece)
                file.flush()
                if offset < size:
                    self._growing[digest] = growing
                    self._syncing.submit(_sync, os.dup(file.fileno()))
                    return offset
                os.fsync(file.fileno())
        except OSError as failure:
            if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
                raise error(Code.DISK_FULL, path=str(self._directory)) from failure
            detail = failure.strerror or str(failure)
            raise error(Code.DATA_DIR_UNWRITABLE, path=str(self._directory), detail=detail) from failure
        if actual != digest:
            part.unlink()
            raise error(Code.CONTENT_DAMAGED, digest=digest[:12], found=actual[:12])
        part.rename(self._directory / digest)
        return size

    def check_room(self, size: int) -> None:
        """Raise the error of a full disk if ``size`` more bytes would leave too few for the database."""
        filesystem = os.statvfs(self._directory)
        if filesystem.f_bavail * filesystem.f_frsize < size + _RESERVED_BYTES:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def open(self, digest: str, offset: int) -> int:
        """Return a descriptor of a file at position ``offset``.

        Raises:
            FileNotFoundError: The file is not stored here.
        """
        if not is_digest(digest) or offset < 0:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        file = os.open(self._directory / digest, os.O_RDONLY | os.O_CLOEXEC)
        os.lseek(file, offset, os.SEEK_SET)
        return file

    def sweep(self, needed: Collection[str]) -> int:
        """Delete files that have not been ``needed`` for a while; return their number."""
        deleted = 0
        with contextlib.suppress(FileNotFoundError), os.scandir(self._directory) as entries:
            for entry in entries:
                is_old = entry.stat().st_mtime < time.time() - KEPT_S
                if is_old and entry.name.removesuffix(_PART) not in needed:
                    Path(entry.path).unlink(missing_ok=True)
                    self._growing.pop(entry.name.removesuffix(_PART), None)
                    deleted += 1
        return deleted
