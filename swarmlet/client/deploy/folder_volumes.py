"""Completes the volumes that follow folders: for ``--overwrite``, and after an adoption."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from swarmlet.client import folder_archive
from swarmlet.client.api import Api
from swarmlet.client.uploads import Uploads
from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Volume

#: The most bytes of a folder that is uploaded while its project is stopped.
_MOST_ADOPTED: Final = 100_000_000


def overwriting(request: DeployRequest, names: Collection[str]) -> DeployRequest:
    """Return a request whose folders replace the files in conflict in some volumes, once.

    Raises:
        SwarmletError: ``SWL-400``: one of them follows no folder.
    """
    known = {volume.name for workload in request.workloads for volume in workload.volumes if volume.listing}
    for name in sorted({*names} - known):
        hint = f"specify one of {few(sorted(known), 5)}" if known else "remove --overwrite"
        raise usage_error(
            f"--overwrite specifies {name[:63]!r}, but no volume with that name is copied from a local "
            "folder",
            hint,
        )
    word = secrets.token_hex(8)
    return _changed(
        request, lambda one: replace(one, overwrite=word) if one.listing and one.name in names else one
    )


def following(api: Api, request: DeployRequest, folders: Mapping[str, str]) -> DeployRequest:
    """Upload the small folders of a stopped project, by their volumes; return a request that follows them."""

    def followed(volume: Volume) -> Volume:
        folder, uploads = folders.get(volume.name), Uploads(".")
        if folder and not volume.of:
            with contextlib.suppress(SwarmletError, OSError, ValueError):  # the next deployment says why
                size = sum(entry.size for entry in folder_archive.entries(Path(folder)))
                if size <= _MOST_ADOPTED and (listing := uploads.listing(folder)):
                    initial = uploads.path(folder, ".")
                    uploads.bring(api)
                    return replace(volume, initial=initial, listing=listing)
        return volume

    return _changed(request, followed)


def _changed(request: DeployRequest, change: Callable[[Volume], Volume]) -> DeployRequest:
    workloads = (replace(one, volumes=tuple(map(change, one.volumes))) for one in request.workloads)
    return replace(request, workloads=tuple(workloads))
