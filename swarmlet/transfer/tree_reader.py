"""Reads the entries of a directory, with all that the kernel tells of each file."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
import time
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.transfer.holes import Range, chunk_ranges, holes_between
from swarmlet.transfer.messages import Entry, EntryKind

#: Seconds after which the times of a file show every change: writes to mapped memory show late.
_SETTLED_S: Final = 600
#: Failures for a file that was removed or replaced while its directory was read.
_REPLACED: Final = frozenset(
    {errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EINVAL, errno.ENXIO, errno.ENODATA}
)
KINDS: Final = {
    stat.S_IFREG: EntryKind.FILE, stat.S_IFDIR: EntryKind.DIRECTORY, stat.S_IFLNK: EntryKind.SYMLINK,
    stat.S_IFIFO: EntryKind.FIFO, stat.S_IFSOCK: EntryKind.SOCKET, stat.S_IFCHR: EntryKind.CHARACTER_DEVICE,
    stat.S_IFBLK: EntryKind.BLOCK_DEVICE,
}  # fmt: skip
#: The beginnings of attributes that belong to a machine or its file system; each machine sets its own.
_OF_THE_MACHINE: Final = (
    b"security.selinux", b"security.SMACK64", b"security.ima", b"security.evm", b"btrfs.", b"bcachefs",
    b"trusted.SGI_ACL_", b"system.nfs4_", b"user.swarmlet.",
)  # fmt: skip

#: Device, inode, size, times and holes of a file: while they stay, so do its chunks.
Stamp = tuple[int, ...]


class ChangedError(Exception):
    """A file changed while it was read; the text is its path in the tree."""


class Item(NamedTuple):
    """An entry without its chunks; ``content`` yields them, until the next item is taken."""

    entry: Entry
    content: Callable[[], Iterator[bytes]] | None = None
    stamp: Stamp | None = None


def directory_items(path: str, *, in_use: bool = False, covered: Collection[bytes] = ()) -> Iterator[Item]:
    """Yield the entries of a directory. No link in it is followed, whatever its owner does meanwhile.

    Args:
        path: The directory.
        in_use: Whether files may change meanwhile; they then come as they are found, or not at all.
        covered: Directories in it whose content is left out.

    Raises:
        ChangedError: A file changed, unless ``in_use``.
        OSError: A file cannot be read.
    """
    with opened(path, None, os.O_DIRECTORY) as root:
        yield Item(_entry(b"", os.fstat(root), root))
        yield from _Walk(in_use, covered).below(root, b"")


def file_items(path: str, name: bytes, *, in_use: bool = False) -> Iterator[Item]:
    """Yield a directory that has one file as ``name``; fails as :func:`directory_items`."""
    folder, file = os.path.split(os.fsencode(path))
    with opened(folder, None, os.O_DIRECTORY) as root:
        yield Item(Entry(b"", EntryKind.DIRECTORY, 0o755, mtime=int(time.time())))
        yield from _Walk(in_use, ()).named(root, file, name)


class _Walk:
    """One walk through a directory, which remembers the files that have several names."""

    def __init__(self, in_use: bool, covered: Collection[bytes]) -> None:
        self._in_use = in_use
        self._covered = covered
        self._first_names: dict[tuple[int, int], bytes] = {}

    def below(self, folder: int, prefix: bytes) -> Iterator[Item]:
        for name in sorted(map(os.fsencode, os.listdir(folder))):
            yield from self.named(folder, name, prefix + name)

    def named(self, folder: int, name: bytes, path: bytes) -> Iterator[Item]:
        try:
            yield from self._items(folder, name, path)
        except OSError as failure:
            if failure.errno not in _REPLACED:
                is_named = isinstance(failure.filename, str) and failure.filename.startswith(
                    os.fsdecode(path)
                )
                raise OSError(
                    failure.errno, failure.strerror, failure.filename if is_named else os.fsdecode(path)
                ) from None
            if not self._in_use:
                raise ChangedError(os.fsdecode(path)) from None

    def _items(self, folder: int, name: bytes, path: bytes) -> Iterator[Item]:
        status = os.stat(name, dir_fd=folder, follow_symlinks=False)
        if stat.S_ISDIR(status.st_mode):
            with opened(name, folder, os.O_DIRECTORY) as inner:
                yield Item(_entry(path, status, inner))
                yield from () if path in self._covered else self.below(inner, path + b"/")
        elif (first := self._first_name(path, status)) != path:
            yield Item(replace(_entry(path, status, None), kind=EntryKind.HARD_LINK, link=first))
        elif stat.S_ISREG(status.st_mode):
            with opened(name, folder) as file:
                holes = _holes(file, status.st_size)
                entry = replace(_entry(path, status, file), size=status.st_size, holes=holes)
                is_settled = status.st_ctime < time.time() - _SETTLED_S
                content = partial(self._content, file, entry, _stamp(status))
                yield Item(entry, content, (*_stamp(status), hash(holes)) if is_settled else None)
        else:
            link = os.readlink(name, dir_fd=folder) if stat.S_ISLNK(status.st_mode) else b""
            entry = _entry(path, status, b"/proc/self/fd/%d/%s" % (folder, name))
            yield Item(replace(entry, link=link, device=status.st_rdev))

    def _first_name(self, path: bytes, status: os.stat_result) -> bytes:
        if status.st_nlink == 1:
            return path
        return self._first_names.setdefault((status.st_dev, status.st_ino), path)

    def _content(self, file: int, entry: Entry, stamp: Stamp) -> Iterator[bytes]:
        if stat.S_ISREG(os.fstat(file).st_mode):
            for offset, length in chunk_ranges(entry):
                yield os.pread(file, length, offset)
        if not self._in_use and _stamp(os.fstat(file)) != stamp:
            raise ChangedError(os.fsdecode(entry.path))


@contextlib.contextmanager
def opened(name: str | bytes, folder: int | None, flags: int = 0) -> Iterator[int]:
    """Yield the descriptor of a file in an open folder, unless it is a link."""
    descriptor = os.open(
        name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC | flags, dir_fd=folder
    )
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _stamp(status: os.stat_result) -> Stamp:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _entry(path: bytes, status: os.stat_result, file: int | bytes | None) -> Entry:
    """Return the entry for a status, with the attributes of ``file``."""
    kind, mode = KINDS[stat.S_IFMT(status.st_mode)], stat.S_IMODE(status.st_mode)
    seconds, nanoseconds = divmod(status.st_mtime_ns, 1_000_000_000)
    attributes = {} if file is None else _attributes(file)
    return Entry(
        path,
        kind,
        mode,
        status.st_uid,
        status.st_gid,
        seconds,
        nanoseconds=nanoseconds,
        attributes=attributes,
    )


def _attributes(file: int | bytes) -> dict[bytes, bytes]:
    follows = isinstance(file, int)  # Python refuses a descriptor otherwise
    try:
        names = sorted(map(os.fsencode, os.listxattr(file, follow_symlinks=follows)))
    except OSError as failure:
        if failure.errno != errno.ENOTSUP:
            raise
        return {}
    own = (name for name in names if not name.startswith(_OF_THE_MACHINE))
    return {name: os.getxattr(file, name, follow_symlinks=follows) for name in own}


def _holes(file: int, size: int) -> bytes:
    try:
        return holes_between(_data_ranges(file, size), size)
    except ValueError as fault:
        raise OSError(errno.EFBIG, str(fault)) from None


def _data_ranges(file: int, size: int) -> Iterator[Range]:
    end = 0
    while end < size:
        try:
            start = os.lseek(file, end, os.SEEK_DATA)
            hole = min(size, os.lseek(file, start, os.SEEK_HOLE))
        except OSError as failure:
            if failure.errno == errno.ENXIO:  # only a hole follows
                return
            start, hole = end, size  # its file system does not tell
        if start >= size:
            return
        end = hole if hole > start else size
        yield start, end - start
