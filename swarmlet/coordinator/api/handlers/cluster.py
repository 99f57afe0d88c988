"""Handlers for the cluster as a whole, its events, its audit log and the description of its API."""

from __future__ import annotations

import asyncio
from functools import cache

import msgspec

from swarmlet.coordinator.control import (
    cluster,
    domains,
    events,
    paging,
    problems,
)
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.coordinator.mesh.node_events import Happening
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.model.people import ApiPortRequest, ApiPortView
from swarmlet.model.problems import ProblemList
from swarmlet.model.requests import EventRequest, PairingRequest
from swarmlet.model.uploads import KeyView
from swarmlet.model.views import ClusterView, DomainList, EventList


async def status(call: Call[None]) -> ClusterView:
    """``GET /v1/cluster``."""
    return await cluster.status(call.context)


async def list_domains(call: Call[None]) -> DomainList:
    """``GET /v1/domains``."""
    return await domains.listing(call.context)


async def list_problems(call: Call[None]) -> ProblemList:
    """``GET /v1/problems``."""
    return await problems.listing(call.context, with_dismissed=call.query.flag("all"))


async def dismiss_problem(call: Call[Nothing]) -> ProblemList:
    """``POST /v1/problems/{id}/dismissal``."""
    return await problems.dismiss(call.context, call.params["id"], undo=False)


async def restore_problem(call: Call[Nothing]) -> ProblemList:
    """``DELETE /v1/problems/{id}/dismissal``."""
    return await problems.dismiss(call.context, call.params["id"], undo=True)


async def description(_call: Call[None]) -> msgspec.Raw:
    """``GET /v1/openapi.json``."""
    return await asyncio.to_thread(_document)


@cache
def _document() -> msgspec.Raw:
    from swarmlet.coordinator.api import openapi  # noqa: PLC0415 - it imports the routes, and few ask for it

    return msgspec.Raw(msgspec.json.encode(openapi.document()))


async def set_pairing(call: Call[PairingRequest]) -> ClusterView:
    """``POST /v1/cluster/pairing``."""
    return await cluster.set_pairing(call.context, on=call.body.on)


async def set_api(call: Call[ApiPortRequest]) -> ApiPortView:
    """``POST /v1/cluster/api``."""
    return await cluster.set_api(call.context, call.body)


async def rotate_key(call: Call[Nothing]) -> KeyView:
    """``POST /v1/cluster/key``."""
    return await cluster.rotate_key(call.context)


async def list_events(call: Call[None]) -> Listing[Happening]:
    """``GET /v1/events``."""
    limit, after = call.query.number("limit", 1, paging.MOST_RECORDS), call.query.number("after", 0, 2**62)
    return await events.listing(call.context, limit, after, with_work=call.query.flag("work"))


async def broadcast(call: Call[EventRequest]) -> EventList:
    """``POST /v1/events``."""
    return await events.broadcast(call.context, call.body.text)


async def audit(call: Call[None]) -> Listing[AuditRecord]:
    """``GET /v1/audit``."""
    page, before = call.query.page(paging.RECORDS, paging.MOST_RECORDS), call.query.number("before", 1, 2**62)
    if call.query.flag("people") or "about" in call.query:
        from swarmlet.coordinator.control import changes  # noqa: PLC0415 - when somebody looks

        return await changes.listing(call.context, page, call.query.get("about", ""))
    everything, verify = call.query.flag("all"), call.query.flag("verify", default=True)
    return await events.audit(call.context, page, before, everything=everything, verify=verify)
