"""Handlers for volumes and lent folders, and for backups, restores and moves."""

from __future__ import annotations

from typing import Any

from swarmlet.coordinator.control import (
    folders,
    transfers,
    volumes,
)
from swarmlet.coordinator.control.contents import MOST_BYTES, Incoming
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.errors import Code, error
from swarmlet.model.backups import (
    BackedUpRequest,
    BackupList,
    BackupPlan,
    BackupRequest,
    ExportRequest,
    FetchRequest,
    FolderRestoreRequest,
    MoveRequest,
    RecoverRequest,
    RestoreOptions,
    RestorePlan,
    RestoreRequest,
    TransferList,
    UploadView,
)
from swarmlet.model.folder_list import FolderList
from swarmlet.model.text import printable
from swarmlet.model.volume_list import VolumeList


async def listing(call: Call[None]) -> VolumeList:
    """``GET /v1/volumes``."""
    return await volumes.listing(call.context)


async def list_folders(call: Call[None]) -> FolderList:
    """``GET /v1/folders``."""
    return await folders.listing(call.context)


async def remove(call: Call[Nothing]) -> VolumeList:
    """``DELETE /v1/nodes/{ref}/volumes/{workload}/{replica}/{name}``."""
    workload, number, name = (call.params[part] for part in ("workload", "replica", "name"))
    if not number.isdecimal():
        raise error(Code.VOLUME_NOT_FOUND, name=f"{name} of replica {number[:20]} of {workload}")
    return await volumes.remove(call.context, call.ref, (workload, int(number), name))


async def list_transfers(call: Call[None]) -> TransferList:
    """``GET /v1/transfers``."""
    return await transfers.listing(call.context)


async def move(call: Call[MoveRequest]) -> TransferList:
    """``POST /v1/moves``."""
    return await transfers.move(call.context, call.body)


async def backup_plan(call: Call[None]) -> BackupPlan:
    """``GET /v1/backups/{ref}``."""
    return await transfers.backup_plan(call.context, call.ref)


async def back_up(call: Call[BackupRequest]) -> TransferList:
    """``POST /v1/backups/{ref}``."""
    return await transfers.back_up(call.context, call.ref, call.body)


async def export(call: Call[ExportRequest]) -> Upgrade:
    """``POST /v1/backups/{ref}/export``."""
    return await transfers.export(call.context, call.ref, call.body.source)


async def backed_up(call: Call[BackedUpRequest]) -> TransferList:
    """``POST /v1/backups/{ref}/done``."""
    return await transfers.backed_up(call.context, call.ref, call.body)


async def fetch(call: Call[FetchRequest]) -> Upgrade:
    """``POST /v1/backups/{ref}/fetch``."""
    return await transfers.fetch(call.context, call.ref, call.body)


async def restore(call: Call[RestoreRequest]) -> RestorePlan | TransferList:
    """``POST /v1/restores``."""
    from swarmlet.coordinator.control.restores import placement  # noqa: PLC0415 - rarely needed

    return await placement.restore(call.context, call.body)


async def list_backups(call: Call[None]) -> BackupList:
    """``GET /v1/folders/{ref}/backups``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - rarely needed

    request = FetchRequest(folder=call.ref[:255], node=call.query.get("node", "")[:255])
    return await from_backups.listing(call.context, request)


async def restore_from_folder(call: Call[FolderRestoreRequest]) -> TransferList:
    """``POST /v1/backups/{ref}/restore``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - as above

    return await from_backups.from_folder(call.context, call.ref, call.body)


async def upload(call: Call[Incoming]) -> UploadView:
    """``PUT /v1/restores/uploads/{name}``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - as above

    offset, size = (call.query.number(name, 0, MOST_BYTES) for name in ("offset", "size"))
    return await from_backups.add_upload(call.context, _file_name(call), offset or 0, size, call.body)


async def restore_upload(call: Call[RestoreOptions]) -> TransferList:
    """``POST /v1/restores/uploads/{name}``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - as above

    return await from_backups.from_upload(call.context, _file_name(call), call.body)


def _file_name(call: Call[Any]) -> str:
    return printable(call.params["name"], 100)


async def recover(call: Call[RecoverRequest]) -> TransferList:
    """``POST /v1/nodes/{ref}/recover``."""
    from swarmlet.coordinator.control.restores import recovery  # noqa: PLC0415 - as above

    return await recovery.recover(call.context, call.ref, call.body)


async def cancel(call: Call[Nothing]) -> TransferList:
    """``DELETE /v1/transfers/{name}``."""
    return await transfers.cancel(call.context, call.params["name"])


async def receive(call: Call[Nothing]) -> Upgrade:
    """``POST /v1/nodes/{ref}/transfers/{name}``."""
    return await transfers.receive(call.context, call.ref, call.params["name"])
