"""Serves other machines: a TLS port with the same routes as the admin socket.

Each connection is joined with a plain one inside this process. So both ways are the same for handlers:
streams into replicas are carried by descriptor here too.
"""

from __future__ import annotations

import asyncio
import contextlib
import http
import logging
import os
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Final

from aiohttp import web

from swarmlet.coordinator.api.routes import BEFORE
from swarmlet.coordinator.api.server import SHUTDOWN_S, application
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.dashboard.files import HEADERS, add_files
from swarmlet.coordinator.host.limiter import source_of
from swarmlet.coordinator.host.listeners import Flood
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.http.authentication import Authenticator, Visitor
from swarmlet.coordinator.http.certificates import ServerCertificate
from swarmlet.coordinator.http.connection_origins import Accepted
from swarmlet.coordinator.http.sockets import Connection, attended
from swarmlet.coordinator.http.upgrades import wait_closed
from swarmlet.errors import Code, error
from swarmlet.link.dialer import notice_silence
from swarmlet.link.tls import COORDINATORS, NODES, TlsError, Tunnel, asks_for
from swarmlet.model.address import Address, is_loopback
from swarmlet.model.responses import OTHERS
from swarmlet.system.port_holders import Use, holder_of, mark

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

_PIECE: Final = 64 * 1024
#: The first byte of a TLS record that belongs to a handshake.
_HANDSHAKE: Final = 22
#: Seconds for a connection to send a valid token before it is closed.
_PROOF_S: Final = 60.0
#: Seconds for a client to finish sending, so that it can read its answer.
_LINGER_S: Final = 2.0
_LONGEST_TOKEN: Final = 200
#: The answer to a client that speaks plain HTTP.
_PLAIN: Final = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nthis port speaks https\n"

Taker = Callable[[asyncio.StreamReader, asyncio.StreamWriter], None]

logger = logging.getLogger(__name__)
#: Drops the HTTP server's messages about malformed requests: a stranger could fill the disk with them.
_dropped: Final = logging.getLogger(f"{__name__}.unheard")
_dropped.disabled = True


class HttpsServer:
    """The port for other machines. Its application may change while the port is open.

    Args:
        papers: The certificate of the port.
        flood: Limits of connections without a valid token.
    """

    def __init__(self, papers: ServerCertificate, flood: Flood) -> None:
        self.papers = papers
        #: The certificate for other coordinators; other clients may get the owner's own one.
        self.known_by = papers
        #: Handles the connections of nodes, with the bytes that were read from them.
        self.on_node: Callable[[socket.socket, bytes], None] | None = None
        #: The coordinators, if there are several: they reach each other at this port.
        self.group: Group | None = None
        self._runner: web.AppRunner | None = None
        self._flood = flood
        self._unproven: Counter[str] = Counter()
        self._connections: dict[asyncio.WriteTransport, str] = {}

    @contextlib.asynccontextmanager
    async def listening(self, listener: socket.socket) -> AsyncIterator[None]:
        """Keep the port open on a bound socket for the length of an ``async with`` block."""
        async with attended(self.accept) as take:
            with await listen(listener, take):
                yield

    def hang_up(self, *, keeps_local: bool) -> None:
        """End all connections, or those of other machines."""
        for transport, host in list(self._connections.items()):
            if not (keeps_local and is_loopback(host)):
                transport.abort()

    @contextlib.asynccontextmanager
    async def answering(self, app: web.Application) -> AsyncIterator[None]:
        """Serve connections that open during an ``async with`` block; earlier ones keep their application."""
        runner = await runner_for_strangers(app)
        previous, self._runner = self._runner, runner
        try:
            yield
        finally:
            self._runner = previous
            await runner.cleanup()

    async def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one connection to its end."""
        peer = writer.get_extra_info("peername")
        seen = str(Address(*peer[:2])) if peer else ""
        remote, source = Connection(reader, writer), source_of(seen)
        is_flood = self._is_flood(source)
        notice_silence(writer.get_extra_info("socket"))
        self._connections[writer.transport] = peer[0].removeprefix("::ffff:") if peer else ""
        with self._limit_time(source, writer.transport.abort) as proven:
            try:
                if not is_flood:
                    await self._serve(remote, Visitor(seen, writer.transport.abort, proven))
            except TlsError as failure:
                logger.info("a connection was refused", extra={"seen": seen, "why": str(failure)})
                if "HTTP_REQUEST" in str(failure):
                    await remote.send(_PLAIN)
            except (ConnectionError, TimeoutError, asyncio.CancelledError):
                pass  # the other side is gone, or this one is about to close
            finally:
                del self._connections[writer.transport]
                writer.close()

    def _is_flood(self, source: str) -> bool:
        limits = self._flood
        return (
            self._unproven.total() >= limits.max_unproven or self._unproven[source] >= limits.max_per_address
        )

    @contextlib.contextmanager
    def _limit_time(self, source: str, hang_up: Callable[[], None]) -> Iterator[Callable[[], None]]:
        """Count a connection, and close it in time, until the yielded function is called."""
        self._unproven[source] += 1
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._forget, source)
            cleanup.callback(asyncio.get_running_loop().call_later(_PROOF_S, hang_up).cancel)
            yield cleanup.close

    def _forget(self, source: str) -> None:
        self._unproven[source] -= 1
        if not self._unproven[source]:
            del self._unproven[source]

    async def _serve(self, remote: Connection, visitor: Visitor) -> None:
        async with asyncio.timeout(self._flood.handshake_ms / 1000):
            first = await _first_message(remote.reader)
            if self.on_node is not None and asks_for(NODES, first):
                self.on_node(_duplicate(remote.writer), first)
                return
            papers = self.known_by if asks_for(COORDINATORS, first) else self.papers
            tunnel = Tunnel(papers.context())
            await _handshake(tunnel, remote, first)
        runner = self._runner
        if runner is None:
            return
        ours, theirs = socket.socketpair()
        await asyncio.get_running_loop().connect_accepted_socket(
            lambda: Accepted(runner, lambda _: visitor), theirs
        )
        local = Connection(*await asyncio.open_unix_connection(sock=ours))
        try:
            await _join(tunnel, remote, local)
        finally:
            local.writer.close()


async def runner_for_strangers(app: web.Application) -> web.AppRunner:
    """Return the runner of an application that anybody can send requests to; the caller cleans it up."""
    runner = web.AppRunner(
        app,
        access_log=None,
        logger=_dropped,
        shutdown_timeout=SHUTDOWN_S,
        handler_cancellation=True,
        auto_decompress=False,
    )
    await runner.setup()
    return runner


async def listen(listener: socket.socket, take: Taker) -> contextlib.ExitStack:
    """Pass the connections of a bound socket to ``take``; return what closes the port, and leaves them."""
    host, port = listener.getsockname()[:2]
    with contextlib.ExitStack() as stack:
        stack.callback((await asyncio.start_server(take, sock=listener)).close)
        stack.enter_context(mark(host, port, Use.PEOPLE))
        return stack.pop_all()


async def _first_message(reader: asyncio.StreamReader) -> bytes:
    """Return the first message of a client, or the data of a client that sends no handshake."""
    data = await reader.read(_PIECE)
    while data and len(data) < 5 + int.from_bytes(data[3:5]) and data[0] == _HANDSHAKE:
        more = await reader.read(_PIECE)
        if not more:
            break
        data += more
    return data


def _duplicate(writer: asyncio.StreamWriter) -> socket.socket:
    """Return the connection for another event loop, and stop reading from it in this one."""
    writer.transport.pause_reading()  # type: ignore[attr-defined]
    return socket.socket(fileno=os.dup(writer.get_extra_info("socket").fileno()))


async def _handshake(tunnel: Tunnel, remote: Connection, data: bytes) -> None:
    """Do the handshake, which began with these bytes; raises as :meth:`~swarmlet.link.tls.Tunnel.shake`."""
    while not tunnel.handshake(data):
        await remote.send(tunnel.to_send())
        data = await remote.reader.read(_PIECE)
        if not data:
            raise ConnectionResetError
    await remote.send(tunnel.to_send())


async def _join(tunnel: Tunnel, remote: Connection, local: Connection) -> None:
    """Pass data on in both directions until one side is gone."""
    inward = asyncio.ensure_future(_inward(tunnel, remote, local))
    outward = asyncio.ensure_future(_outward(tunnel, remote, local))
    try:
        await asyncio.wait({inward, outward}, return_when=asyncio.FIRST_COMPLETED)
        if not inward.done():
            with contextlib.suppress(OSError, RuntimeError):  # uvloop raises it for a closed one
                remote.writer.write_eof()
            await asyncio.wait({inward}, timeout=_LINGER_S)
    finally:
        await cancel_all((inward, outward))


async def _inward(tunnel: Tunnel, remote: Connection, local: Connection) -> None:
    """Pass on data from the other machine until that machine is gone."""
    data, is_ended = b"", False
    while True:
        await local.send(tunnel.decrypt(data))
        await remote.send(tunnel.to_send())
        if tunnel.ended and not is_ended and not local.writer.is_closing():
            local.writer.write_eof()
            is_ended = True
        data = await remote.reader.read(_PIECE)
        if not data:
            return


async def _outward(tunnel: Tunnel, remote: Connection, local: Connection) -> None:
    """Pass on the answers, and wait until the plain connection is closed."""
    while data := await local.reader.read(_PIECE):
        await remote.send(tunnel.encrypt(data))
    await remote.send(tunnel.end())
    await wait_closed(local.writer.get_extra_info("socket").fileno())


@contextlib.asynccontextmanager
async def served_outside(
    services: Services, gate: Authenticator, outside: HttpsServer
) -> AsyncIterator[None]:
    """Serve all routes to other machines for the length of an ``async with`` block."""
    app = application(services, gate, BEFORE, [gate.watch])
    if outside.group is not None:
        outside.group.add(app)
        app.on_response_prepare.append(partial(_add_addresses, outside.group))
    add_dashboard(app, gate)
    async with outside.answering(app):
        try:
            yield
        finally:
            services.stopping.set()


def add_dashboard(app: web.Application, gate: Authenticator) -> None:
    """Let an application serve the dashboard to browsers."""
    add_files(app)
    app.router.add_post("/session", partial(_start_session, gate))
    app.on_response_prepare.append(_add_headers)


async def _start_session(gate: Authenticator, request: web.Request) -> web.Response:
    """``POST /session``: let the page use the token from its address."""
    token = (await request.read())[:_LONGEST_TOKEN].decode("utf-8", "replace")
    gate.admit(request, token)
    return web.json_response({"session": token})


async def _add_addresses(group: Group, request: web.Request, response: web.StreamResponse) -> None:
    """Add the addresses of all coordinators to answers for users, who need them when this one is gone."""
    if "Authorization" in request.headers and response.status != http.HTTPStatus.UNAUTHORIZED:
        response.headers[OTHERS] = ", ".join(group.addresses())


async def _add_headers(_request: web.Request, response: web.StreamResponse) -> None:
    for name, value in HEADERS.items():
        response.headers.setdefault(name, value)


def bind(address: Address) -> socket.socket:
    """Listen on an address.

    Raises:
        SwarmletError: ``SWL-304`` for a port that is taken, ``SWL-313`` for an address of another machine.
    """
    family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listener.bind(tuple(address))
    except OSError as failure:
        listener.close()
        if failure.errno == 98:  # EADDRINUSE
            holder = holder_of(address.port, address.host)
            raise error(
                Code.PORT_IN_USE, port=str(address.port), holder=holder, key="STRATOSWARM_API"
            ) from None
        raise error(Code.ADDRESS_NOT_OURS, address=address.host, detail=failure.strerror or "?") from None
    return listener
