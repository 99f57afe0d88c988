"""Writes the entries of a tree into a directory, and counts what its file system does not keep.

The extension describes each file, and writes small ones (``native/host/src/tree``).
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections import Counter
from collections.abc import Iterable
from typing import Final

from swarmlet.system.private_files import release_pages, sync_file_system
from swarmlet.transfer.holes import data_ranges
from swarmlet.transfer.listing_changes import Stale
from swarmlet.transfer.messages import SMALL, Entry, EntryKind
from swarmlet.transfer.tree_reader import KINDS, Item

_TYPES: Final = {kind: bits for bits, kind in KINDS.items()}
_DEVICES: Final = frozenset({EntryKind.CHARACTER_DEVICE, EntryKind.BLOCK_DEVICE})
_ACCESS_LISTS: Final = (b"system.posix_acl_access", b"system.posix_acl_default")
_LOSSES: Final = {
    "access-list": "the ACL", "attributes": "the extended attributes", "permissions": "the permissions",
    "time": "the modification time",
}  # fmt: skip
#: Small files are written together, after so many of them or so many bytes.
_GATHERED_FILES, _GATHERED_BYTES = 256, 256 * 1024
_SHOWN: Final = 120
_NEW_FILE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL
_FILE, _DIRECTORY = EntryKind.FILE, EntryKind.DIRECTORY
#: The disk begins to write a large file after each of so many chunks.
_CHUNKS_AT_A_TIME: Final = 8


class OwnerError(Exception):
    """This machine has no such user or group; the text is ``UID:GID``."""


def write_directory(
    items: Iterable[Item], path: str, user: int | None = None, stale: Stale | None = None
) -> tuple[str, ...]:
    """Write a tree into the empty or new directory ``path``; it is on the disk when this returns.

    Args:
        items: The entries, which ``listing.py`` has checked.
        path: The directory.
        user: The owner of all files; without it each keeps its own.
        stale: What is in the way, if the directory has a tree already and ``items`` are its changes.

    Returns:
        What was not kept, each kind with its count and an example.

    Raises:
        OSError: The disk cannot be written, or the tree has a path twice.
        OwnerError: A file cannot get its owner.
    """
    writer, folders = _Writer(os.fsencode(path), user), []
    if stale is not None:
        writer.clear(stale)
    for item in items:
        entry = item.entry
        if entry.kind is _FILE:
            writer.write_file(entry, item.content() if item.content else ())
        elif not writer.create(entry):
            pass
        elif entry.kind is _DIRECTORY:
            folders.append(entry)
        elif entry.kind is not EntryKind.HARD_LINK:
            writer.describe(entry)
    writer.write_gathered()
    # A directory may be read-only, and each new file in it changes its time and inherits its access list.
    for entry in reversed(folders):
        writer.describe(entry)
    sync_file_system(path)
    return writer.losses()


class _Writer:
    """Writes the files of one tree."""

    def __init__(self, root: bytes, user: int | None) -> None:
        from swarmlet._native import TreeWriter  # noqa: PLC0415 - clients on all systems load this module

        self._root, self._native = root + b"/", TreeWriter(root, user)
        self._gathered: list[tuple[Entry, bytes]] = []
        self._gathered_bytes = 0
        self._left_out = set[bytes]()
        #: The directories that are there already.
        self._present = set[bytes]()
        self._counts = Counter[str]()
        self._examples: dict[str, bytes] = {}

    def losses(self) -> tuple[str, ...]:
        shown = {what: repr(os.fsdecode(path or b".")[-_SHOWN:]) for what, path in self._examples.items()}
        return tuple(
            f"{what} of {count} files, such as {shown[what]}" if count > 1 else f"{what} of {shown[what]}"
            for what, count in self._counts.items()
        )

    def _lose(self, what: str, entry: Entry) -> None:
        self._counts[what] += 1
        self._examples.setdefault(what, entry.path)

    def _path_of(self, path: bytes) -> bytes:
        return self._root + path

    def clear(self, stale: Stale) -> None:
        """Remove the entries that are in the way, and make directories that change as new ones are."""
        for entry in stale.opened:
            target = self._path_of(entry.path)
            os.chmod(target, 0o700)  # noqa: PTH101 - bytes
            for name in entry.attributes:
                try:
                    os.removexattr(target, name, follow_symlinks=False)
                except OSError as failure:
                    if failure.errno != errno.ENODATA:
                        raise
            self._present.add(entry.path)
        for entry in stale.removed:
            (os.rmdir if entry.kind is _DIRECTORY else os.unlink)(self._path_of(entry.path))
            self._present.discard(entry.path)

    def write_file(self, entry: Entry, chunks: Iterable[bytes]) -> None:
        """Create a regular file with its content, and describe it; a small one may wait for others."""
        if entry.size < SMALL and not entry.holes:
            if len(data := b"".join(chunks)) == entry.size:
                self._gathered.append((entry, data))
                self._gathered_bytes += entry.size + sum(map(len, entry.attributes.values()))
                if len(self._gathered) >= _GATHERED_FILES or self._gathered_bytes >= _GATHERED_BYTES:
                    self.write_gathered()
                return
            chunks = (data,)
        self.write_gathered()
        file = os.open(self._path_of(entry.path), _NEW_FILE, 0o600)
        try:
            _fill(file, entry, chunks)
        finally:
            os.close(file)
        self.describe(entry)

    def write_gathered(self) -> None:
        """Write the small files that wait."""
        files, self._gathered, self._gathered_bytes = self._gathered, [], 0
        for index, losses in self._native.write_files(files) if files else ():
            self._count(losses, files[index][0])

    def create(self, entry: Entry) -> bool:
        """Create an entry that is no regular file; return false if it cannot be made here."""
        self.write_gathered()
        target = self._path_of(entry.path)
        match entry.kind:
            case EntryKind.DIRECTORY if entry.path in self._present:
                pass
            case EntryKind.DIRECTORY if not entry.path:
                os.makedirs(target, 0o700, exist_ok=True)  # noqa: PTH103 - bytes
                for name in _ACCESS_LISTS:  # those of its parent
                    with contextlib.suppress(OSError):
                        os.removexattr(target, name)
            case EntryKind.DIRECTORY:
                os.mkdir(target, 0o700)  # noqa: PTH102 - bytes
            case EntryKind.SYMLINK:
                os.symlink(entry.link, target)  # noqa: PTH211 - bytes
            case EntryKind.HARD_LINK if entry.link not in self._left_out:
                os.link(self._path_of(entry.link), target, follow_symlinks=False)
            case _ if not _make_special(entry, target):
                self._left_out.add(entry.path)
                self._lose("the device file", entry)
                return False
        return True

    def describe(self, entry: Entry) -> None:
        """Give a file its attributes, mode, owner and time."""
        self._count(self._native.describe(entry), entry)

    def _count(self, losses: list[str], entry: Entry) -> None:
        if "owner" in losses:
            raise OwnerError(f"{entry.uid}:{entry.gid}")
        for loss in losses:
            self._lose(_LOSSES[loss], entry)


def _fill(file: int, entry: Entry, chunks: Iterable[bytes]) -> None:
    """Write the content of a file between its holes."""
    ranges, offset, left = data_ranges(entry), 0, 0
    for count, data in enumerate(chunks, 1):
        rest = memoryview(data)
        while rest:
            if not left:
                offset, left = next(ranges)
            written = os.pwrite(file, rest[:left], offset)
            rest, offset, left = rest[written:], offset + written, left - written
        if count % _CHUNKS_AT_A_TIME == 0:
            release_pages(file)
    os.ftruncate(file, entry.size)


def _make_special(entry: Entry, target: bytes) -> bool:
    """Create a pipe, a socket or the mark of a removed file in a layer; no device that leads anywhere."""
    if entry.kind is EntryKind.HARD_LINK or (entry.kind in _DEVICES and entry.device):
        return False
    try:
        os.mknod(target, _TYPES[entry.kind] | 0o600)
    except PermissionError:
        if entry.kind not in _DEVICES:
            raise
        return False
    return True
