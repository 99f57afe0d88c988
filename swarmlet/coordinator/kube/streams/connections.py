"""Turns a request into a connection that carries bytes, and a stream on a node into one as well."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from typing import Final, NamedTuple

from aiohttp import WSMsgType, web

from swarmlet.coordinator.http.node_streams import PIECE
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.errors import invalid_request

_SPDY: Final = "SPDY/3.1"
_PROTOCOL_HEADER: Final = "X-Stream-Protocol-Version"
#: Seconds for a client to confirm the end of a connection.
CLOSE_S: Final = 2.0


class ClientLine(NamedTuple):
    """The connection to a client: ``receive`` returns its next bytes or message, and nothing at the end."""

    receive: Callable[[], Awaitable[bytes]]
    send: Callable[[bytes], Awaitable[None]]
    response: web.StreamResponse
    protocol: str


def is_websocket(request: web.Request) -> bool:
    """Return whether a client asks for a WebSocket, and not for SPDY."""
    return request.headers.get("Upgrade", "").lower() == "websocket"


def agreed_protocol(request: web.Request, websocket: Collection[str], spdy: Collection[str]) -> str:
    """Return the first of the protocols for this kind of connection that the client offers.

    Raises:
        SwarmletError: ``SWL-608`` if it offers none.
    """
    if is_websocket(request):
        header, known = "Sec-WebSocket-Protocol", websocket
    else:
        header, known = _PROTOCOL_HEADER, spdy if request.headers.get("Upgrade") == _SPDY else ()
    offered = {name.strip() for line in request.headers.getall(header, ()) for name in line.split(",")}
    for protocol in known:
        if protocol in offered:
            return protocol
    detail = (
        f"this request needs a WebSocket with {' or '.join(websocket)}, or {_SPDY} with {' or '.join(spdy)}"
    )
    raise invalid_request(detail, "use kubectl 1.20 or newer")


@contextlib.asynccontextmanager
async def upgraded(request: web.Request, protocol: str) -> AsyncIterator[ClientLine]:
    """Accept the upgrade of a request, and close its connection at the end of a block."""
    accept = _websocket if is_websocket(request) else _plain
    async with accept(request, protocol) as line:
        with contextlib.suppress(ConnectionError):  # the client is gone
            yield line


@contextlib.asynccontextmanager
async def _websocket(request: web.Request, protocol: str) -> AsyncIterator[ClientLine]:
    response = web.WebSocketResponse(protocols=[protocol], compress=False, timeout=CLOSE_S)
    await response.prepare(request)

    async def receive() -> bytes:
        async for message in response:
            if message.type in {WSMsgType.BINARY, WSMsgType.TEXT} and message.data:
                return bytes(message.data.encode() if isinstance(message.data, str) else message.data)
        return b""

    try:
        yield ClientLine(receive, response.send_bytes, response, protocol)
    finally:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_S):
                await response.close()


@contextlib.asynccontextmanager
async def _plain(request: web.Request, protocol: str) -> AsyncIterator[ClientLine]:
    transport = request.transport
    if transport is None:
        raise ConnectionResetError
    transport.pause_reading()  # further bytes are not for the HTTP server
    headers = {"Connection": "Upgrade", "Upgrade": _SPDY, _PROTOCOL_HEADER: protocol}
    response = web.StreamResponse(status=101, headers=headers)
    await response.prepare(request)
    duplicate = socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno()))
    client = Connection(*await asyncio.open_unix_connection(sock=duplicate))
    try:
        yield ClientLine(lambda: client.reader.read(PIECE), client.send, response, protocol)
    finally:
        client.writer.close()
        transport.abort()
