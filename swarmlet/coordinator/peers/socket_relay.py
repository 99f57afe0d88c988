"""Relays the admin socket of this coordinator to the leader.

Each connection begins with the user who opened it here. From then on only bytes are passed on, so that
everything that works on the leader's own socket works on this one.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Final

from swarmlet.coordinator.control.access.roles import Role, role_of
from swarmlet.coordinator.http import answers
from swarmlet.coordinator.http.sockets import Connection, attended, listening
from swarmlet.coordinator.peers.leader_tunnel import PATIENCE_S, LeaderTunnel, copy
from swarmlet.coordinator.peers.messages import AS, HEADER, USER
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinators import CoordinatorList
from swarmlet.system.caller import judge

_INTRODUCED: Final = b" 204 "
#: The start of a request for the list of coordinators.
_LIST_REQUEST: Final = b"GET /v1/coordinators "


class Relaying:
    """Relays connections to the leader.

    Args:
        tunnel: The way to the leader.
        seen: Returns the list of coordinators, for requests while nobody leads.
        key: The shared key by which coordinators recognise each other.
    """

    def __init__(
        self, tunnel: LeaderTunnel, seen: Callable[[], Awaitable[CoordinatorList]], key: str
    ) -> None:
        self._tunnel = tunnel
        self._seen = seen
        self._key = key

    @contextlib.asynccontextmanager
    async def serving(self, path: str) -> AsyncIterator[None]:
        """Answer on the unix socket ``path`` for the length of an ``async with`` block."""
        with listening(path) as listener:
            async with attended(self._serve) as take:
                server = await asyncio.start_unix_server(take, sock=listener)
                try:
                    yield
                finally:
                    server.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            caller = judge(writer.get_extra_info("socket"))
            if caller.confined or role_of(caller.uid, os.geteuid()) < Role.ADMIN:
                raise error(Code.FORBIDDEN, user=str(caller.uid), role="admin")
            await self._tunnel.run(
                partial(_join, Connection(reader, writer)), partial(self._introduce, caller.uid)
            )
        except SwarmletError as failure:
            writer.write(await self._answer_alone(reader, failure))
            with contextlib.suppress(ConnectionError):
                await writer.drain()
        except (ConnectionError, asyncio.IncompleteReadError):
            pass  # one side is gone
        finally:
            writer.close()

    async def _answer_alone(self, reader: asyncio.StreamReader, failure: SwarmletError) -> bytes:
        """Return the answer to a request that no leader answers."""
        if failure.code == Code.NO_LEADER:
            with contextlib.suppress(TimeoutError, ValueError):
                async with asyncio.timeout(PATIENCE_S):
                    if (await reader.readline()).startswith(_LIST_REQUEST):
                        return _answer("200 OK", answers.encode(await self._seen()))
        return _answer(f"{answers.status_of(failure)} Refused", answers.body_of(failure))

    async def _introduce(self, uid: int, remote: Connection) -> bool:
        """Return whether the leader will answer a user of this machine on a connection."""
        request = f"GET {AS} HTTP/1.1\r\nHost: leader\r\n{HEADER}: {self._key}\r\n{USER}: {uid}\r\n\r\n"
        remote.writer.write(request.encode())
        async with asyncio.timeout(PATIENCE_S):
            answer = await remote.reader.readuntil(b"\r\n\r\n")
        return _INTRODUCED in answer.split(b"\r\n", 1)[0]


async def _join(local: Connection, remote: Connection) -> None:
    await asyncio.gather(_copy_with_end(local, remote), _copy_with_end(remote, local))


async def _copy_with_end(source: Connection, sink: Connection) -> None:
    await copy(source, sink)
    with contextlib.suppress(OSError):
        sink.writer.write_eof()


def _answer(status: str, body: bytes) -> bytes:
    head = f"HTTP/1.1 {status}\r\nContent-Type: application/json\r\n"
    return f"{head}Content-Length: {len(body)}\r\nConnection: close\r\n\r\n".encode() + body
