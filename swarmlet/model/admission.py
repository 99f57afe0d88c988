"""Decides which clients a published port or a domain admits. Pure.

The client's address decides, never the machine's: behind a cloud's NAT, a public server has a private one.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Final

from swarmlet.model.address import is_ip
from swarmlet.model.names import few
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.spec import Port

#: The entries of a ``from`` list: addresses, networks and the words of :data:`WORDS`.
Clients = tuple[str, ...]
Networks = tuple[IPv4Network | IPv6Network, ...]

ANYONE: Final[Clients] = ("anyone",)
PRIVATE: Final[Clients] = ("private",)
#: The networks for which each word stands. Tailscale and other VPNs use 100.64.0.0/10.
WORDS: Final = {
    "anyone": ("0.0.0.0/0", "::/0"),
    "private": (
        "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "127.0.0.0/8",
        "fc00::/7", "fe80::/10", "::1/128",
    ),
}  # fmt: skip
#: The addresses under which a container sees an outside client whose own address it cannot see. Programs do
#: not count them as private, and no host has them (RFC 7526).
#: ``native/link/src/datagrams/stand_ins.rs`` uses them too.
STAND_INS: Final = "192.88.99.0/24"
STAND_IN: Final = "192.88.99.1"


def choose_port_clients(port: Port, *, is_guarded: bool, runs_here: bool) -> Clients:
    """Return the clients that a published port admits on one machine.

    Args:
        port: The port.
        is_guarded: The field ``guarded`` of its workload.
        runs_here: Whether the replica that would get the connection runs on that machine.
    """
    if port.visitors:
        return port.visitors
    names_public_address = bool(port.address and ip_address(port.address).is_global)
    return ANYONE if runs_here or names_public_address or not is_guarded else PRIVATE


def choose_domain_clients(domain: Domain, proxy: Proxy, *, is_guarded: bool) -> Clients:
    """Return the clients that a domain admits; ``is_guarded`` is the field ``guarded`` of its workload."""
    return domain.visitors or (PRIVATE if is_guarded and proxy.is_private(domain.name) else ANYONE)


def is_network(text: str) -> bool:
    """Return whether a text is an IP address, or one with the length of its prefix."""
    address, slash, bits = text.partition("/")
    if "%" in address or not is_ip(address):
        return False
    most = 128 if ":" in address else 32
    return not slash or (re.match(r"(0|[1-9][0-9]{0,2})\Z", bits) is not None and int(bits) <= most)


def find_wrong_client(clients: Iterable[str]) -> str | None:
    """Return the first entry of a ``from`` list that is no IP address, no network and no known word."""
    return next((text for text in clients if text not in WORDS and not is_network(text)), None)


def expand_words(clients: Clients) -> list[str]:
    """Return the entries of a ``from`` list, with each word replaced by its networks."""
    return [network for entry in clients for network in WORDS.get(entry, (entry,))]


@functools.lru_cache(maxsize=1024)
def parse_networks(clients: Clients) -> Networks:
    """Return the networks of a ``from`` list."""
    return tuple(ip_network(entry, strict=False) for entry in expand_words(clients))


@functools.lru_cache(maxsize=4096)
def is_among(host: str, clients: Clients) -> bool:
    """Return whether an IP address is in one of the networks of a ``from`` list."""
    address = ip_address(host)
    return any(address in network for network in parse_networks(clients))


def find_neighbours(own_addresses: Iterable[str]) -> Clients:
    """Return the clients that count as private on a machine with these addresses, although theirs are public.

    They are the machine itself and, behind a router, its IPv6 networks: hosts in a home use public IPv6
    addresses among themselves. A server with a public IPv4 address may share its IPv6 network with strangers.
    """
    addresses = [ip_address(text) for text in own_addresses if is_ip(text)]
    of_ipv4 = [address for address in addresses if address.version == 4]
    is_behind_router = bool(of_ipv4) and not any(address.is_global for address in of_ipv4)
    public = (address for address in addresses if not is_among(str(address), PRIVATE))
    return tuple(
        dict.fromkeys(f"{one}/64" if is_behind_router and one.version == 6 else str(one) for one in public)
    )


def admits_anyone(clients: Clients) -> bool:
    """Return whether a ``from`` list has every address."""
    return {*WORDS["anyone"]} <= {*expand_words(clients)}


def describe_clients(clients: Clients) -> str:
    """Return the clients of a ``from`` list in words, such as ``private networks only``."""
    if admits_anyone(clients):
        return "anyone"
    return f"{few(['private networks' if entry in PRIVATE else entry for entry in clients], 4)} only"
