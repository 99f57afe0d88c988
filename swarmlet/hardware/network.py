"""The addresses of network interfaces, and whether the connection of a device is metered."""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Final

from swarmlet.errors import Code, error
from swarmlet.hardware.parse_devices import default_interface
from swarmlet.hardware.reader import Reader

#: ioctl(2) request for an interface's IPv4 address (linux/sockios.h).
_SIOCGIFADDR = 0x8915


def addresses(interface: str) -> tuple[str, ...]:
    """Return the addresses of ``interface``, IPv4 first; link-local IPv6 ones have their zone (``%eth0``).

    Returns:
        An empty tuple when there is no such interface or it has no address.
    """
    ipv4 = ipv4_address(interface)
    return (*((ipv4,) if ipv4 else ()), *parse_inet6(Reader().text("/proc/net/if_inet6"), interface))


def require_addresses(interface: str) -> tuple[str, ...]:
    """Return the addresses of a configured interface.

    Raises:
        ConfigError: ``SWL-404``: there is no such interface, or it has no address.
    """
    own = addresses(interface)
    if not own:
        existing = Reader().names("/sys/class/net") or ()
        detail = (
            "has no address"
            if interface in existing
            else f"does not exist; the available interfaces are {', '.join(existing)}"
        )
        raise error(Code.INTERFACE_UNUSABLE, interface=interface, detail=detail)
    return own


def ipv4_address(interface: str) -> str | None:
    """Return the first IPv4 address of ``interface``."""
    import fcntl  # noqa: PLC0415 - only for a node that is bound to an interface
    import socket  # noqa: PLC0415 - as above

    try:
        request = struct.pack("256s", interface.encode()[:15])
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
            answer = fcntl.ioctl(any_socket.fileno(), _SIOCGIFADDR, request)
    except (OSError, UnicodeEncodeError):
        return None
    return socket.inet_ntoa(answer[20:24])


def parse_inet6(text: str | None, interface: str) -> tuple[str, ...]:
    """Return an interface's addresses in /proc/net/if_inet6, those with the widest scope first."""
    entries = []
    for line in (text or "").splitlines():
        fields = line.split()
        if len(fields) == 6 and fields[5] == interface and len(fields[0]) == 32:
            try:
                raw = bytes.fromhex(fields[0])
                scope = int(fields[3], 16)
            except ValueError:
                continue
            entries.append((scope, raw))
    return tuple(write_inet6(raw, interface) for _, raw in sorted(entries))


def write_inet6(raw: bytes, interface: str) -> str:
    """Return an IPv6 address as text (RFC 5952), with its zone when it is link-local (RFC 4007)."""
    import ipaddress  # noqa: PLC0415 - only for a node that is bound to an interface

    address = ipaddress.IPv6Address(raw)
    return f"{address}%{interface}" if address.is_link_local else str(address)


_NET: Final = "/sys/class/net"
#: The kernel's types of mobile modems, and of connections by a phone over Bluetooth.
_KINDS: Final = {"wwan": "a mobile connection", "bluetooth": "tethered to a phone"}
#: Drivers of phones, and of mobile modems that act as network cards.
_DRIVERS: Final = frozenset({"ipheth", "rndis_host"})
_PPP: Final = "512"
#: The text that an Android phone sends to the devices on its hotspot, as systemd-networkd stores it.
_ANDROID: Final = b"ANDROID_METERED".hex()
#: The network of an iPhone's hotspot, 172.20.10.0/28, as destination and mask in /proc/net/route.
_IPHONE: Final = ["000A14AC", "F0FFFFFF"]


def why_metered(
    reader: Reader, ask: Callable[[], bool | None], describe: Callable[[int], str] = lambda _: ""
) -> str:
    """Return why the connection counts as metered; empty when it does not.

    Args:
        reader: The files of the device.
        ask: Returns the answer of NetworkManager, which includes the user's own setting.
        describe: Returns what systemd-networkd knows of the interface with an index.
    """
    routes = reader.text("/proc/net/route"), reader.text("/proc/net/ipv6_route")
    name = default_interface(*routes)
    if name is None:
        return ""
    answer = ask()
    if answer is not None:
        return f"NetworkManager reports {name} as metered" if answer else ""
    folder = f"{_NET}/{name}"
    for line in (reader.text(f"{folder}/uevent") or "").splitlines():
        key, _, value = line.partition("=")
        if key == "DEVTYPE" and value in _KINDS:
            return f"{name} is {_KINDS[value]}"
    # A router's line to its provider has this type too, and a session of PPPoE.
    if reader.text(f"{folder}/type") == _PPP and len((reader.text("/proc/net/pppoe") or "").splitlines()) < 2:
        return f"{name} is {_KINDS['wwan']}"
    driver = (reader.text(f"{folder}/device/uevent") or "").partition("DRIVER=")[2].split("\n")[0]
    index = reader.text(f"{folder}/ifindex") or ""
    # From systemd 262 on there is no such file.
    lease = reader.text(f"/run/systemd/netif/leases/{index}") or (
        describe(int(index)) if index.isdecimal() else ""
    )
    rows = map(str.split, (routes[0] or "").splitlines())
    is_iphone = any(row[:2] + row[7:8] == [name, *_IPHONE] for row in rows)
    is_phone = is_iphone or driver in _DRIVERS or _ANDROID in lease.lower()
    return f"{name} is tethered to a phone" if is_phone else ""
