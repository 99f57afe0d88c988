"""Counts the nodes that call a follower, while the leader hears few of them.

A node without a connection tries every coordinator. The follower reads its first message and resets the
connection, so the node goes on as if it was refused. Nothing is proven by that message: the count only helps
a leader that has lost most nodes to choose the next one.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable
from typing import Final, NoReturn

from swarmlet.clock import Clock
from swarmlet.link.published_sockets import listen_tcp
from swarmlet.link.tls import NODES, asks_for
from swarmlet.model.address import Address

#: Seconds between two checks whether to listen, and for a first message.
_LOOK_S: Final = 0.25
_HELLO_S: Final = 1.0
#: Seconds for which a call counts. If its node reaches the leader next, that one waits for longer.
_REMEMBERED_S: Final = 4.0
#: Most addresses that are remembered, and most connections that are read at once.
_MOST_ADDRESSES: Final = 20_000
_MOST_OPEN: Final = 64
_PIECE: Final = 16 * 1024
_RESET: Final = struct.pack("ii", 1, 0)


class Callers:
    """The addresses from which nodes call this coordinator; any thread may read :attr:`count`."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: The time of the last call from each address.
        self._calls: dict[str, float] = {}
        self._open: set[asyncio.Task[None]] = set()

    @property
    def count(self) -> int:
        """The number of addresses that have just called."""
        return len(self._calls)

    async def run(self, address: Address, is_wanted: Callable[[], bool]) -> NoReturn:
        """Listen on the nodes' port while that is wanted; the port is free again once this has ended."""
        while True:
            if is_wanted():
                with contextlib.suppress(OSError), listen_tcp(*address) as server:
                    await self._listen(server, is_wanted)
            await asyncio.sleep(_LOOK_S)

    async def _listen(self, server: socket.socket, is_wanted: Callable[[], bool]) -> None:
        loop = asyncio.get_running_loop()
        loop.add_reader(server.fileno(), self._accept, server)
        try:
            while is_wanted():
                oldest_s = self._clock.boot() - _REMEMBERED_S
                self._calls = {host: at_s for host, at_s in self._calls.items() if at_s >= oldest_s}
                await asyncio.sleep(_LOOK_S)
        finally:
            loop.remove_reader(server.fileno())
            self._calls = {}

    def _accept(self, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            connection, (host, *_) = server.accept()
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
            if len(self._open) >= _MOST_OPEN:
                connection.close()
                return
            task = asyncio.create_task(self._read_hello(connection, host))
            self._open.add(task)
            task.add_done_callback(self._open.discard)
            task.add_done_callback(lambda _: connection.close())

    async def _read_hello(self, connection: socket.socket, host: str) -> None:
        with contextlib.suppress(OSError):
            connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
            async with asyncio.timeout(_HELLO_S):
                hello = await asyncio.get_running_loop().sock_recv(connection, _PIECE)
            if asks_for(NODES, hello) and (host in self._calls or len(self._calls) < _MOST_ADDRESSES):
                self._calls[host] = self._clock.boot()
