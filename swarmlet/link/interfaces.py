"""The network interfaces that lead to other machines, as the kernel lists them. Reads only.

Discovery and the coordinator's announcements use the same interfaces: up, not loopback, with an address.
"""

from __future__ import annotations

import array
import fcntl
import socket
import struct
from pathlib import Path
from typing import NamedTuple

from swarmlet.model.address_scope import Route, parse_routes, routed_networks

# ioctl(2) requests (linux/sockios.h) and flags (netdevice(7)).
_GET_FLAGS, _GET_ADDRESS = 0x8913, 0x8915
_GET_ALL = 0x8912
_UP, _BROADCAST, _LOOPBACK, _MULTICAST = 0x1, 0x2, 0x8, 0x1000
_LINK_LOCAL, _GLOBAL = "20", "00"  # scopes in /proc/net/if_inet6
#: Flags there (linux/if_addr.h): temporary, failed or unfinished detection of duplicates, deprecated.
_PASSING = 0x01 | 0x08 | 0x20 | 0x40
#: Bytes of one ``struct ifreq`` (netdevice(7)), which begins with name and address.
_REQUEST = 40 if struct.calcsize("P") == 8 else 32
#: The most interfaces that are read: a host of containers has one for each.
MOST = 32


class Interface(NamedTuple):
    """One interface.

    Args:
        name: The kernel's name for it.
        number: Its number.
        address: Its first IPv4 address, if the interface can broadcast from one.
        link_local: Its link-local IPv6 address, if the interface can multicast from one.
    """

    name: str
    number: int
    address: str | None
    link_local: str | None


def interfaces(only: str | None = None) -> tuple[Interface, ...]:
    """Return the interfaces that lead to other machines.

    Args:
        only: The name of the wanted interface; ``None`` for all.
    """
    usable: list[Interface] = []
    local = _link_local()
    try:
        named = socket.if_nameindex()
    except OSError:
        return ()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        for index, name in named:
            if only not in (None, name) or len(usable) >= MOST:
                continue
            interface = _look(any_socket.fileno(), index, name, local.get(name))
            if interface is not None:
                usable.append(interface)
    return tuple(usable)


class Own(NamedTuple):
    """One address of this machine, except those of its loopback interface.

    Args:
        address: IPv4 or IPv6, except link-local addresses.
        interface: The name of its interface.
        lasts: Whether the address is permanent: IPv6 changes some each day for privacy.
        inner: Whether only programs of this machine are behind it, such as an engine's containers.
    """

    address: str
    interface: str
    lasts: bool = True
    inner: bool = False


def own_addresses() -> tuple[Own, ...]:
    """Return the addresses of this machine, IPv4 first, in the kernel's order."""
    addresses = [*_all_ipv4(), *_all_ipv6()]
    inner = {name: _is_inner(name) for name in {own.interface for own in addresses}}
    return tuple(own._replace(inner=inner[own.interface]) for own in addresses)


def routes() -> tuple[Route, ...]:
    """Return the IPv4 networks that are reached without a gateway, as far as the kernel lists them."""
    return parse_routes(_text("/proc/net/route"))


def routed() -> list[str]:
    """Return the IPv4 networks to which this machine has a route, such as those of a VPN."""
    return routed_networks(_text("/proc/net/fib_trie"))


def bridged() -> bool:
    """Return whether every interface here is one end of a pair that leads to another network namespace.

    An engine gives such a network to a container; with ``--network host`` a container has the host's own.
    """
    existing = interfaces()
    return bool(existing) and all(_is_paired(interface) for interface in existing)


def _look(fd: int, index: int, name: str, link_local: str | None) -> Interface | None:
    raw = _ask(fd, _GET_FLAGS, name)
    if raw is None:
        return None
    (flags,) = struct.unpack_from("H", raw, 16)
    if not flags & _UP or flags & _LOOPBACK:
        return None
    address = None
    if flags & _BROADCAST:
        answer = _ask(fd, _GET_ADDRESS, name)
        address = None if answer is None else socket.inet_ntoa(answer[20:24])
    if not flags & _MULTICAST:
        link_local = None
    if address is None and (link_local is None or Path(f"/sys/class/net/{name}/brport").exists()):
        return None  # only the whole bridge is used, not each of its ports
    return Interface(name, index, address, link_local)


def _ask(fd: int, request: int, name: str) -> bytes | None:
    try:
        return fcntl.ioctl(fd, request, struct.pack("256s", name.encode()[:15]))
    except OSError:
        return None


def _all_ipv4() -> list[Own]:
    room = array.array("B", bytes(_REQUEST * 8 * MOST))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        request = struct.pack("iP", len(room), room.buffer_info()[0])
        try:
            (size,) = struct.unpack_from("i", fcntl.ioctl(any_socket.fileno(), _GET_ALL, request))
        except OSError:
            return []
        addresses = []
        for start in range(0, size, _REQUEST):
            name = (
                bytes(room[start : start + 16]).partition(b"\0")[0].decode(errors="replace").partition(":")[0]
            )
            address = socket.inet_ntoa(bytes(room[start + 20 : start + 24]))
            flags = struct.unpack_from("H", _ask(any_socket.fileno(), _GET_FLAGS, name) or bytes(18), 16)[0]
            if flags & _UP and not flags & _LOOPBACK and not address.startswith("169.254."):
                addresses.append(Own(address, name))
    return addresses


def _all_ipv6() -> list[Own]:
    addresses = []
    for line in (_text("/proc/net/if_inet6") or "").splitlines():
        fields = line.split()
        if len(fields) == 6 and fields[3] == _GLOBAL and len(fields[0]) == 32 and fields[5] != "lo":
            address = socket.inet_ntop(socket.AF_INET6, bytes.fromhex(fields[0]))
            addresses.append(Own(address, fields[5], not int(fields[4], 16) & _PASSING))
    return addresses


def _is_inner(name: str) -> bool:
    """Return whether an interface leads to no other machine: a bridge without a card, or an overlay's end."""
    folder = Path(f"/sys/class/net/{name}")
    if "DEVTYPE=vxlan" in (_text(f"{folder}/uevent") or ""):
        return True
    try:
        ports = [port.name for port in (folder / "brif").iterdir()]
    except OSError:
        return False
    return not any(_leads_out(port) for port in ports)


def _leads_out(port: str) -> bool:
    """Return whether a port of a bridge is a card, or uses one as a bond or a VLAN does."""
    try:
        entries = [entry.name for entry in Path(f"/sys/class/net/{port}").iterdir()]
    except OSError:
        return False
    return any(entry == "device" or entry.startswith("lower_") for entry in entries)


def _link_local() -> dict[str, str]:
    addresses: dict[str, str] = {}
    for line in (_text("/proc/net/if_inet6") or "").splitlines():
        fields = line.split()
        if len(fields) == 6 and fields[3] == _LINK_LOCAL and len(fields[0]) == 32:
            addresses.setdefault(fields[5], socket.inet_ntop(socket.AF_INET6, bytes.fromhex(fields[0])))
    return addresses


def _text(path: str) -> str | None:
    try:
        return Path(path).read_text(encoding="ascii", errors="replace")
    except OSError:
        return None


def _is_paired(interface: Interface) -> bool:
    peer = (_text(f"/sys/class/net/{interface.name}/iflink") or "").strip()
    return peer.isdigit() and int(peer) != interface.number
