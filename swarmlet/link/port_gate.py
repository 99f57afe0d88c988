"""Applies the list of a published port's clients on this machine."""

from __future__ import annotations

import functools
import socket
import time
from typing import Final, NamedTuple

from swarmlet import _native
from swarmlet.link.interfaces import own_addresses
from swarmlet.model.admission import ANYONE, PRIVATE, Clients, find_neighbours, is_among, parse_networks

#: Seconds for which this machine's addresses are not read again.
_FRESH_S: Final = 10


class Gate(NamedTuple):
    """The clients that a port admits, and the addresses of other coordinators, which relay theirs."""

    clients: Clients = ANYONE
    relays: Clients = ()

    def admits(self, host: str) -> bool:
        """Return whether a client with this IP address may use the port."""
        return self.clients == ANYONE or is_among(host, self.list_admitted())

    def list_admitted(self) -> Clients:
        """Return all clients that the port admits now."""
        neighbours = read_neighbours() if PRIVATE[0] in self.clients else ()
        return (*self.clients, *self.relays, *neighbours)

    def admits_outsiders(self) -> bool:
        """Return whether the port may have a client that is not known to have a private address."""
        return self.list_admitted() != PRIVATE

    def listen_datagrams(self, stream: socket.socket, server: socket.socket) -> None:
        """Pass the datagrams of admitted clients between a UDP socket and a stream, until the stream ends.

        Raises:
            NativeError: There is no thread or descriptor left.
        """
        admitted, private, relays = (
            [(str(network.network_address), network.prefixlen) for network in parse_networks(clients)]
            for clients in (self.list_admitted(), PRIVATE, self.relays)
        )
        _native.listen_datagrams(stream.fileno(), server.fileno(), admitted, private, relays)


def read_neighbours() -> Clients:
    """Return the clients that count as private on this machine, although their addresses are public."""
    return _read_neighbours(int(time.monotonic() / _FRESH_S))


@functools.lru_cache(maxsize=1)
def _read_neighbours(_period: int) -> Clients:
    return find_neighbours(own.address for own in own_addresses())
