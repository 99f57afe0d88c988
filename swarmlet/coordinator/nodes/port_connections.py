"""Carries each connection of a published port to a replica, within the port's share of that node."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from swarmlet.coordinator.host.happy_eyeballs import stagger
from swarmlet.coordinator.host.port_shares import PortShares
from swarmlet.coordinator.host.published_sockets import LimitWarnings, prepare
from swarmlet.coordinator.nodes.node_stream import NodeStream
from swarmlet.coordinator.nodes.relay import MOST_TO_PORTS
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import AnyTarget, PortTarget

logger = logging.getLogger("swarmlet.coordinator.publishing")

#: Most replicas that are tried for one connection in one round.
TRIES: Final = 5
#: Seconds between two rounds, and their number: a new replica may need a moment.
PAUSE_S: Final = 0.2
_ROUNDS: Final = 25
#: Seconds of silence after which the next replica is tried too: a node may have lost power, or be far away.
_NEXT_REPLICA_S: Final = 1.0
#: Most seconds for which a connection waits for replicas that are silent, or behind other connections.
_PATIENCE_S: Final = 30.0
#: Connections of one port that a node opens at a time: its other messages wait behind them.
_OPENING: Final = 128

OpenStream = Callable[[str, AnyTarget], AbstractAsyncContextManager[NodeStream]]


class Backend(NamedTuple):
    """The port of a replica that is well, and its node."""

    node_uid: str
    target: PortTarget


class PortConnections:
    """The connections to published ports that nodes carry; both functions take the id of a node."""

    def __init__(self, open_stream: OpenStream, name_of: Callable[[str], str] = str) -> None:
        self._name_of = name_of
        self._open_stream = open_stream
        #: Returns the most connections of a node; 0 for an agent of ``32b09f17`` or before, which names none.
        self.limit_of: Callable[[str], int] = lambda _node_uid: 0
        #: The connections of each node that has any.
        self.shares = defaultdict[str, PortShares](PortShares)
        self._opening = defaultdict[tuple[str, int], asyncio.Semaphore](partial(asyncio.Semaphore, _OPENING))
        self._warnings = LimitWarnings()

    async def forward(
        self, client: socket.socket, port: int, backends: Callable[[], list[Backend] | None]
    ) -> None:
        """Forward a connection to the first of ``backends()`` that takes it; ``None`` is a closed port."""
        with client, contextlib.suppress(OSError):  # a timeout too
            prepare(client)
            async with asyncio.timeout(_PATIENCE_S) as patience:
                for _ in range(_ROUNDS):
                    chosen = self._choose(client, port, backends())
                    if chosen is None:
                        return
                    attempts = [partial(self._carry, client, port, backend, patience) for backend in chosen]
                    if await stagger(attempts, _NEXT_REPLICA_S):
                        return
                    await asyncio.sleep(PAUSE_S)

    def _choose(
        self, client: socket.socket, port: int, backends: list[Backend] | None
    ) -> list[Backend] | None:
        """Return the backends to try; ``None`` for a closed port, and after a refusal as none has room."""
        if not backends:
            return backends
        chosen = [*islice((backend for backend in backends if self._has_room(backend.node_uid, port)), TRIES)]
        if not chosen:
            self._warnings.refuse(client, port, "its nodes")
        return chosen or None

    def _has_room(self, node_uid: str, port: int) -> bool:
        shares, limit = self.shares.get(node_uid), self.limit_of(node_uid)
        return shares is None or not limit or shares.has_room(port, limit)

    async def _carry(
        self,
        client: socket.socket,
        port: int,
        backend: Backend,
        patience: asyncio.Timeout,
        accepted: Callable[[], None],
    ) -> None:
        """Carry a connection to a replica; call ``accepted`` before the first byte."""
        if not self._has_room(backend.node_uid, port):
            return
        try:
            with self._counted(backend.node_uid, port) as opening:
                async with contextlib.AsyncExitStack() as stack:
                    async with opening:
                        node_stream = await stack.enter_async_context(self._open_stream(*backend))
                    if not patience.expired():
                        patience.reschedule(None)
                        accepted()
                        await node_stream.take_over(client)
        except SwarmletError as failure:
            extra = {"port": port, "replica": backend.target.assignment_id, "why": str(failure)}
            logger.debug("a replica did not take a connection", extra=extra)

    @contextlib.contextmanager
    def _counted(self, node_uid: str, port: int) -> Iterator[asyncio.Semaphore]:
        """Count a connection through a node for the length of a block; yield what it holds while it opens."""
        shares = self.shares[node_uid]
        shares.add(port)
        if shares.is_nearly_full(most := self.limit_of(node_uid) or MOST_TO_PORTS):
            text = "a node carries nearly as many connections as it can"
            self._warnings.warn(text, port, node=self._name_of(node_uid), open=shares.total, most=most)
        try:
            yield self._opening[node_uid, port]
        finally:
            shares.remove(port)
            if port not in shares.open:
                del self._opening[node_uid, port]
            if not shares.total:
                del self.shares[node_uid]
