"""Opens the sockets of published ports."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Iterator
from typing import Final

#: Most open connections of one port; further ones wait in the kernel.
MOST_CONNECTIONS: Final = 1000
#: Most connections that wait in the kernel.
_BACKLOG: Final = 1024
#: Idle seconds before the first keepalive probe of a peer, and seconds between probes. A peer that answers
#: none of ``_PROBES`` has disappeared, as phones do.
_IDLE_S: Final = 60
_PROBE_INTERVAL_S: Final = 20
_PROBES: Final = 3
#: Seconds between two looks whether a connection has failed.
_LOOK_S: Final = 5.0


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


@contextlib.contextmanager
def watched(connection: socket.socket, on_broken: Callable[[], object]) -> Iterator[None]:
    """Call ``on_broken`` if a connection fails during a ``with`` block."""
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def look() -> None:
        nonlocal timer
        if is_broken(connection):
            on_broken()
        else:
            timer = loop.call_later(_LOOK_S, look)

    timer = loop.call_later(_LOOK_S, look)
    try:
        yield
    finally:
        timer.cancel()


def bind_udp(address: str, port: int) -> socket.socket:
    """Return a socket that receives the datagrams of a port."""
    server = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        server.bind((address, port))
        server.setblocking(False)  # noqa: FBT003 - the parameter has no name
    except BaseException:
        server.close()
        raise
    return server


def listen_tcp(address: str, port: int) -> socket.socket:
    """Return a socket that accepts the connections of a port."""
    server = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM)
    try:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((address, port))
        server.listen(_BACKLOG)
        server.setblocking(False)  # noqa: FBT003 - the parameter has no name
    except BaseException:
        server.close()
        raise
    return server
