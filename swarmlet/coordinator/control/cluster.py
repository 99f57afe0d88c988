"""Shows the cluster as a whole, and changes its settings."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    RotateDataKey,
    SetApiPort,
    SetPairing,
)
from swarmlet.errors import Code, SwarmletError, invalid_request
from swarmlet.model.address import is_ip, parse_address
from swarmlet.model.coordinators import API_PORT
from swarmlet.model.people import ApiPortRequest, ApiPortView
from swarmlet.model.uploads import KeyView
from swarmlet.model.views import (
    ClusterView,
)


async def status(context: Context) -> ClusterView:
    """Return the state of the cluster in numbers, and its addresses."""
    reach = context.services.reach()
    view = await context.services.overview()
    return view if reach is None else replace(view, api=reach.endpoints)


async def set_pairing(context: Context, *, on: bool) -> ClusterView:
    """Let devices without a token ask for approval, or not."""
    await context.writer.apply(
        SetPairing(at_ms=context.now_ms(), actor=context.actor, key=context.key, on=on)
    )
    return await context.services.overview()


async def set_api(context: Context, request: ApiPortRequest) -> ApiPortView:
    """Open or close the port for other machines, at once and for later starts.

    Raises:
        SwarmletError: ``SWL-608``: there are several coordinators, or the port cannot be opened.
    """
    services, example = context.services, "stratoswarm cluster api on 0.0.0.0:7947"
    if services.switch_api is None or services.group is not None:
        detail = "the API port cannot be changed in a cluster with several coordinators, or in a test restore"
        raise invalid_request(detail, "to revoke one user's access, run  stratoswarm users rm NAME")
    try:
        address = parse_address(request.address, API_PORT) if request.on else None
    except ValueError:
        address = None
    if request.on and not (address and is_ip(address.host)):
        raise invalid_request(f"{request.address!r} is not an IP address to listen on", example)
    try:
        note = await services.switch_api(address)
    except SwarmletError as failure:
        if failure.code not in {Code.PORT_IN_USE, Code.ADDRESS_NOT_OURS}:
            raise
        raise invalid_request(failure.what, "stratoswarm cluster api on 0.0.0.0:7948") from None
    await context.writer.apply(
        SetApiPort(at_ms=context.now_ms(), actor=context.actor, key=context.key, address=str(address or ""))
    )
    reach = services.reach()
    return ApiPortView(endpoints=() if reach is None else reach.endpoints, note=note)


async def rotate_key(context: Context) -> KeyView:
    """Seal with a new key from now on; earlier keys still open what they sealed."""
    services = context.services
    try:
        await asyncio.to_thread(services.keys.turn, services.keep_keys)
    except OverflowError as overflow:
        detail = f"{overflow}, which is the maximum"
        raise invalid_request(detail, "stratoswarm cluster status") from None
    await context.writer.apply(
        RotateDataKey(
            at_ms=services.clock.wall_ms(), actor=context.actor, key=context.key, intent=context.intent()
        )
    )
    workloads = (row for row in services.cluster.listed.values() if not row.stopping)
    return KeyView(
        secrets=tuple(dict.fromkeys(record.name for record in await context.reader.read(queries.secrets))),
        workloads=tuple(sorted({row.spec.full_name for row in workloads if row.env is not None})),
    )
