"""Handlers for the off-site copies of backups."""
# ruff: noqa: PLC0415 - most clusters never load these operations

from __future__ import annotations

from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.offsite import DownloadRequest, OffsiteRequest, OffsiteView
from swarmlet.model.views import WorkloadView


async def status(call: Call[None]) -> OffsiteView:
    """``GET /v1/offsite``."""
    from swarmlet.coordinator.control.offsite import settings

    return await settings.status(call.context)


async def turn_on(call: Call[OffsiteRequest]) -> OffsiteView:
    """``POST /v1/offsite``."""
    from swarmlet.coordinator.control.offsite import settings

    return await settings.turn_on(call.context, call.body)


async def turn_off(call: Call[Nothing]) -> OffsiteView:
    """``DELETE /v1/offsite``."""
    from swarmlet.coordinator.control.offsite import settings

    return await settings.turn_off(call.context)


async def prepare(call: Call[OffsiteRequest]) -> WorkloadView:
    """``POST /v1/offsite/repository``."""
    from swarmlet.coordinator.control.offsite import settings

    return await settings.prepare(call.context, call.body)


async def download(call: Call[DownloadRequest]) -> WorkloadView:
    """``POST /v1/offsite/downloads``."""
    from swarmlet.coordinator.control.offsite import settings

    return await settings.download(call.context, call.body)
