"""Reads an image's files to find out which user its containers need and which paths they may write.

The engine sends the files as archives. The functions block: call them on the threads of
``containers/engine.py``.
"""

from __future__ import annotations

import contextlib
import io
import posixpath
import tarfile
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from functools import cache, partial
from typing import Any

from swarmlet.model.tar_limits import BoundedTar
from swarmlet.workloads.containers.blocking_calls import Calls
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.images.user_and_paths import LOOKED_AT, Image, ImageFile, Places, places

#: Most bytes that are read of one directory; files behind them in a large image stay unknown.
MOST_BYTES = 64 * 1024 * 1024
#: The engines' ``PATH`` for an image that has none.
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: What Podman names as the program of a container with an init.
_INITS = ("/run/podman-init", "/dev/init")
#: Most links that are followed to a program, and bytes that are read of the program.
_MOST_LINKS, _HEAD = 5, 256
_PART = 64 * 1024


class _Stream(io.RawIOBase):
    """The parts of an answer as a file, which ends after :data:`MOST_BYTES`."""

    def __init__(self, parts: Iterator[bytes]) -> None:
        self._parts = parts
        self._rest = b""
        self._left = MOST_BYTES

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._rest and self._left > 0:
            part = next(self._parts, None)
            if part is None:
                return 0
            self._rest, self._left = part, self._left - len(part)
        size = min(len(buffer), len(self._rest))
        buffer[:size], self._rest = self._rest[:size], self._rest[size:]
        return size


#: Returns a file or directory of a container as the parts of an archive, ``None`` when it is missing.
Fetch = Callable[[str], Generator[bytes] | None]


def look_into(calls: Calls, image: Image, labels: Mapping[str, str]) -> Places:
    """Create a container of an image with these labels, read its places, and remove it."""
    with _open_image(calls, image, labels) as fetch:
        return read_places(fetch, image.user, image.volumes, image.directory)


def find_mounts(
    calls: Calls, image: Image, labels: Mapping[str, str], targets: Collection[str]
) -> dict[str, str]:
    """Return where an image's links lead these mounts, by reading a container with these labels."""
    from swarmlet.workloads.containers.images.links import resolve_mounts  # noqa: PLC0415 - rare

    with _open_image(calls, image, labels) as fetch:
        return resolve_mounts(targets, image.volumes, cache(partial(_read_link, fetch)))


@contextlib.contextmanager
def _open_image(calls: Calls, image: Image, labels: Mapping[str, str]) -> Iterator[Fetch]:
    host = {"NetworkMode": "none"}
    body = {"Image": image.identity, "Entrypoint": ["-"], "Labels": labels, "HostConfig": host}
    container_id = calls.json("/containers/create", "POST", body)["Id"]
    try:
        yield partial(_fetch, calls, container_id)
    finally:
        calls.remove(container_id)


def _fetch(calls: Calls, container_id: str, path: str) -> Generator[bytes] | None:
    def parts() -> Generator[bytes]:
        with calls.archive(container_id, path) as answer:
            yield b""  # the engine has it
            yield from iter(partial(answer.body.read, _PART), b"")

    try:
        next(opened := parts())
    except GoneError:
        return None
    return opened


def program_of(calls: Calls, container_id: str) -> tuple[str, bytes]:
    """Return the path of a container's program, and its first bytes."""
    inspected = calls.json(f"/containers/{container_id}/json")
    config = inspected.get("Config") or {}
    paths = [
        variable.removeprefix("PATH=") for variable in config.get("Env") or () if variable.startswith("PATH=")
    ]
    path, directory = (paths or [_PATH])[-1], str(config.get("WorkingDir") or "/")
    name, arguments = str(inspected.get("Path") or ""), list(inspected.get("Args") or ())
    if name in _INITS and len(arguments) > 1:
        name = str(arguments[1])  # after --
    return program(partial(_fetch, calls, container_id), name, path, directory)


def read_places(fetch: Fetch, user: str, volumes: Collection[str], directory: str = "") -> Places:
    """Return the user of a container and the paths that it may write, by the files of its image.

    Args:
        fetch: Returns the files.
        user: The user that the image names.
        volumes: The volumes that the image declares.
        directory: The working directory of its program.
    """
    # Podman reports root as the owner of every file: there a container runs as nobody, with volumes in
    # memory.
    owned = {path.rstrip("/"): _first(fetch, path) for path in volumes}
    entries = [entry for path in LOOKED_AT for entry in _listed(fetch, path)]
    directory = posixpath.normpath(f"/{directory.strip('/')}")
    elsewhere = (*LOOKED_AT, *owned, "/dev", "/proc", "/sys", "/tmp")  # noqa: S108 - of the image
    if directory != "/" and not f"{directory}/".startswith(tuple(f"{other}/" for other in elsewhere)):
        entries += _children(fetch, directory)
    return places(user, owned, entries, _users(_read(fetch, "/etc/passwd")), _first(fetch, "/tmp"))  # noqa: S108 - as above


def program(fetch: Fetch, name: str, path: str, directory: str) -> tuple[str, bytes]:
    """Return the path of a program in an image, and its first bytes; both empty when it is missing.

    Args:
        fetch: Returns the files.
        name: The name of the program in the command.
        path: Directories to search for a program without a slash, in the form of ``PATH``.
        directory: The base of a relative path.
    """
    folders = [directory or "/"] if "/" in name else path.split(":")
    for place in (posixpath.join(folder, name) for folder in folders):
        file = place
        for _ in range(_MOST_LINKS):
            with _archive(fetch, file) as archive:
                member = None if archive is None else archive.next()
                if archive is None or member is None:
                    break
                if member.isfile():
                    opened = archive.extractfile(member)
                    return place, b"" if opened is None else opened.read(_HEAD)
                file = posixpath.normpath(posixpath.join(posixpath.dirname(file), member.linkname))
    return "", b""


@contextlib.contextmanager
def _archive(fetch: Fetch, path: str) -> Iterator[tarfile.TarFile | None]:
    parts = fetch(path)
    if parts is None:
        yield None
        return
    with contextlib.closing(parts), BoundedTar.open(fileobj=_Stream(parts), mode="r|") as archive:
        yield archive


def _listed(fetch: Fetch, path: str) -> Iterator[ImageFile]:
    """Yield the entries of a directory. If the archive is cut off, the last entry counts as incomplete."""
    last = path
    with _archive(fetch, path) as archive:
        try:
            for member in archive or ():
                entry = _entry(member, path)
                last = entry.path
                yield entry
        except (tarfile.TarError, EOFError):
            yield ImageFile(f"{last}/...", is_directory=False)


def _children(fetch: Fetch, path: str) -> Collection[ImageFile]:
    """Return a directory and its direct entries; a program may have thousands of files below."""
    entries: dict[str, ImageFile] = {}
    for entry in _listed(fetch, path):
        first, _, below = entry.path.removeprefix(path).lstrip("/").partition("/")
        child = ImageFile(f"{path}/{first}/...", is_directory=False) if below else entry
        entries[child.path] = child
    return entries.values()


def _first(fetch: Fetch, path: str) -> ImageFile | None:
    with _archive(fetch, path) as archive:
        member = None if archive is None else archive.next()
        return None if member is None else _entry(member, path)


def _read_link(fetch: Fetch, path: str) -> str:
    with _archive(fetch, path) as archive:
        member = None if archive is None else archive.next()
        return member.linkname if member is not None and member.issym() else ""


def _entry(member: tarfile.TarInfo, path: str) -> ImageFile:
    """Return an entry with its path in the image: paths in archives begin with the last part of ``path``."""
    above = path.rstrip("/").rpartition("/")[0]
    return ImageFile(f"{above}/{member.name.strip('/')}", member.isdir(), member.uid, member.gid, member.mode)


def _read(fetch: Fetch, path: str) -> bytes:
    with _archive(fetch, path) as archive:
        member = None if archive is None else archive.next()
        opened = None if archive is None or member is None else archive.extractfile(member)
        return b"" if opened is None else opened.read(1 << 20)


def _users(passwd: bytes) -> dict[str, tuple[int, int]]:
    """Return user and group of each name (passwd(5))."""
    lines = (line.split(":") for line in passwd.decode(errors="replace").splitlines())
    return {
        line[0]: (int(line[2]), int(line[3]))
        for line in lines
        if len(line) > 3 and line[2].isdecimal() and line[3].isdecimal()
    }
