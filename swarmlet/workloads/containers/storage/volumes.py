"""Creates, measures and removes volumes of a container engine, and sets their owner."""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import tarfile
from collections.abc import AsyncIterator, Collection, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import Access, File
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.model.volumes import Key
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.file_archive import archive_of, archive_of_folders
from swarmlet.workloads.containers.identity import LABEL_CLUSTER, LABEL_NODE, is_resting, read_found
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.eviction import used_below
from swarmlet.workloads.resources.grants import HostPath
from swarmlet.workloads.resources.single_files import FileState, User
from swarmlet.workloads.resources.volumes import FolderStart

#: The label that identifies a volume, as ``WORKLOAD.REPLICA.NAME``.
LABEL_VOLUME: Final = "stratoswarm.volume"
#: Seconds that an engine may take to measure its volumes, or to remove one.
_LONG_S: Final = 1800
#: Number of attempts to remove a volume in use, and seconds between them.
REMOVAL_LOOKS, LOOK_S = 40, 0.25
#: The words of Docker and of Podman for a volume that a container has.
_IN_USE: Final = ("in use", "being used")
#: Bytes of an archive that always include its first header.
_HEAD: Final = 4096
_NOT_FOUND: Final = 404
#: The path of a volume in the container that fills it.
INSIDE: Final = "/swarmlet-volume"


class EngineVolumes:
    """Manages the volumes of one node in its engine."""

    def __init__(self, engine: Engine, node: Node, contents: Contents) -> None:
        """Manage volumes in ``engine`` for ``node``; ``contents`` has what some begin with."""
        self._engine = engine
        self._node = node
        self._contents = contents
        #: Podman refuses one of two requests that create the same volume at the same moment.
        self._making = asyncio.Lock()

    def name_of(self, key: Key) -> str:
        """Return the engine's name of a new volume."""
        label = ".".join(map(str, key))
        unique = sha256_hex(f"{self._node.node_uid}/{label}".encode())[:8]
        return f"swarmlet-{label}-{unique}"

    async def has(self, name: str) -> bool:
        """Return whether a volume exists, and is not an empty one that somebody else made under its name."""
        found = await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}")
        if found is None:
            return False
        # The data of a volume with a driver or options is elsewhere, and cannot be measured.
        is_elsewhere = found.get("Options") or found.get("Driver", "local") != "local"
        if LABEL_VOLUME in (found.get("Labels") or {}) or is_elsewhere:
            return True
        try:
            return bool(await asyncio.to_thread(os.listdir, found.get("Mountpoint") or ""))
        except OSError:
            return (await self.sizes([name])).get(name) != 0

    async def inherit(self, keys: Collection[Key], node_uids: Collection[str]) -> Mapping[Key, str]:
        """Return the names of volumes that removed nodes left in the engine; end their containers."""
        from swarmlet.workloads.containers.storage import earlier_volumes  # noqa: PLC0415 - after a new setup only

        return await earlier_volumes.inherit(self._engine, keys, node_uids)

    async def find(self, key: Key) -> str:
        """Return the name of a volume that this node has made earlier; empty if there is not exactly one."""
        from swarmlet.workloads.containers.storage import earlier_volumes  # noqa: PLC0415 - after a restore only

        return (await earlier_volumes.find(self._engine, [key], [self._node.node_uid])).get(key, "")

    async def make(self, key: Key, known_name: str) -> str:
        """Create a volume unless it exists as ``known_name``; return the engine's name of it."""
        label, name = ".".join(map(str, key)), known_name or self.name_of(key)
        labels = {LABEL_CLUSTER: self._node.cluster_id, LABEL_NODE: self._node.node_uid, LABEL_VOLUME: label}
        async with self._making:
            await ask_engine(self._engine, "POST", "/volumes/create", {"Name": name, "Labels": labels})
        return name

    async def renew(self, key: Key, name: str) -> None:
        """Replace a volume by an empty one."""
        await self.discard(name)
        await self.make(key, name)

    async def discard(self, name: str) -> None:
        """Remove a volume that may have been filled in part."""
        await discard_helper(self._engine, name)
        await self.remove(name)

    async def fill(self, name: str, folder: File, image: str, owner: str) -> None:
        """Copy the content of a folder that the cluster sent into a volume.

        ``image`` is any image of the engine, for a container that never runs; ``owner`` becomes the owner of
        the files, as ``UID:GID``.
        """
        path = await self._contents.get(folder.digest, folder.size)
        uid, _, gid = owner.partition(":")
        ids = (int(uid), int(gid) if gid.isdecimal() else 0) if uid.isdecimal() else None
        archive = await archive_of({folder: path}, owner=ids, folders=True)
        if archive is None:
            return
        async with filling(self._engine, name, image, owner) as helper:
            await ask_engine(self._engine, "PUT", f"/containers/{helper}/archive?path={INSIDE}", feed=archive)

    async def settle_file(
        self, name: str, content: File, access: Access, image: str, user: User
    ) -> FileState:
        """Give the one file of a volume its deployed content, unless a program has changed it."""
        from swarmlet.workloads.containers.storage.single_files import SingleFile  # noqa: PLC0415 - it imports this

        async with filling(self._engine, name, image, "0:0") as helper:
            return await SingleFile(self._engine, self._contents, name, helper).settle(content, access, user)

    async def settle_folder(self, start: FolderStart) -> tuple[bytes, str]:
        """Bring what has changed in the folder that a volume follows; return its note, and a warning."""
        from swarmlet.workloads.containers.storage.deployed_folders import DeployedFolder  # noqa: PLC0415 - as above

        return await DeployedFolder(self._engine, self._contents, start).settle()

    async def directory_of(self, name: str) -> str:
        """Return the path of a volume on the engine's machine."""
        place = (await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}") or {}).get("Mountpoint")
        if not place:
            raise error(
                Code.ENGINE_REFUSED, detail=f"the engine does not report the path of the volume {name}"
            )
        return str(place)

    async def remove(self, name: str) -> None:
        """Remove a volume; it may be gone. Its last container may still be ending."""
        for looks in reversed(range(REMOVAL_LOOKS)):
            try:
                await ask_engine(self._engine, "DELETE", f"/volumes/{quote(name)}")
            except SwarmletError as failure:
                if not looks or not any(text in str(failure) for text in _IN_USE):
                    raise
                await self._remove_resting(name)
                await asyncio.sleep(LOOK_S)
            else:
                return

    async def _remove_resting(self, name: str) -> None:
        """Remove the ended containers that wait with a volume for their next start."""
        wanted = {"volume": [name], "label": [f"{LABEL_NODE}={self._node.node_uid}"]}
        listed = await self._engine.ask(
            f"/containers/json?all=1&filters={quote(msgspec.json.encode(wanted))}"
        )
        for container in filter(is_resting, map(read_found, listed)):
            await self._engine.remove(container.container_id)

    async def has_files_at(self, path: str, image: str) -> bool:
        """Return whether the engine's machine has a folder with any entry at a path; any image will do."""
        from swarmlet.workloads.containers.storage import host_probe  # noqa: PLC0415 - it imports this

        return await host_probe.has_files(self._engine, path, image)

    async def sizes(self, names: Collection[str]) -> Mapping[str, int]:
        """Return the bytes in each of these volumes, if they are known."""
        return await sizes_of(self._engine, names)


async def sizes_of(engine: Engine, names: Collection[str]) -> Mapping[str, int]:
    """Return the bytes in each of these volumes, if they are known.

    An engine is slow and measures all its volumes. So this agent measures every volume that it can read.
    """
    by_name: dict[str, int] = {}
    for name in names:
        place = (await ask_engine(engine, "GET", f"/volumes/{quote(name)}") or {}).get("Mountpoint")
        if place and os.access(place, os.R_OK | os.X_OK):
            by_name[name] = await asyncio.to_thread(used_below, Path(place))
    if len(by_name) < len(names):
        usage = await ask_engine(engine, "GET", "/system/df?type=volume&verbose=1") or {}
        for volume in usage.get("Volumes") or (usage.get("VolumeUsage") or {}).get("Items") or ():  # API 1.52
            size = (volume.get("UsageData") or {}).get("Size", -1)
            if volume.get("Name") in names and size >= 0:
                by_name.setdefault(str(volume["Name"]), int(size))
    return by_name


@contextlib.asynccontextmanager
async def filling(engine: Engine, name: str, image: str, owner: str) -> AsyncIterator[str]:
    """Have a container with a volume during a block; it never runs."""
    mount = {"Type": "volume", "Source": name, "Target": INSIDE}
    body = {
        "Image": image,
        "Entrypoint": ["-"],
        "User": owner,  # to whom Podman gives the volume itself
        "HostConfig": {"NetworkMode": "none", "Mounts": [mount]},
    }
    await discard_helper(engine, name)
    await ask_engine(engine, "POST", f"/containers/create?name={_helper(name)}", body)
    try:
        yield _helper(name)
    finally:
        await discard_helper(engine, name)


async def discard_helper(engine: Engine, name: str) -> None:
    """Remove the container that fills a volume, also that of an agent that was killed."""
    await ask_engine(engine, "DELETE", f"/containers/{_helper(name)}?force=true&v=true")


def _helper(name: str) -> str:
    return f"{name}-filling"


async def set_owner(
    engine: Engine, container_id: str, image: str, volumes: Mapping[str, bool], owner: str
) -> None:
    """Make the user of a created container the owner of its volumes.

    An engine copies the image's directory at that path into a new volume, with its owner; without such a
    directory root owns the volume. Podman makes the user of the first container the owner by itself.

    Args:
        engine: The engine of the container.
        container_id: The container, which has not run yet.
        image: Any local image, for a second container that never runs: the file system of the first container
            is read-only, even for its engine.
        volumes: The paths of the volumes, and whether containers of other users write there too.
        owner: The user of the container, as ``UID:GID``.
    """
    uid, _, gid = owner.partition(":")
    if not uid.isdecimal():
        return
    ids = int(uid), int(gid) if gid.isdecimal() else 0
    closed = [
        folder
        for path, shared in volumes.items()
        if (folder := await _opened(engine, container_id, path, ids, shared=shared)) is not None
    ]
    await _change_folders(engine, container_id, image, closed)


async def open_to_all(engine: Engine, container_id: str, image: str, paths: Collection[str]) -> None:
    """Let every user write to the volumes at these paths of a created container; see :func:`set_owner`."""
    folders = [tarfile.TarInfo(path.strip("/")) for path in paths]
    for folder in folders:
        folder.type, folder.mode = tarfile.DIRTYPE, 0o777
    await _change_folders(engine, container_id, image, folders)


async def _change_folders(
    engine: Engine, container_id: str, image: str, closed: Collection[tarfile.TarInfo]
) -> None:
    if not closed:
        return
    if engine.podman:
        # A new volume becomes like the directory that it covers; a used one is reached by its own path only.
        target = f"/containers/{container_id}/archive?path=/"
        await ask_engine(engine, "PUT", target, feed=archive_of_folders(closed))
        for folder in closed:
            path, folder.name = folder.name, "."
            await ask_engine(engine, "PUT", target + quote(path), feed=archive_of_folders([folder]))
        return
    body = {
        "Image": image,
        "Entrypoint": ["-"],
        "HostConfig": {"NetworkMode": "none", "VolumesFrom": [container_id]},
    }
    helper_id = (await ask_engine(engine, "POST", "/containers/create", body))["Id"]
    try:
        archive = archive_of_folders(closed)
        await ask_engine(engine, "PUT", f"/containers/{helper_id}/archive?path=/", feed=archive)
    finally:
        await ask_engine(engine, "DELETE", f"/containers/{helper_id}?force=true")


async def _opened(
    engine: Engine, container_id: str, path: str, ids: tuple[int, int], *, shared: bool
) -> tarfile.TarInfo | None:
    """Return a directory of a container as a user may write to it, ``None`` when the user may already.

    A shared directory keeps its owner, and is opened to everybody.
    """
    target = f"/containers/{container_id}/archive?path={quote(path)}"
    try:
        async with engine.stream(target) as answer:
            head = await answer.read(_HEAD)
        first = BoundedTar.open(fileobj=io.BytesIO(head.ljust(_HEAD, b"\0")), mode="r|").next()
    except (EngineStreamError, tarfile.TarError):
        first = None
    folder = tarfile.TarInfo(path.strip("/"))
    folder.type, folder.mode, (folder.uid, folder.gid) = tarfile.DIRTYPE, 0o755, ids
    if first is None:
        return folder
    if engine.podman and not shared:  # its archives name the container's user as the owner of everything
        folder.mode = first.mode
        return folder
    if first.uid == ids[0] or (first.gid == ids[1] and first.mode & 0o020) or first.mode & 0o002:
        return None
    if shared and first.uid:
        folder.mode, folder.uid, folder.gid = 0o777, first.uid, first.gid
    return folder


def owned_by_engine(places: Collection[HostPath]) -> dict[str, bool]:
    """Return the engine's volumes among granted places that a container may write to, as above."""
    volumes = (
        place for place in places if not place.source.startswith("/") and not (place.is_scratch or place.bind)
    )
    return {place.target: place.shared for place in volumes if place.writable}


async def ask_engine(
    engine: Engine, method: str, target: str, body: object = None, feed: Feed | None = None
) -> Any:
    """Send a request to an engine; return its answer, ``None`` when the object does not exist."""
    await engine.connect()
    payload = b"" if body is None else msgspec.json.encode(body)
    try:
        async with engine.stream(target, method, head_s=_LONG_S, body=payload, feed=feed) as answer:
            text = await answer.read()
    except EngineStreamError as failure:
        if failure.status == _NOT_FOUND and method != "POST":
            return None
        raise error(
            Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=words(str(failure))
        ) from failure
    return msgspec.json.decode(text) if text.strip() else None
