"""Reads the outputs of an ended container through its engine. Blocks on the engine and the disk.

The engine resolves paths inside the container, and reads as root. So all that the node has mounted there
(lent folders, secrets, read-only volumes) is left out, also where a link leads to it.
"""

from __future__ import annotations

import binascii
import contextlib
import posixpath
import tarfile
from collections.abc import Iterable, Iterator, Mapping
from typing import IO, Any, Final

import msgspec

from swarmlet import decoding
from swarmlet.errors import SwarmletError
from swarmlet.model.outputs import place_leftover, place_of
from swarmlet.model.paths import is_in
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.system.engine_connection import Answer
from swarmlet.workloads.containers.blocking_calls import Calls
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.results.tree import NEVER_WRITTEN, NO_FILE, NotKeptError, Tree

#: Seconds that a busy engine may be silent.
_SILENT_S: Final = 120
#: Most links on the way to one output, as in Linux.
_MOST_LINKS: Final = 40
_STAT_HEADER: Final = b"x-docker-container-path-stat"
_MOUNTED: Final = "the path is a mount, not part of the container's own files"


class _Stat(msgspec.Struct, frozen=True, rename="camel"):
    link_target: str = ""


class ContainerFiles:
    """The files of one ended container."""

    def __init__(self, engine: Engine, container_id: str, inspected: Mapping[str, Any]) -> None:
        """Read from a connected ``engine``; ``inspected`` is its description of the container."""
        self._calls = Calls(*engine.place(""), _SILENT_S)
        self._container_id = container_id
        self._directory = (inspected.get("Config") or {}).get("WorkingDir") or "/"
        self._in_memory = tuple((inspected.get("HostConfig") or {}).get("Tmpfs") or ())
        self._mounted = tuple(
            place_of(mount["Destination"])
            for mount in inspected.get("Mounts") or ()
            if mount.get("Type") == "bind" or not mount.get("RW")
        )

    def collect(self, tree: Tree, outputs: Iterable[str]) -> None:
        """Add the outputs to ``tree``; a relative path begins in the working directory."""
        for output in outputs:
            self._add(tree, place_of(output), output)

    def collect_leftovers(self, tree: Tree, missing: Iterable[str]) -> None:
        """Add the folder of each missing output to ``tree``: the working directory for a relative one.

        The root directory is never added: it has the whole image.
        """
        folders = {posixpath.dirname(place_of(one)) if one.startswith("/") else "." for one in missing}
        for folder in sorted(folders):
            is_inner = any(is_in(folder, other) for other in folders - {folder, ".", "/"})
            if not is_inner and place_of(posixpath.join(self._directory, folder)) != "/":
                self._add(tree, place_leftover(folder), folder)

    def _add(self, tree: Tree, place: str, source: str) -> None:
        with tree.output(place):
            path = self._resolved(place_of(posixpath.join(self._directory, source)))
            try:
                with self._archive("GET", path) as (_, body, _):
                    self._unpack(tree, place, path, body)
            except tarfile.TarError as failure:
                raise NotKeptError(f"the container engine sent incomplete data ({failure})") from None

    def _resolved(self, path: str) -> str:
        """Return a path without links; raise if it is not among the container's own files."""
        resolved, names, links = "/", path.split("/")[1:], 0
        while names:
            candidate = place_of(f"{resolved}/{names.pop(0)}")
            if any(is_in(candidate, mounted) for mounted in self._mounted):
                raise NotKeptError(_MOUNTED)
            with self._archive("HEAD", candidate) as (headers, _, _):
                target = _link_target(headers)
            target = place_of(posixpath.join(resolved, target)) if target else candidate
            if target == candidate:
                resolved = candidate
            elif (links := links + 1) > _MOST_LINKS or target == "/":
                raise NotKeptError("the path is a link that does not point to a file or folder of the task")
            else:
                resolved, names = "/", [*target.split("/")[1:], *names]
        return resolved

    def _unpack(self, tree: Tree, place: str, path: str, body: IO[bytes]) -> None:
        """Add the archive of ``path`` at ``place``."""
        with BoundedTar.open(fileobj=body, mode="r|") as archive:
            for member in archive:
                below = _below_first(member.name)
                if mounted := next((one for one in self._mounted if is_in(path + below, one)), None):
                    tree.leave_out(place + mounted.removeprefix(path), _MOUNTED)
                elif member.isdir():
                    tree.add_folder(place + below)
                elif member.issym():
                    tree.add_link(place + below, member.linkname)
                elif member.islnk():
                    tree.add_again(place + below, place + _below_first(member.linkname))
                elif member.isreg() and (content := archive.extractfile(member)):
                    tree.add_copy(place + below, content, member.size, member.mode, member.mtime)
                else:
                    tree.leave_out(place + below, NO_FILE)

    @contextlib.contextmanager
    def _archive(self, method: str, path: str) -> Iterator[Answer]:
        """Yield the engine's answer about a path."""
        try:
            with self._calls.archive(self._container_id, path, method) as answer:
                yield answer
        except GoneError:
            in_memory = any(is_in(path, folder) for folder in self._in_memory)
            why = (
                "the path was on a tmpfs, which was removed with the container"
                if in_memory
                else NEVER_WRITTEN
            )
            raise NotKeptError(why) from None
        except SwarmletError as failure:
            raise NotKeptError(
                f"the container engine cannot read the path: {failure.fields['detail']}"
            ) from None


def _link_target(headers: Mapping[bytes, bytes]) -> str:
    """Return the target of a link from the engine's answer; for other files nothing, or their own path."""
    try:
        text = (
            headers[_STAT_HEADER].replace(b"-", b"+").replace(b"_", b"/")
        )  # Podman has the alphabet of URLs
        return decoding.from_json(binascii.a2b_base64(text), _Stat).link_target
    except (KeyError, ValueError, msgspec.MsgspecError):
        raise NotKeptError("the container engine does not report the file's type") from None


def _below_first(name: str) -> str:
    """Return the name of a member without its first part, which stands for the requested path."""
    _, slash, rest = place_of(name)[1:].partition("/")
    return slash + rest
