"""Asks the running proxy, over the connection of its node: its admin socket, its port for TLS, its output."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import AsyncIterator
from typing import Final

import h11

from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.nodes.relay import BrokenStreamError
from swarmlet.errors import SwarmletError
from swarmlet.link.network_messages import HTTPS_PORT
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.log_lines import Range, Reader, UnreadableError
from swarmlet.model.network_spec import ADMIN_PORT
from swarmlet.model.records import AssignmentRecord

#: What asking may raise; a timeout is an OSError.
FAILURES: Final = (SwarmletError, OSError, BrokenStreamError, UnreadableError, h11.ProtocolError)

_ANSWER_S: Final = 30.0
#: The most bytes of an answer that are read, and the lines of output.
_MOST_BYTES: Final = 64 * 1024
_LINES: Final = 1000
#: A PROXY header. Without the address of a visitor, Caddy does not pass on that a request came by HTTPS.
_LOCAL_VISITOR: Final = b"PROXY TCP4 127.0.0.1 127.0.0.1 443 443\r\n"


class ProxyClient:
    """Asks one replica of the proxy. Methods raise :data:`FAILURES`."""

    def __init__(self, members: Members, replica: AssignmentRecord) -> None:
        self._members = members
        self._replica = replica

    async def ask(self, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        """Return the status and the body with which the admin socket answers."""
        headers = [
            ("Host", "127.0.0.1"),
            ("Content-Type", "application/json"),
            ("Content-Length", str(len(body))),
        ]
        async with self._connection(ADMIN_PORT) as (reader, writer):
            return await _exchange(
                reader, writer, h11.Request(method=method, target=path, headers=headers), body
            )

    async def status(self, name: str) -> int:
        """Return the status with which the first page of a domain answers by HTTPS."""
        async with self._connection(HTTPS_PORT) as (reader, writer):
            writer.write(_LOCAL_VISITOR)
            await writer.start_tls(_unchecked(), server_hostname=name)
            request = h11.Request(method="HEAD", target="/", headers=[("Host", name)])
            return (await _exchange(reader, writer, request, b""))[0]

    async def certificate(self, name: str) -> bytes:
        """Return the certificate that visitors of a domain get, as DER; nothing if it has none."""
        async with self._connection(HTTPS_PORT) as (_, writer):
            try:
                await writer.start_tls(_unchecked(), server_hostname=name.replace("*", "any"))
            except ssl.SSLError:
                return b""
            return bytes(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))

    async def output(self) -> list[bytes]:
        """Return its last lines."""
        reader, replica = Reader(), self._replica
        async with asyncio.timeout(_ANSWER_S):
            with self._members.output(replica.node_uid, replica.assignment_id, Range(tail=_LINES)) as stream:
                return [line.text async for chunk in stream.read() for line in reader.feed(chunk)][-_LINES:]

    @contextlib.asynccontextmanager
    async def _connection(
        self, port: int
    ) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
        target = PortTarget(self._replica.assignment_id, port, by_name=True)
        async with (
            asyncio.timeout(_ANSWER_S),
            self._members.open_stream(self._replica.node_uid, target) as stream,
        ):
            here, there = socket.socketpair()
            carrying = asyncio.ensure_future(stream.take_over(there))
            reader, writer = await asyncio.open_connection(sock=here)
            try:
                yield reader, writer
            finally:
                writer.transport.abort()
                carrying.cancel()
                await asyncio.gather(carrying, return_exceptions=True)
                there.close()


def _unchecked() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


async def _exchange(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: h11.Request, body: bytes
) -> tuple[int, bytes]:
    """Send one request; return the status and the body of its answer."""
    http, status, answer = h11.Connection(h11.CLIENT), 0, b""
    for part in (request, h11.Data(body), h11.EndOfMessage()):
        writer.write(http.send(part) or b"")
    while len(answer) < _MOST_BYTES and not isinstance(event := http.next_event(), h11.EndOfMessage):
        if event is h11.NEED_DATA:
            http.receive_data(await reader.read(_MOST_BYTES))
        elif isinstance(event, h11.Response):
            status = event.status_code
        elif isinstance(event, h11.Data):
            answer += event.data
        else:
            raise ConnectionResetError
    return status, answer
