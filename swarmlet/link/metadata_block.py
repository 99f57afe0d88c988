"""Blocks workloads from the addresses at which clouds give credentials to their machines.

A routing rule of the kernel for a range of user ids, or for a bridge, does this: nothing else on the machine
changes. The rule blocks only TCP: at the same addresses some clouds answer DNS questions, by UDP.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from typing import Final

#: The addresses at which clouds answer every client.
PLACES: Final = (
    "169.254.169.254",  # most clouds
    "169.254.170.2", "169.254.170.23", "fd00:ec2::254", "fd00:ec2::23",  # Amazon
    "fd20:ce::254",  # Google
    "168.63.129.16",  # Azure
    "100.100.100.200",  # Alibaba
    "169.254.0.23",  # Tencent
    "fd00:c1::a9fe:a9fe",  # Oracle
    "169.254.42.42", "fd00:42::42",  # Scaleway
    "fd00:a9fe:a9fe::1", "fe80::a9fe:a9fe",  # Akamai, OpenStack
)  # fmt: skip
#: Before the rules that machines have; only the rule for their own addresses comes first (ip-rule(8)).
_PRIORITY: Final = 4700
_NET_ADMIN: Final = 12  # capabilities(7)

# The numbers of rtnetlink(7) and of its rules.
NEW_RULE: Final = 32
_REQUEST_CREATE: Final = 0x1 | 0x4 | 0x200 | 0x400  # with an answer, and only if the rule is missing
_PROHIBIT: Final = 8
_DST, _FROM, _PRIO, _UIDS, _PROTOCOL = 1, 3, 6, 20, 22


def can_bar() -> bool:
    """Return whether this process may add such rules, and give workloads their own users."""
    if os.geteuid() != 0:
        return False
    try:
        with open("/proc/self/status", encoding="ascii", errors="replace") as lines:  # noqa: PTH123 - at every start
            capabilities = next((line for line in lines if line.startswith("CapEff:")), "0:0")
    except OSError:
        return False
    return bool(int(capabilities.partition(":")[2], 16) >> _NET_ADMIN & 1)


def bar(first_uid: int, count: int) -> None:
    """Add the rules for these users, unless they exist.

    Raises:
        OSError: The kernel refuses a rule, or does not support such rules.
    """
    _add(attribute(_UIDS, struct.pack("=II", first_uid, first_uid + count - 1)))


def bar_bridge(name: str) -> None:
    """Add the rules for packets from a bridge, unless they exist.

    Raises:
        OSError: As for :func:`bar`.
    """
    _add(attribute(_FROM, name.encode() + b"\0"))


def bar_subnet(bridge: str, subnet: str) -> None:
    """Add a rule against all packets from a bridge to ``subnet`` (``ADDRESS/LENGTH``), unless it exists.

    Raises:
        OSError: As for :func:`bar`.
    """
    _send([rule(subnet, attribute(_FROM, bridge.encode() + b"\0"), only_tcp=False)])


def _add(selector: bytes) -> None:
    _send([rule(address, selector) for address in PLACES])


def _send(rules: list[bytes]) -> None:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        for message in rules:
            kernel.send(message)
            refused = -struct.unpack_from("=i", kernel.recv(4096), 16)[0]
            # A machine may have no IPv6 at all.
            if refused and refused not in {errno.EEXIST, errno.EAFNOSUPPORT}:
                raise OSError(refused, os.strerror(refused))


def rule(place: str, selector: bytes, *, only_tcp: bool = True) -> bytes:
    """Return the message that adds one rule; ``selector`` is the attribute that selects the packets."""
    family = socket.AF_INET6 if ":" in place else socket.AF_INET
    first, _, length = place.partition("/")
    address = socket.inet_pton(family, first)
    body = struct.pack("=8BI", family, int(length or 8 * len(address)), 0, 0, 0, 0, 0, _PROHIBIT, 0)
    body += attribute(_DST, address)
    body += attribute(_PRIO, struct.pack("=I", _PRIORITY))
    body += selector
    if only_tcp:
        body += attribute(_PROTOCOL, struct.pack("=B", socket.IPPROTO_TCP))
    return request(NEW_RULE, body)


def request(kind: int, body: bytes) -> bytes:
    """Return a message of rtnetlink(7) that creates something, and is answered."""
    return struct.pack("=IHHII", 16 + len(body), kind, _REQUEST_CREATE, 1, 0) + body


def attribute(kind: int, value: bytes) -> bytes:
    """Return an attribute of such a message."""
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
