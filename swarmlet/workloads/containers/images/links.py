"""Finds where the links of an image lead the mounts of a container. Pure.

Some releases of Docker neither read nor write the files of a container that has a mount behind a link, such
as ``/etc/localtime`` or ``/var/run/postgresql``. A mount at the link's end is the same to the program.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Collection

from swarmlet.model.paths import from_root

#: The most links in one path that Linux follows.
_MOST_LINKS = 40


def resolve_mounts(
    targets: Collection[str], declared: Collection[str], read_link: Callable[[str], str]
) -> dict[str, str]:
    """Return the path without links of each mount that can move there.

    Args:
        targets: The paths of a container's mounts.
        declared: The image's volumes. A mount stays at such a path, or the engine would add an empty volume.
        read_link: Returns the text of the image's link at a path; an empty one for anything else.
    """
    volumes = {from_root(path) for path in declared}
    mounted = volumes | {from_root(path) for path in targets}
    moved: dict[str, str] = {}
    for target in targets:
        path = from_root(target)
        end = path if path in volumes else _follow_links(path, mounted - {path}, read_link)
        if end not in {"/", *mounted, *moved.values()}:
            moved[target] = end
    return moved


def _follow_links(path: str, mounted: Collection[str], read_link: Callable[[str], str]) -> str:
    """Return where a path leads; the path itself if its links make a loop, or another mount hides one."""
    reached, rest, followed = "/", path.split("/"), 0
    while rest:
        step = posixpath.normpath(posixpath.join(reached, rest.pop(0)))
        if step in mounted or followed > _MOST_LINKS:
            return path
        if link := read_link(step) if step != reached else "":
            reached, rest, followed = "/" if link[0] == "/" else reached, link.split("/") + rest, followed + 1
        else:
            reached = step
    return reached
