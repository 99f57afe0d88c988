"""Finds the disk of a folder among the mounts, and whether a disk that belongs there is missing. Pure.

Names of devices change between boots, so a disk is known by the place where it is attached.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Sequence

from swarmlet.model.mounts import Mount, mount_of, unescape
from swarmlet.model.paths import from_root, is_in


def attached_at(mounts: Sequence[Mount], path: str) -> str:
    """Return the folder at which the file system of a real path is attached.

    Containers and units of systemd mount a folder onto itself, which says nothing about its disk. So the end
    that the mount point has in common with its place in the file system does not count.
    """
    mount = mount_of(tuple(mounts), path)
    point, root = (mount.point, mount.root) if mount is not None else ("/", "/")
    while point != "/" and posixpath.basename(point) == posixpath.basename(root):
        point, root = posixpath.dirname(point), posixpath.dirname(root)
    return point


def is_away(mounts: Sequence[Mount], path: str, known: str) -> bool:
    """Return whether a path lies on the file system above the one that was attached at ``known``."""
    return is_in(path, known) and not is_in(attached_at(mounts, path), known)


def fstab_points(text: str) -> list[str]:
    """Return the mount points in the text of ``/etc/fstab``; its format: fstab(5)."""
    entries = (line.split() for line in text.splitlines() if not line.lstrip().startswith("#"))
    return [from_root(unescape(fields[1])) for fields in entries if fields[1:] and fields[1].startswith("/")]


def unmounted(mounts: Sequence[Mount], path: str, points: Iterable[str]) -> str:
    """Return one of ``points`` that holds a path and has nothing mounted; empty when there is none."""
    holding = (point for point in points if point != "/" and is_in(path, point))
    return next((point for point in holding if mounts and not _is_mounted(mounts, point)), "")


def _is_mounted(mounts: Sequence[Mount], point: str) -> bool:
    """Return whether something is mounted at a point, other than the folder itself."""
    above = mount_of(tuple(mounts), posixpath.dirname(point))
    itself = above and (
        above.source,
        above.kind,
        from_root(f"{above.root}/{point.removeprefix(above.point)}"),
    )
    return any(mount.point == point and (mount.source, mount.kind, mount.root) != itself for mount in mounts)
