"""Gives directories of a writable root file system to a container's user, and measures what it writes."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import tarfile
import time
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.workloads.containers.async_calls import request_json
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.file_archive import archive_of_folders
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.storage.volumes import sizes_of
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.persistence.eviction import used_below

if TYPE_CHECKING:
    from swarmlet.workloads.containers.engine import Engine
    from swarmlet.workloads.containers.images.user_and_paths import Folder
    from swarmlet.workloads.containers.storage.scratch import SharedScratch

#: Seconds that an engine may take to measure its containers.
_LONG_S: Final = 1800
#: The names that engines give to volumes without one.
_UNNAMED: Final = re.compile(r"[0-9a-f]{64}\Z")


class Layers:
    """The writable root file systems of this node's running containers, and their scratch on the disk."""

    def __init__(self, engine: Engine, scratch: SharedScratch) -> None:
        """Measure containers of ``engine``."""
        self._engine = engine
        self.scratch = scratch
        self._assignments: dict[str, str] = {}
        #: The directory with what each container wrote; empty if this agent cannot read one.
        self._directories: dict[str, str] = {}
        #: The volumes that the image of each container declares: they end with it, and count too.
        self._volumes: dict[str, tuple[str, ...]] = {}
        self._sizes: dict[str, int] = {}

    def add(self, container_id: str, assignment_id: str) -> None:
        """Measure a running container of an assignment."""
        self._assignments[container_id] = assignment_id

    def leave(self, container_id: str) -> None:
        """Stop measuring a container that has ended."""
        for entries in (self._assignments, self._directories, self._volumes, self._sizes):
            entries.pop(container_id, None)

    def __bool__(self) -> bool:
        """Return whether a container runs that may write to the engine's disk."""
        return bool(self._assignments or self.scratch)

    def usage(self) -> dict[str, int]:
        """Return the bytes that the containers of each assignment wrote, as last counted."""
        sizes = self.scratch.usage()
        for container_id, assignment_id in list(self._assignments.items()):
            sizes[assignment_id] = sizes.get(assignment_id, 0) + self._sizes.get(container_id, 0)
        return sizes

    async def count(self) -> None:
        """Count what each container wrote; keep the last sizes while the engine does not answer.

        An engine needs long for this. So this agent measures what it can read itself.
        """
        with contextlib.suppress(SwarmletError):
            await self.scratch.count()
            for container_id in self._assignments.keys() - self._directories.keys():
                self._directories[container_id], self._volumes[container_id] = await self._find(container_id)
            self._sizes |= await self._measure(dict(self._directories), dict(self._volumes))
        for known in (self._sizes, self._directories, self._volumes):
            for gone in known.keys() - self._assignments.keys():
                del known[gone]

    async def _measure(
        self, directories: Mapping[str, str], volumes: Mapping[str, tuple[str, ...]]
    ) -> dict[str, int]:
        """Return the bytes that each container wrote to its directory and to its volumes."""
        listed = None if all(directories.values()) else await _ask(self._engine, "/containers/json?size=1")
        sizes = {str(entry.get("Id")): int(entry.get("SizeRw") or 0) for entry in listed or ()}
        in_volumes = await sizes_of(self._engine, [name for names in volumes.values() for name in names])
        for container_id, directory in directories.items():
            if directory:
                sizes[container_id] = await asyncio.to_thread(used_below, Path(directory))
            if container_id in sizes:
                sizes[container_id] += sum(in_volumes.get(name, 0) for name in volumes[container_id])
        return sizes

    async def _find(self, container_id: str) -> tuple[str, tuple[str, ...]]:
        """Return the directory of a container's own files, if there is one to read, and its own volumes.

        The containerd image store names no directory.
        """
        inspected = await _ask(self._engine, f"/containers/{container_id}/json") or {}
        driver = inspected.get("GraphDriver") or {}
        directory = str((driver.get("Data") or {}).get("UpperDir") or "")
        names = (str(mount.get("Name") or "") for mount in inspected.get("Mounts") or ())
        return directory if os.access(directory, os.R_OK | os.X_OK) else "", tuple(
            filter(_UNNAMED.match, names)
        )


async def give_folders(engine: Engine, container_id: str, folders: Collection[Folder], owner: str) -> None:
    """Create directories in a container that has not run yet, or change their owner and mode.

    Args:
        engine: The engine of the container.
        container_id: The container; its root file system can be written to.
        folders: The directories.
        owner: Their new owner, as ``UID:GID``.
    """
    if not folders:
        return
    uid, _, gid = owner.partition(":")
    headers = [tarfile.TarInfo(folder.path.lstrip("/")) for folder in folders]
    for info, folder in zip(headers, folders, strict=True):
        info.type, info.mode, info.mtime = tarfile.DIRTYPE, folder.mode, int(time.time())
        info.uid, info.gid = int(uid) if uid.isdecimal() else 0, int(gid) if gid.isdecimal() else 0
    target = f"/containers/{container_id}/archive?path=/"
    try:
        async with engine.stream(target, "PUT", feed=archive_of_folders(headers)) as answer:
            await answer.read()
    except EngineStreamError as failure:
        raise error(
            Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=words(str(failure))
        ) from failure


async def _ask(engine: Engine, target: str) -> Any:
    """Return the engine's answer, ``None`` when the container is gone."""
    await engine.connect()
    try:
        return await request_json(*engine.place(target), limit_s=_LONG_S)
    except GoneError:
        return None
