"""Reads the entries of a directory, with all that the kernel tells of each file.

The extension walks, and reads small files (``native/host/src/tree``). So only Linux reads directories.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
import time
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from swarmlet.transfer.holes import Range, chunk_ranges, holes_between
from swarmlet.transfer.known_files import Known, Stamp
from swarmlet.transfer.messages import SMALL, Entry, EntryKind, digest_of

if TYPE_CHECKING:
    from swarmlet._native import FoundTuple, KnownFiles, OpenTuple, TreeWalk

#: Seconds after which the times of a file show every change: writes to mapped memory show late.
_SETTLED_S: Final = 600
KINDS: Final = {
    stat.S_IFREG: EntryKind.FILE, stat.S_IFDIR: EntryKind.DIRECTORY, stat.S_IFLNK: EntryKind.SYMLINK,
    stat.S_IFIFO: EntryKind.FIFO, stat.S_IFSOCK: EntryKind.SOCKET, stat.S_IFCHR: EntryKind.CHARACTER_DEVICE,
    stat.S_IFBLK: EntryKind.BLOCK_DEVICE,
}  # fmt: skip
_FOUND_KINDS: Final = KINDS | {0: EntryKind.HARD_LINK}
#: The beginnings of attributes that belong to a machine or its file system; each machine sets its own.
_OF_THE_MACHINE: Final = (
    b"security.selinux", b"security.SMACK64", b"security.ima", b"security.evm", b"btrfs.", b"bcachefs",
    b"trusted.SGI_ACL_", b"system.nfs4_", b"user.swarmlet.",
)  # fmt: skip


class ChangedError(Exception):
    """A file changed while it was read; the text is its path in the tree."""


class Item(msgspec.Struct, frozen=True, gc=False):
    """An entry; ``content`` yields its chunks, until the next item is taken.

    The entry names its chunks if the reader has hashed the file already, or knows it. A known file needs no
    ``content``. ``stamp`` is set for a large file that a later pass may take for known.
    """

    entry: Entry
    content: Callable[[], Iterator[bytes]] | None = None
    stamp: Stamp | None = None


def directory_items(
    path: str, *, in_use: bool = False, covered: Collection[bytes] = (), known: Known | None = None
) -> Iterator[Item]:
    """Yield the entries of a directory. No link in it is followed, whatever its owner does meanwhile.

    Args:
        path: The directory.
        in_use: Whether files may change meanwhile; they then come as they are found, or not at all.
        covered: Directories in it whose content is left out.
        known: Files that are read only if they have changed; it gets the small ones that are read.

    Raises:
        ChangedError: A file changed, unless ``in_use``.
        OSError: A file cannot be read.
        RecursionError: Directories are nested hundreds of levels deep.
    """
    return _walk_items(os.fsencode(path), None, covered, known, in_use=in_use)


def file_items(path: str, name: bytes, *, in_use: bool = False) -> Iterator[Item]:
    """Yield a directory that has one file as ``name``; fails as :func:`directory_items`."""
    folder, file = os.path.split(os.fsencode(path))
    yield Item(Entry(b"", EntryKind.DIRECTORY, 0o755, mtime=int(time.time())))
    for item in _walk_items(folder, file, (), None, in_use=in_use):
        yield replace(item, entry=replace(item.entry, path=name + item.entry.path.removeprefix(file)))


def _walk_items(
    root: bytes, file: bytes | None, covered: Collection[bytes], known: Known | None, *, in_use: bool
) -> Iterator[Item]:
    from swarmlet._native import NativeError, TreeWalk  # noqa: PLC0415 - clients on all systems need Item

    settled = int(time.time()) - _SETTLED_S
    walk = TreeWalk(
        root, file, in_use=in_use, covered=[*covered], skipped=_OF_THE_MACHINE, small=SMALL, settled=settled
    )
    pages, large = _read_pages(walk, known.small if known else None), known.large if known else {}
    try:
        for page in pages:
            for path, bits, mode, uid, gid, mtime, link, size, digest, rest, attributes, content in page:
                kind = _FOUND_KINDS[bits]
                entry = Entry(path, kind, mode, uid, gid, mtime, link, size, digest, rest, attributes, b"")
                if content is None:
                    yield Item(entry)
                elif isinstance(content, bytes):
                    yield Item(entry, ((content,) if content else ()).__iter__)
                elif isinstance(content, tuple):
                    yield _describe_open_file(walk, entry, content, settled, large)
                else:
                    yield Item(replace(entry, device=content))
    except NativeError as changed:
        raise ChangedError(changed.args[1]) from None
    finally:
        pages.close()
        walk.close()


def _read_pages(walk: TreeWalk, known: KnownFiles | None) -> Generator[list[FoundTuple]]:
    """Yield the pages of a walk. While one is used, another thread reads the next."""
    from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415 - clients only need Item

    with ThreadPoolExecutor(1, "walk") as thread:
        page = walk.read_page(known)
        while page:
            has_open_file = isinstance(page[-1][-1], tuple)  # the next page would close it
            following = None if has_open_file else thread.submit(walk.read_page, known)
            yield page
            page = following.result() if following else walk.read_page(known)


def _describe_open_file(
    walk: TreeWalk, found: Entry, facts: OpenTuple, settled: int, known: Mapping[Stamp, bytes]
) -> Item:
    """Return the item for a file that is large, or may have holes."""
    file, device, inode, changed_s, changed_ns = facts
    try:
        entry = replace(found, holes=holes_between(_data_ranges(file, found.size), found.size))
    except ValueError as fault:
        raise OSError(errno.EFBIG, str(fault), os.fsdecode(found.path)) from None
    content = partial(_read_chunks, walk, file, entry)
    if changed_s >= settled or entry.size < SMALL:  # remembering a small one would cost more than it saves
        return Item(entry, content)
    numbers = device, inode, entry.size, entry.mtime_ns, changed_s, changed_ns
    stamp = digest_of(b"%a%s" % (numbers, entry.holes))
    return Item(replace(entry, chunks=known[stamp])) if stamp in known else Item(entry, content, stamp)


def _read_chunks(walk: TreeWalk, file: int, entry: Entry) -> Iterator[bytes]:
    for offset, length in chunk_ranges(entry):
        yield os.pread(file, length, offset)
    if walk.has_changed():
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
