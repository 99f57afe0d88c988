"""Reads the entries of a tree, from a directory or from a tar archive. Sockets and devices are left out."""

from __future__ import annotations

import contextlib
import errno
import os
import posixpath
import stat
import tarfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import IO, Final, NamedTuple

from msgspec.structs import replace

from swarmlet.transfer.messages import CHUNK, Entry, EntryKind

#: Seconds after which the times of a file show every change: writes to mapped memory show late.
_SETTLED_S: Final = 600
_NO_LINK: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
#: Failures for a file that was removed or replaced while its directory was read.
_REPLACED: Final = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EINVAL, errno.ENXIO})
_KINDS: Final = {
    stat.S_IFREG: EntryKind.FILE, stat.S_IFDIR: EntryKind.DIRECTORY, stat.S_IFLNK: EntryKind.SYMLINK,
    stat.S_IFIFO: EntryKind.FIFO,
}  # fmt: skip

#: Device, inode, size and times of a file: while they stay, so does its content.
Stamp = tuple[int, int, int, int, int]


class ChangedError(Exception):
    """A file changed while it was read; the text is its path in the tree."""


class Item(NamedTuple):
    """An entry without its chunks; ``content`` yields them, until the next item is taken."""

    entry: Entry
    content: Callable[[], Iterator[bytes]] | None = None
    stamp: Stamp | None = None


def directory_items(path: str, *, in_use: bool = False) -> Iterator[Item]:
    """Yield the entries of a directory. No link in it is followed, whatever its owner does meanwhile.

    Args:
        path: The directory.
        in_use: Whether files may change meanwhile; they then come as they are found, or not at all.

    Raises:
        ChangedError: A file changed, unless ``in_use``.
        OSError: A file cannot be read.
    """
    with _opened(path, None, os.O_DIRECTORY) as root:
        yield Item(_entry(b"", os.fstat(root)))
        yield from _Walk(in_use=in_use).below(root, b"")


class _Walk:
    """One walk through a directory, which remembers the files that have several names."""

    def __init__(self, *, in_use: bool) -> None:
        self._in_use = in_use
        self._first_names: dict[tuple[int, int], bytes] = {}

    def below(self, folder: int, prefix: bytes) -> Iterator[Item]:
        for name in sorted(map(os.fsencode, os.listdir(folder))):
            try:
                yield from self._items(folder, name, prefix + name)
            except OSError as failure:
                if failure.errno not in _REPLACED:
                    raise OSError(failure.errno, failure.strerror, os.fsdecode(prefix + name)) from None
                if not self._in_use:
                    raise ChangedError(os.fsdecode(prefix + name)) from None

    def _items(self, folder: int, name: bytes, path: bytes) -> Iterator[Item]:
        status = os.stat(name, dir_fd=folder, follow_symlinks=False)
        if stat.S_IFMT(status.st_mode) not in _KINDS:
            return
        entry = _entry(path, status)
        if entry.kind is EntryKind.DIRECTORY:
            with _opened(name, folder, os.O_DIRECTORY) as inner:
                yield Item(entry)
                yield from self.below(inner, path + b"/")
        elif entry.kind is EntryKind.SYMLINK:
            yield Item(replace(entry, link=os.readlink(name, dir_fd=folder)))
        elif entry.kind is EntryKind.FIFO:
            yield Item(entry)
        elif (first := self._first_name(path, status)) != path:
            yield Item(replace(entry, kind=EntryKind.HARD_LINK, link=first))
        else:
            with _opened(name, folder) as file:
                is_settled = status.st_ctime < time.time() - _SETTLED_S
                stamp = _stamp(status)
                content = partial(self._content, file, path, stamp)
                yield Item(replace(entry, size=status.st_size), content, stamp if is_settled else None)

    def _first_name(self, path: bytes, status: os.stat_result) -> bytes:
        if status.st_nlink == 1:
            return path
        return self._first_names.setdefault((status.st_dev, status.st_ino), path)

    def _content(self, file: int, path: bytes, stamp: Stamp) -> Iterator[bytes]:
        if stat.S_ISREG(os.fstat(file).st_mode):
            for offset in range(0, stamp[2], CHUNK):
                yield os.pread(file, CHUNK, offset)
        if not self._in_use and _stamp(os.fstat(file)) != stamp:
            raise ChangedError(os.fsdecode(path))


@contextlib.contextmanager
def _opened(name: str | bytes, folder: int | None, flags: int = 0) -> Iterator[int]:
    descriptor = os.open(name, _NO_LINK | flags, dir_fd=folder)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _stamp(status: os.stat_result) -> Stamp:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _entry(path: bytes, status: os.stat_result) -> Entry:
    kind, mode = _KINDS[stat.S_IFMT(status.st_mode)], stat.S_IMODE(status.st_mode)
    return Entry(path, kind, mode, status.st_uid, status.st_gid, int(status.st_mtime))


def archive_items(stream: IO[bytes], root: str) -> Iterator[Item]:
    """Yield the entries of the directory ``root``, with which a tar archive begins.

    Raises:
        tarfile.TarError: The archive is damaged, or ends before its end mark.
    """
    with tarfile.open(fileobj=stream, mode="r|", bufsize=CHUNK, encoding="utf-8") as archive:
        while (member := archive.next()) is not None:
            archive.members.clear()  # type: ignore[attr-defined]  # or it would keep them all
            path = _below(member.name, root)
            if path is None:
                return
            if member.isreg():
                yield Item(_member_entry(path, member, root), partial(_member_content, archive, member))
            elif member.type.decode() in set(EntryKind):
                yield Item(_member_entry(path, member, root))
        # The library takes any damaged header for the end.
        if archive.fileobj.read(tarfile.BLOCKSIZE) != bytes(tarfile.BLOCKSIZE):
            raise tarfile.ReadError("unexpected end of data")


def _below(name: str, root: str) -> bytes | None:
    """Return the path of a member below ``root``; ``None`` for one elsewhere."""
    name, root = (posixpath.normpath(f"/{path.lstrip('/')}")[1:] for path in (name, root))
    if root and name != root and not name.startswith(f"{root}/"):
        return None
    return name[len(root) :].removeprefix("/").encode("utf-8", "surrogateescape")


def _member_entry(path: bytes, member: tarfile.TarInfo, root: str) -> Entry:
    kind = EntryKind.FILE if member.isreg() else EntryKind(member.type.decode())
    link = member.linkname.encode("utf-8", "surrogateescape")
    if kind is EntryKind.HARD_LINK:
        link = _below(member.linkname, root) or b""
    size = member.size if kind is EntryKind.FILE else 0
    return Entry(path, kind, stat.S_IMODE(member.mode), member.uid, member.gid, int(member.mtime), link, size)


def _member_content(archive: tarfile.TarFile, member: tarfile.TarInfo) -> Iterator[bytes]:
    content = archive.extractfile(member)
    if content is not None:
        yield from iter(partial(content.read, CHUNK), b"")
