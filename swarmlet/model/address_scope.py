"""Finds out which addresses are on this link, and which are worth a try. Pure: only text and numbers."""

from __future__ import annotations

import ipaddress
from typing import Literal, NamedTuple

from swarmlet.model.address import Address

_GATEWAY = 0x2
_UP = 0x1
#: The shortest prefix of a route that leads to a network, and not to the internet.
_WIDEST_ROUTE = 8


class Route(NamedTuple):
    """A network that is on the link of ``interface``, without a gateway."""

    interface: str
    network: int
    mask: int


def parse_routes(text: str | None) -> tuple[Route, ...]:
    """Return the networks of /proc/net/route that are reached without a gateway (proc(5)).

    The numbers there and here are in the machine's byte order.
    """
    routes = []
    for line in (text or "").splitlines()[1:]:
        fields = line.split()
        if len(fields) < 8:
            continue
        try:
            network, gateway, flags, mask = (int(fields[index], 16) for index in (1, 2, 3, 7))
        except ValueError:
            continue
        if flags & _UP and not flags & _GATEWAY and gateway == 0 and mask:
            routes.append(Route(fields[0], network, mask))
    return tuple(routes)


def is_on_link(
    source: str, interface: str, routes: tuple[Route, ...], *, order: Literal["little", "big"]
) -> bool:
    """Return whether ``source`` is an address of the link behind ``interface``.

    Args:
        source: An IP address. An IPv6 one must be link-local: that is on a link by definition (RFC 4291,
            section 2.5.6).
        interface: The interface that received the datagram.
        routes: The networks without a gateway.
        order: The machine's byte order, as in ``sys.byteorder``.
    """
    try:
        ip = ipaddress.ip_address(source.partition("%")[0])
    except ValueError:
        return False
    if isinstance(ip, ipaddress.IPv6Address):
        return ip.is_link_local
    if ip.is_unspecified or ip.is_multicast or ip.is_loopback:
        return False
    number = int.from_bytes(ip.packed, order)
    return any(
        route.interface == interface and number & route.mask == route.network & route.mask for route in routes
    )


def is_worth_a_try(address: Address) -> bool:
    """Return whether an address in a stranger's announcement can belong to another machine.

    Names are refused: a stranger on the link must not make this device ask name servers. Refused are also
    addresses of this machine, unspecified, multicast and broadcast addresses, and link-local IPv6 addresses,
    which are useless without their link.
    """
    try:
        ip = ipaddress.ip_address(address.host)
    except ValueError:
        return False
    if isinstance(ip, ipaddress.IPv6Address) and (ip.ipv4_mapped is not None or ip.is_link_local):
        return False
    if isinstance(ip, ipaddress.IPv4Address) and int(ip) == 0xFFFFFFFF:
        return False
    return not (ip.is_multicast or ip.is_unspecified or ip.is_loopback)


def routed_networks(trie: str | None) -> list[str]:
    """Return the IPv4 networks to which any table of /proc/net/fib_trie has a route.

    Default routes are left out, also the two halves with which a VPN replaces one.
    """
    networks, address = list[str](), ""
    for words in map(str.split, (trie or "").splitlines()):
        if words[:1] == ["|--"]:
            address = words[-1]
        elif words[2:3] == ["UNICAST"] and words[0][1:].isdecimal() and int(words[0][1:]) >= _WIDEST_ROUTE:
            networks.append(address + words[0])
    return networks
