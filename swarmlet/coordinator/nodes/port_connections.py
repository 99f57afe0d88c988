"""Carries connections to replicas, from published ports and from other nodes, within shares of the nodes."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import AbstractAsyncContextManager
from functools import partial
from itertools import islice, tee
from typing import Final, NamedTuple

from swarmlet._native import Permit
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.happy_eyeballs import TRIES, Attempt, in_rounds
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.port_shares import PortShares, ShareKey
from swarmlet.link.proxy_protocol import header_of
from swarmlet.link.published_sockets import LimitWarnings, prepare
from swarmlet.link.silence import Others, SilenceWatch
from swarmlet.link.stream_targets import AnyTarget, ConnectionTarget, PortTarget
from swarmlet.model.text import printable

logger = logging.getLogger("swarmlet.coordinator.publishing")

#: Connections of one port that a node opens at a time: its other messages wait behind them.
_OPENING: Final = 128
#: Seconds until a header is offered again to a connection that had no room.
_ROOM_S: Final = 0.005

OpenStream = Callable[[str, AnyTarget], AbstractAsyncContextManager[NodeStream]]


class Backend(NamedTuple):
    """One end of a connection, its node, and the nodes whose replicas could take its place."""

    node_uid: str
    target: ConnectionTarget
    others: Others = tuple


class PortConnections:
    """The connections that nodes carry.

    Args:
        open_stream: Opens a stream to a target on a node.
        limit_of: Returns the most connections of a node.
        name_of: Returns the name of a node.
        delivery_of: Returns the state of TCP on the connection of a node.
    """

    def __init__(
        self,
        open_stream: OpenStream,
        limit_of: Callable[[str], int] = lambda _node_uid: MOST_CONNECTIONS,
        name_of: Callable[[str], str] = str,
        delivery_of: Callable[[str], tuple[int, ...] | None] = lambda _node_uid: None,
    ) -> None:
        self.silence = SilenceWatch(delivery_of)
        self.open_stream = open_stream
        self.limit_of = limit_of
        self._name_of = name_of
        #: The connections of each node that has any.
        self.shares = defaultdict[str, PortShares](PortShares)
        self._opening = defaultdict[tuple[str, ShareKey], asyncio.Semaphore](
            partial(asyncio.Semaphore, _OPENING)
        )
        self._warnings = LimitWarnings(logger)
        #: Why a replica refused the last visitor of a published port, until one is taken.
        self.refusals: dict[int, str] = {}
        #: Called with the id of an assignment that has refused a visitor, and its port.
        self.on_refused: Callable[[str, int | None], None] = lambda _assignment_id, _port: None

    async def forward(
        self,
        client: socket.socket,
        port: int,
        backends: Callable[[], Iterable[Backend] | None],
        *,
        proxy_protocol: bool = False,
        is_relayed: bool = False,
    ) -> None:
        """Forward a connection to the first of ``backends()`` that takes it; ``None`` is a closed port.

        A connection that ``is_relayed`` comes from another coordinator, whose client is not known.
        """

        def attempts() -> list[Attempt] | None:
            chosen = self._choose(client, port, backends())
            return (
                None
                if chosen is None
                else [partial(self._carry, client, port, header, one) for one in chosen]
            )

        with client, contextlib.suppress(OSError):  # a timeout too
            prepare(client)
            header = header_of(client, is_relayed=is_relayed) if proxy_protocol else b""
            await in_rounds(attempts)

    async def join(self, service: str, caller: Backend, replica: Backend, permit: Permit | None) -> bool:
        """Carry a connection between two nodes until it ends; return whether both took it."""
        is_joined = False
        try:
            async with self._stream(replica, service) as far, self._stream(caller, service) as near:
                is_joined = True
                await near.join(far, permit)
        except SwarmletError as failure:
            extra = {"workload": service, "why": str(failure)}
            logger.debug("a connection between two nodes failed", extra=extra)
        return is_joined

    async def receive(
        self, service: str, caller: Backend, take: Callable[[socket.socket], Awaitable[None]]
    ) -> None:
        """Carry a connection from a node until it ends; ``take`` gets the socket of its end here."""
        try:
            async with self._stream(caller, service) as stream:
                ours, theirs = socket.socketpair()
                with ours:
                    await take(theirs)
                    await stream.take_over(ours)
        except (SwarmletError, OSError) as failure:
            logger.debug("a connection from a node failed", extra={"service": service, "why": str(failure)})

    def has_room(self, node_uid: str, port: ShareKey) -> bool:
        """Return whether a port may have one more connection through a node."""
        shares, limit = self.shares.get(node_uid), self.limit_of(node_uid)
        return shares is None or shares.has_room(port, limit)

    def _choose(
        self, client: socket.socket, port: int, backends: Iterable[Backend] | None
    ) -> list[Backend] | None:
        """Return the backends to try; ``None`` for a closed port, and after a refusal as none has room."""
        if backends is None:
            return None
        every, again = tee(backends)
        chosen = [*islice((backend for backend in every if self.has_room(backend.node_uid, port)), TRIES)]
        if chosen or not any(again):
            return sorted(chosen, key=lambda backend: self.silence.is_silent(backend.node_uid))
        self._warnings.refuse(client, port, "its nodes")
        return None

    async def _carry(
        self, client: socket.socket, port: int, header: bytes, backend: Backend, accepted: Callable[[], None]
    ) -> None:
        """Carry a connection to a replica; call ``accepted`` before the first byte."""
        if not self.has_room(backend.node_uid, port):
            return
        try:
            async with self._stream(backend, port) as node_stream:
                accepted()
                self.refusals.pop(port, None)
                while header and not (node_stream.is_closed or node_stream.send_ahead(header)):  # noqa: ASYNC110 - rare
                    await asyncio.sleep(_ROOM_S)
                await node_stream.take_over(client)
        except SwarmletError as failure:
            if failure.code == Code.PORT_CLOSED and isinstance(backend.target, PortTarget):
                self.on_refused(backend.target.assignment_id, backend.target.port)
                self.refusals[port] = printable(str(failure.fields.get("detail", "")), 100)
            extra = {"port": port, "node": backend.node_uid, "why": str(failure)}
            logger.debug("a replica did not accept a connection", extra=extra)

    @contextlib.asynccontextmanager
    async def _stream(self, end: Backend, port: ShareKey) -> AsyncIterator[NodeStream]:
        with self._counted(end.node_uid, port) as opening:
            async with contextlib.AsyncExitStack() as stack:
                async with opening:
                    self.silence.watch(end.node_uid)
                    node_stream = await stack.enter_async_context(self.open_stream(end.node_uid, end.target))
                with self.silence.guarding(end.node_uid, node_stream, end.others):
                    yield node_stream

    @contextlib.contextmanager
    def _counted(self, node_uid: str, port: ShareKey) -> Iterator[asyncio.Semaphore]:
        """Count a connection through a node for the length of a block; yield what it holds while it opens."""
        shares = self.shares[node_uid]
        shares.add(port)
        if shares.is_nearly_full(most := self.limit_of(node_uid)):
            text = "a node is close to its connection limit"
            self._warnings.warn(text, port, node=self._name_of(node_uid), open=shares.total, most=most)
        try:
            yield self._opening[node_uid, port]
        finally:
            shares.remove(port)
            if port not in shares.open:
                del self._opening[node_uid, port]
            if not shares.total:
                del self.shares[node_uid]
