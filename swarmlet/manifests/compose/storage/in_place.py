"""Decides which paths of a Compose project cannot be mounted where they are. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from swarmlet.manifests.compose.storage.mounts import Mount, Paths
from swarmlet.model.paths import is_in


def obstacles(mounts: Mapping[str, Sequence[Mount]], paths: Paths) -> dict[str, str]:
    """Return the sources of the project's paths, each with why it cannot be mounted in place, if so."""
    project = paths.real(".")
    own = [
        (service, mount, real)
        for service, of_service in mounts.items()
        for mount in of_service
        if mount.is_path and (is_in(real := paths.real(mount.source), project) or mount.is_beside)
    ]
    writers = {(real, service): mount.source for service, mount, real in own if not mount.read_only}
    found: dict[str, str] = {}
    for service, mount, real in own:
        # A running container could exchange the path between the node's check and the engine's mount.
        around = (
            f"{writer} can write to {source}, and could replace this path with a symlink. Mount {source} in "
            "this service too"
            for (outer, writer), source in writers.items()
            if writer != service and real != outer and is_in(real, outer)
        )
        why = (
            next(around, "")
            if is_in(real, project)
            else f"{real} is outside the project folder. Move it into the project"
        )
        found[mount.source] = found.get(mount.source) or why
    return found
