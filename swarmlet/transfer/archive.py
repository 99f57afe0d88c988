"""Writes and checks the backup of an application: one tar archive, with one directory in it.

That directory has ``backup.json`` first, then the trees that it names, and ``checksum`` last: the SHA-256 of
all bytes before. An archive gets its name only when it is whole and on the disk.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import shlex
import tarfile
import time
from collections.abc import Iterator, Sequence
from typing import IO, Final, NamedTuple

import msgspec

from swarmlet.config.saving import sync
from swarmlet.errors import SwarmletError, error
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.reading import Item, archive_items
from swarmlet.transfer.staging import Contents, Staging
from swarmlet.transfer.writing import END, tar_members, trees_of

#: The newest format that this version reads, and the one that it writes.
FORMAT: Final = 1
_MANIFEST: Final = "backup.json"
_CHECKSUM: Final = "checksum"
_UNFINISHED: Final = "archive"
_MOST_MANIFEST: Final = 16 * 1024 * 1024
#: The first bytes of compressed files, with the command that unpacks each.
_PACKED: Final = {
    b"\x1f\x8b": "gunzip",
    b"\xfd7zXZ": "unxz",
    b"BZh": "bunzip2",
    b"\x28\xb5\x2f\xfd": "unzstd",
}


class Listed(msgspec.Struct, frozen=True):
    """A tree of a backup, as :class:`Tree`, with the bytes of its files."""

    name: str
    in_engine: bool
    held: bool
    size: int


class Manifest(msgspec.Struct, frozen=True):
    """The content of ``backup.json``; ``name`` is that of the application, ``made_ms`` Unix milliseconds."""

    format: int
    name: str
    made_ms: int
    trees: tuple[Listed, ...]


class _Format(msgspec.Struct):
    format: int


def file_name(name: str, made_ms: int) -> str:
    """Return the usual name of an application's backup; later ones sort behind earlier ones."""
    return f"{name}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime(made_ms // 1000))}.tar"


def staging_path(folder: str, name: str) -> str:
    """Return the staging directory for a backup of an application into ``folder``."""
    return os.path.join(folder, f".{name}.partial")  # noqa: PTH118 - a text


def write_archive(staged: Staging, sources: Sequence[str], path: str, name: str, made_ms: int) -> int:
    """Write what some senders listed as the archive ``path``, and discard the staging; return the size.

    Raises:
        SwarmletError: As :meth:`Staging.contents` and :meth:`Contents.of`.
        OSError: The disk cannot be written.
    """
    trees = tuple(
        Listed(tree.name, tree.in_engine, tree.held, sum(entry.size for entry in entries))
        for tree, entries in trees_of(staged.listing(sources))
    )
    manifest, checksum = Manifest(FORMAT, name, made_ms, trees), hashlib.sha256()
    try:
        with staged.create(_UNFINISHED) as file:
            for data in _members(manifest, staged.listing(sources), staged.contents(sources)):
                checksum.update(data)
                file.write(data)
            file.writelines((*_small_file(manifest, _CHECKSUM, f"{checksum.hexdigest()}\n".encode()), END))
            file.flush()
            os.fsync(file.fileno())
            size = file.tell()
        staged.rename(_UNFINISHED, os.path.abspath(path))  # noqa: PTH100 - links stay
    finally:
        staged.delete(_UNFINISHED)
    staged.discard()
    with contextlib.suppress(OSError):  # some file systems cannot
        sync(os.path.dirname(path) or ".")  # noqa: PTH120 - a text
    return size


def _members(manifest: Manifest, listing: Iterator[Tree | Entry], contents: Contents) -> Iterator[bytes]:
    yield from _small_file(manifest, _MANIFEST, msgspec.json.format(msgspec.json.encode(manifest)) + b"\n")
    for tree, entries in trees_of(listing):
        yield from tar_members(entries, f"{manifest.name}/{tree.name}", contents.of)


def _small_file(manifest: Manifest, name: str, data: bytes) -> Iterator[bytes]:
    entry = Entry(name.encode(), EntryKind.FILE, 0o644, mtime=manifest.made_ms // 1000, size=len(data))
    return tar_members([entry], manifest.name, lambda _: [data])


def prune(folder: str, name: str, keep: int, newest: str) -> list[str]:
    """Delete all but the last ``keep`` backups of an application in a folder; return the deleted names.

    The file ``newest`` stays, whatever the clock said when the others were made.
    """
    pattern = re.compile(rf"{re.escape(name)}-\d{{8}}T\d{{6}}Z\.tar")
    earlier = sorted(file for file in os.listdir(folder) if pattern.fullmatch(file) and file != newest)  # noqa: PTH208
    deleted = earlier[: max(0, len(earlier) + 1 - keep)]
    for file in deleted:
        os.unlink(os.path.join(folder, file))  # noqa: PTH108, PTH118 - a text
    return deleted


# ---- reading


class Archive(NamedTuple):
    """An open backup that was found whole; ``offsets`` has the place of each tree in the file."""

    file: IO[bytes]
    manifest: Manifest
    offsets: dict[str, int]

    def items(self, tree: str) -> Iterator[Item]:
        """Yield the entries of a tree."""
        self.file.seek(self.offsets[tree])
        return archive_items(self.file, f"{self.manifest.name}/{tree}")


def check_archive(file: IO[bytes], path: str) -> Archive:
    """Read a whole backup, and return it if it is as it was written.

    Raises:
        SwarmletError: ``SWL-573``: it is no backup, cut off or altered; ``SWL-574``: its format is newer.
        OSError: It cannot be read.
    """
    start = os.pread(file.fileno(), 8, 0)
    if program := next((program for magic, program in _PACKED.items() if start.startswith(magic)), ""):
        detail = f"it was packed once more: unpack it with  {program} < {shlex.quote(path)} > backup.tar"
        raise error("SWL-573", path=path, detail=detail)
    try:
        with tarfile.open(fileobj=file, mode="r:", encoding="utf-8") as members:
            manifest = _read_manifest(members, path)
            offsets, last = _find_trees(members, manifest, path)
            expected = os.pread(file.fileno(), 64, last.offset_data)
    except tarfile.TarError:
        raise _no_backup(path) from None
    rest = os.pread(file.fileno(), len(END) + 1, last.offset_data + tarfile.BLOCKSIZE)
    if _sha256(file, last.offset).encode() != expected or rest.strip(b"\0"):
        raise error("SWL-573", path=path, detail="it was altered, or its disk is damaged")
    if len(offsets) != len(manifest.trees):
        raise error("SWL-573", path=path, detail="a volume that it names is not in it")
    return Archive(file, manifest, offsets)


def _no_backup(path: str) -> SwarmletError:
    return error("SWL-573", path=path, detail="it is no backup of volumes, or it was packed once more")


def _read_manifest(members: tarfile.TarFile, path: str) -> Manifest:
    first = members.next()
    is_manifest = first is not None and first.name.endswith(f"/{_MANIFEST}") and first.size <= _MOST_MANIFEST
    content = members.extractfile(first) if first is not None and is_manifest else None
    data = b"" if content is None else content.read()
    try:
        found = msgspec.json.decode(data, type=_Format).format
        if found > FORMAT:
            raise error("SWL-574", path=path, found=str(found), known=str(FORMAT))
        return msgspec.json.decode(data, type=Manifest)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        raise _no_backup(path) from None


def _find_trees(
    members: tarfile.TarFile, manifest: Manifest, path: str
) -> tuple[dict[str, int], tarfile.TarInfo]:
    """Return the offset of each tree, and the member with the checksum."""
    trees = {f"{manifest.name}/{tree.name}": tree.name for tree in manifest.trees}
    offsets: dict[str, int] = {}
    with contextlib.suppress(tarfile.TarError):
        while (member := members.next()) is not None:
            members.members.clear()  # type: ignore[attr-defined]  # or it would keep them all
            if member.name == f"{manifest.name}/{_CHECKSUM}":
                return offsets, member
            if member.name in trees:
                offsets[trees[member.name]] = member.offset
    raise error("SWL-573", path=path, detail="it is cut off or damaged")


def _sha256(file: IO[bytes], size: int) -> str:
    checksum = hashlib.sha256()
    for offset in range(0, size, CHUNK):
        checksum.update(os.pread(file.fileno(), min(CHUNK, size - offset), offset))
    return checksum.hexdigest()
