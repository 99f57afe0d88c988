"""Relays the admin socket of this coordinator to the leader.

Each connection begins with the user who opened it here. From then on only bytes are passed on, so that
everything that works on the leader's own socket works on this one.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from swarmlet.coordinator.control.access.roles import Role, role_of
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.http import answers
from swarmlet.coordinator.http.sockets import Connection, attended, listening
from swarmlet.coordinator.peers.messages import AS, HEADER, USER
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.dialer import dial
from swarmlet.link.tls import Context
from swarmlet.model.address import parse_address
from swarmlet.model.coordinators import CoordinatorList, CoordinatorRecord
from swarmlet.system.caller import judge

_PIECE: Final = 64 * 1024
_PATIENCE_S: Final = 5.0
_INTRODUCED: Final = b" 204 "
#: The start of a request for the list of coordinators.
_LIST_REQUEST: Final = b"GET /v1/coordinators "


class Relaying:
    """Relays connections to the leader.

    Args:
        leader: Returns the leader, if it is known.
        deposed: Returns once the coordinator with this number leads no more.
        seen: Returns the list of coordinators, for requests while nobody leads.
        trust: The TLS context that verifies the leader's certificate.
        key: The shared key by which coordinators recognise each other.
    """

    def __init__(
        self,
        leader: Callable[[], CoordinatorRecord | None],
        deposed: Callable[[int], Awaitable[object]],
        seen: Callable[[], Awaitable[CoordinatorList]],
        trust: Context,
        key: str,
    ) -> None:
        self._leader = leader
        self._deposed = deposed
        self._seen = seen
        self._trust = trust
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
            leader = self._leader()
            if leader is None:
                raise error(Code.NO_LEADER)
            await self._relay(leader, Connection(reader, writer), caller.uid)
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
                async with asyncio.timeout(_PATIENCE_S):
                    if (await reader.readline()).startswith(_LIST_REQUEST):
                        return _answer("200 OK", answers.encode(await self._seen()))
        return _answer(f"{answers.status_of(failure)} Refused", answers.body_of(failure))

    async def _relay(self, leader: CoordinatorRecord, local: Connection, uid: int) -> None:
        """Relay a connection to a leader until one side closes it, or another coordinator leads.

        Only the second condition frees a client from a leader that is silent.

        Raises:
            SwarmletError: ``SWL-722``: the leader changed before anything was passed on, or does not answer.
        """
        begun = asyncio.Event()
        joined = asyncio.ensure_future(self._join(leader, local, uid, begun))
        deposed = asyncio.ensure_future(self._deposed(leader.number))
        try:
            await asyncio.wait({joined, deposed}, return_when=asyncio.FIRST_COMPLETED)
            if joined.done():
                joined.result()
            elif not begun.is_set():
                raise error(Code.NO_LEADER)
        finally:
            await cancel_all((joined, deposed))

    async def _join(
        self, leader: CoordinatorRecord, local: Connection, uid: int, begun: asyncio.Event
    ) -> None:
        remote = await self._connect(leader, uid)
        begun.set()
        try:
            await asyncio.gather(
                _copy_stream(local.reader, remote.writer), _copy_stream(remote.reader, local.writer)
            )
        finally:
            remote.writer.close()

    async def _connect(self, leader: CoordinatorRecord, uid: int) -> Connection:
        """Return a connection on which the leader answers a user of this machine.

        Raises:
            SwarmletError: ``SWL-722``: the leader does not answer.
        """
        try:
            connection = await asyncio.to_thread(dial, parse_address(leader.api), self._trust, _PATIENCE_S)
        except OSError:
            raise error(Code.NO_LEADER) from None
        connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
        remote = Connection(*await asyncio.open_unix_connection(sock=connection))
        request = f"GET {AS} HTTP/1.1\r\nHost: {leader.api}\r\n{HEADER}: {self._key}\r\n{USER}: {uid}\r\n\r\n"
        is_accepted = False
        try:
            remote.writer.write(request.encode())
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                async with asyncio.timeout(_PATIENCE_S):
                    answer = await remote.reader.readuntil(b"\r\n\r\n")
                is_accepted = _INTRODUCED in answer.split(b"\r\n", 1)[0]
        finally:
            if not is_accepted:
                remote.writer.close()
        if not is_accepted:
            raise error(Code.NO_LEADER)
        return remote


async def _copy_stream(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """Copy all data from a source to a sink, and then its end."""
    while data := await source.read(_PIECE):
        sink.write(data)
        await sink.drain()
    with contextlib.suppress(OSError):
        sink.write_eof()


def _answer(status: str, body: bytes) -> bytes:
    head = f"HTTP/1.1 {status}\r\nContent-Type: application/json\r\n"
    return f"{head}Content-Length: {len(body)}\r\nConnection: close\r\n\r\n".encode() + body
