"""Serves the dashboard and its API to the proxy of domains, whose node carries the connections here.

This server is apart from the port for other machines. It has no routes for coordinators, and believes no
sign-in proxy: only a token names a sender. The proxy sets the headers that are read here, whatever a visitor
sent in them (``domains/caddy_config.py``).
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from http import HTTPStatus
from typing import Any, Final
from weakref import WeakSet

from aiohttp import web

from swarmlet.coordinator.api.https_port import add_dashboard, runner_for_strangers
from swarmlet.coordinator.api.routes import AUTHORITY, BEFORE
from swarmlet.coordinator.api.server import application
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.host.limiter import source_of
from swarmlet.coordinator.host.listeners import Flood
from swarmlet.coordinator.http.authentication import Authenticator, Visitor
from swarmlet.coordinator.http.connection_origins import Accepted, opener
from swarmlet.coordinator.store.commands import AnyCommand, SetDashboardDomain
from swarmlet.coordinator.store.results import Result
from swarmlet.model.address import is_ip
from swarmlet.model.coordinator_paths import KUBERNETES

#: Seconds for which a request may stay open without a valid token, and how many may from one address.
_PROOF_S: Final = 60.0
_MOST_UNPROVEN: Final = Flood().max_per_address
#: Seconds in which the user who changes the domain still gets the answer.
_ANSWERED_S: Final = 0.5


class DashboardServer:
    """Answers the requests that the proxy gets for the domain of the dashboard."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._gate = Authenticator(services.cluster.people, services.clock)
        self._connections = WeakSet[Visitor]()
        self._unproven = Counter[str]()
        services.on_changed(self._changed)

    def _changed(self, command: AnyCommand, result: Result) -> None:
        self._gate.follow(command, result)
        if isinstance(command, SetDashboardDomain):
            for visitor in self._connections:
                asyncio.get_running_loop().call_later(_ANSWERED_S, visitor.hang_up)

    @contextlib.asynccontextmanager
    async def serving(self) -> AsyncIterator[Callable[[socket.socket], Awaitable[None]]]:
        """Yield a function that takes a connection of the proxy; the end of the block ends all of them."""
        login = tuple(route for route in BEFORE if route is not AUTHORITY)
        app = application(self._services, self._gate, login, [self._receive, self._gate.watch])
        add_dashboard(app, self._gate)
        runner = await runner_for_strangers(app)
        try:
            yield partial(self._take, runner)
        finally:
            await runner.cleanup()

    async def _take(self, runner: web.AppRunner, connection: socket.socket) -> None:
        visitor = Visitor("", lambda: None, lambda: None)
        self._connections.add(visitor)
        transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: Accepted(runner, lambda _: visitor), connection
        )
        visitor.hang_up = transport.abort

    @web.middleware
    async def _receive(self, request: web.Request, handler: Any) -> web.StreamResponse:
        """Refuse what is not for the dashboard, and note the sender: visitors take turns on a connection."""
        visitor, name = opener(request), self._services.cluster.dashboard
        # The proxy may still have an earlier configuration.
        is_ours = name and request.host.partition(":")[0].lower() == name
        is_secure = request.headers.get("X-Forwarded-Proto") == "https"
        if not (isinstance(visitor, Visitor) and is_ours) or request.path.startswith(f"{KUBERNETES}/"):
            raise web.HTTPNotFound
        if not is_secure:
            return web.Response(
                status=HTTPStatus.FORBIDDEN, text="the dashboard can only be used with HTTPS\n"
            )
        address = request.headers.get("X-Real-Ip", "")
        visitor.seen = address if is_ip(address) else "an unknown address"
        source = source_of(visitor.seen)
        if self._unproven[source] >= _MOST_UNPROVEN:
            text = "too many requests from your address have not signed in yet\n"
            return web.Response(status=HTTPStatus.TOO_MANY_REQUESTS, text=text)
        with self._until_proven(source, visitor.hang_up) as visitor.proven:
            response: web.StreamResponse = await handler(request)
        return response

    @contextlib.contextmanager
    def _until_proven(self, source: str, hang_up: Callable[[], None]) -> Iterator[Callable[[], None]]:
        """Count a request, and end it in time, until the yielded function is called."""
        self._unproven[source] += 1
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._forget, source)
            cleanup.callback(asyncio.get_running_loop().call_later(_PROOF_S, hang_up).cancel)
            yield cleanup.close

    def _forget(self, source: str) -> None:
        self._unproven[source] -= 1
        if not self._unproven[source]:
            del self._unproven[source]
