"""Packs files and folders of this machine for ``stratoswarm cp``, and goes on after what it cannot read."""

from __future__ import annotations

import importlib
import os
import shutil
import stat
import tarfile
import tempfile
import time
from collections.abc import Generator, Iterable, Iterator
from typing import IO, Any, Final

from swarmlet.client.folder_archive import special
from swarmlet.client.inputs import descriptor_of, open_input
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.system import portable

_READ_BYTES: Final = 256 * 1024
#: Files of /proc and /sys claim no bytes or one page, whatever they hold.
_PAGE_BYTES: Final = 65536
#: The first bytes of compressed archives, and the modules that unpack them.
_PACKERS: Final = {b"\x1f\x8b": "gzip", b"BZh": "bz2", b"\xfd7zXZ": "lzma", b"\x5d\x00\x00\x80": "lzma"}


def archive(sources: Iterable[tuple[str, str]], left_out: list[str]) -> Iterator[bytes]:
    """Yield a tar archive in pieces. It names no owners: copies belong to the user who makes them.

    Args:
        sources: Paths, each with its name in the archive; a folder with an empty name gives only its content.
            A source that is a link is followed, links in a folder are not.
        left_out: Gets a line for each file that is not in the archive, or not whole.
    """
    last: list[tarfile.TarInfo] = []
    pending = [(path, name, True) for path, name in sources][::-1]
    while pending:
        path, name, follow = pending.pop()
        try:
            inside = yield from _entry(path, name, last, follow=follow)
        except OSError as failure:
            left_out.append(f"{path}: {(failure.strerror or str(failure)).lower()}")
        else:
            folder, prefix = path.rstrip("/"), f"{name}/" if name else ""
            pending += [(f"{folder}/{entry}", prefix + entry, False) for entry in reversed(inside)]
    yield from map(_header, last)
    yield bytes(2 * tarfile.BLOCKSIZE)


def open_archive(file: IO[bytes]) -> tarfile.TarFile | None:
    """Begin to read a tar archive from a pipe, also a compressed one; ``None`` if it is none."""
    try:
        return BoundedTar.open(fileobj=_unpacked(file), mode="r|")
    except (tarfile.TarError, OSError, ImportError):
        return None


def _unpacked(file: IO[bytes]) -> Any:
    """Return the content of a stream that may be compressed; it is unpacked as far as it is read."""
    start = file.read(max(map(len, _PACKERS)))
    whole = _Joined(start, file)
    for sign, module in _PACKERS.items():
        if start.startswith(sign):
            return _Checked(importlib.import_module(module).open(whole))
    return whole


class _Checked:
    """Reads a compressed stream, and reports its damage as that of the archive."""

    def __init__(self, source: IO[bytes]) -> None:
        self._source = source

    def read(self, size: int) -> bytes:
        try:
            return self._source.read(size)
        except Exception as failure:  # each module has errors of its own
            raise tarfile.ReadError(str(failure)) from failure


class _Joined:
    """Reads the bytes that were taken from a pipe, and then the rest of it."""

    def __init__(self, start: bytes, rest: IO[bytes]) -> None:
        self._start, self._rest = start, rest

    def read(self, size: int) -> bytes:
        part, self._start = self._start[:size], self._start[size:]
        return part + self._rest.read(size - len(part))


def repacked(source: tarfile.TarFile, left_out: list[str]) -> Iterator[bytes]:
    """Yield a user's tar archive in pieces, as :func:`archive` would pack its files."""
    try:
        for member in source:
            one = tarfile.TarInfo(member.name.lstrip("/") or ".")
            one.mode, one.mtime = member.mode & 0o755, max(int(member.mtime), 0)
            if member.isreg() and (content := source.extractfile(member)):
                yield from _content(content, one, member.size)
            else:
                one.type, one.linkname = member.type, member.linkname
                yield _header(one)
    except (tarfile.TarError, OSError) as failure:
        left_out.append(f"the archive on standard input is damaged: {failure}")
    yield bytes(2 * tarfile.BLOCKSIZE)


def _entry(
    path: str, name: str, last: list[tarfile.TarInfo], *, follow: bool
) -> Generator[bytes, None, list[str]]:
    """Yield one file or folder, or add a link or a pipe to ``last``; return the names in a folder."""
    one = tarfile.TarInfo(name)
    if follow and descriptor_of(path) is not None:
        one.mode, one.mtime = 0o644, int(time.time())
        with open_input(path) as pipe:
            yield from _unmeasured(pipe, one)
        return []
    status = os.stat(path, follow_symlinks=follow)  # noqa: PTH116 - Path drops "/"
    mode = portable.mode_of(path, status)
    one.mode, one.mtime = mode & 0o755, max(int(status.st_mtime), 0)
    if stat.S_ISDIR(mode):
        one.type, one.mode = tarfile.DIRTYPE, one.mode | 0o700
        if name:
            yield _header(one)
        return sorted(os.listdir(path))  # noqa: PTH208 - as above
    if stat.S_ISREG(mode):
        with open(path, "rb") as file:  # noqa: PTH123 - as above
            size = os.fstat(file.fileno()).st_size
            yield from _content(file, one, size) if size > _PAGE_BYTES else _unmeasured(file, one)
    elif stat.S_ISLNK(mode):
        one.type, one.linkname = tarfile.SYMTYPE, portable.with_slashes(os.readlink(path))  # noqa: PTH115 - as above
        last.append(one)
    elif stat.S_ISFIFO(mode):
        one.type = tarfile.FIFOTYPE
        last.append(one)
    else:
        raise OSError(f"it is {special(mode)}")
    return []


def _unmeasured(file: IO[bytes], one: tarfile.TarInfo) -> Iterator[bytes]:
    """Yield a file whose size is known only at its end."""
    with tempfile.SpooledTemporaryFile(_READ_BYTES) as spool:
        shutil.copyfileobj(file, spool)
        size = spool.tell()
        spool.seek(0)
        yield from _content(spool, one, size)


def _content(file: IO[bytes], one: tarfile.TarInfo, size: int) -> Iterator[bytes]:
    """Yield a file with its header; if it ends early, zeros keep the archive readable."""
    left = one.size = size
    yield _header(one)
    why = "the file was truncated while it was being read"
    try:
        while left and (data := file.read(min(left, _READ_BYTES))):
            left -= len(data)
            yield data
    except (OSError, tarfile.TarError) as failure:
        why = getattr(failure, "strerror", None) or str(failure)
    for done in range(0, left, _READ_BYTES):
        yield bytes(min(left - done, _READ_BYTES))
    yield bytes(-one.size % tarfile.BLOCKSIZE)
    if left:
        raise OSError(f"{why}, so the copy is padded with zeros")


def _header(one: tarfile.TarInfo) -> bytes:
    return one.tobuf(tarfile.GNU_FORMAT)
