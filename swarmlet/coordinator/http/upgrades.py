"""Joins the caller's connection with a stream on a node: after the answer only bytes follow."""

from __future__ import annotations

import asyncio
import select

from aiohttp import web

from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.host.tasks import cancel_all

#: The protocol of the connection after the upgrade, as its head names it.
PROTOCOL = "swarmlet-stream"


async def wait_closed(descriptor: int) -> None:
    """Wait until the other end of a socket is closed, even if data from it is unread."""
    loop = asyncio.get_running_loop()
    with select.epoll() as watch:
        watch.register(descriptor, 0)  # the end of the connection is always reported, and nothing else
        closed = asyncio.Event()
        loop.add_reader(watch.fileno(), closed.set)
        try:
            await closed.wait()
        finally:
            loop.remove_reader(watch.fileno())


async def upgrade(request: web.Request, answer: Upgrade, stopping: asyncio.Event) -> web.StreamResponse:
    """Join the connection of a request with a stream on a node, until one of them ends.

    Raises:
        SwarmletError: The node cannot open the stream; no answer was sent yet.
    """
    transport = request.transport
    if transport is None:
        raise ConnectionResetError
    async with answer.node_stream as node_stream:
        # Further data from the caller is not for this server.
        transport.pause_reading()
        response = web.StreamResponse(status=101, headers={"Connection": "Upgrade", "Upgrade": PROTOCOL})
        await response.prepare(request)
        descriptor = transport.get_extra_info("socket").fileno()
        carrying = asyncio.ensure_future(node_stream.carry(descriptor, descriptor))
        stopped = asyncio.ensure_future(stopping.wait())
        ends = [carrying, stopped]
        if answer.ends_with_caller:
            ends.append(asyncio.ensure_future(wait_closed(descriptor)))
        try:
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        finally:
            try:
                await cancel_all(ends)
            finally:
                transport.abort()  # the caller sees the end of the bytes, and no error
    return response
