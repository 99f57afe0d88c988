"""Writes and checks the backup of an application: one tar archive, with one directory in it.

That directory has ``backup.json`` first, then the trees that it names, and ``checksum`` last.
An archive gets its name only after it was read back from the disk, as a restore reads it.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import IO, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.backup_layout import NO_ORIGIN, Origin
from swarmlet.system import portable
from swarmlet.system.private_files import release_pages, sync
from swarmlet.transfer.archive_checksum import Checksum, matches
from swarmlet.transfer.holes import data_size
from swarmlet.transfer.listing import ListingCheck, trees_of
from swarmlet.transfer.messages import CHUNK, SMALL, Entry, EntryKind, Tree, digest_of
from swarmlet.transfer.staging import Contents, Staging
from swarmlet.transfer.tar import (
    BLOCK,
    END,
    DamagedError,
    Member,
    make_header,
    make_padding,
    member_bytes,
    members,
)
from swarmlet.transfer.tree_reader import Item

#: The newest format that this version reads, and the one that it writes.
FORMAT: Final = 2
_MANIFEST: Final = "backup.json"
_CHECKSUM: Final = "checksum"
_UNFINISHED: Final = "archive"
_MOST_MANIFEST: Final = 4 * 1024 * 1024
_OTHER_FILES: Final = "the list of files differs from the source"
_FILE, _HARD_LINK = EntryKind.FILE, EntryKind.HARD_LINK
#: The first bytes of compressed files, with the command that unpacks each.
_PACKED: Final = {
    b"\x1f\x8b": "gunzip",
    b"\xfd7zXZ": "unxz",
    b"BZh": "bunzip2",
    b"\x28\xb5\x2f\xfd": "unzstd",
}


class Listed(msgspec.Struct, frozen=True):
    """A tree of a backup, as :class:`Tree`, with the bytes of its files without their holes."""

    name: str
    in_engine: bool
    held: bool
    size: int


class Manifest(msgspec.Struct, frozen=True):
    """The content of ``backup.json``; ``name`` is that of its directory, ``made_ms`` Unix milliseconds."""

    format: int
    name: str
    made_ms: int
    trees: tuple[Listed, ...]
    origin: Origin = NO_ORIGIN


class Label(NamedTuple):
    """What the manifest says of a new backup."""

    name: str
    made_ms: int
    origin: Origin = NO_ORIGIN


class _Format(msgspec.Struct):
    format: int


def file_name(name: str, made_ms: int) -> str:
    """Return the usual name of an application's backup; later ones sort behind earlier ones."""
    return f"{name}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime(made_ms // 1000))}.tar"


def write_archive(staged: Staging, sources: Sequence[str], path: str, label: Label) -> int:
    """Write what some senders listed as the archive ``path``, and discard the staging; return the size.

    Raises:
        SwarmletError: As :meth:`Staging.contents` and :meth:`Contents.of`; ``SWL-576``: the file is not what
            was sent when it is read back.
        OSError: The disk cannot be written.
    """
    trees = tuple(
        Listed(tree.name, tree.in_engine, tree.held, sum(map(data_size, entries)))
        for tree, entries in trees_of(staged.listing(sources))
    )
    manifest, checksum = Manifest(FORMAT, label.name, label.made_ms, trees, label.origin), Checksum()
    try:
        with staged.create(_UNFINISHED) as file:
            for data in _members(manifest, staged.listing(sources), staged.contents(sources)):
                checksum.update(data)
                file.write(data)
            file.writelines((*_small_file(manifest, _CHECKSUM, checksum.finish()), END))
            file.flush()
            os.fsync(file.fileno())
            size = file.tell()
        with staged.open(_UNFINISHED) as file:
            _verify(file, path, staged.listing(sources))
        staged.rename(_UNFINISHED, os.path.abspath(path))  # noqa: PTH100 - links stay
    finally:
        staged.delete(_UNFINISHED)
    staged.discard()
    with contextlib.suppress(OSError):  # some file systems cannot
        sync(os.path.dirname(path) or ".")  # noqa: PTH120 - a text
    return size


def _members(manifest: Manifest, listing: Iterator[Tree | Entry], contents: Contents) -> Iterator[bytes]:
    """Yield the bytes of a backup up to its checksum; those of small files come many at a time."""
    yield from _small_file(manifest, _MANIFEST, msgspec.json.format(msgspec.json.encode(manifest)) + b"\n")
    gathered, size = list[bytes](), 0
    for tree, entries in trees_of(listing):
        root = f"{manifest.name}/{tree.name}".encode()
        for entry in entries:
            try:
                gathered.append(header := make_header(entry, root))
            except ValueError as fault:
                raise error(Code.TRANSFER_FAILED, detail=str(fault)) from None
            size += len(header) + entry.size
            if entry.size < SMALL:
                gathered += contents.of(entry)
            if size >= CHUNK or entry.size >= SMALL:
                yield b"".join(gathered)
                gathered, size = [], 0
            if entry.size >= SMALL:
                yield from contents.of(entry)
            gathered.append(make_padding(entry))
    yield b"".join(gathered)


def _small_file(manifest: Manifest, name: str, data: bytes) -> Iterator[bytes]:
    entry = Entry(name.encode(), EntryKind.FILE, 0o644, mtime=manifest.made_ms // 1000, size=len(data))
    return member_bytes(entry, manifest.name.encode(), [data])


def _verify(file: IO[bytes], path: str, listing: Iterable[Tree | Entry]) -> None:
    """Read a new backup as a restore does, and compare each file with the checksums of its sender."""
    release_pages(file)  # so that it comes from the disk, and not from memory
    sent = iter(listing)

    def compare(part: Tree | Entry, member: Member) -> None:
        source = next(sent, None)
        if isinstance(part, Entry) and isinstance(source, Entry):
            data = member.data
            chunks = digest_of(data) if data else b"".join(map(digest_of, member.content(file.fileno())))
            if _essence(source, source.chunks) != _essence(part, chunks):
                shown = os.fsdecode(member.entry.path)[-200:]
                raise error(Code.TRANSFER_FAILED, detail=f"{shown!r} differs from its source")
        elif not (isinstance(part, Tree) and isinstance(source, Tree) and part.name == source.name):
            raise error(Code.TRANSFER_FAILED, detail=_OTHER_FILES)

    try:
        check_content(open_archive(file, path, compare), path, lambda _read, _size: None)
        fault = _OTHER_FILES if next(sent, None) else ""
    except SwarmletError as failure:
        fault = failure.fields.get("detail", failure.what)
    if fault:
        raise error(
            Code.TRANSFER_FAILED, detail=f"verification of {path} failed after it was written: {fault}"
        )


def _essence(entry: Entry, chunks: bytes) -> tuple[object, ...]:
    return entry.path, entry.kind, entry.size, chunks, entry.holes or b"", entry.link


# ---- reading

_OnPart = Callable[[Tree | Entry, Member], None]


class Archive(NamedTuple):
    """An open backup; ``offsets`` has the place of each tree in the file, and ``last`` has the checksum."""

    file: IO[bytes]
    manifest: Manifest
    offsets: dict[str, int]
    last: Member

    def items(self, tree: str) -> Iterator[Item]:
        """Yield the entries of a tree."""
        root, file = f"{self.manifest.name}/{tree}/".encode(), self.file.fileno()
        for member in members(file, self.offsets[tree]):
            entry = _in_tree(member.entry, root)
            if entry is None:
                return
            content = partial(member.content, file) if entry.kind is _FILE else None
            yield Item(entry if self.manifest.format > 1 else replace(entry, holes=None), content)


def _in_tree(entry: Entry, root: bytes) -> Entry | None:
    """Return an entry with its paths in the tree at ``root``, which ends in a slash; else ``None``."""
    path = entry.path.removeprefix(root)
    if path == entry.path:
        return replace(entry, path=b"") if path == root[:-1] else None
    if entry.kind is _HARD_LINK:
        return replace(entry, path=path, link=entry.link[len(root) :] if entry.link.startswith(root) else b"")
    return replace(entry, path=path)


def check_archive(
    file: IO[bytes], path: str, on_progress: Callable[[int, int], None] = lambda _read, _size: None
) -> Archive:
    """Read a whole backup, and return it if it is as it was written.

    ``on_progress`` is called with the bytes that were read, and those of the file.

    Raises:
        SwarmletError: ``SWL-573``: it is no backup, cut off or altered; ``SWL-574``: its format is newer.
        OSError: It cannot be read.
    """
    backup = open_archive(file, path)
    check_content(backup, path, on_progress)
    return backup


def open_archive(file: IO[bytes], path: str, on_part: _OnPart | None = None) -> Archive:
    """Check all of a backup but the content of its files; raise as :func:`check_archive`.

    ``on_part`` is called with each tree and each entry, and with the member at which it is found.
    """
    start = portable.read_at(file.fileno(), 8, 0)
    if program := next((program for magic, program in _PACKED.items() if start.startswith(magic)), ""):
        detail = f"the file is compressed: decompress it with  {program} < {shlex.quote(path)} > backup.tar"
        raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=detail)
    manifest, offset = read_manifest(file.fileno(), path)
    try:
        offsets, last = _find_trees(members(file.fileno(), offset), manifest, path, on_part)
    except DamagedError:
        raise error(
            Code.VOLUME_BACKUP_DAMAGED, path=path, detail="the file is truncated or damaged"
        ) from None
    if len(offsets) != len(manifest.trees):
        raise error(
            Code.VOLUME_BACKUP_DAMAGED,
            path=path,
            detail="a volume that is listed in the backup is missing from the file",
        )
    return Archive(file, manifest, offsets, last)


def check_content(backup: Archive, path: str, on_progress: Callable[[int, int], None]) -> None:
    """Compare an open backup with its checksum; else as :func:`check_archive`."""
    file, last = backup.file, backup.last
    checksum = portable.read_at(file.fileno(), min(last.entry.size, BLOCK), last.content_offset)
    rest = portable.read_at(file.fileno(), len(END) + 1, last.content_offset + BLOCK)
    if not matches(checksum, _pieces(file, last.offset, on_progress)) or rest.strip(b"\0"):
        raise error(
            Code.VOLUME_BACKUP_DAMAGED,
            path=path,
            detail="the checksum does not match: the file was altered, or its disk is damaged",
        )


def read_manifest(file: int, path: str) -> tuple[Manifest, int]:
    """Return the manifest, and the offset of the member behind it; raise as :func:`check_archive`."""
    with contextlib.suppress(DamagedError, msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        first = next(members(file))
        if first.entry.path.endswith(f"/{_MANIFEST}".encode()) and first.entry.size <= _MOST_MANIFEST:
            data = b"".join(first.content(file))
            found = msgspec.json.decode(data, type=_Format).format
            if found > FORMAT:
                raise error(Code.VOLUME_BACKUP_TOO_NEW, path=path, found=str(found), known=str(FORMAT))
            return msgspec.json.decode(data, type=Manifest), first.end
    raise error(
        Code.VOLUME_BACKUP_DAMAGED, path=path, detail="the file is not a volume backup, or it was compressed"
    )


def _find_trees(
    found: Iterator[Member], manifest: Manifest, path: str, on_part: _OnPart | None
) -> tuple[dict[str, int], Member]:
    """Return the offset of each tree, and the member with the checksum; refuse a member of no tree."""
    trees = {f"{manifest.name}/{tree.name}".encode(): tree.name for tree in manifest.trees}
    offsets: dict[str, int] = {}
    check, root, last = ListingCheck(), b"//", f"{manifest.name}/{_CHECKSUM}".encode()

    def take(part: Tree | Entry) -> None:
        if fault := check.fault_of(part):
            raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=fault)
        if on_part is not None:
            on_part(part, member)

    while (entry := (member := next(found)).entry).path != last:
        if entry.path in trees:
            name = trees.pop(entry.path)
            root, offsets[name] = entry.path + b"/", member.offset
            take(Tree(name))
        take(_in_tree(entry, root) or replace(entry, path=b"/" + entry.path))
    return offsets, member


def _pieces(file: IO[bytes], size: int, on_progress: Callable[[int, int], None]) -> Iterator[bytes]:
    for offset in range(0, size, CHUNK):
        yield portable.read_at(file.fileno(), min(CHUNK, size - offset), offset)
        on_progress(offset, size)
