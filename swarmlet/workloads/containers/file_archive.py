"""Makes one archive for the engine of all files that the cluster sent for a container. Blocks on the disk."""

from __future__ import annotations

import asyncio
import posixpath
import tarfile
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import IO, Final, NamedTuple

from swarmlet.model.folder_listing import Rights
from swarmlet.model.spec import File
from swarmlet.workloads.archives import READ_BYTES, Content, members
from swarmlet.workloads.containers.stream import Feed

_CHUNK: Final = 1024 * 1024
_END: Final = bytes(2 * tarfile.BLOCKSIZE)
#: Returns the path in the archive of a path from the container's root, ``None`` for one to leave out.
Rename = Callable[[str], str | None]


class _ArchiveEntry(NamedTuple):
    """An entry of an archive: its header, its content, and the size of the content."""

    header: bytes
    content: IO[bytes] | Content | None = None
    size: int = 0

    @property
    def length(self) -> int:
        """The bytes that the entry takes in the archive."""
        return len(self.header) + self.size + -self.size % tarfile.BLOCKSIZE


class _Form(NamedTuple):
    """How an archive has its files: under which paths, whose, with or without folders, and of which time.

    The time is that of the archive: to web servers and caches, a file of the same time and size is the same.
    """

    rename: Rename
    owner: tuple[int, int] | None
    folders: bool
    time_s: int
    #: The modes and owners of the entries that have their own, by their paths in the archive.
    rights: Mapping[str, Rights]

    def header(self, path: str, member: tarfile.TarInfo, *, executable: bool = False) -> bytes:
        """Return the header of an entry; without an owner by number all users may write to it."""
        info = tarfile.TarInfo(path)
        info.type, info.linkname = member.type, member.linkname
        info.size = member.size if member.isreg() else 0
        info.uid, info.gid = self.owner or (0, 0)
        info.mtime = self.time_s
        info.mode = 0o755 if executable else 0o644
        if self.owner is None:
            info.mode |= 0o022
        if path in self.rights:
            info.mode, info.uid, info.gid = self.rights[path]
        return info.tobuf(tarfile.GNU_FORMAT, "utf-8", "surrogateescape")


async def archive_of(
    files: Mapping[File, Path],
    rename: Rename = lambda path: path,
    *,
    owner: tuple[int, int] | None = (0, 0),
    folders: bool = False,
) -> Feed | None:
    """Return an archive of files, ``None`` when it would be empty.

    Args:
        files: The files, each with its path on this machine.
        rename: Changes paths, or leaves files out.
        owner: The user and group that own the files; ``None`` lets everybody write to them.
        folders: Whether folders get that owner too. Else the engine creates those that are missing, and keeps
            the others as they are.
    """
    form = _Form(rename, owner, folders, int(time.time()), {})
    # Docker skips the entry of the root, and Podman changes the owner of what it unpacks into.
    return await _feed(lambda: _entries(files, form, {".": True} if folders else {}))


async def archive_of_listed(
    files: Mapping[File, Path], rights: Mapping[str, Rights], empty: Mapping[str, bool], below: str
) -> Feed | None:
    """Return an archive that has files in the folder ``below``, with the ``rights`` of each path.

    ``empty`` has the paths of further entries without content, each with whether it is a folder.
    """

    def moved(path: str) -> str:
        return posixpath.normpath(posixpath.join(below, path))

    own = {moved(path): given for path, given in rights.items()}
    form = _Form(moved, (0, 0), folders=True, time_s=int(time.time()), rights=own)
    first = {file.path: True for file in files if file.unpack} | dict(sorted(empty.items()))
    return await _feed(lambda: _entries(files, form, {moved(path): kind for path, kind in first.items()}))


async def _feed(entries: Callable[[], Iterator[_ArchiveEntry]]) -> Feed | None:
    async def sent() -> AsyncIterator[bytes]:
        pieces = _pieces(entries())
        while part := await asyncio.to_thread(_gathered, pieces):
            yield part

    size = await asyncio.to_thread(lambda: sum(entry.length for entry in entries()))
    return Feed(size + len(_END), sent) if size else None


def archive_of_folders(folders: Iterable[tarfile.TarInfo]) -> Feed:
    """Return an archive of directories, without the padding that ``tarfile`` adds behind the end.

    Podman stops reading at the end, and now and then refuses an archive with more bytes: "broken pipe".
    """
    content = b"".join(folder.tobuf() for folder in folders) + _END

    async def sent() -> AsyncIterator[bytes]:
        yield content

    return Feed(len(content), sent)


def order(file: File) -> tuple[bool, str]:
    """Return the place of a file among others: single files come last, and replace earlier ones."""
    return not file.unpack, file.path


def _entries(files: Mapping[File, Path], form: _Form, empty: Mapping[str, bool]) -> Iterator[_ArchiveEntry]:
    for name, is_folder in empty.items():
        info = tarfile.TarInfo()
        info.type = tarfile.DIRTYPE if is_folder else tarfile.REGTYPE
        yield _ArchiveEntry(form.header(name, info, executable=is_folder))
    for file in sorted(files, key=order):
        if file.unpack:
            yield from _moved(files[file], file, form)
        elif path := form.rename(file.path):
            info = tarfile.TarInfo()
            info.size = files[file].stat().st_size
            with files[file].open("rb") as content:
                yield _ArchiveEntry(form.header(path, info, executable=file.executable), content, info.size)


def _moved(archive: Path, file: File, form: _Form) -> Iterator[_ArchiveEntry]:
    """Yield the members of an archive with their new paths."""
    for member in members(archive, file):
        path, info = form.rename(posixpath.normpath(posixpath.join(file.path, member.path))), member.info
        if not path or (info.isdir() and not form.folders):
            continue
        if info.islnk():
            target = posixpath.normpath(posixpath.join(file.path, info.linkname))
            info.linkname = form.rename(target) or target
        elif member.content is not None:
            info.type = tarfile.REGTYPE
        header = form.header(path, info, executable=info.isdir() or bool(info.mode & 0o111))
        yield _ArchiveEntry(header, member.content, info.size if info.isreg() else 0)


def _pieces(entries: Iterable[_ArchiveEntry]) -> Iterator[bytes]:
    for entry in entries:
        yield entry.header
        while entry.content is not None and (part := entry.content.read(READ_BYTES)):
            yield part
        yield bytes(-entry.size % tarfile.BLOCKSIZE)
    yield _END


def _gathered(pieces: Iterator[bytes]) -> bytes:
    chunk = bytearray()
    for piece in pieces:
        chunk += piece
        if len(chunk) >= _CHUNK:
            break
    return bytes(chunk)
