"""Handlers for deployments of several workloads, and for dry runs."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial

import msgspec

from swarmlet.coordinator.api.handlers import namespaces
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.errors import invalid_request
from swarmlet.model.backups import TransferList
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.pasted_file import FileView, PastedFile, TranslationView
from swarmlet.model.pulls import FetchLine
from swarmlet.model.requests import DeployRequest
from swarmlet.model.responses import View
from swarmlet.model.workload_requests import SubmitRequest


async def try_workload(call: Call[SubmitRequest]) -> DeploymentView:
    """``POST /v1/workloads/dry-run``."""
    return await deploy.try_workload(call.context, call.body)


async def apply(call: Call[DeployRequest]) -> DeploymentView:
    """``POST /v1/deployments``."""
    if call.body.copies and not call.body.dry_run:
        raise invalid_request("this route makes no copies", "send it to  POST /v1/deployments/copies")
    return await deploy.deploy(call.context, call.body)


async def apply_with_copies(call: Call[DeployRequest]) -> TransferList:
    """``POST /v1/deployments/copies``."""
    from swarmlet.coordinator.control.deployments import folder_switch  # noqa: PLC0415 - rarely needed

    return await folder_switch.begin(call.context, call.body)


async def start(call: Call[Nothing]) -> DeploymentView:
    """``POST /v1/applications/{name}/start``."""
    from swarmlet.coordinator.control.deployments import app_lifecycle  # noqa: PLC0415 - rarely needed

    return await app_lifecycle.start(call.context, call.params["name"][:255])


async def remove(call: Call[Nothing]) -> DeploymentView:
    """``DELETE /v1/applications/{name}``."""
    from swarmlet.coordinator.control.deployments import app_lifecycle  # noqa: PLC0415 - rarely needed

    return await app_lifecycle.remove(call.context, call.params["name"][:255])


async def translate(call: Call[PastedFile]) -> TranslationView:
    """``POST /v1/deployments/translation``."""
    from swarmlet.coordinator.control.deployments.translation import translation  # noqa: PLC0415 - loads yaml

    return await translation(call.context, call.body, partial(namespaces.usable, call.context))


async def file_of(call: Call[None]) -> FileView:
    """``GET /v1/workloads/{ref}/file``."""
    from swarmlet.coordinator.control.deployments import editing  # noqa: PLC0415 - as above

    return await editing.file_of(call.context, call.ref)


async def keep_file(call: Call[PastedFile]) -> View:
    """``PUT /v1/workloads/{ref}/file``."""
    from swarmlet.coordinator.control.deployments import editing  # noqa: PLC0415 - as above

    return await editing.keep(call.context, call.ref, call.body)


async def fetch_images(call: Call[DeployRequest]) -> AsyncGenerator[bytes, None]:
    """``POST /v1/deployments/images``."""
    return _encoded(await deploy.fetch(call.context, call.body))


async def _encoded(lines: AsyncGenerator[FetchLine, None]) -> AsyncGenerator[bytes, None]:
    async with aclosing(lines):
        async for line in lines:
            yield msgspec.json.encode(line) + b"\n"
