"""Lists, adds and removes the coordinators of a cluster, and chooses the leader."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Final

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.group.identity import machine_name
from swarmlet.errors import Code, error
from swarmlet.model.coordinators import (
    CoordinatorList,
    CoordinatorView,
    EnteredView,
    EnterRequest,
    Part,
)

if TYPE_CHECKING:
    from swarmlet.coordinator.control.group import Group

_PIECE: Final = 256 * 1024


async def listing(context: Context) -> CoordinatorList:
    """List all coordinators, or the only one."""
    group = context.services.group
    if group is not None:
        return group.listed()
    cluster, reach = await context.services.overview(), context.services.reach()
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


async def prepare(context: Context) -> CoordinatorList:
    """Prepare this coordinator for others. It starts anew for that, once."""
    if context.services.group is None:
        context.services.take_company()
    return await listing(context)


async def enter(context: Context, request: EnterRequest) -> EnteredView:
    """Add another machine, which then asks for a copy of everything."""
    group = _group(context)
    record = await group.membership.enter(request.name, request.api, request.endpoints)
    cluster = context.services.cluster.cluster.name
    return EnteredView(number=record.number, name=record.name, cluster=cluster, passphrase=group.passphrase)


async def copy(context: Context) -> AsyncGenerator[bytes, None]:
    """Return a backup for a machine that was added, which fetches files later."""
    from swarmlet.coordinator.backups import backup  # noqa: PLC0415 - most coordinators are alone

    group = _group(context)
    directory = Path((await context.services.overview()).directory)
    secret = group.passphrase.encode()
    options = backup.BackupOptions(
        directory, lambda: secret, context.services.clock, content=False, node=False
    )
    return _backup_stream(partial(backup.stream_backup, options))


async def let_vote(context: Context, node: str) -> CoordinatorList:
    """Let a node vote without being a coordinator."""
    group = _group(context)
    await group.let_vote(node, context.services.cluster, context.services.clock)
    return group.listed()


async def remove(context: Context, name: str, by: str | None = None) -> CoordinatorList:
    """Remove a coordinator, whose vote goes to ``by``, or take the vote from a node."""
    group = _group(context)
    await group.remove(name, context.services.cluster, by)
    return group.listed()


async def lead(context: Context, name: str | None) -> CoordinatorList:
    """Let another coordinator lead."""
    group = _group(context)
    await group.membership.hand_over(name)
    return group.listed()


def _group(context: Context) -> Group:
    if context.services.group is None:
        raise error(Code.NO_OTHER_COORDINATORS)
    return context.services.group


async def _backup_stream(write_backup: Callable[[BinaryIO], object]) -> AsyncGenerator[bytes, None]:
    """Yield a backup while it is written."""
    reading, writing = os.pipe2(os.O_CLOEXEC)

    def write() -> None:
        with open(writing, "wb") as out, contextlib.suppress(BrokenPipeError):  # noqa: PTH123
            write_backup(out)

    work = asyncio.create_task(asyncio.to_thread(write))
    try:
        while data := await asyncio.to_thread(os.read, reading, _PIECE):
            yield data
        await work
    finally:
        os.close(reading)
        await asyncio.gather(work, return_exceptions=True)
