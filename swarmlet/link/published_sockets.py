"""Opens the sockets of published ports, and accepts their connections."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import struct
from collections.abc import Callable, Iterator
from typing import Final, NoReturn

from swarmlet.link.port_gate import Gate
from swarmlet.link.port_shares import PortShares, ShareKey
from swarmlet.link.proxy_protocol import plain_host
from swarmlet.model.address import ANY_IPV4

#: Most connections that wait in the kernel.
BACKLOG: Final = 4096
#: Python has this option of ip(7) from 3.12 on.
IP_PKTINFO: Final = 8
#: Idle seconds before the first keepalive probe of a peer, and seconds between probes. A peer that answers
#: none of ``_PROBES`` has disappeared, as phones do.
_IDLE_S: Final = 60
_PROBE_INTERVAL_S: Final = 20
_PROBES: Final = 3
#: Seconds between two warnings of one kind about a port.
_WARN_S: Final = 60.0
#: Most connections that a port accepts before other work has its turn.
_ACCEPTS: Final = 256

_Serve = Callable[[socket.socket], "asyncio.Task[None]"]


def prepare(connection: socket.socket) -> None:
    """Turn off send delays, and turn on keepalive probes to detect a peer that disappeared."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _IDLE_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _PROBE_INTERVAL_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, _PROBES)


def is_broken(connection: socket.socket) -> bool:
    """Return whether a connection has failed; nobody else notices that after its peer's last byte."""
    return bool(connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))


def reset(connection: socket.socket) -> None:
    """Close a connection so that its peer sees a failure, not an empty answer."""
    with connection, contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class LimitWarnings:
    """Logs that a limit of connections is near or reached, once a minute for each port."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger = logger
        self._quiet_until: dict[tuple[str, ShareKey], float] = {}

    def warn(self, text: str, port: ShareKey, **fields: object) -> None:
        """Log a warning about a port, unless that was done lately."""
        now = asyncio.get_running_loop().time()
        if now >= self._quiet_until.get((text, port), now):
            self._quiet_until[text, port] = now + _WARN_S
            self._logger.warning(text, extra={"port": port, **fields})

    def refuse(self, client: socket.socket, port: ShareKey, holder: str) -> None:
        """Reset a connection to a port that has its share of ``holder``, and warn of that."""
        reset(client)
        self.warn(
            "a published port is refusing connections",
            port,
            why=f"the port has reached its share of the connection limit of {holder}",
        )


class Acceptor:
    """Accepts up to ``limit`` connections for all ports of this program together; ``holder`` is its name."""

    def __init__(self, limit: int, logger: logging.Logger, holder: str = "this coordinator") -> None:
        self.limit = limit
        self.shares = PortShares()
        self._holder = holder
        self._warnings = LimitWarnings(logger)

    async def run(
        self, server: socket.socket, port: ShareKey, serve: _Serve, gate: Callable[[], Gate] | None = None
    ) -> NoReturn:
        """Let ``serve`` start a task for each connection within the port's share, until cancelled.

        A client that the current ``gate`` does not admit is reset.
        """
        loop = asyncio.get_running_loop()
        failed: asyncio.Future[NoReturn] = loop.create_future()

        def accept() -> None:
            try:
                for _ in range(0 if failed.done() else _ACCEPTS):
                    client, address = server.accept()
                    if gate is None or gate().admits(host := plain_host(address[0])):
                        self.admit(client, port, serve)
                    else:
                        reset(client)
                        self._warnings.warn("a published port does not admit a client", port, client=host)
            except (BlockingIOError, ConnectionAbortedError):
                pass
            except Exception as failure:  # noqa: BLE001 - the waiting task receives it
                failed.set_exception(failure)

        loop.add_reader(server, accept)
        try:
            await failed
        finally:
            if server.fileno() >= 0:
                loop.remove_reader(server)

    def admit(self, client: socket.socket, port: ShareKey, serve: _Serve) -> None:
        """Let ``serve`` start a task for an accepted connection, or reset it if its port has no room."""
        if self.shares.is_nearly_full(self.limit):
            text = "a published port is close to its connection limit"
            self._warnings.warn(text, port, open=self.shares.total, most=self.limit)
        if self.shares.has_room(port, self.limit):
            client.setblocking(False)  # noqa: FBT003 - the parameter has no name
            serve(client).add_done_callback(lambda _: self.shares.remove(port))
            self.shares.add(port)
        else:
            self._warnings.refuse(client, port, self._holder)


def open_port(bind: str, port: int, address: str = "", *, is_udp: bool = False) -> socket.socket:
    """Return the socket of a published port at its own ``address``, or else at the coordinator's ``bind``.

    A coordinator on every IPv4 address publishes on IPv6 too, if the machine has that and the port is free.
    The address ``0.0.0.0`` only leaves IPv6 out.
    """
    open_at = _bind_udp if is_udp else listen_tcp
    if not address and bind == ANY_IPV4:
        with contextlib.suppress(OSError):
            return open_at("::", port)
    is_wider = address == ANY_IPV4 and bind != "::"
    return open_at(address if address and not is_wider else bind, port)


def listen_tcp(address: str, port: int) -> socket.socket:
    """Return a socket that accepts the connections of a port."""
    with _opening(address, socket.SOCK_STREAM) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((address, port))
        server.listen(BACKLOG)
        return server


def _bind_udp(address: str, port: int) -> socket.socket:
    """Return a socket that receives the datagrams of a port, each with the address that it was sent to."""
    with _opening(address, socket.SOCK_DGRAM) as server:
        if server.family == socket.AF_INET6:
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            server.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
        server.bind((address, port))
        return server


@contextlib.contextmanager
def _opening(address: str, kind: int) -> Iterator[socket.socket]:
    """Yield a new socket for an address, and close it if the block fails; ``::`` stands for IPv4 too."""
    server = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind | socket.SOCK_NONBLOCK)
    try:
        if server.family == socket.AF_INET6:
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        yield server
    except BaseException:
        server.close()
        raise
