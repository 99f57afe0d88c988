"""Begins, shows, stops and retries the update which gives nodes the cluster's agent."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.store.update_commands import RetryNodeUpdate, StopNodeUpdate
from swarmlet.errors import invalid_request
from swarmlet.model import window
from swarmlet.model.constraints import parse_constraint
from swarmlet.model.node_updates import NodeUpdateRequest, NodeUpdateView


async def status(context: Context) -> NodeUpdateView:
    """Return how far the update has come."""
    return await context.services.node_updates.view()


async def start(context: Context, request: NodeUpdateRequest) -> NodeUpdateView:
    """Begin an update of all nodes, or of those that a request names."""
    _check(request)
    uids = sorted({lookup.member_named(context, name).node_uid for name in request.nodes})
    return await context.services.node_updates.start(
        replace(request, nodes=tuple(uids)),
        actor=context.actor,
        key=context.key,
        intent=context.intent(request),
    )


async def stop(context: Context) -> NodeUpdateView:
    """Stop the update; nodes that restart now finish their trial."""
    command = StopNodeUpdate(at_ms=context.services.clock.wall_ms(), actor=context.actor, key=context.key)
    return await context.services.node_updates.steer(command)


async def retry(context: Context) -> NodeUpdateView:
    """Go on with an update that has halted."""
    command = RetryNodeUpdate(at_ms=context.services.clock.wall_ms(), actor=context.actor, key=context.key)
    return await context.services.node_updates.steer(command)


def _check(request: NodeUpdateRequest) -> None:
    """Raise ``SWL-608`` for a constraint, a window or a time zone that is none."""
    try:
        for text in request.where:
            parse_constraint(text)
    except ValueError as fault:
        raise invalid_request(f"where (--where): {fault}", "--where room==lab") from None
    example = f"--window '{window.EXAMPLE}'"
    if request.window:
        try:
            window.read(request.window)
        except ValueError as fault:
            raise invalid_request(f"window (--window) {fault}", example) from None
    elif request.timezone != "UTC":
        raise invalid_request("timezone (--timezone) needs an update window, and none was given", example)
    if problem := time_zones.unknown(request.timezone):
        raise invalid_request(*problem)
