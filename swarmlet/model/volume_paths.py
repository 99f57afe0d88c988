"""Names volumes after their paths, if a file or an image gives them none. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Final

from swarmlet.model.digest import sha256_hex
from swarmlet.model.paths import from_root
from swarmlet.model.spec import Volume
from swarmlet.model.workload import WorkloadSpec, host_access

#: Most letters of a volume's name.
_MOST_LETTERS: Final = 63

#: Words of a node's warning that a file of a container does not have the content that was deployed last.
FILE_KEPT: Final = "does not get the content that was deployed last"
#: The name of the file in a volume that holds one file.
SINGLE_FILE: Final = "file"


def name_of(path: str) -> str:
    """Return the name of a volume that has none, after its path."""
    return re.sub(r"[^a-z0-9._-]+", "-", path.lower()).strip("-._")[:_MOST_LETTERS].rstrip("-._")


def is_shortened(name: str) -> bool:
    """Return whether the name of a volume may lack the end of its path."""
    return len(name) >= _MOST_LETTERS - 1


def unique_name(path: str, target: str = "") -> str:
    """Return the name with a hash that a volume gets where other paths may have its usual name."""
    name = name_of(path) or name_of(target)
    return free_name(name, path, [name])


def free_name(name: str, path: str, taken: Collection[str]) -> str:
    """Return the name of a volume, with a part of the path's hash if another volume has that name."""
    if name and name not in taken:
        return name
    digest = sha256_hex(path.encode())[:6]
    return f"{name[: _MOST_LETTERS - len(digest) - 1]}-{digest}".lstrip("-")


def declared_volumes(spec: WorkloadSpec, paths: Iterable[str]) -> tuple[Volume, ...]:
    """Return the volumes for the paths that an image declares, except where the workload mounts something."""
    folders = (folder.path for folder in spec.folders or ())
    mounted = {*spec.scratch, *folders, *(volume.path for volume in spec.volumes)}
    mounted.update(file.path for file in spec.files if file.access)
    if host := host_access(spec):
        mounted.update(mount.path for mount in host.mounts)
        mounted.update(volume.path for volume in host.volumes)
    names = {volume.name for volume in spec.volumes if not volume.of}
    volumes = []
    for path in sorted({*map(from_root, paths)} - {*map(from_root, mounted)}):
        name = free_name(name_of(path), path, names)
        names.add(name)
        volumes.append(Volume(name, path))
    return tuple(volumes)
