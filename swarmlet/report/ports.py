"""Listens on loopback, on another free port if a default one is taken.

This module binds only loopback (L1): no setting and no argument leads to another address.
"""

from __future__ import annotations

import contextlib
import errno
import socket
from typing import NamedTuple

from swarmlet.errors import Code, error
from swarmlet.system.port_holders import Use, holder_of, mark

_BACKLOG = 64


class Bound(NamedTuple):
    """Listening sockets of one port: IPv4 loopback, and IPv6 loopback if available."""

    port: int
    sockets: tuple[socket.socket, ...]
    moved_from: int | None = None
    marks: tuple[socket.socket, ...] = ()

    def stop_listening(self) -> None:
        """Free the port for another program, and keep the descriptors open."""
        for listener in self.sockets:
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)
        for marker in self.marks:
            marker.close()

    def close(self) -> None:
        """Close the sockets."""
        for listener in (*self.sockets, *self.marks):
            listener.close()


def bind_loopback(port: int, key: str, *, insisted: bool) -> Bound:
    """Listen on ``port`` of 127.0.0.1, and of ::1 if that works.

    Args:
        port: The port; 0 means any free one.
        key: The name of the port's setting, for the error.
        insisted: Whether the user chose the port. If not, a free port replaces one that is in use.

    Raises:
        LocalError: ``SWL-304`` with the program that uses the port, or ``SWL-305``.
    """
    moved_from: int | None = None
    try:
        first = _listen(socket.AF_INET, port)
    except OSError as fault:
        if fault.errno not in {errno.EADDRINUSE, errno.EACCES, errno.EPERM}:
            raise
        if insisted or fault.errno != errno.EADDRINUSE:
            code = Code.PORT_IN_USE if fault.errno == errno.EADDRINUSE else Code.PORT_FORBIDDEN
            raise error(code, port=str(port), key=key, holder=holder_of(port, "127.0.0.1")) from None
        moved_from, first = port, _listen(socket.AF_INET, 0)
    chosen = int(first.getsockname()[1])
    sockets = [first]
    with contextlib.suppress(OSError):  # IPv6 is missing here, or its port is in use: IPv4 is enough
        sockets.append(_listen(socket.AF_INET6, chosen))
    use = Use.METRICS if key == "SWARM_METRICS_PORT" else Use.API
    marks = tuple(mark(listener.getsockname()[0], chosen, use) for listener in sockets)
    return Bound(chosen, tuple(sockets), moved_from, marks)


def _listen(family: socket.AddressFamily, port: int) -> socket.socket:
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listener.setblocking(False)  # noqa: FBT003
        listener.bind(("::1" if family == socket.AF_INET6 else "127.0.0.1", port))
        listener.listen(_BACKLOG)
    except OSError:
        listener.close()
        raise
    return listener
