"""Shows the cluster as a whole, and changes its settings."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    RotateDataKey,
    SetPairing,
)
from swarmlet.errors import invalid_request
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


async def rotate_key(context: Context) -> KeyView:
    """Seal with a new key from now on; earlier keys still open what they sealed."""
    services = context.services
    try:
        await asyncio.to_thread(services.keys.turn, services.keep_keys)
    except OverflowError as overflow:
        detail = f"{overflow}, which is the most that it can have"
        raise invalid_request(detail, "stratoswarm cluster status") from None
    await context.writer.apply(
        RotateDataKey(
            at_ms=services.clock.wall_ms(), actor=context.actor, key=context.key, intent=context.intent()
        )
    )
    workloads = (row for row in services.cluster.workloads.values() if not row.stopping)
    return KeyView(
        secrets=tuple(dict.fromkeys(record.name for record in await context.reader.read(queries.secrets))),
        workloads=tuple(sorted({row.spec.name for row in workloads if row.env is not None})),
    )
