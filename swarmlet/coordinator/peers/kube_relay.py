"""Passes the requests of kubectl on to the leader, since kubectl knows one address and follows no other.

The leader decides by the sender's own token: nothing here vouches for the sender. Only tokens that this
coordinator knows too are passed on, so that strangers do not use up its connections to the leader.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Awaitable, Callable, Iterable
from http import HTTPStatus
from typing import Final, NamedTuple

from aiohttp import web

from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http.authentication import Visitor
from swarmlet.coordinator.http.connection_origins import opener
from swarmlet.coordinator.http.request_body import read_body
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.coordinator.kube.protocol.status import from_catalogue
from swarmlet.coordinator.kube.responses import failure_response, too_large
from swarmlet.coordinator.peers.leader_tunnel import LeaderTunnel, copy
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.people import PrincipalRecord, Proof
from swarmlet.tokens.access import read_token

#: Marks a request that was passed on, which happens once at most.
_VIA: Final = "Swarmlet-Relayed"
#: The headers that are passed on. One that names a user for a proxy must never be among them.
_HEADERS: Final = frozenset(
    b"accept authorization content-type upgrade user-agent sec-websocket-key sec-websocket-protocol"
    b" sec-websocket-version x-stream-protocol-version".split()
)


class KubeRelay(NamedTuple):
    """Relays the requests of the users that ``people`` reads from the store."""

    tunnel: LeaderTunnel
    people: Callable[[], Awaitable[Iterable[PrincipalRecord]]]

    async def answer(self, request: web.Request) -> web.StreamResponse:
        """Pass on one request and its answer, also a stream, and close the connection."""
        try:
            await self._admit(request)
            message = await _message(request)
            if _VIA in request.headers:
                raise error(Code.NO_LEADER)
            await self.tunnel.run(lambda remote: _pass_on(request, message, remote))
        except SwarmletError as failure:
            response = failure_response(from_catalogue(failure))
        except web.HTTPRequestEntityTooLarge:
            response = failure_response(too_large(request))
        else:
            if request.transport is not None:
                request.transport.close()
            response = web.Response(status=HTTPStatus.SERVICE_UNAVAILABLE)  # nobody reads it
        response.force_close()
        return response

    async def _admit(self, request: web.Request) -> None:
        digest = read_token(request.headers.get("Authorization", "").partition(" ")[2].strip())
        credentials = (
            entry for person in (await self.people() if digest else ()) for entry in person.credentials
        )
        if not any(entry.proof is Proof.TOKEN and entry.digest == digest for entry in credentials):
            raise error(Code.UNKNOWN_TOKEN)
        if isinstance(visitor := opener(request), Visitor):
            visitor.proven()


async def _message(request: web.Request) -> bytes:
    """Return a request as the leader gets it: the only one of its connection."""
    body = await read_body(request)
    wish = "Upgrade, close" if "Upgrade" in request.headers else "close"
    start = (
        f"{request.method} {request.rel_url.raw_path_qs} HTTP/1.1\r\nHost: leader\r\n{_VIA}: 1\r\n"
        f"Connection: {wish}\r\nContent-Length: {len(body)}\r\n"
    )
    headers = (b"%b: %b\r\n" % header for header in request.raw_headers if header[0].lower() in _HEADERS)
    return start.encode(errors="surrogateescape") + b"".join(headers) + b"\r\n" + body


async def _pass_on(request: web.Request, message: bytes, remote: Connection) -> None:
    """Send a request; pass on the answer, and what the client sends after an upgrade, until one side ends."""
    remote.writer.write(message)
    head = await remote.reader.readuntil(b"\r\n\r\n")
    if request.transport is None:
        return
    request.transport.pause_reading()
    client = socket.socket(fileno=os.dup(request.transport.get_extra_info("socket").fileno()))
    local = Connection(*await asyncio.open_unix_connection(sock=client))
    is_upgraded = head.startswith(b"HTTP/1.1 101")
    with contextlib.closing(local.writer):
        await local.send(head)
        await wait_for_first(copy(remote, local), _pass_requests(local, remote if is_upgraded else None))


async def _pass_requests(local: Connection, remote: Connection | None) -> None:
    """Pass on what a client sends until it ends. A leader that reads no more may still be answering."""
    with contextlib.suppress(ConnectionError):
        await copy(local, remote)
    await copy(local, None)
