"""Creates images that contain files of the cluster, once for all containers with the same files.

A container's root file system is read-only, even for the engine. So the files are copied into a container
that never runs, which becomes an image. That needs no directory that engine and agent share.
"""

from __future__ import annotations

import asyncio
import contextlib
import posixpath
from collections.abc import Iterator
from functools import partial
from typing import Any, Final
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.oci import short_name
from swarmlet.model.paths import is_in
from swarmlet.model.spec import File, with_listings
from swarmlet.model.steps import scratch_with_files
from swarmlet.model.workload import Assignment, WorkloadSpec
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.file_archive import archive_of, order
from swarmlet.workloads.containers.identity import LABEL_BASE, LABEL_FILES
from swarmlet.workloads.containers.images.user_and_paths import Image, Places
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.resources.grants import Grant

_REPOSITORY: Final = "swarmlet-files"
#: Seconds that the engine may take for one step, on a slow card.
_LONG_S: Final = 1800


class Filling:
    """The images with files of one node."""

    def __init__(self, engine: Engine, node: Node, contents: Contents) -> None:
        """Create images with ``engine`` for ``node``, with files from ``contents``."""
        self._engine = engine
        self._node = node
        self._node_uid = node.node_uid
        self._contents = contents
        self._image_lock = asyncio.Lock()
        #: The tag of the image for each assignment whose container is being created.
        self._held: dict[str, str] = {}

    async def filled(self, image: Image, spec: WorkloadSpec, holder: str = "") -> Image:
        """Return an image with its own files and those of a specification; :meth:`place` does the rest.

        The image stays until :meth:`release`, if an assignment is named as its ``holder``.

        Raises:
            SwarmletError: ``SWL-523`` a file cannot be placed at its path, ``SWL-503``, ``SWL-507``.
        """
        if not (copied := _copied(spec)):
            return image
        # The image has no directories for what lies in volumes: Podman would give their owner to the volume.
        volumes = tuple(path for path in map(_from_root, _paths(spec)) if _holds_files(path, spec))
        command = spec.command or (spec.container.entrypoint if spec.container else ())
        content = (self._node_uid, image.identity, command, sorted(copied, key=order), volumes)
        tag = sha256_hex(msgspec.msgpack.encode(content))[:32]
        if holder:
            self._held[holder] = f"{_REPOSITORY}:{tag}"
        existing = await self._engine.image(f"{_REPOSITORY}:{tag}")
        if existing is not None:
            return existing
        files = {item: await self._contents.get(item.digest, item.size) for item in copied}
        async with self._image_lock:
            existing = await self._engine.image(f"{_REPOSITORY}:{tag}")
            if existing is None:
                try:
                    await self._make(image, command, await archive_of(files, partial(_outside, volumes)), tag)
                except EngineStreamError as failure:
                    code = Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING
                    raise error(code, detail=words(str(failure))) from failure
                existing = await self._engine.image(f"{_REPOSITORY}:{tag}")
        if existing is None:
            raise error(
                Code.ENGINE_REFUSED,
                detail="the image with the workload's files was removed before it could be used",
            )
        return existing

    async def mounts(self, job: Job, image: Image, owner: str, others: Grant) -> Grant:
        """Return the mounts of the files that a container of the user ``owner`` may only read."""
        if not any(file.access for file in job.assignment.spec.files):
            return Grant()
        from swarmlet.workloads.containers.storage.mounted_files import MountedFiles  # noqa: PLC0415 - for such files alone

        return await MountedFiles(self._engine, self._node, self._contents).grant(job, image, owner, others)

    async def fetch(self, spec: WorkloadSpec) -> None:
        """Wait until the files that a container mounts are on this node."""
        for file in with_listings(file for file in spec.files if file.access):
            await self._contents.get(file.digest, file.size)

    def release(self, holder: str) -> None:
        """Let :meth:`tidy` remove the image of an assignment once no container uses it."""
        self._held.pop(holder, None)

    def remember(self, image: Image, assignment: Assignment) -> list[File]:
        """Return the files that may lie in volumes of an assignment, and keep them for its next start."""
        volumes = _volumes(image, assignment.spec)
        files = [file for file in _copied(assignment.spec) if any(_may_be_in(file, path) for path in volumes)]
        mounted = (file for file in assignment.spec.files if file.access)
        if needed := frozenset(file.digest for file in with_listings((*files, *mounted))):
            self._contents.in_volumes[assignment.assignment_id] = needed
        return files

    def forget(self, assignment_id: str) -> None:
        """Stop to keep files for an assignment."""
        self._contents.in_volumes.pop(assignment_id, None)

    async def place(self, container_id: str, image: Image, assignment: Assignment) -> None:
        """Copy the files that lie in volumes of a created container to their places there.

        A volume hides what its image has at its path, and may hold an earlier version of a file.

        Raises:
            SwarmletError: ``SWL-507``, ``SWL-503``, and as :meth:`Contents.get`.
        """
        wanted = self.remember(image, assignment)
        files = {file: await self._contents.get(file.digest, file.size) for file in wanted}
        every = _volumes(image, assignment.spec)
        for volume in volumes_with_files(image, assignment.spec):
            feed = await archive_of(files, partial(_path_in, volume, every))
            if feed is None:
                continue
            try:
                target = f"/containers/{container_id}/archive?path={quote(volume)}"
                await self._ask("PUT", target, feed=feed)
            except EngineStreamError as failure:
                raise error(
                    Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=words(str(failure))
                ) from failure

    async def _make(self, image: Image, command: tuple[str, ...], feed: Feed | None, tag: str) -> None:
        body = {
            "Image": image.identity,
            "Labels": {LABEL_FILES: self._node_uid, LABEL_BASE: image.identity},
            "HostConfig": {"NetworkMode": "none"},
            # An engine needs a command when the image has none.
            **({"Cmd": command} if command else {}),
        }
        container_id = (await self._ask("POST", "/containers/create", body=msgspec.json.encode(body)))["Id"]
        try:
            if feed is not None:
                await self._ask("PUT", f"/containers/{container_id}/archive?path=/", feed=feed)
            # Podman refuses a request without a body.
            target = f"/commit?container={container_id}&repo={_REPOSITORY}&tag={tag}"
            await self._ask("POST", target, body=b"{}")
        finally:
            await self._ask("DELETE", f"/containers/{container_id}?force=true&v=true")

    async def tidy(self) -> None:
        """Remove the images that no container uses, or is about to."""
        filters = quote(msgspec.json.encode({"label": [f"{LABEL_FILES}={self._node_uid}"]}))
        async with self._image_lock:
            with contextlib.suppress(EngineStreamError):
                for image in await self._ask("GET", f"/images/json?filters={filters}"):
                    tags = {short_name(tag.removeprefix("localhost/")) for tag in image.get("RepoTags") or ()}
                    if not tags.isdisjoint(self._held.values()):
                        continue
                    with contextlib.suppress(EngineStreamError):  # a container uses it
                        await self._ask("DELETE", f"/images/{image['Id']}")

    async def _ask(self, method: str, target: str, **more: Any) -> Any:
        async with self._engine.stream(target, method, head_s=_LONG_S, **more) as answer:
            text = await answer.read()
        return msgspec.json.decode(text) if text.strip() else None


def _copied(spec: WorkloadSpec) -> list[File]:
    return [file for file in spec.files if not file.access]


# ---- files in volumes


def volumes_with_files(image: Image, spec: WorkloadSpec) -> tuple[str, ...]:
    """Return the paths of the volumes in which files of a specification lie, or may lie."""
    return tuple(volume for volume in _volumes(image, spec) if _holds_files(volume, spec))


def _holds_files(volume: str, spec: WorkloadSpec) -> bool:
    return any(_may_be_in(file, volume) for file in _copied(spec))


def _may_be_in(file: File, volume: str) -> bool:
    """Return whether a file lies in a volume, or a folder that is brought has the volume in it."""
    path = _from_root(file.path)
    return is_in(path, volume) or (file.unpack and is_in(volume, path))


def uncovered(places: Places, image: Image, spec: WorkloadSpec) -> Places:
    """Return places without directories in memory over files: the container has volumes there instead."""
    filled = volumes_with_files(image, spec)
    return places._replace(memory=tuple(path for path in places.memory if path not in filled))


def _volumes(image: Image, spec: WorkloadSpec) -> tuple[str, ...]:
    """Return the paths of all volumes of a container, also of those that its image declares."""
    return tuple(dict.fromkeys(map(_from_root, (*image.volumes, *_paths(spec)))))


def _paths(spec: WorkloadSpec) -> Iterator[str]:
    yield from (volume.path for volume in spec.volumes if not volume.file)
    yield from scratch_with_files(spec)


def _outside(volumes: tuple[str, ...], path: str) -> str | None:
    """Return a path from the root unless it lies in one of these volumes."""
    return None if any(is_in(_from_root(path), volume) for volume in volumes) else path


def _path_in(volume: str, every: tuple[str, ...], path: str) -> str | None:
    """Return the path in a volume of a path from the root, ``None`` when it lies in no or another volume."""
    path = _from_root(path)
    deepest = max((other for other in every if is_in(path, other)), key=len, default="")
    return posixpath.relpath(path, volume) if deepest == volume != path else None


def _from_root(path: str) -> str:
    return "/" + posixpath.normpath(f"/{path}").strip("/")
