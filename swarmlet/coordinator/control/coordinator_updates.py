"""Shows the versions of the coordinators, and gives one of them another version."""

from __future__ import annotations

from functools import partial

from swarmlet.coordinator.control import coordinators
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.store.update_commands import UpdateCoordinator
from swarmlet.errors import Code, error
from swarmlet.model.coordinator_updates import PreparedView, ProgramList, ProgramRequest, obstacle
from swarmlet.model.coordinators import OF_NODES
from swarmlet.model.node_updates import Progress
from swarmlet.updates.offers import chosen


async def programs(context: Context) -> ProgramList:
    """Return the version of each coordinator."""
    group = context.services.group
    others = {} if group is None else await group.programs.statuses()
    members = await coordinators.listing(context)
    own = members.items[0].name if group is None else group.own_name()
    return ProgramList(group=members, programs={**others, own: context.services.program.status()})


async def update(context: Context, name: str, request: ProgramRequest) -> PreparedView:
    """Give a coordinator another version: one at a time, and only while the others can decide."""
    services = context.services
    members, group = (await coordinators.listing(context)).items, services.group
    if all(member.name != name or member.part in OF_NODES for member in members):
        raise error(Code.NO_SUCH_COORDINATOR, name=name)
    async with services.program.asking:
        if request.attempt:
            await _allow_restart(context, name, request, await programs(context))
        if group is None:
            is_done = await services.program.take(request)
        elif name == group.own_name():
            is_done = await services.program.take(request, partial(group.files.fetch, sources=group.others()))
        else:
            is_done = await group.programs.give(name, request)
    return PreparedView(done=is_done)


async def _allow_restart(context: Context, name: str, request: ProgramRequest, now: ProgramList) -> None:
    """Record that a coordinator restarts for a version, unless that has to wait or it refuses."""
    services = context.services
    if name not in now.programs:
        raise error(Code.OTHER_COORDINATOR_AWAY, name=name, detail="it did not report its version")
    if now.programs[name].updates.on_trial:
        return  # it knows a repeated request, and refuses another one
    release, _ = chosen(request.releases, now.programs[name])
    nodes = await services.node_updates.view()
    if nodes.counts.get(Progress.RESTARTING):  # their trials need a coordinator, and one of them may vote
        raise error(Code.NODE_UPDATE_UNDER_WAY, version=nodes.version)
    if detail := obstacle(now, name):
        raise error(Code.COORDINATOR_NEEDED, name=name, detail=detail)
    await context.writer.apply(
        UpdateCoordinator(
            at_ms=services.clock.wall_ms(),
            actor=context.actor,
            key=context.key,
            name=name,
            version=release.version,
        )
    )
