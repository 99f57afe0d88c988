"""Tells who is at the other end of a connection: by address, or in a header of HAProxy's PROXY protocol."""

from __future__ import annotations

import socket
import struct
from typing import Final

from swarmlet.model.admission import PRIVATE, STAND_IN, is_among

#: The signature, and version 2 with the command PROXY (proxy-protocol.txt, section 2.2).
_BEGINNING: Final = b"\r\n\r\n\0\r\nQUIT\n\x21"
_TCP_OVER: Final = {socket.AF_INET: 0x11, socket.AF_INET6: 0x21}


def header_of(client: socket.socket, *, is_relayed: bool = False) -> bytes:
    """Return the header that names both ends of an accepted connection; a relay's client gets a stand-in."""
    (source, source_port, *_), (target, target_port, *_) = client.getpeername(), client.getsockname()
    if is_relayed:
        source, target = STAND_IN, STAND_IN if ":" in plain_host(target) else target
    family = socket.AF_INET6 if ":" in plain_host(source) else socket.AF_INET
    ends = b"".join(socket.inet_pton(family, plain_host(host)) for host in (source, target))
    ends += struct.pack("!HH", source_port, target_port)
    return _BEGINNING + struct.pack("!BH", _TCP_OVER[family], len(ends)) + ends


def visitor_of(client: socket.socket) -> str:
    """Return the address that a container should see for a client; nothing if a local one will do.

    Programs trust loopback, so no client gets it. The networks of containers have no IPv6.
    """
    host = plain_host(client.getpeername()[0])
    if ":" in host:
        return "" if is_among(host, PRIVATE) else STAND_IN
    return "" if host.startswith("127.") else host


def plain_host(host: str) -> str:
    """Return an address without its zone, and one of IPv4 without the prefix that IPv6 sockets give it."""
    host = host.partition("%")[0]
    return host.removeprefix("::ffff:") if "." in host else host
