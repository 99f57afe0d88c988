"""Lets services share the files of a mounted path that lies inside another mounted folder. Pure.

Each path is stored by itself. So a service with the outer folder also mounts the inner path, at its place in
that folder. Mounting a subfolder of one volume would let a container's symbolic link lead to the host.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from swarmlet.manifests.compose.storage.host_paths import is_of_system
from swarmlet.manifests.compose.storage.mounts import Mount, Paths
from swarmlet.model.paths import from_root, is_in


class PlacedPath(NamedTuple):
    """A folder or a file that a service mounts, with its real path, and whether a node shares it."""

    service: str
    mount: Mount
    path: str
    is_lent: bool


def add_inner_mounts(
    mounts: Mapping[str, Sequence[Mount]], paths: Paths, app: str, names: Mapping[str, str]
) -> dict[str, list[Mount]]:
    """Return the mounts of each service, with the paths that others mount inside its folders.

    Args:
        mounts: The mounts of each service.
        paths: The paths of this machine.
        app: The application.
        names: The volume name of each source.
    """
    added = {service: list(own) for service, own in mounts.items()}
    written = {mount.source for own in mounts.values() for mount in own if not mount.read_only}
    every = [
        PlacedPath(service, mount, paths.real(mount.source), _is_of_node(mount, paths, app, names))
        for service, own in mounts.items()
        for mount in own
        if mount.is_path and not is_of_system(mount.source)
    ]
    for inner, outer in list_apart(every, added, written):
        place, is_written = _find_place(inner, outer), outer.mount.source in written
        # The volume of the outer folder may have files at that place, which the inner path would hide.
        would_hide = (
            paths.has_volume(app, names[outer.mount.source])
            and paths.volumes_at(app, outer.service).get(place) != names[inner.mount.source]
        )
        is_taken = any(from_root(mount.target) == place for mount in added[outer.service])
        if not (would_hide or is_taken or outer.is_lent or (outer.mount.read_only and is_written)):
            added[outer.service].append(
                inner.mount._replace(target=place, read_only=outer.mount.read_only, of="")
            )
    return added


def _is_of_node(mount: Mount, paths: Paths, app: str, names: Mapping[str, str]) -> bool:
    """Return whether a path is mounted where it is on the node, instead of being copied."""
    if mount.is_beside:
        return paths.in_place
    return paths.lent(app, paths.whole(mount.source), names[mount.source]) is not None


def list_apart(
    every: Sequence[PlacedPath], mounts: Mapping[str, Sequence[Mount]], written: Collection[str]
) -> Iterator[tuple[PlacedPath, PlacedPath]]:
    """Yield each inner path with an outer folder that misses what is written to it, or the reverse."""
    for outer in every:
        for inner in every:
            is_inside = (
                inner.path != outer.path and is_in(inner.path, outer.path) and not inner.path.endswith("/..")
            )
            is_written = inner.mount.source in written or outer.mount.source in written
            if is_inside and is_written and not (inner.is_lent and outer.is_lent):
                own = ((mount.source, from_root(mount.target)) for mount in mounts[outer.service])
                if (inner.mount.source, _find_place(inner, outer)) not in own:
                    yield inner, outer


def _find_place(inner: PlacedPath, outer: PlacedPath) -> str:
    """Return the path at which the service of a folder would find a path inside it."""
    return from_root(posixpath.join(outer.mount.target, inner.path.removeprefix(f"{outer.path}/")))
