"""Writes a received tree as members of a tar archive, or into a new directory."""

from __future__ import annotations

import contextlib
import os
import tarfile
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby
from typing import Final

from swarmlet.transfer.messages import Entry, EntryKind, Tree

#: The end of a tar archive.
END: Final = bytes(2 * tarfile.BLOCKSIZE)

Content = Callable[[Entry], Iterable[bytes]]


def trees_of(listing: Iterable[Tree | Entry]) -> Iterator[tuple[Tree, Iterator[Entry]]]:
    """Yield each tree of a listing with its entries, which last until the next tree is taken."""
    current = Tree("")

    def tree_of(part: Tree | Entry) -> Tree:
        nonlocal current
        current = part if isinstance(part, Tree) else current
        return current

    for tree, parts in groupby(listing, tree_of):
        yield tree, (part for part in parts if isinstance(part, Entry))


def tar_header(entry: Entry, root: str) -> bytes:
    """Return the header of an entry in an archive that has its tree at ``root``."""

    def below_root(path: bytes) -> str:
        return f"{root}/{path.decode('utf-8', 'surrogateescape')}".removesuffix("/")

    member = tarfile.TarInfo(below_root(entry.path))
    member.type, member.mode, member.size = entry.kind.encode(), entry.mode, entry.size
    member.uid, member.gid, member.mtime = entry.uid, entry.gid, entry.mtime
    is_hard = entry.kind is EntryKind.HARD_LINK
    member.linkname = below_root(entry.link) if is_hard else entry.link.decode("utf-8", "surrogateescape")
    return member.tobuf(tarfile.PAX_FORMAT, "utf-8")


def tar_members(entries: Iterable[Entry], root: str, content: Content) -> Iterator[bytes]:
    """Yield the bytes of a tree in an archive that has it at ``root``."""
    for entry in entries:
        yield tar_header(entry, root)
        yield from content(entry)
        yield bytes(_padding(entry))


def tar_size(entries: Iterable[Entry], root: str) -> int:
    """Return how many bytes :func:`tar_members` yields."""
    return sum(len(tar_header(entry, root)) + entry.size + _padding(entry) for entry in entries)


def _padding(entry: Entry) -> int:
    return -entry.size % tarfile.BLOCKSIZE


def write_directory(entries: Iterable[Entry], path: str, content: Content, owner: int | None = None) -> None:
    """Create the directory ``path`` with a tree in it, on the disk when this returns.

    All files get one ``owner``, by default this process, and none keeps a right to run as its owner.

    Raises:
        OSError: The disk cannot be written, or the tree has a path twice.
    """
    root, folders = os.fsencode(path), []
    for entry in entries:
        target = os.path.join(root, entry.path)  # noqa: PTH118 - bytes
        _create(entry, root, target, content)
        if entry.kind is EntryKind.DIRECTORY:
            folders.append((entry, target))
        elif entry.kind is not EntryKind.HARD_LINK:
            _set_attributes(entry, target, owner)
    # A directory may be read-only, and each new file in it changes its time.
    for entry, target in reversed(folders):
        _set_attributes(entry, target, owner)
    os.sync()


def _create(entry: Entry, root: bytes, target: bytes, content: Content) -> None:
    match entry.kind:
        case EntryKind.DIRECTORY:
            os.mkdir(target, 0o700)  # noqa: PTH102 - bytes
        case EntryKind.SYMLINK:
            os.symlink(entry.link, target)  # noqa: PTH211 - bytes
        case EntryKind.HARD_LINK:
            os.link(os.path.join(root, entry.link), target, follow_symlinks=False)  # noqa: PTH118 - bytes
        case EntryKind.FIFO:
            os.mkfifo(target, 0o600)
        case EntryKind.FILE:
            with open(target, "xb") as file:  # noqa: PTH123 - bytes
                for data in content(entry):
                    if data.strip(b"\0"):
                        file.write(data)
                    else:
                        file.seek(len(data), os.SEEK_CUR)
                file.truncate()


def _set_attributes(entry: Entry, target: bytes, owner: int | None) -> None:
    if entry.kind is not EntryKind.SYMLINK:
        os.chmod(target, entry.mode & 0o1777)  # noqa: PTH101 - bytes
    os.utime(target, (entry.mtime, entry.mtime), follow_symlinks=False)
    if owner is not None:
        with contextlib.suppress(OSError):  # without other users, replicas run as this process does
            os.chown(target, owner, owner, follow_symlinks=False)
