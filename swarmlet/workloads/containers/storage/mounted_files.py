"""Mounts the files and folders that a container may only read, from a volume that ends with its replica.

In an image root could write to them, and a folder would not hide what the image has there.
"""

from __future__ import annotations

import os
import posixpath
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.model.digest import sha256_hex
from swarmlet.model.folder_listing import Entries
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.spec import File
from swarmlet.model.workload import Assignment, WorkloadSpec
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.identity import LABEL_ASSIGNMENT, LABEL_NODE
from swarmlet.workloads.containers.images.user_and_paths import Image
from swarmlet.workloads.containers.storage.listings import listed_for, unpack_listed
from swarmlet.workloads.containers.storage.scratch import LABEL_SCRATCH
from swarmlet.workloads.containers.storage.volumes import EngineVolumes, ask_engine
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.resources.folder_merge import Use
from swarmlet.workloads.resources.grants import Grant, HostPath

#: The place of the volume in a container: an engine removes no volume that is mounted.
_HELD_AT: Final = "/dev/.swarmlet-files"


class MountedFiles:
    """The read-only files of the containers of one node."""

    def __init__(self, engine: Engine, node: Node, contents: Contents) -> None:
        self._engine, self._node, self._contents = engine, node, contents

    async def grant(self, job: Job, image: Image, owner: str, others: Grant) -> Grant:
        """Return the mounts of the files of a container; for a new one, write them for the user ``owner``."""
        replica = job.earlier.get(LABEL_ASSIGNMENT) or job.assignment.assignment_id
        unique = f"{self._node.node_uid}/{replica}" + (f"/{job.step}" if job.step else "")
        name = f"swarmlet-files-{sha256_hex(unique.encode())[:24]}"
        if not job.earlier:
            await self._write(name, job.assignment, image, owner, others)
        directory = await EngineVolumes(self._engine, self._node, self._contents).directory_of(name)
        mounted = enumerate(file for file in job.assignment.spec.files if file.access)
        places = (HostPath(f"{directory}/{number}", from_root(file.path)) for number, file in mounted)
        return Grant(places=(*places, HostPath(name, _HELD_AT)))

    async def _write(
        self, name: str, assignment: Assignment, image: Image, owner: str, others: Grant
    ) -> None:
        engine, contents, spec = self._engine, self._contents, assignment.spec
        mounted = [file for file in spec.files if file.access]
        points, files, empty = (
            _mount_points(spec, image, others.places),
            dict[File, Entries](),
            dict[str, bool](),
        )
        for number, file in enumerate(mounted):
            entries = await listed_for(engine, contents, file, [Use(owner, writes=False)])
            files[replace(file, path=str(number))] = entries
            empty |= {f"{number}/{path}": kind for path, kind in _missing(file, entries, points).items()}
        await EngineVolumes(engine, self._node, contents).discard(name)
        labels = {LABEL_NODE: self._node.node_uid, LABEL_SCRATCH: assignment.assignment_id}
        await ask_engine(engine, "POST", "/volumes/create", {"Name": name, "Labels": labels})
        await unpack_listed(engine, contents, name, image.identity, files, empty=empty)


def _mount_points(spec: WorkloadSpec, image: Image, places: Sequence[HostPath]) -> dict[str, bool]:
    """Return the path of each mount of a container, with whether it is a folder."""
    points = (
        *((path, True) for path in image.volumes),
        *((place.target, not _is_file(place.source)) for place in places),
        *((volume.path, not volume.file) for volume in spec.volumes),
        *((file.path, file.unpack) for file in spec.files if file.access),
    )
    return {from_root(path): is_folder for path, is_folder in points}


def _is_file(source: str) -> bool:
    return source.startswith("/") and os.path.isfile(source)  # noqa: PTH113 - never raises


def _missing(folder: File, entries: Entries, points: Mapping[str, bool]) -> dict[str, bool]:
    """Return the mount points that a folder lacks: no engine can make them where nobody may write."""
    top = from_root(folder.path)
    inside = {
        posixpath.relpath(path, top): kind
        for path, kind in points.items()
        if path != top and is_in(path, top)
    }
    return {path: kind for path, kind in inside.items() if folder.unpack and os.fsencode(path) not in entries}
