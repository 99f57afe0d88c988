"""Connects a follower to the leader's API, for the relays of the admin socket and of kubectl."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.errors import Code, error
from swarmlet.link.dialer import dial
from swarmlet.link.tls import Context
from swarmlet.model.address import parse_address
from swarmlet.model.coordinators import CoordinatorRecord

#: Seconds for the leader to accept a connection.
PATIENCE_S: Final = 5.0
_PIECE: Final = 64 * 1024

_Step = Callable[[Connection], Awaitable[object]]


class LeaderTunnel(NamedTuple):
    """The way to the leader. Each relay checks its caller first, and sends its own first bytes.

    Attributes:
        leader: Returns the leader, if it is known.
        deposed: Returns once the coordinator with this number no longer leads.
        trust: The TLS context that verifies the leader's certificate.
    """

    leader: Callable[[], CoordinatorRecord | None]
    deposed: Callable[[int], Awaitable[object]]
    trust: Context

    async def run(self, relay: _Step, introduce: _Step | None = None) -> None:
        """Let ``relay`` use a new connection until it returns, or another coordinator leads.

        Only the second condition frees a client from a leader that is silent.

        Raises:
            SwarmletError: ``SWL-722``: nothing was relayed, because no leader has accepted the connection.
        """
        has_begun = False

        async def use(address: str) -> None:
            nonlocal has_begun
            remote = await self._connect(address)
            with contextlib.closing(remote.writer):
                if introduce is None or await introduce(remote):
                    has_begun = True
                    await relay(remote)

        if leader := self.leader():
            with contextlib.suppress(OSError, EOFError):  # one side is gone
                await wait_for_first(use(leader.api), self.deposed(leader.number))
        if not has_begun:
            raise error(Code.NO_LEADER)

    async def _connect(self, address: str) -> Connection:
        connection = await asyncio.to_thread(dial, parse_address(address), self.trust, PATIENCE_S)
        connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
        return Connection(*await asyncio.open_unix_connection(sock=connection))


async def copy(source: Connection, sink: Connection | None) -> None:
    """Copy all data to a sink, or drop it without one."""
    while data := await source.reader.read(_PIECE):
        if sink is not None:
            if sink.writer.is_closing():
                raise ConnectionResetError
            sink.writer.write(data)
            await sink.writer.drain()
