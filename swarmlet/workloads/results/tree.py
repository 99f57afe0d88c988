"""Builds the tree of one task's outputs, within its limits. Blocks on the disk."""

from __future__ import annotations

import contextlib
import errno
import os
import posixpath
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Final

from swarmlet import _native
from swarmlet.model.paths import is_in
from swarmlet.workloads.limits import STORAGE_KEY
from swarmlet.workloads.resources.volumes import amount

#: Most files, folders and links of one task, and most levels of its folders.
MOST_ENTRIES: Final = 100_000
_MOST_LEVELS: Final = 100
#: Most entries that are named as left out.
_MOST_FAULTS: Final = 100
#: Bytes that an entry counts at least.
_BLOCK: Final = 4096
_PIECE: Final = 256 * 1024

NEVER_WRITTEN: Final = "the task did not create it"
NO_FILE: Final = "the path is neither a file nor a folder"
_DISK_FULL: Final = "the node's disk was full"


class NotKeptError(Exception):
    """A whole output cannot be kept; the text says why."""


class Tree:
    """The kept files of one task, by their places (``model/outputs.py``).

    Every entry lies in a folder that this class has made, so nothing is written through a link.

    Attributes:
        size: The bytes of all entries.
        files: The number of files that were added.
        faults: The reason for each place that was not kept.
        is_cancelled: Set to end the work at the next entry or piece.
    """

    def __init__(self, root: Path, limit: float, make_room: Callable[[int], bool]) -> None:
        """Fill ``root`` with at most ``limit`` bytes; ``make_room`` says whether the disk has some more."""
        self.size = self.files = 0
        self.faults: dict[str, str] = {}
        self.is_cancelled = False
        self._root = root
        self._limit = limit
        self._make_room = make_room
        self._entries = 0
        self._folders = {"/"}

    @contextlib.contextmanager
    def output(self, place: str) -> Iterator[None]:
        """Keep one output during a block; after a failure remove all of it, and note why."""
        size, entries, files = self.size, self._entries, self.files
        try:
            self._add_parents(place)
            yield
        except (NotKeptError, OSError) as failure:
            self.size, self._entries, self.files = size, entries, files
            self.faults = {other: why for other, why in self.faults.items() if not is_in(other, place)}
            self.faults[place] = reason_of(failure)
            with contextlib.suppress(OSError):
                self._path(place).unlink()
            _native.remove_tree(str(self._path(place)))

    def leave_out(self, place: str, why: str) -> None:
        """Note an entry that is not kept, while the rest of its output is."""
        if len(self.faults) >= _MOST_FAULTS:
            raise NotKeptError(f"more than {_MOST_FAULTS} files cannot be saved, for example because {why}")
        self.faults[place] = why

    def add_folder(self, place: str) -> None:
        """Add an empty folder."""
        self._claim(place, 0).mkdir(mode=0o755)
        self._folders.add(place)

    def add_link(self, place: str, target: str) -> None:
        """Add a symbolic link."""
        self._claim(place, 0).symlink_to(target)

    def add_copy(self, place: str, content: IO[bytes], size: int, mode: int, time_s: float) -> None:
        """Add a file with the first ``size`` bytes of ``content``."""
        path = self._claim(place, size)
        if not self._make_room(size):
            raise NotKeptError(_DISK_FULL)
        with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            while piece := content.read(min(_PIECE, size - file.tell())):
                self._check_cancelled()
                file.write(piece)
            file.flush()
            os.fsync(file.fileno())
        self.files += 1
        with contextlib.suppress(OSError, OverflowError):  # a file system without modes, or this time
            path.chmod(mode & 0o755 | 0o400)
            os.utime(path, (time_s, time_s))

    def add_open(self, place: str, descriptor: int) -> None:
        """Add an open regular file: by a second name where the file system has them, else as a copy."""
        status, size, entries = os.fstat(descriptor), self.size, self._entries
        path = self._claim(place, status.st_blocks * 512)
        try:
            # Python follows the link in /proc only if it gets some descriptor of a folder.
            os.link(f"/proc/self/fd/{descriptor}", path, src_dir_fd=descriptor, follow_symlinks=True)
        except OSError:
            self.size, self._entries = size, entries
            with open(descriptor, "rb", closefd=False) as content:
                self.add_copy(place, content, status.st_size, status.st_mode, status.st_mtime)
        else:
            os.fsync(descriptor)
            self.files += 1

    def add_again(self, place: str, first: str) -> None:
        """Add a second name of the file that was added at ``first``."""
        if posixpath.dirname(first) not in self._folders or not os.path.lexists(self._path(first)):
            self.leave_out(place, "the file is a hard link to a file that was not saved")
        else:
            os.link(self._path(first), self._claim(place, 0), follow_symlinks=False)

    def sync(self) -> None:
        """Write the folders to the disk; the files are there already."""
        for place in self._folders:
            with contextlib.suppress(FileNotFoundError):
                sync(self._path(place))

    def _add_parents(self, place: str) -> None:
        if (parent := posixpath.dirname(place)) not in self._folders:
            self._add_parents(parent)
            self.add_folder(parent)

    def _claim(self, place: str, size: int) -> Path:
        """Count a new entry, and return its path."""
        self._check_cancelled()
        if posixpath.dirname(place) not in self._folders or posixpath.basename(place) in {"", ".", ".."}:
            raise NotKeptError("the output has a file outside its folders")
        self._entries, self.size = self._entries + 1, self.size + max(size, _BLOCK)
        if self._entries > MOST_ENTRIES or place.count("/") > _MOST_LEVELS:
            limits = f"{MOST_ENTRIES} files, or {_MOST_LEVELS} levels of folders"
            raise NotKeptError(f"the outputs have more than {limits}; pack them into an archive")
        if self.size > self._limit:
            left = amount(max(0, int(self._limit)))
            raise NotKeptError(
                f"the outputs are larger than the {left} that the node had left ({STORAGE_KEY})"
            )
        return self._path(place)

    def _check_cancelled(self) -> None:
        if self.is_cancelled:
            raise NotKeptError("the agent stopped while it was saving the outputs")

    def _path(self, place: str) -> Path:
        return self._root / place.lstrip("/")


def reason_of(failure: Exception) -> str:
    """Return why a file was not kept, without paths of the node."""
    if not isinstance(failure, OSError):
        return str(failure)
    if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
        return _DISK_FULL
    return (failure.strerror or str(failure)).lower()


def sync(path: Path) -> None:
    """Write a file or a folder to the disk."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
