"""Warns of what is not kept of the volumes at the top of a Compose file. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.manifests.compose.keys import is_external
from swarmlet.manifests.compose.storage.mounts import Paths
from swarmlet.manifests.compose.storage.sources import bound_path
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import parts_of, text_of
from swarmlet.model.names import few
from swarmlet.model.volume_paths import name_of

#: Most volumes that one notice names.
_NAMED: Final = 5


def is_adopted(volume: Value, name: str, paths: Paths, app: str) -> bool:
    """Return whether an external volume has its data from Docker Compose."""
    return "external" in parts_of(volume) and paths.has_data(app, name_of(name))


def begun_empty(volumes: Iterable[Value]) -> Iterator[Fault]:
    """Yield what is lost of the volumes at the top of a file."""
    for volume in volumes:
        parts = parts_of(volume)
        if is_external(volume):
            yield volume.fault(
                "starts empty. To keep its data from Docker Compose, use  deploy --adopt  or copy files in"
                " later with  stratoswarm cp"
            )
        elif share := bound_path(volume) or _share_of(volume):
            yield volume.fault(
                "is a local volume on its service's node, because volume drivers are not supported, so it "
                f"does not contain the files of {share}. To use those files, share their folder on a node "
                "that has it mounted (swarmlet share /PATH), and mount that path instead of the volume"
            )
        elif "driver_opts" in parts or text_of(parts.get("driver")) not in {"", "local"}:
            yield volume.fault(
                "is a local volume on its service's node: volume drivers and their options are ignored"
            )


def _share_of(volume: Value) -> str:
    """Return the disk or the share that the driver of a volume mounts; empty when it mounts none."""
    options = parts_of(parts_of(volume).get("driver_opts"))
    source = text_of(options.get("device")) or text_of(options.get("share"))
    return "" if text_of(options.get("type")) in {"tmpfs", "ramfs"} else source.rpartition("@")[2].lstrip(":")


def unshared(volumes: Iterable[Value], paths: Paths, app: str) -> Iterator[Fault]:
    """Yield one notice for the volumes whose fixed ``name`` another application may have too.

    The cluster does not know such names. One with the project's name in it is seldom meant for others.
    """
    own = (parts_of(volume) for volume in volumes if not is_external(volume))
    names = [parts["name"] for parts in own if "name" in parts]
    taken = paths.volumes_of_others(app) if names else set()
    meant = [
        name
        for name in names
        if (ours := name_of(text_of(name))) in taken or (taken and _words(app) not in _words(ours))
    ]
    if meant:
        yield meant[0].fault(
            f"does not share {few([*map(text_of, meant)], _NAMED)} with other apps, because each app has "
            "separate volumes. To share files, combine the services into one Compose file with  include"
        )


def _words(name: str) -> str:
    return re.sub(r"[._-]+", " ", f"-{name}-")
