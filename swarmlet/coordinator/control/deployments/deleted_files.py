"""Lists the files that a deployment deletes from volumes, and keeps another checkout from doing so unasked.

A volume follows a folder of the project. A fresh clone lacks the files that Git ignores, such as uploads.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_users
from swarmlet.errors import invalid_request
from swarmlet.model.folder_listing import Entries, Form
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import MOST_LISTING_BYTES, Listing, Volume
from swarmlet.model.text import printable
from swarmlet.model.volumes import key_of
from swarmlet.model.warning_classes import Harmless, WarningText

_NAMED: Final = 5


async def check_deletions(
    context: Context, request: DeployRequest, diffs: Sequence[Difference]
) -> tuple[WarningText, ...]:
    """Return a warning for each volume that loses files which an earlier deployment has brought.

    Raises:
        SwarmletError: ``SWL-608``: that came from another folder, and the volume is not to be overwritten.
    """
    cluster, warnings = context.services.cluster, []
    app = cluster.apps.find(request.app)
    last = app.source.folder if app and app.source else ""
    is_elsewhere = request.source and request.source.folder != last
    for volume, before, after in _list_changed(cluster, diffs):
        if not (deleted := await asyncio.to_thread(_list_deleted, context.services.content, before, after)):
            continue
        files = f"{few(deleted, _NAMED)} from the volume {volume.name}"
        if is_elsewhere and not volume.overwrite:
            raise invalid_request(
                f"this would delete {files}: an earlier deployment{last and f' from {last}'} has brought"
                " those files, and this folder lacks them",
                f"copy them into this folder; or, to delete them, add  --overwrite {volume.name}",
            )
        warnings.append(Harmless.AS_WRITTEN.note(f"this deletes {files}, unless a service has changed them"))
    return tuple(dict.fromkeys(warnings))


def _list_changed(
    cluster: ClusterState, diffs: Sequence[Difference]
) -> Iterator[tuple[Volume, Listing, Listing]]:
    """Yield each volume whose folder has changed, with its earlier and its new listing."""
    for spec in (diff.spec for diff in diffs):
        for volume in (one for one in spec.volumes if one.listing):
            key = key_of(spec, 0, volume)
            users = list_users(cluster, key)
            if not (cluster.homes.copies(key) or any(not row.stopping for row in users)):
                continue  # it was deleted
            earlier = (one.listing for row in users for one in row.spec.volumes if one.name == volume.name)
            before = next((listing for listing in earlier if listing), None)
            if before and volume.listing and before != volume.listing:
                yield volume, before, volume.listing


def _list_deleted(content: Content, before: Listing, after: Listing) -> list[str]:
    """Return the files and links that only the first listing has. Blocks."""
    try:
        old, new = (_read_listing(content, one) for one in (before, after))
    except (OSError, msgspec.MsgspecError):  # a dry run uploads none, and nodes refuse a damaged one
        return []
    paths = (path for path in sorted(old.keys() - new.keys()) if old[path].form is not Form.FOLDER)
    return [printable(path.decode(errors="replace"), 80) for path in paths]


def _read_listing(content: Content, listing: Listing) -> Entries:
    with os.fdopen(content.open(listing.digest, 0), "rb") as file:
        return msgspec.msgpack.decode(file.read(MOST_LISTING_BYTES), type=Entries)
