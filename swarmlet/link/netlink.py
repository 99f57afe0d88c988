"""Makes the messages of rtnetlink(7) with which a socket helper sets up its network. Values only."""

from __future__ import annotations

import socket
import struct
from typing import Final

from swarmlet.link.metadata_block import NEW_RULE, attribute, request

_SET_LINK, _NEW_ADDRESS, _NEW_ROUTE = 19, 20, 24
LOOPBACK: Final = 1
#: The kernel's table of local routes, and one that programs are unlikely to use.
_LOCAL_TABLE, _OWN_TABLE = 255, 247


def hardware_address(interface: int, address: bytes) -> bytes:
    """Return ``ip link set INTERFACE address ADDRESS``."""
    return request(_SET_LINK, struct.pack("=4xi8x", interface) + attribute(1, address))


def further_address(interface: int, address: str) -> bytes:
    """Return ``ip address add ADDRESS/32 dev INTERFACE``."""
    return request(
        _NEW_ADDRESS,
        struct.pack("=BB2xI", socket.AF_INET, 32, interface) + attribute(2, socket.inet_aton(address)),
    )


def on_link(interface: int, network: str, source: str = "") -> bytes:
    """Return ``ip route add NETWORK dev INTERFACE [src SOURCE]``."""
    (address, _, length), main, static, link, unicast = network.partition("/"), 254, 4, 253, 1
    head = struct.pack("=8BI", socket.AF_INET, int(length or 32), 0, 0, main, static, link, unicast, 0)
    way = attribute(1, socket.inet_aton(address)) + attribute(4, struct.pack("=I", interface))
    return request(_NEW_ROUTE, head + way + (attribute(7, socket.inet_aton(source)) if source else b""))


def make_local(network: str) -> bytes:
    """Return ``ip route add local NETWORK dev lo``."""
    address, _, length = network.partition("/")
    return _local_route(socket.inet_aton(address), int(length or 32), _LOCAL_TABLE)


def answers_stay_here(address: str) -> tuple[bytes, ...]:
    """Return the messages that keep all packets from a local address on this host.

    ::

        ip route add local default dev lo table 247
        ip rule add from ADDRESS lookup 247
    """
    packed = socket.inet_aton(address)
    rule = struct.pack("=8BI", socket.AF_INET, 0, 32, 0, _OWN_TABLE, 0, 0, 1, 0) + attribute(2, packed)
    priority = attribute(6, struct.pack("=I", _OWN_TABLE))
    return _local_route(bytes(4), 0, _OWN_TABLE), request(NEW_RULE, rule + priority)


def _local_route(destination: bytes, length: int, table: int) -> bytes:
    static, host, local = 4, 254, 2
    head = struct.pack("=8BI", socket.AF_INET, length, 0, 0, table, static, host, local, 0)
    return request(_NEW_ROUTE, head + attribute(1, destination) + attribute(4, struct.pack("=I", LOOPBACK)))
