"""Writes the entries of a tree into a directory, and counts what its file system does not keep."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections import Counter
from collections.abc import Iterable
from typing import IO, Final

from swarmlet.system.private_files import release_pages, sync_file_system
from swarmlet.transfer.holes import data_ranges
from swarmlet.transfer.messages import Entry, EntryKind
from swarmlet.transfer.tree_reader import KINDS, Item

_TYPES: Final = {kind: bits for bits, kind in KINDS.items()}
_DEVICES: Final = frozenset({EntryKind.CHARACTER_DEVICE, EntryKind.BLOCK_DEVICE})
_ACCESS_LISTS: Final = (b"system.posix_acl_access", b"system.posix_acl_default")
#: A change of the owner removes this attribute, and these bits of all but directories.
_CAPABILITIES: Final = b"security.capability"
_AS_OWNER: Final = stat.S_ISUID | stat.S_ISGID
_SHOWN: Final = 120
#: The disk begins to write a large file after each of so many chunks.
_CHUNKS_AT_A_TIME: Final = 8


class OwnerError(Exception):
    """This machine has no such user or group; the text is ``UID:GID``."""


def write_directory(items: Iterable[Item], path: str, user: int | None = None) -> tuple[str, ...]:
    """Write a tree into the empty or new directory ``path``; it is on the disk when this returns.

    Args:
        items: The entries, which ``listing.py`` has checked.
        path: The directory.
        user: The owner of all files; without it each keeps its own.

    Returns:
        What was not kept, each kind with its count and an example.

    Raises:
        OSError: The disk cannot be written, or the tree has a path twice.
        OwnerError: A file cannot get its owner.
    """
    writer, folders = _Writer(os.fsencode(path), user), []
    for item in items:
        if not writer.create(item):
            continue
        if item.entry.kind is EntryKind.DIRECTORY:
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
        self._root = root
        self._user = user
        self._left_out = set[bytes]()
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
        return os.path.join(self._root, path)  # noqa: PTH118 - bytes

    def create(self, item: Item) -> bool:
        """Create a file with its content; return false if it cannot be made here."""
        entry, target = item.entry, self._path_of(item.entry.path)
        match entry.kind:
            case EntryKind.DIRECTORY if not entry.path:
                os.makedirs(target, 0o700, exist_ok=True)  # noqa: PTH103 - bytes
                for name in _ACCESS_LISTS:  # those of its parent
                    with contextlib.suppress(OSError):
                        os.removexattr(target, name)
            case EntryKind.DIRECTORY:
                os.mkdir(target, 0o700)  # noqa: PTH102 - bytes
            case EntryKind.FILE:
                with open(target, "xb", opener=_private) as file:
                    _fill(file, item)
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
        """Give a file its attributes, mode, owner and time, in an order that needs the fewest rights."""
        target, is_link = self._path_of(entry.path), entry.kind is EntryKind.SYMLINK
        late = 0 if entry.kind is EntryKind.DIRECTORY else entry.mode & _AS_OWNER
        # An access list may take the right to set others.
        names = sorted(entry.attributes.keys() - {_CAPABILITIES}, key=_ACCESS_LISTS.__contains__)
        refused = [name for name in names if not _set_attribute(target, name, entry)]
        if not is_link:
            os.chmod(target, entry.mode & ~late)  # noqa: PTH101 - bytes
        is_owned = self._set_owner(target, entry)
        if late and is_owned and not is_link:
            os.chmod(target, entry.mode)  # noqa: PTH101 - bytes
        # A process must not get rights on its machine from a file that another machine sent.
        has_rights = _CAPABILITIES in entry.attributes
        if has_rights and not (self._user is None and _set_attribute(target, _CAPABILITIES, entry)):
            refused.append(_CAPABILITIES)
        with contextlib.suppress(OverflowError):  # a 32-bit time
            os.utime(target, ns=(entry.mtime_ns, entry.mtime_ns), follow_symlinks=False)
        self._compare(entry, os.lstat(target), refused)

    def _set_owner(self, target: bytes, entry: Entry) -> bool:
        """Set the owner; return false if the file stays root's, though it should not."""
        uid, gid = (entry.uid, entry.gid) if self._user is None else (self._user, self._user)
        try:
            if self._user != os.geteuid():
                os.chown(target, uid, gid, follow_symlinks=False)
        except OSError as failure:
            if self._user is not None:  # without other users, replicas run as this process does
                return False
            if failure.errno not in {errno.EINVAL, errno.EPERM}:
                raise
            raise OwnerError(f"{uid}:{gid}") from None
        return True

    def _compare(self, entry: Entry, status: os.stat_result, refused: list[bytes]) -> None:
        if any(name in _ACCESS_LISTS for name in refused):
            self._lose("the ACL", entry)
        if any(name not in _ACCESS_LISTS for name in refused):
            self._lose("the extended attributes", entry)
        if entry.kind is not EntryKind.SYMLINK and stat.S_IMODE(status.st_mode) != entry.mode:
            self._lose("the permissions", entry)
        if status.st_mtime_ns // 1_000_000_000 != entry.mtime:  # some file systems keep no fractions
            self._lose("the modification time", entry)


def _private(path: str | bytes, flags: int) -> int:
    return os.open(path, flags, 0o600)


def _fill(file: IO[bytes], item: Item) -> None:
    """Write the content of a file between its holes."""
    ranges, left = data_ranges(item.entry), 0
    for count, data in enumerate(item.content() if item.content else (), 1):
        rest = memoryview(data)
        while rest:
            if not left:
                offset, left = next(ranges)
                file.seek(offset)
            written = file.write(rest[:left])
            rest, left = rest[written:], left - written
        if count % _CHUNKS_AT_A_TIME == 0:
            release_pages(file)
    file.truncate(item.entry.size)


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


def _set_attribute(target: bytes, name: bytes, entry: Entry) -> bool:
    try:
        os.setxattr(target, name, entry.attributes[name], follow_symlinks=False)
    except OSError:
        return False
    return True
