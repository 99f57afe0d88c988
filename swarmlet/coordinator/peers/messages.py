"""Receives the messages of other coordinators."""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import logging
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from aiohttp import WSMsgType, web

from swarmlet import __version__
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.group.leader_health import Report
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http import answers
from swarmlet.coordinator.http.authentication import Visitor
from swarmlet.coordinator.http.connection_origins import opener
from swarmlet.coordinator.peers.connections import HEARTBEAT_S, LONGEST, PATH, WAITING
from swarmlet.errors import SwarmletError
from swarmlet.link.outbox import Outbox
from swarmlet.model.address import is_ip, is_loopback
from swarmlet.model.compatibility import OLDEST_RELEASE, is_supported, mismatch_error
from swarmlet.model.digest import sha256_hex
from swarmlet.tokens.check import portless

#: The header by which coordinators recognise each other.
HEADER: Final = "Swarmlet-Group"
#: The path and the header for a connection on behalf of a user of another coordinator's machine.
AS: Final = "/group/as"
USER: Final = "Swarmlet-User"
#: The header with the number of the member that opens a connection for messages.
MEMBER: Final = "Swarmlet-Member"
#: The header with the version of that member.
VERSION: Final = "Swarmlet-Version"

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

logger = logging.getLogger("swarmlet.coordinator.api.group.messages")


def group_key(authority: bytes) -> str:
    """Return the shared key of coordinators: only they have the key of the authority for other machines."""
    return sha256_hex(b"swarmlet/group/v1\0" + authority)


class PeerServer:
    """Serves other coordinators.

    Args:
        key: The shared key by which coordinators recognise each other.
        receive: Handles each message without waiting.
        report: Returns the state of this coordinator.
    """

    def __init__(self, key: str, receive: Callable[[bytes], None], report: Callable[[], Report]) -> None:
        self._report = report
        self._key = key
        self._receive = receive
        self._loop = asyncio.get_running_loop()
        self._lines: dict[int, Outbox[bytes]] = {}
        #: The version of each member that has connected.
        self.versions: dict[int, str] = {}
        #: The address from which each member has connected last.
        self._hosts: dict[int, str] = {}
        self._open: dict[web.Application, set[asyncio.Transport]] = {}

    def knows(self, request: web.Request) -> bool:
        """Return whether another coordinator sent a request."""
        return hmac.compare_digest(request.headers.get(HEADER, "").encode(), self._key.encode())

    def answering(self, handler: Handler) -> Handler:
        """Return a handler that answers only other coordinators, and sends them its failures."""

        async def answer(request: web.Request) -> web.StreamResponse:
            visitor = opener(request)
            if not (self.knows(request) and isinstance(visitor, Visitor)):
                return web.Response(status=403)
            visitor.proven()
            try:
                return await handler(request)
            except SwarmletError as failure:
                return web.Response(status=answers.status_of(failure), body=answers.body_of(failure))

        return answer

    def add(self, app: web.Application) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(PATH, self._receive_messages)
        app.router.add_get(AS, self._introduce)
        app.on_shutdown.append(self._hang_up)

    async def _hang_up(self, app: web.Application) -> None:
        """Close the connections of an application that ends: it would wait for them otherwise."""
        for transport in self._open.pop(app, ()):
            transport.close()

    async def _introduce(self, request: web.Request) -> web.Response:
        """Accept the administrator whom another coordinator names, for the rest of the connection."""
        visitor, user = opener(request), request.headers.get(USER, "")
        if not (self.knows(request) and isinstance(visitor, Visitor) and user.isascii() and user.isdigit()):
            return web.Response(status=403)
        if not self._report().decides:
            return web.Response(status=503)
        visitor.speaks_for = Access(f"uid:{user}", f"user {user}", Role.ADMIN, exec=True, is_local=True)
        visitor.proven()
        return web.Response(status=204)

    def send(self, number: int, message: bytes) -> bool:
        """Answer a member on the connection that it has opened; return false without one. For any thread."""
        outbox = self._lines.get(number)
        if outbox is not None:
            self._loop.call_soon_threadsafe(outbox.put, message)
        return outbox is not None

    def connected(self) -> frozenset[int]:
        """Return the members that have opened a connection."""
        return frozenset(self._lines)

    def list_hosts(self) -> tuple[str, ...]:
        """Return the IP addresses from which the connected members on other machines reach this one."""
        hosts = (self._hosts.get(number, "") for number in self._lines)
        return tuple(sorted(host for host in hosts if is_ip(host) and not is_loopback(host)))

    def refuses(self, number: int) -> bool:
        """Return whether a member is too old to share the log with this coordinator. For any thread."""
        return not is_supported(self.versions.get(number, __version__))

    def _record_version(self, number: int, version: str, address: str) -> None:
        """Store the version of a member that connects; log once if it does not work with this one."""
        is_news, self.versions[number] = self.versions.get(number) != version, version
        if is_news and self.refuses(number):
            step = f"upgrade all coordinators to {OLDEST_RELEASE} first, and then to {__version__}"
            failure = mismatch_error(address=address, coordinator=version, peer=__version__, step=step)
            logger.error("%s", failure.what, extra={"code": failure.code, "next": failure.next})

    async def _receive_messages(self, request: web.Request) -> web.StreamResponse:
        member, visitor = request.headers.get(MEMBER, ""), opener(request)
        if not (self.knows(request) and member.isascii() and member.isdigit()):
            logger.warning(
                "refused a coordinator-only request: the client's certificate is not a coordinator's",
                extra={"seen": request.remote},
            )
            return web.Response(status=403)
        if isinstance(visitor, Visitor):
            visitor.proven()
            self._hosts[int(member)] = portless(visitor.seen)
        self._record_version(int(member), request.headers.get(VERSION, ""), request.remote or "")
        if self.refuses(int(member)):
            return web.Response(status=409)
        line = web.WebSocketResponse(heartbeat=HEARTBEAT_S, max_msg_size=LONGEST, compress=False)
        await line.prepare(request)
        outbox = self._lines[int(member)] = Outbox[bytes](WAITING)
        own = self._open.setdefault(request.app, set())
        if request.transport is not None:
            own.add(request.transport)
        try:
            with contextlib.suppress(ConnectionError, RuntimeError):
                await wait_for_first(self._read(line), _send_queued(outbox, line))
        finally:
            own.difference_update({request.transport})
            if self._lines.get(int(member)) is outbox:
                del self._lines[int(member)]
        return line

    async def _read(self, line: web.WebSocketResponse) -> None:
        async for message in line:
            if message.type is WSMsgType.BINARY:
                self._receive(message.data)
            elif message.type is WSMsgType.TEXT:
                await line.send_str(msgspec.json.encode(self._report()).decode())


async def _send_queued(outbox: Outbox[bytes], line: web.WebSocketResponse) -> None:
    """Send the answers for one member, so that a member that reads none holds up no other."""
    async for message in outbox.messages():
        await line.send_bytes(message)
