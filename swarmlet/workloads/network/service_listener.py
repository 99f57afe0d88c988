"""Accepts the connections of containers or the proxy to one service, in the native thread if it can."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from typing import TYPE_CHECKING, Final

from swarmlet._native import NativeError
from swarmlet.link.published_sockets import prepare
from swarmlet.link.splice import Shortcut
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.forwarder import Forwarder, Serve

if TYPE_CHECKING:
    from swarmlet.workloads.containers.socket_helper import SocketHelper

#: Sockets that the native thread gets when it has none left.
_SUPPLY: Final = 4


class ServiceListener:
    """Owns a listening socket: one in the network of a ``helper``, or a unix socket without one.

    ``serve`` decides a connection in Python.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - the parts of one listener
        self,
        server: socket.socket,
        service: str,
        serve: Serve,
        helper: SocketHelper | None,
        forwarder: Forwarder,
        spawn: Spawn,
    ) -> None:
        self._server, self._service, self._serve = server, service, serve
        self._helper, self._forwarder, self._spawn = helper, forwarder, spawn
        self._shortcut: Shortcut | None = None
        self._key = forwarder.splices.new_key()
        self._accepting: asyncio.Task[None] | None = None
        self._supplying: asyncio.Task[None] | None = None
        if helper is not None:
            prepare(server)

    def follow(self, shortcut: Shortcut | None) -> None:
        """Let the native thread accept by a shortcut; without one, accept here."""
        splices = self._forwarder.splices
        if shortcut is not None and shortcut != self._shortcut:
            try:
                splices.set_shortcut(self._key, self._server, shortcut, self._take)
            except NativeError:  # no descriptor is left
                shortcut = None
        self._shortcut = shortcut
        if shortcut is not None:
            self._stop_accepting()
        elif self._accepting is None:
            splices.remove_shortcut(self._key)
            self._accepting = self._spawn(self._forwarder.accept(self._server, self._service, self._serve))

    def close(self) -> None:
        """Stop listening; open connections go on."""
        self._forwarder.splices.remove_shortcut(self._key, for_good=True)
        self._stop_accepting()
        self._server.close()

    def _stop_accepting(self) -> None:
        if self._accepting is not None:
            asyncio.get_running_loop().remove_reader(self._server)
            self._accepting.cancel()
            self._accepting = None

    def _take(self, client: socket.socket, lacks_socket: bool) -> None:
        self._forwarder.admit(client, self._service, self._serve)
        if (
            lacks_socket
            and self._shortcut
            and self._helper
            and (self._supplying is None or self._supplying.done())
        ):
            self._supplying = self._spawn(self._supply(self._helper, self._shortcut.network))

    async def _supply(self, helper: SocketHelper, network: int) -> None:
        with contextlib.suppress(OSError, NativeError):  # the next connection asks again
            for _ in range(_SUPPLY):
                with await helper.spare_socket() as spare:
                    spare.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    self._forwarder.splices.add_spare(network, spare)
