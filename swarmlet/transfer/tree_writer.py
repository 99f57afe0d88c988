"""Writes the entries of a tree into a directory, and counts what its file system does not keep."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections import Counter
from collections.abc import Iterable
from typing import Final

from swarmlet.system.private_files import release_pages, sync_file_system
from swarmlet.transfer.holes import data_ranges
from swarmlet.transfer.listing_changes import Stale
from swarmlet.transfer.messages import Entry, EntryKind
from swarmlet.transfer.tree_reader import KINDS, Item

_TYPES: Final = {kind: bits for bits, kind in KINDS.items()}
_DEVICES: Final = frozenset({EntryKind.CHARACTER_DEVICE, EntryKind.BLOCK_DEVICE})
_ACCESS_LISTS: Final = (b"system.posix_acl_access", b"system.posix_acl_default")
#: A change of the owner removes this attribute, and these bits of all but directories.
_CAPABILITIES: Final = b"security.capability"
_AS_OWNER: Final = stat.S_ISUID | stat.S_ISGID
_SHOWN: Final = 120
_NEW_FILE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL
_FILE, _DIRECTORY, _SYMLINK = EntryKind.FILE, EntryKind.DIRECTORY, EntryKind.SYMLINK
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
        if item.entry.kind is _FILE:
            writer.write_file(item)
        elif not writer.create(item.entry):
            pass
        elif item.entry.kind is EntryKind.DIRECTORY:
            folders.append(item.entry)
        elif item.entry.kind is not EntryKind.HARD_LINK:
            writer.describe(item.entry)
    # A directory may be read-only, and each new file in it changes its time and inherits its access list.
    for entry in reversed(folders):
        writer.describe(entry)
    sync_file_system(path)
    return writer.losses()


class _Writer:
    """Writes the files of one tree."""

    def __init__(self, root: bytes, user: int | None) -> None:
        self._root = root + b"/"
        self._user, self._own_uid = user, os.geteuid()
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

    def write_file(self, item: Item) -> None:
        """Create a regular file with its content, and describe it."""
        file = os.open(self._root + item.entry.path, _NEW_FILE, 0o600)
        try:
            _fill(file, item)
            self.describe(item.entry, file)
        finally:
            os.close(file)

    def create(self, entry: Entry) -> bool:
        """Create an entry that is no regular file; return false if it cannot be made here."""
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

    def describe(self, entry: Entry, file: int | None = None) -> None:
        """Give a file its attributes, mode, owner and time, in an order that needs the fewest rights.

        ``file`` is its descriptor, if it is open.
        """
        target, is_open = self._path_of(entry.path) if file is None else file, file is not None
        is_link, mode, time = entry.kind is _SYMLINK, entry.mode, entry.mtime_ns
        late = 0 if entry.kind is _DIRECTORY else mode & _AS_OWNER
        refused = _set_attributes(target, entry) if entry.attributes else []
        if not is_link:
            os.chmod(target, mode & ~late)  # noqa: PTH101 - bytes
        if self._set_owner(target, entry) and late and not is_link:
            os.chmod(target, mode)  # noqa: PTH101 - bytes
        # A process must not get rights on its machine from a file that another machine sent.
        has_rights = _CAPABILITIES in entry.attributes
        if has_rights and not (self._user is None and _set_attribute(target, _CAPABILITIES, entry)):
            refused.append(_CAPABILITIES)
        try:  # noqa: SIM105 - that takes as long as the call
            os.utime(
                target, ns=(time, time), follow_symlinks=is_open
            )  # Python refuses a descriptor otherwise
        except OverflowError:  # a 32-bit time
            pass
        self._compare(entry, os.stat(target, follow_symlinks=is_open), refused)  # noqa: PTH116 - bytes

    def _set_owner(self, target: bytes | int, entry: Entry) -> bool:
        """Set the owner; return false if the file stays root's, though it should not."""
        uid, gid = (entry.uid, entry.gid) if self._user is None else (self._user, self._user)
        try:
            if self._user != self._own_uid:
                os.chown(target, uid, gid, follow_symlinks=isinstance(target, int))
        except OSError as failure:
            if self._user is not None:  # without other users, replicas run as this process does
                return False
            if failure.errno not in {errno.EINVAL, errno.EPERM}:
                raise
            raise OwnerError(f"{uid}:{gid}") from None
        return True

    def _compare(self, entry: Entry, status: os.stat_result, refused: list[bytes]) -> None:
        if refused and any(name in _ACCESS_LISTS for name in refused):
            self._lose("the ACL", entry)
        if refused and any(name not in _ACCESS_LISTS for name in refused):
            self._lose("the extended attributes", entry)
        if entry.kind is not _SYMLINK and stat.S_IMODE(status.st_mode) != entry.mode:
            self._lose("the permissions", entry)
        if status.st_mtime_ns // 1_000_000_000 != entry.mtime:  # some file systems keep no fractions
            self._lose("the modification time", entry)


def _fill(file: int, item: Item) -> None:
    """Write the content of a file between its holes."""
    entry, offset = item.entry, 0
    ranges, left = (data_ranges(entry), 0) if entry.holes else (iter(()), entry.size)
    for count, data in enumerate(item.content() if item.content else (), 1):
        rest: bytes | memoryview = data
        while rest:
            if not left:
                offset, left = next(ranges)
            written = os.pwrite(file, rest[:left], offset)
            offset, left = offset + written, left - written
            rest = memoryview(rest)[written:] if written < len(rest) else b""
        if count % _CHUNKS_AT_A_TIME == 0:
            release_pages(file)
    if offset != entry.size:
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


def _set_attributes(target: bytes | int, entry: Entry) -> list[bytes]:
    """Set the attributes of a file except its capabilities; return the names that were refused."""
    # An access list may take the right to set others.
    names = sorted(entry.attributes.keys() - {_CAPABILITIES}, key=_ACCESS_LISTS.__contains__)
    return [name for name in names if not _set_attribute(target, name, entry)]


def _set_attribute(target: bytes | int, name: bytes, entry: Entry) -> bool:
    try:
        os.setxattr(target, name, entry.attributes[name], follow_symlinks=isinstance(target, int))
    except OSError:
        return False
    return True
