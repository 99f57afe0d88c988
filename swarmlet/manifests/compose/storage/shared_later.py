"""Finds the volumes of an app whose place a shared folder would take, so that no data is hidden. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.manifests.compose.storage.mounts import Mount, Paths
from swarmlet.manifests.document import Fault
from swarmlet.model.names import few
from swarmlet.model.volumes import FolderCopy

_KEEPS_VOLUME: Final = (
    "keeps its volume with the data in it, although a node shares {paths} now. To copy the data there and"
    " use the folder from then on, deploy with  --use-shared"
)
_WOULD_HIDE: Final = (
    "the folder {path} would hide the volume {volume}, which {service} has used. To copy that into the"
    " folder, deploy with  --use-shared  or, to leave it in the volume, with  --use-shared --no-copy {path}"
)


class SharedLater(NamedTuple):
    """The copies that ``--use-shared`` makes, and the notices and faults without that option."""

    copies: tuple[FolderCopy, ...]
    notices: list[Fault]
    faults: list[Fault]


def shared_later(
    mounts: Mapping[str, Sequence[Mount]], names: Mapping[str, str], paths: Paths, app: str
) -> SharedLater:
    """Return what becomes of such volumes; ``names`` has the volume name of each source.

    A volume stays in use as long as the file names the path that it was made for. Another path at its place
    is refused, and so is its own path after a time without it: the folder may have newer data by then.
    """
    copies, kept, faults = list[FolderCopy](), dict[str, Mount](), list[Fault]()
    for service, own in mounts.items():
        for mount in (one for one in own if one.is_path and not one.is_beside):
            path, name = paths.whole(mount.source), names[mount.source]
            if copy := paths.shared_later(app, path, name):
                kept.setdefault(path, mount)
            elif copy := paths.replaced(app, service, mount.target, path) or paths.left_volume(
                app, path, name
            ):
                why = _WOULD_HIDE.format(path=copy.host_path, volume=copy.volume, service=service)
                faults.append(mount.where.fault(why))
            copies += [copy] if copy else []
    notice = _KEEPS_VOLUME.format(paths=few(sorted(kept), 5))
    notices = [kept[min(kept)].where.fault(notice)] if kept else []
    found = tuple(dict.fromkeys(copies))
    return SharedLater(found, [], []) if paths.uses_shared else SharedLater(found, notices, faults)
