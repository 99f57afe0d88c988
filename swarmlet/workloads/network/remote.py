"""The two ways to a replica on another node: through the coordinator, and directly."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple, Protocol, TypeVar

from swarmlet.errors import Code, error
from swarmlet.link.network_messages import ConnectRefused, ConnectWant, Neighbour, NetworkHello, ToCoordinator
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_descriptors import Reuse, StreamDescriptors
from swarmlet.link.stream_targets import CallerTarget, PortTarget
from swarmlet.workloads.streams.stream_router import hung_up

_T = TypeVar("_T")
#: Sends a message to the coordinator; it is lost if the connection ends.
Send = Callable[[ToCoordinator], Awaitable[None]]


class Direct(Protocol):
    """The connections to other nodes: ``agent/connection/neighbours.py``."""

    async def run(self) -> None:
        """Listen and dial until cancelled."""

    def follow(self, neighbours: Mapping[str, Neighbour]) -> None:
        """Have connections with these nodes, and with no others."""

    def hello(self) -> NetworkHello:
        """Return where this node listens."""

    def problems(self) -> list[str]:
        """Return sentences about what does not work."""

    def reaches(self, node_uid: str) -> bool:
        """Return whether there is a connection with a node."""

    def delivery(self, node_uid: str) -> tuple[int, ...] | None:
        """Return the state of TCP on the connection with a node."""

    def open_stream(self, node_uid: str, target: PortTarget) -> AbstractAsyncContextManager[NodeStream]:
        """Open a stream to a replica of a node, or raise its refusal."""


class _Ticket(NamedTuple):
    """The steps of one connection: the coordinator's refusal or none, the caller's socket, and the end."""

    refusal: asyncio.Future[ConnectRefused | None]
    client: asyncio.Future[socket.socket | None]
    ended: asyncio.Future[None]
    reuse: Reuse


class Relayed:
    """The connections that this node asks the coordinator for."""

    def __init__(self) -> None:
        self.send: Send | None = None
        self._tickets: dict[int, _Ticket] = {}
        # A request of an earlier agent may still be answered, and must not meet another caller's ticket.
        self._numbers = itertools.count(int.from_bytes(os.urandom(6)))

    def connected(self, send: Send | None) -> None:
        """Use another connection to the coordinator, or none; requests on the last one are lost."""
        self.send = send
        for number in self._tickets:
            self.refused(ConnectRefused(number))

    async def carry(  # noqa: PLR0913 - the parts of one attempt
        self,
        client: socket.socket,
        app: str,
        target: PortTarget,
        accepted: Callable[[], None],
        *,
        has_others: bool = False,
        reuse: Reuse = None,
    ) -> ConnectRefused | None:
        """Carry a connection to its end, or return the refusal; call ``accepted`` before the first byte."""
        number, future = next(self._numbers), asyncio.get_running_loop().create_future
        if self.send is None:
            return ConnectRefused(number)
        ticket = self._tickets[number] = _Ticket(future(), future(), future(), reuse)
        try:
            await self.send(
                ConnectWant(number, app, target.assignment_id, target.port or 0, has_others, target.reusable)
            )
            if (refusal := await ticket.refusal) is None and not ticket.ended.done():
                accepted()
                _settle(ticket.client, client)
                await ticket.ended
            return refusal
        finally:
            del self._tickets[number]
            _settle(ticket.client, None)

    def refused(self, refusal: ConnectRefused) -> None:
        """Take the coordinator's refusal."""
        if ticket := self._tickets.get(refusal.ticket):
            _settle(ticket.refusal, refusal)

    @contextlib.asynccontextmanager
    async def join(self, target: CallerTarget) -> AsyncIterator[StreamDescriptors]:
        """Give the coordinator's stream its caller.

        Raises:
            SwarmletError: ``SWL-504``: another replica has taken the connection.
        """
        if (ticket := self._tickets.get(target.ticket)) and not ticket.refusal.done():
            try:
                ticket.refusal.set_result(None)
                if client := await ticket.client:
                    yield StreamDescriptors(
                        client.fileno(), client.fileno(), hung_up, copied=client.close, reuse=ticket.reuse
                    )
                    return
            finally:
                _settle(ticket.ended, None)
        raise error(Code.WORKLOAD_NOT_FOUND, name="the caller", workload="the caller")


def _settle(future: asyncio.Future[_T], result: _T) -> None:
    if not future.done():
        future.set_result(result)
