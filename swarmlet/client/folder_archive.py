"""A folder as a tar archive: the same bytes each time for the same content, on every machine.

The archive has no times, no owners and no compression, and its entries are sorted. It is not written to a
disk, but created again for each reading.
"""

from __future__ import annotations

import os
import posixpath
import stat
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.digest import sha256_of_file
from swarmlet.model.folder_listing import MOST_ENTRIES, Entries, Form, Listed
from swarmlet.system import portable

#: Files that tools leave in a folder, and that no program needs on a node.
LEFT_OUT: Final = frozenset({
    ".DS_Store", ".git", ".hg", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".svn", ".venv", "__pycache__",
})  # fmt: skip
#: Those of them that a container with a mounted folder may miss.
_MISSED: Final = frozenset({".git", ".hg", ".svn", ".venv"})
_READ_BYTES: Final = 256 * 1024
_BLOCK: Final = tarfile.BLOCKSIZE


class FolderEntry(NamedTuple):
    """An entry of a folder, by its relative path; a file has a ``size``, a link ``leads_to`` a path."""

    path: str
    mode: int
    size: int = 0
    leads_to: str = ""


def special(mode: int) -> str:
    """Return the kind of a special file in words; empty for a file, a folder or a link."""
    if stat.S_ISREG(mode) or stat.S_ISDIR(mode) or stat.S_ISLNK(mode):
        return ""
    if stat.S_ISFIFO(mode):
        return "a pipe"
    return "a socket" if stat.S_ISSOCK(mode) else "a device"


def refuse_special(path: Path) -> None:
    """Refuse a path that leads to no file or folder, before anybody waits for its end.

    Raises:
        SwarmletError: ``SWL-400`` when it is a pipe, a device or a socket.
        OSError: The path cannot be examined.
    """
    if kind := special(path.stat().st_mode):
        raise _refused(path, f"is {kind}, not a file or a folder", "save its content to a file first")


def entries(folder: Path) -> list[FolderEntry]:
    """Return all entries of a folder, each after the folder that contains it.

    Raises:
        SwarmletError: ``SWL-400`` when an entry cannot be uploaded.
        OSError: It cannot be read.
    """
    content: list[FolderEntry] = []
    pending = [""]
    while pending:
        parent = pending.pop()
        with os.scandir(folder / parent) as scan:
            names = sorted(item.name for item in scan if item.name not in LEFT_OUT)
        for name in names:
            path = posixpath.join(parent, name)
            entry = _entry(folder, path)
            content.append(entry)
            if stat.S_ISDIR(entry.mode):
                pending.append(path)
    return sorted(content)


def left_out(folder: Path) -> list[str]:
    """Return the paths in a folder that are not uploaded, and are more than a cache."""
    found: list[str] = []
    for parent, folders, files in os.walk(folder):
        found += (Path(parent, name).relative_to(folder).as_posix() for name in _MISSED & {*folders, *files})
        folders[:] = {*folders} - LEFT_OUT
    return sorted(found)


def _entry(folder: Path, path: str) -> FolderEntry:
    status = (folder / path).lstat()
    mode = portable.mode_of(folder / path, status)
    if stat.S_ISREG(mode):
        return FolderEntry(path, mode, status.st_size)
    if stat.S_ISDIR(mode):
        return FolderEntry(path, mode)
    if not stat.S_ISLNK(mode):
        raise _refused(
            folder / path, f"is {special(mode)}, not a file or a folder", "remove it from the folder"
        )
    leads_to = (folder / path).readlink().as_posix()
    end = posixpath.normpath(posixpath.join(posixpath.dirname(path), leads_to))
    if Path(leads_to).anchor or end == ".." or end.startswith("../"):
        detail = f"is a link to {leads_to}, which is not uploaded"
        raise _refused(folder / path, detail, "replace the link with a copy of its target")
    return FolderEntry(path, mode, leads_to=leads_to)


def archive(folder: Path, content: list[FolderEntry]) -> Iterator[bytes]:
    """Yield the archive of a folder in pieces.

    Raises:
        SwarmletError: ``SWL-400`` a file became shorter meanwhile.
        OSError: One cannot be read.
    """
    for entry in content:
        header = tarfile.TarInfo(entry.path)
        header.mode = 0o755 if entry.mode & 0o111 else 0o644
        header.size = entry.size
        if entry.leads_to:
            header.type, header.linkname = tarfile.SYMTYPE, entry.leads_to
        elif stat.S_ISDIR(entry.mode):
            header.type = tarfile.DIRTYPE
        yield header.tobuf(tarfile.GNU_FORMAT, "utf-8", "surrogateescape")
        if header.size:
            yield from _content(folder / entry.path, header.size)
    yield bytes(2 * _BLOCK)


def listing(folder: Path) -> bytes | None:
    """Return the listing of a folder, ``None`` if it has too many entries; fails as :func:`entries`."""
    content = entries(folder)
    if len(content) > MOST_ENTRIES:
        return None
    folder = folder.resolve()
    root = FolderEntry("", portable.mode_of(folder, folder.stat()))
    listed: Entries = {
        os.fsencode(entry.path): _listed(folder / entry.path, entry) for entry in (root, *content)
    }
    return msgspec.msgpack.encode(listed)


def _listed(path: Path, entry: FolderEntry) -> Listed:
    status, is_folder = path.lstat(), stat.S_ISDIR(entry.mode)
    rights = entry.mode & (0o3777 if is_folder else 0o777), status.st_uid, status.st_gid
    if is_folder or entry.leads_to:
        return Listed(Form.FOLDER if is_folder else Form.LINK, os.fsencode(entry.leads_to), rights)
    with path.open("rb") as file:
        return Listed(Form.FILE, sha256_of_file(file).digest(), rights)


def _content(path: Path, size: int) -> Iterator[bytes]:
    """Yield ``size`` bytes of a file, and the padding of its last block."""
    with path.open("rb") as file:
        remaining = size
        while remaining > 0:
            data = file.read(min(remaining, _READ_BYTES))
            if not data:
                raise _refused(path, "was truncated while it was being read", "run the same command again")
            remaining -= len(data)
            yield data
    yield bytes(-size % _BLOCK)


def _refused(path: Path, detail: str, hint: str) -> SwarmletError:
    return usage_error(f"{path} {detail}", hint)
