"""Reads archives that the cluster sent, and yields only members that are safe to unpack. Blocks on the disk.

No path or link leads out of the archive's folder, no member is a device, and the content is no larger than
announced.
"""

from __future__ import annotations

import contextlib
import io
import posixpath
import tarfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Final, NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.spec import File

#: Bytes that are copied at a time.
READ_BYTES: Final = 64 * 1024
_GZIP: Final = b"\x1f\x8b"
#: Bytes that an entry may take in an archive beside its content: headers with long names, and padding.
_ENTRY_BYTES: Final = 16 * 1024


class Member(NamedTuple):
    """A file, folder or link of an archive.

    Attributes:
        path: Path from the archive's folder; never the folder itself.
        info: The type of the member, and the target of a link.
        content: All bytes of a file, to be read before the next member.
    """

    path: str
    info: tarfile.TarInfo
    content: Content | None = None


class _RefusedError(Exception):
    """The fault of an archive, in words."""


class _Metered:
    """Reads the bytes of an archive, and refuses more than announced."""

    def __init__(self, source: io.BufferedIOBase, limit: int) -> None:
        self._source = source
        self._limit = limit

    def read(self, size: int = -1) -> bytes:
        # tarfile reads each header at once, and no sane header is longer.
        if not 0 <= size <= READ_BYTES:
            raise _RefusedError("a header in the archive is too long")
        data = self._source.read(size)
        if self._source.tell() > self._limit:
            raise _RefusedError("the archive is larger than its declared size")
        return data

    def seek(self, offset: int) -> int:
        if offset > self._limit:
            raise _RefusedError("the archive is larger than its declared size")
        return self._source.seek(offset)

    def tell(self) -> int:
        return self._source.tell()


class Content:
    """Reads one file of an archive, and reports damage as a fault of the archive."""

    def __init__(self, source: IO[bytes], file: File) -> None:
        """Read from ``source``, which is part of the archive ``file``."""
        self._source = source
        self._file = file

    def read(self, size: int = -1, /) -> bytes:
        """Return the next bytes, at most ``size``; none at the end."""
        with _faults_as_refusals(self._file):
            return self._source.read(size)


def members(archive: Path, file: File) -> Iterator[Member]:
    """Yield the members of a tar archive, plain or compressed with gzip.

    Args:
        archive: The path of the archive.
        file: The archive's specification, which limits its size.

    Raises:
        SwarmletError: ``SWL-523`` it is no such archive, or has a member that is not safe to unpack.
        OSError: The disk cannot be read.
    """
    import gzip  # noqa: PLC0415 - few containers bring an archive

    with archive.open("rb") as raw, _faults_as_refusals(file):
        is_gzip = raw.read(2) == _GZIP
        raw.seek(0)
        source: io.BufferedIOBase = gzip.GzipFile(fileobj=raw) if is_gzip else raw
        limit = file.most_bytes + _ENTRY_BYTES * (file.most_files + 2)
        yield from _members(_Metered(source, limit), file)


@contextlib.contextmanager
def _faults_as_refusals(file: File) -> Iterator[None]:
    """Raise each fault of an archive as the refusal of ``file``."""
    import gzip  # noqa: PLC0415 - as above

    try:
        yield
    except _RefusedError as failure:
        raise refused(file, str(failure)) from None
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as failure:
        raise refused(file, f"the file is not a tar archive, or is damaged ({failure})") from None
    except (ValueError, OverflowError, RecursionError):
        raise refused(file, "the file is not a tar archive, or is damaged") from None


def refused(file: File, detail: str) -> SwarmletError:
    """Return the error for a file that cannot be placed at its path."""
    return error(Code.CONTENT_REFUSED, path=file.path, detail=detail)


def _members(source: _Metered, file: File) -> Iterator[Member]:
    count = total_bytes = 0
    with tarfile.open(fileobj=source, mode="r:") as tar:  # type: ignore[call-overload]
        while (info := tar.next()) is not None:
            tar.members = []  # tarfile would keep all members in memory
            path = _below(info.name)
            if path == "." and info.isdir():
                continue  # the folder itself
            count += 1
            total_bytes += info.size if info.isreg() else 0
            if count > file.most_files:
                raise _RefusedError(f"the archive has more than {file.most_files} files")
            if total_bytes > file.most_bytes:
                raise _RefusedError(f"the archive contains more than {file.most_bytes} bytes")
            yield _member(tar, path, info, file)


def _member(tar: tarfile.TarFile, path: str, info: tarfile.TarInfo, file: File) -> Member:
    if info.isdir():
        return Member(path, info)
    if path == ".":
        raise _RefusedError("the archive has a file without a name")
    if info.issym():
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), info.linkname))
        if info.linkname.startswith("/") or target == ".." or target.startswith("../"):
            raise _RefusedError(f"the link {path[:80]} points outside the folder")
        return Member(path, info)
    if info.islnk():
        info.linkname = _below(info.linkname)
        return Member(path, info)
    if info.isreg() and not info.issparse():
        content = tar.extractfile(info)
        return Member(path, info, None if content is None else Content(content, file))
    raise _RefusedError(f"{info.name[:80]} is not a file, folder or link")


def _below(name: str) -> str:
    """Return the path of a member from the archive's folder."""
    if name.startswith("/") or ".." in name.split("/"):
        raise _RefusedError(f"{name[:80]} would be extracted outside the folder")
    return posixpath.normpath(name)
