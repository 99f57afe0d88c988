"""Unpacks files of a replica: only below the target, and each file gets its name once it is complete.

A replica may send any archive. So this machine chooses the name of the copy, never lets that be a link, and
writes through no link below it that leads out of it.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import shlex
import shutil
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple, Protocol

from swarmlet.errors import Code, error
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.system import portable


class Source(Protocol):
    """An archive of something at ``path`` in the workload ``name``."""

    name: str
    path: str

    def read(self, size: int) -> bytes:
        """Return at most ``size`` bytes; nothing at the end."""

    def finish(self) -> None:
        """Wait for the end of the archive; raise its failure."""


class Remarks(NamedTuple):
    """Lines about what was not copied, and about links that were copied without what they lead to."""

    left_out: list[str]
    links: list[str]


def fetch(copy: Path, source: Source, remarks: Remarks) -> None:
    """Copy a file or a folder out of a replica to the path ``copy``; a folder there gets the content.

    Raises:
        SwarmletError: The replica did not send all, or sent a link in the place of a file.
    """
    top = Path(os.path.realpath(copy))
    written: set[Path] = set()
    lost: tuple[str, ...] = ()
    with _read_to_end(source, str(copy), remarks.left_out), _opened(source) as archive:
        for member in _members(archive, source):
            name = member.name
            if name.startswith(lost):
                continue
            try:
                _write(archive, member, top, written)
            except OSError as failure:
                remarks.left_out.append(f"{copy / name}: {(failure.strerror or str(failure)).lower()}")
                if member.isdir():
                    lost += (f"{name}/" if name else "",)
            else:
                if member.issym() and not _is_inside(top / name, top):
                    remarks.links.append(f"{copy / name} is a link to {member.linkname}")


def fetch_content(output: IO[bytes], source: Source, left_out: list[str]) -> None:
    """Write the content of a replica's file to ``output``; ``left_out`` gets a line if it is not whole.

    Raises:
        SwarmletError: As :func:`fetch`.
    """
    with _read_to_end(source, source.path, left_out), _opened(source) as archive:
        for member in _members(archive, source):
            if member.isreg() and (content := archive.extractfile(member)):
                shutil.copyfileobj(content, output)


def _opened(source: Source) -> tarfile.TarFile:
    archive: tarfile.TarFile = BoundedTar.open(fileobj=source, mode="r|")  # type: ignore[call-overload]
    return archive


@contextlib.contextmanager
def _read_to_end(source: Source, name: str, left_out: list[str]) -> Iterator[None]:
    """Finish a source after a block that reads it; note a damaged archive, unless the source says why."""
    try:
        yield
    except tarfile.ReadError as failure:
        source.finish()
        left_out.append(f"{name}: the archive is damaged ({failure})")
    else:
        source.finish()


def _members(archive: tarfile.TarFile, source: Source) -> Iterator[tarfile.TarInfo]:
    """Yield the members of an archive with their names inside the copy, links last."""
    links: dict[str, tarfile.TarInfo] = {}
    first: str | None = None
    for member in archive:
        first = posixpath.normpath(member.name) if first is None else first
        member.name = _below(first, member.name)
        if member.islnk():
            member.linkname = _below(first, member.linkname)
        if not member.issym():
            links.pop(member.name, None)  # a volume of a process may come as a link, and then as its folder
            yield member
        elif member.name:
            links[member.name] = member
        else:
            _refuse_link(source, member)
    yield from links.values()


def _below(first: str, name: str) -> str:
    """Return the name of a member below the first member, which is the path that is copied."""
    path = posixpath.normpath(name)
    return "" if path == first else path.removeprefix(f"{first}/").lstrip("/")


def _is_inside(path: Path, top: Path) -> bool:
    return Path(os.path.realpath(path)).is_relative_to(top)


def _refuse_link(source: Source, member: tarfile.TarInfo) -> None:
    """Refuse a link that comes in the place of the file: it could lead anywhere on this machine."""
    end = posixpath.normpath(posixpath.join(posixpath.dirname(source.path), member.linkname))
    hint = f"copy the link's target instead:  stratoswarm cp {shlex.quote(f'{source.name}:{end}')} ."
    detail = f"it is a link to {member.linkname}"
    raise error(Code.COPY_FAILED, workload=source.name, path=source.path, detail=detail, hint=hint)


def _write(archive: tarfile.TarFile, member: tarfile.TarInfo, top: Path, written: set[Path]) -> None:
    """Write a member of an archive, and add a file to those that were ``written``.

    Raises:
        OSError: It cannot be written, or must not be.
    """
    portable.check_name(member.name)
    portable.check_name(member.linkname)
    path = top / member.name
    replaces = member.issym() or member.isfifo()
    if ".." in path.parts or not _is_inside(path.parent if replaces else path, top):
        raise OSError("the path points outside the destination")
    if member.isdir():
        if os.path.lexists(path) and not path.is_dir():
            raise OSError("the destination exists, and is not a folder")
        path.mkdir(member.mode & 0o755 | 0o700, exist_ok=True)
    elif path.is_dir() and not (replaces and path.is_symlink()):
        raise OSError("the destination exists, and is a folder")
    elif replaces:
        path.unlink(missing_ok=True)
        if member.issym():
            path.symlink_to(member.linkname)
        else:
            portable.make_pipe(path, member.mode & 0o755)
        written.discard(path)
    else:
        with _content(archive, member, top, written) as content:
            _write_file(content, member, path)
        written.add(path)


def _content(archive: tarfile.TarFile, member: tarfile.TarInfo, top: Path, written: set[Path]) -> IO[bytes]:
    """Open the bytes of a file; its second name becomes a file of its own, as with ``cp -r``."""
    if member.islnk():
        first = top / member.linkname
        if first not in written or not _is_inside(first, top):
            raise OSError("it is a hard link to a file that was not copied")
        return first.open("rb")
    if not member.isreg() or (content := archive.extractfile(member)) is None:
        raise OSError("it is a device file")
    return content


def _write_file(content: IO[bytes], member: tarfile.TarInfo, path: Path) -> None:
    """Write a file under a temporary name until it is complete; an existing one keeps its owner and mode."""
    exists = os.path.lexists(path)
    if exists and not path.is_file():
        raise OSError("the destination exists, and is not a file")
    if exists and not os.access(path.parent, os.W_OK):
        with path.open("wb") as file:
            shutil.copyfileobj(content, file)
        return
    temporary = path.parent / f".stratoswarm-{os.urandom(6).hex()}.part"
    mode = 0o600 if exists else member.mode & 0o755
    try:
        with open(temporary, "xb", opener=lambda name, flags: os.open(name, flags, mode)) as file:
            shutil.copyfileobj(content, file)
        if exists:
            _exchange(temporary, path)
        else:
            with contextlib.suppress(OSError, OverflowError, ValueError):  # a time that this disk cannot keep
                os.utime(temporary, (member.mtime, member.mtime))
            temporary.replace(path)
    finally:
        with contextlib.suppress(OSError):
            temporary.unlink()


def _exchange(new: Path, old: Path) -> None:
    """Give a file new content: at once, unless it would then lose its owner or its other names."""
    was, made = old.lstat(), new.stat()
    alike = (was.st_uid, was.st_gid, was.st_nlink) == (made.st_uid, made.st_gid, 1)
    if alike and not old.is_symlink() and os.access(old, os.W_OK):
        shutil.copymode(old, new)
        new.replace(old)
    else:
        shutil.copyfile(new, old)
