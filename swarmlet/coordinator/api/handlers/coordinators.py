"""Handlers for the coordinators of a cluster."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import (
    coordinator_updates,
    coordinators,
)
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.coordinator_updates import PreparedView, ProgramList, ProgramRequest
from swarmlet.model.coordinators import CoordinatorList, EnteredView, EnterRequest, LeadRequest, VoteRequest


async def listing(call: Call[None]) -> CoordinatorList:
    """``GET /v1/coordinators``."""
    return await coordinators.listing(call.context)


async def programs(call: Call[None]) -> ProgramList:
    """``GET /v1/coordinators/programs``."""
    return await coordinator_updates.programs(call.context)


async def update(call: Call[ProgramRequest]) -> PreparedView:
    """``POST /v1/coordinators/{name}/update``."""
    return await coordinator_updates.update(call.context, call.params["name"], call.body)


async def copy(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/coordinators/copy``."""
    return await coordinators.copy(call.context)


async def prepare(call: Call[Nothing]) -> CoordinatorList:
    """``POST /v1/coordinators/group``."""
    return await coordinators.prepare(call.context)


async def lead(call: Call[LeadRequest]) -> CoordinatorList:
    """``POST /v1/coordinators/lead``."""
    return await coordinators.lead(call.context, call.body.name)


async def let_vote(call: Call[VoteRequest]) -> CoordinatorList:
    """``POST /v1/coordinators/votes``."""
    return await coordinators.let_vote(call.context, call.body.node)


async def enter(call: Call[EnterRequest]) -> EnteredView:
    """``POST /v1/coordinators``."""
    return await coordinators.enter(call.context, call.body)


async def remove(call: Call[Nothing]) -> CoordinatorList:
    """``DELETE /v1/coordinators/{name}``."""
    return await coordinators.remove(call.context, call.params["name"], call.query.get("by"))
