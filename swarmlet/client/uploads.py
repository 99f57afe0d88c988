"""Uploads files and folders to the coordinator in parts; parts that it already has are not sent again."""

from __future__ import annotations

import posixpath
import shlex
import weakref
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client import folder_archive
from swarmlet.client.api import Api
from swarmlet.client.transport import riding
from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.digest import sha256
from swarmlet.model.spec import MOST_LISTING_BYTES, File, Listing
from swarmlet.model.uploads import ContentView
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.system import portable

#: Bytes of a part.
_PART: Final = 1024 * 1024


class Local(NamedTuple):
    """A file or folder of this machine that nodes need.

    Attributes:
        request: Its digest and size, and its path on the node.
        name: The name that the user gave.
        read: Yields its bytes from the start.
    """

    request: File
    name: str
    read: Callable[[], Iterator[bytes]]


class Brought(NamedTuple):
    """A file that the coordinator has; ``sent`` is the number of bytes that it lacked."""

    digest: str
    size: int
    sent: int


class Uploads:
    """Files that a deployment names: read when named, uploaded when it is valid."""

    def __init__(self, folder: str, *, in_use: bool = False) -> None:
        """Resolve relative paths from ``folder``; programs may be writing to files that are ``in_use``."""
        self._in_use = in_use
        self.folder = Path(folder)
        self._files: dict[str, Local] = {}
        self._listings: dict[Path, bytes | None] = {}

    def path(self, name: str, target: str) -> File:
        """Return the request for a file or folder; without a target it keeps its name.

        Raises:
            ValueError: It cannot be read, with the reason.
        """
        full_path = self.folder / Path(name).expanduser()
        local = self._files.get(str(full_path))
        if local is None:
            try:
                local = self._files[str(full_path)] = (
                    _copied(full_path) if self._in_use else look(full_path, ".")
                )
            except SwarmletError as failure:
                raise ValueError(str(failure.fields["detail"])) from None
        return replace(local.request, path=target or own_name(full_path))

    def listing(self, name: str) -> Listing | None:
        """Return the listing of a folder; ``None`` if it has too many entries, or cannot be read."""
        folder = self.folder / Path(name).expanduser()
        if folder not in self._listings:
            try:
                self._listings[folder] = folder_archive.listing(folder)
            except (SwarmletError, OSError):
                self._listings[folder] = None
        data = self._listings[folder]
        if data is None or len(data) > MOST_LISTING_BYTES:
            return None
        request = self.add(from_bytes(data, name))
        return Listing(request.digest, request.size)

    def add(self, local: Local) -> File:
        """Keep a file for :meth:`bring`, and return its request."""
        self._files[f"digest {local.request.digest}"] = local
        return local.request

    def source_of(self, digest: str) -> Path:
        """Return the path of a file of this machine that was added."""
        return Path(self._files[f"digest {digest}"].name)

    def temporary_folder(self) -> Path:
        """Return a new folder for files to upload, which is removed when these uploads are dropped."""
        import shutil  # noqa: PLC0415 - for packages alone
        import tempfile  # noqa: PLC0415 - likewise

        folder = tempfile.mkdtemp(prefix="stratoswarm-")
        weakref.finalize(self, shutil.rmtree, folder, ignore_errors=True)
        return Path(folder)

    def bring(self, api: Api) -> None:
        """Upload all files that the deploy file names.

        Raises:
            SwarmletError: As :func:`bring`.
        """
        for local in {local.request.digest: local for local in self._files.values()}.values():
            bring(api, local)


def from_bytes(data: bytes, target: str) -> Local:
    """Return a file with these bytes, for the path ``target`` on the node."""
    digest, size = _measure(iter((data,)))
    return Local(File(path=target, digest=digest, size=size), target, lambda: iter((data,)))


def own_name(path: Path) -> str:
    """Return the name of a file or folder, also of ``.``."""
    return path.name or path.resolve().name


def brought(
    request: SubmitRequest, source: str | None, files: Sequence[str]
) -> tuple[SubmitRequest, list[Local]]:
    """Return a request with its program and its files, and the files to upload before it.

    Args:
        request: The request without them.
        source: A file or folder that is the program.
        files: Further files, as ``PATH`` or ``PATH:TARGET``.

    Raises:
        SwarmletError: As :func:`look`; ``SWL-400`` when no command says what to run in a folder.
    """
    uploads = []
    if source is not None:
        local = look(Path(source), ".")
        if not local.request.unpack:
            local = local._replace(request=replace(local.request, path=own_name(Path(source))))
        if not request.command:
            request = replace(request, command=_program(local))
        uploads.append(local)
    for word in files:
        name, _, target = portable.partition_path(word)
        if request.image is not None:
            target = target.lstrip("/")
        uploads.append(look(Path(name), target or own_name(Path(name))))
    if request.image is None and request.command:
        _refuse_unexecutable(request.command[0], uploads)
    return replace(request, files=tuple(upload.request for upload in uploads)), uploads


def _refuse_unexecutable(program: str, uploads: Sequence[Local]) -> None:
    """Refuse an uploaded program without the permission to execute, while its owner can give it here."""
    if "/" not in program:
        return
    wanted = posixpath.normpath(program)
    for upload in reversed(uploads):  # single files take the place of a folder's
        target, source = upload.request.path, Path(upload.name)
        if upload.request.unpack:
            source /= posixpath.relpath(wanted, target)
            if ".." in source.parts[len(Path(upload.name).parts) :] or not source.is_file():
                continue
        elif posixpath.normpath(target) != wanted:
            continue
        if not portable.mode_of(source, source.stat()) & 0o111:
            hint = portable.how_to_make_executable(shlex.quote(str(source)))
            raise usage_error(f"{source} is not executable, but it is the program to run", hint)
        return


def _program(local: Local) -> tuple[str, ...]:
    if local.request.executable:
        return (f"./{local.request.path}",)
    what = "a folder" if local.request.unpack else "not an executable program"
    named = f"stratoswarm run --source {shlex.quote(local.name)} --"
    hint = f"{named} ./start.sh"
    if not local.request.unpack:
        file = shlex.quote(local.request.path)
        mend = portable.how_to_make_executable(shlex.quote(local.name))
        hint = f"{mend}, or specify an interpreter:  {named} sh {file}"
    raise usage_error(f"{local.name} is {what}, and no command was given to run", hint)


def look(path: Path, target: str) -> Local:
    """Read a file or a folder, and send nothing.

    Args:
        path: Its path on this machine.
        target: Its path on the node; the content of a folder lies below that.

    Raises:
        SwarmletError: ``SWL-400`` when it cannot be read or uploaded.
    """
    try:
        folder_archive.refuse_special(path)
        if path.is_dir():
            return from_entries(path, folder_archive.entries(path), target)
        digest, size = _measure(_parts_of(path))
        request = File(path=target, digest=digest, size=size, executable=portable.is_executable(path))
        return Local(request, str(path), lambda: _parts_of(path))
    except OSError as failure:
        raise _unreadable(path, failure) from failure


def from_entries(folder: Path, entries: list[folder_archive.FolderEntry], target: str) -> Local:
    """Read some entries of a folder; else as :func:`look`."""
    read = partial(folder_archive.archive, folder, entries)
    try:
        digest, size = _measure(read())
    except OSError as failure:
        raise _unreadable(folder, failure) from failure
    most_bytes = sum(entry.size for entry in entries)
    request = File(
        path=target, digest=digest, size=size, unpack=True, most_bytes=most_bytes, most_files=len(entries)
    )
    return Local(request, str(folder), read)


def _copied(path: Path) -> Local:
    """Read as :func:`look` does; keep a copy of a file, which may change before it is sent."""
    if not path.is_file():
        return look(path, ".")
    import tempfile  # noqa: PLC0415 - for adoption alone

    try:
        copy = tempfile.TemporaryFile()  # noqa: SIM115 - it is closed with the function below
        copy.writelines(_parts_of(path))
    except OSError as failure:
        raise _unreadable(path, failure) from failure
    read = partial(_parts_from_start, copy)
    weakref.finalize(read, copy.close)
    digest, size = _measure(read())
    return Local(
        File(path=".", digest=digest, size=size, executable=portable.is_executable(path)), str(path), read
    )


def _parts_from_start(file: IO[bytes]) -> Iterator[bytes]:
    file.seek(0)
    yield from iter(partial(file.read, _PART), b"")


def bring_open(api: Api, file: IO[bytes], name: str) -> Brought:
    """Upload an open file, and return its digest and size; ``name`` is its name in errors.

    Raises:
        SwarmletError: As :func:`bring`.
    """
    read = partial(_parts_from_start, file)
    digest, size = _measure(read())
    request = File(path=name, digest=digest, size=size)
    return Brought(digest, size, bring(api, Local(request, name, read)))


def bring(api: Api, local: Local) -> int:
    """Upload a file or folder, and return how many bytes were sent.

    Raises:
        SwarmletError: ``SWL-400`` when it cannot be read any more, or the coordinator's refusal.
    """
    digest, size = local.request.digest, local.request.size
    sent = 0

    def send_missing() -> ContentView:
        """Send the missing bytes, or as many as the coordinator accepts at a time."""
        nonlocal sent
        content = api.deployments.content(digest)
        if content.whole:
            return content
        count = min(size - content.held, content.takes)
        sent += count
        data = _from(local, content.held, count)
        return api.deployments.upload(digest, data, count, offset=content.held, size=size)

    try:
        while not riding(send_missing, None)().whole:
            pass
    except OSError as failure:
        raise _unreadable(Path(local.name), failure) from failure
    return sent


# ---- small parts


def _measure(pieces: Iterator[bytes]) -> tuple[str, int]:
    digest, size = sha256(), 0
    for piece in pieces:
        digest.update(piece)
        size += len(piece)
    return digest.hexdigest(), size


def _parts_of(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        while part := file.read(_PART):
            yield part


def _from(local: Local, offset: int, count: int) -> Iterator[bytes]:
    """Yield ``count`` bytes from ``offset`` on.

    Raises:
        SwarmletError: ``SWL-400`` when the file has become shorter.
    """
    for piece in local.read():
        if offset >= len(piece):
            offset -= len(piece)
            continue
        part = piece[offset : offset + count]
        offset = 0
        count -= len(part)
        yield part
        if not count:
            return
    if count:
        detail = f"{local.name} changed while it was being read"
        raise usage_error(detail, "run the same command again")


def _unreadable(path: Path, failure: OSError) -> SwarmletError:
    detail = f"{failure.filename or path}: {(failure.strerror or str(failure)).lower()}"
    return usage_error(detail, "specify a readable file or folder")
