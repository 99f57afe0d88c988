"""Handlers that join the caller's connection with a stream on a node: after the answer only bytes follow."""

from __future__ import annotations

import asyncio
import select
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple

from aiohttp import web

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.nodes.node_stream import Carrier
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.records import AssignmentRecord, WorkloadRecord

#: The protocol of the connection after the upgrade, as its head names it.
PROTOCOL = "swarmlet-stream"


class Upgrade(NamedTuple):
    """An answer whose connection carries bytes from then on."""

    node_stream: AbstractAsyncContextManager[Carrier]
    #: Whether the stream ends at once when the caller disconnects.
    ends_with_caller: bool = False


async def port(call: Call) -> Upgrade:
    """``GET /v1/workloads/{ref}/port``: connect to a port of a replica, its own one without ``port``."""
    row = lookup.workload(call)
    record = replica_of(call, row)
    target = PortTarget(record.assignment_id, call.number("port", 1, 65535))
    return Upgrade(call.services.members.open_stream(record.node_uid, target))


def replica_of(call: Call, row: WorkloadRecord) -> AssignmentRecord:
    """Return the requested replica, or the first that is well.

    Raises:
        SwarmletError: ``SWL-520``: none runs.
    """
    cluster = call.services.cluster
    latest = cluster.latest(row.workload_id)
    number = call.number("replica", 0, max((*row.numbers, *latest), default=0))
    candidates = latest if number is None else {number: latest[number]} if number in latest else {}
    for _, record in sorted(candidates.items()):
        if is_well(record, row.spec, cluster.nodes.get(record.node_uid)):
            return record
    subject = "no replica" if number is None else f"replica {number} is not there, or not one that"
    raise error(Code.NONE_RUNS, workload=row.spec.name, detail=f"{subject} runs and is well")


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
