"""Assigns ports to processes: all share the ports of this machine, so each gets one of its own."""

from __future__ import annotations

import errno
import socket
import zlib
from collections.abc import Callable, Collection

from swarmlet.errors import Code, error
from swarmlet.system.port_holders import holder_of

#: The first port and their number: above well-known services, and below ports that Linux uses for
#: connections.
FIRST, COUNT = 20_000, 10_000


def choose(name: str, used: Collection[int], is_free: Callable[[int], bool]) -> int | None:
    """Return a free port for the process ``name``, the same port each time while it is free."""
    start = zlib.crc32(name.encode())
    ports = (FIRST + (start + step) % COUNT for step in range(COUNT))
    return next((port for port in ports if port not in used and is_free(port)), None)


def is_free(port: int) -> bool:
    """Return whether a port is unused; a port that this user may not open counts as free."""
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # connections that ended do not count
        try:
            probe.bind(("", port))
        except OSError as failure:
            return failure.errno != errno.EADDRINUSE
        return True


class Ports:
    """The ports of this node's processes."""

    def __init__(self) -> None:
        self._held: dict[str, int] = {}

    def reserve(self, name: str, wanted: int | None) -> int:
        """Return the port of the process ``name``: the port ``wanted``, else a free port.

        Raises:
            SwarmletError: ``SWL-304``: the port is in use.
        """
        self._held.pop(name, None)
        used = self._held.values()
        port = choose(name, used, is_free) if wanted is None else wanted
        if port is None or (port == wanted and (port in used or not is_free(port))):
            shown = f"{FIRST} to {FIRST + COUNT - 1}" if port is None else str(port)
            raise error(Code.PORT_IN_USE, port=shown, holder=holder_of(port) if port else "", key="--port")
        self._held[name] = port
        return port

    def leave(self, name: str) -> None:
        """Free the port of a process that ended."""
        self._held.pop(name, None)
