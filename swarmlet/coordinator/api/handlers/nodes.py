"""Handlers for nodes, and for the update of their agents."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import (
    node_metrics,
    node_updates,
    nodes,
    paging,
)
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.logs import node_lines
from swarmlet.coordinator.http.call import Call, Nothing, Query
from swarmlet.errors import invalid_request
from swarmlet.model.constraints import Constraint, parse_constraint
from swarmlet.model.node_updates import NodeUpdateRequest, NodeUpdateView
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import AvailabilityRequest, LabelsRequest, ReadmitRequest, RenameRequest
from swarmlet.model.usage import HistoryView
from swarmlet.model.views import NodeView, RenamedView, RoundTripView


async def listing(call: Call[None]) -> Listing[NodeRecord]:
    """``GET /v1/nodes``."""
    page, with_past = call.query.page(paging.NODES), call.query.flag("all")
    return await nodes.listing(
        call.context, page, _conditions(call.query), brief=call.query.is_brief(), with_past=with_past
    )


async def get(call: Call[None]) -> NodeView:
    """``GET /v1/nodes/{ref}``."""
    return await nodes.get(call.context, call.ref)


async def remove(call: Call[Nothing]) -> NodeView:
    """``DELETE /v1/nodes/{ref}``."""
    block, leave_volumes = call.query.flag("block"), call.query.flag("leave-volumes")
    return await nodes.remove(call.context, call.ref, block=block, leave_volumes=leave_volumes)


async def allow(call: Call[Nothing]) -> NodeView:
    """``POST /v1/nodes/{ref}/allow``."""
    return await nodes.allow_hardware(call.context, call.ref)


async def readmit(call: Call[ReadmitRequest]) -> NodeView:
    """``POST /v1/nodes/{ref}/readmit``."""
    return await nodes.readmit(call.context, call.ref, call.body.allow)


async def rename(call: Call[RenameRequest]) -> RenamedView:
    """``POST /v1/nodes/{ref}/rename``."""
    return await nodes.rename(call.context, call.ref, call.body.name)


async def label(call: Call[LabelsRequest]) -> NodeView:
    """``PATCH /v1/nodes/{ref}/labels``."""
    return await nodes.label(call.context, call.ref, call.body.labels)


async def set_availability(call: Call[AvailabilityRequest]) -> NodeView:
    """``POST /v1/nodes/{ref}/availability``."""
    availability, leave_volumes = call.body.availability, call.body.leave_volumes
    return await nodes.set_availability(call.context, call.ref, availability, leave_volumes=leave_volumes)


async def round_trip(call: Call[None]) -> RoundTripView:
    """``GET /v1/nodes/{ref}/rtt/{other}``."""
    return await nodes.round_trip(call.context, call.ref, call.params["other"])


async def history(call: Call[None]) -> HistoryView:
    """``GET /v1/nodes/{ref}/history``."""
    span = call.query.get("span", "hour")
    if span not in {"hour", "week"}:
        raise invalid_request(f"span is {span[:40]!r}: it may be hour or week", "span=hour")
    return await node_metrics.history(call.context, call.ref, week=span == "week")


async def lines(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/nodes/{ref}/lines``."""
    return await node_lines.lines(call.context, call.ref, call.query.output_range())


async def metrics(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/nodes/{ref}/metrics``."""
    return await node_metrics.metrics(call.context, call.ref)


async def update_status(call: Call[None]) -> NodeUpdateView:
    """``GET /v1/agents/update``."""
    return await node_updates.status(call.context)


async def start_update(call: Call[NodeUpdateRequest]) -> NodeUpdateView:
    """``POST /v1/agents/update``."""
    return await node_updates.start(call.context, call.body)


async def stop_update(call: Call[Nothing]) -> NodeUpdateView:
    """``POST /v1/agents/update/stop``."""
    return await node_updates.stop(call.context)


async def retry_update(call: Call[Nothing]) -> NodeUpdateView:
    """``POST /v1/agents/update/retry``."""
    return await node_updates.retry(call.context)


def _conditions(query: Query) -> list[Constraint]:
    """Return the conditions for listed nodes, in the syntax of placement constraints.

    Raises:
        SwarmletError: ``SWL-608`` for a text that is no condition.
    """
    try:
        return [parse_constraint(text) for text in query.get("where", "").split(",") if text.strip()]
    except ValueError as fault:
        raise invalid_request(f"where: {fault}", "--where room==lab") from None
