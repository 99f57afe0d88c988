"""Handlers that list, add and remove the coordinators of a cluster, and choose the leader."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import TYPE_CHECKING, Final

from swarmlet.coordinator.backups.backup import BackupOptions, stream_backup
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.group.own import machine_name
from swarmlet.errors import Code, error
from swarmlet.model.coordinators import (
    CoordinatorList,
    CoordinatorView,
    EnteredView,
    EnterRequest,
    LeadRequest,
    Part,
    VoteRequest,
)

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

_PIECE: Final = 256 * 1024


async def coordinators(call: Call) -> CoordinatorList:
    """``GET /v1/coordinators``: all coordinators, or the only one."""
    group = call.services.group
    if group is not None:
        return group.listed()
    cluster, reach = await call.services.overview(), call.services.reach()
    alone = CoordinatorView(
        name=machine_name(),
        part=Part.LEADS,
        answers=True,
        behind=0,
        api="" if reach is None else reach.endpoints[0],
        endpoints=cluster.endpoints,
        added_ms=cluster.created_ms,
        version=cluster.version,
    )
    return CoordinatorList(items=(alone,), bears=0, together=False)


async def prepare(call: Call) -> CoordinatorList:
    """``POST /v1/coordinators/group``: prepare this coordinator for others. It starts anew for that, once."""
    if call.services.group is None:
        call.services.take_company()
    return await coordinators(call)


async def enter(call: Call) -> EnteredView:
    """``POST /v1/coordinators``: add another machine, which then asks for a copy of everything."""
    request: EnterRequest = call.body
    group = _group(call)
    record = await group.membership.enter(request.name, request.api, request.endpoints)
    cluster = call.services.cluster.cluster.name
    return EnteredView(number=record.number, name=record.name, cluster=cluster, passphrase=group.passphrase)


async def copy(call: Call) -> AsyncGenerator[bytes, None]:
    """``GET /v1/coordinators/copy``: a backup for a machine that was added, which fetches files later."""
    group = _group(call)
    directory = Path((await call.services.overview()).directory)
    secret = group.passphrase.encode()
    return _backup_stream(
        BackupOptions(directory, lambda: secret, call.services.clock, content=False, node=False)
    )


async def let_vote(call: Call) -> CoordinatorList:
    """``POST /v1/coordinators/votes``: let a node vote without being a coordinator."""
    from swarmlet.coordinator.peers.voting_nodes import chosen  # noqa: PLC0415 - most coordinators are alone

    request: VoteRequest = call.body
    group, cluster = _group(call), call.services.cluster
    await group.devices.request_vote(await chosen(cluster, request.node, call.services.clock))
    await group.reload()
    return group.listed()


async def remove(call: Call) -> CoordinatorList:
    """``DELETE /v1/coordinators/{name}``: remove a coordinator, or take the vote from a node."""
    group, cluster, name = _group(call), call.services.cluster, call.params["name"]
    if (number := group.devices.find(name, cluster)) is None:
        await group.membership.remove(name, call.query.get("by"))
    else:
        await group.devices.take_vote(number)
        await group.reload()
    return group.listed()


async def lead(call: Call) -> CoordinatorList:
    """``POST /v1/coordinators/lead``: let another coordinator lead."""
    request: LeadRequest = call.body
    group = _group(call)
    await group.membership.hand_over(request.name)
    return group.listed()


def _group(call: Call) -> Group:
    if call.services.group is None:
        raise error(Code.NO_OTHER_COORDINATORS)
    return call.services.group


async def _backup_stream(options: BackupOptions) -> AsyncGenerator[bytes, None]:
    """Yield a backup while it is written."""
    reading, writing = os.pipe2(os.O_CLOEXEC)

    def write() -> None:
        with open(writing, "wb") as out, contextlib.suppress(BrokenPipeError):  # noqa: PTH123
            stream_backup(options, out)

    work = asyncio.create_task(asyncio.to_thread(write))
    try:
        while data := await asyncio.to_thread(os.read, reading, _PIECE):
            yield data
        await work
    finally:
        os.close(reading)
        await asyncio.gather(work, return_exceptions=True)
