"""Blocks workloads from the addresses at which clouds give credentials to their machines.

A routing rule of the kernel for a range of user ids, a bridge or a container's address does this: nothing
else on the machine changes. The rule blocks only TCP: at the same addresses some clouds answer DNS questions,
by UDP.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterable, Iterator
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
#: The priorities of the users that are exempt, and of the rules for containers. These rules look up a table
#: with the same number, so that each container needs only one.
_EXEMPT: Final = 4699
_SOURCES: Final = 4701
#: An agent that shares its user with workloads gives its own connections this mark, which needs a capability.
AGENT_MARK: Final = 0x1000
_NET_ADMIN: Final = 12  # capabilities(7)

# The numbers of rtnetlink(7) and of its rules.
NEW_RULE: Final = 32
_REQUEST_CREATE: Final = 0x1 | 0x4 | 0x200 | 0x400  # with an answer, and only if the rule is missing
_NEW_ROUTE, _DELETE_RULE, _LIST_RULES = 24, 33, 34
_REQUEST_CHANGE, _REQUEST_LIST = 0x1 | 0x4, 0x1 | 0x300
_PROHIBIT: Final = 8
_LOOK_UP, _MAIN_TABLE = 1, 254
#: systemd-networkd removes the rules and routes of other programs when it starts, but not the kernel's.
_BY_KERNEL: Final = 2
_SRC, _MARK, _TABLE, _MASK, _ORIGIN = 2, 10, 15, 16, 21
_DST, _FROM, _PRIO, _UIDS, _PROTOCOL = 1, 3, 6, 20, 22


def can_bar() -> bool:
    """Return whether this process may add such rules, and give workloads their own users."""
    return os.geteuid() == 0 and has_net_admin()


def has_net_admin() -> bool:
    """Return whether this process may add routing rules."""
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


def block_own_user() -> None:
    """Add the rules for this process's user, except for connections with :data:`AGENT_MARK`.

    Raises:
        OSError: The kernel refuses a rule, or does not support such rules.
    """
    unmarked = attribute(_MARK, struct.pack("=I", 0)) + attribute(_MASK, struct.pack("=I", AGENT_MARK))
    _add(_select_user(os.geteuid()) + unmarked)


def exempt_user(uid: int, *, is_exempt: bool) -> None:
    """Let one user pass the rules of :func:`bar`, or block that user again.

    Raises:
        OSError: The kernel refuses a rule, or does not support such rules.
    """
    kind, flags = (NEW_RULE, _REQUEST_CREATE) if is_exempt else (_DELETE_RULE, _REQUEST_CHANGE)
    bodies = (_look_up(_EXEMPT, _MAIN_TABLE, _DST, place) + _select_user(uid) for place in PLACES)
    _send([request(kind, body, flags) for body in bodies])


def list_exempt_users() -> set[int]:
    """Return the users that :func:`exempt_user` lets pass.

    Raises:
        OSError: The kernel does not list its rules.
    """
    return {struct.unpack_from("=I", found[_UIDS])[0] for _, found in _list_rules(_EXEMPT) if _UIDS in found}


def block_sources(sources: Iterable[str], *, keeps_others: bool) -> None:
    """Add a rule for each address or subnet of containers, and remove the others unless they are to stay.

    Raises:
        OSError: The kernel refuses a rule, or does not support such rules.
    """
    wanted = {_parse_place(source)[1:]: source for source in sources}
    present = {(found.get(_SRC, b""), body[2]): body for body, found in _list_rules(_SOURCES)}
    new = [_look_up(_SOURCES, _SOURCES, _SRC, wanted[key]) for key in wanted.keys() - present.keys()]
    messages = [*map(_prohibit_route, PLACES if new else ()), *(request(NEW_RULE, body) for body in new)]
    stale = () if keeps_others else present.keys() - wanted.keys()
    _send([*messages, *(request(_DELETE_RULE, present[key], _REQUEST_CHANGE) for key in stale)])


def _select_user(uid: int) -> bytes:
    return attribute(_UIDS, struct.pack("=II", uid, uid))


def _parse_place(place: str) -> tuple[int, bytes, int]:
    """Return the family, the address and the length in bits of ``ADDRESS`` or ``ADDRESS/LENGTH``."""
    family = socket.AF_INET6 if ":" in place else socket.AF_INET
    first, _, length = place.partition("/")
    address = socket.inet_pton(family, first)
    return family, address, int(length or 8 * len(address))


def _look_up(priority: int, table: int, side: int, place: str) -> bytes:
    """Return the body of a rule that looks up a table for TCP to (``_DST``) or from (``_SRC``) a place."""
    family, address, length = _parse_place(place)
    lengths = (length, 0) if side == _DST else (0, length)
    body = struct.pack("=8BI", family, *lengths, 0, 0, 0, 0, _LOOK_UP, 0) + attribute(side, address)
    body += attribute(_PRIO, struct.pack("=I", priority)) + attribute(_TABLE, struct.pack("=I", table))
    return body + attribute(_PROTOCOL, bytes([socket.IPPROTO_TCP])) + attribute(_ORIGIN, bytes([_BY_KERNEL]))


def _prohibit_route(place: str) -> bytes:
    """Return ``ip route add prohibit PLACE`` for the table of containers."""
    family, address, length = _parse_place(place)
    head = struct.pack("=8BI", family, length, 0, 0, 0, _BY_KERNEL, 0, _PROHIBIT, 0)
    return request(
        _NEW_ROUTE, head + attribute(_DST, address) + attribute(_TABLE, struct.pack("=I", _SOURCES))
    )


def _list_rules(priority: int) -> list[tuple[bytes, dict[int, bytes]]]:
    """Return the rules with a priority: the body of each, and its attributes."""
    rules, wanted = list[tuple[bytes, dict[int, bytes]]](), struct.pack("=I", priority)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(request(_LIST_RULES, bytes(12), _REQUEST_LIST))
        while True:
            for kind, message in _split(kernel.recv(65_536), "=IH"):
                if kind != NEW_RULE:
                    return rules  # the end, or an error
                found = {name: field[4:] for name, field in _split(message[28:], "=HH")}
                if found.get(_PRIO) == wanted:
                    rules.append((message[16:], found))


def _split(data: bytes, head: str) -> Iterator[tuple[int, bytes]]:
    """Yield the kind and the bytes of messages or attributes that begin with their length and kind."""
    while data:
        length, kind = struct.unpack_from(head, data)
        yield kind, data[:length]
        data = data[max(4, length + -length % 4) :]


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
            harmless = {errno.EEXIST, errno.ENOENT}
            if message[16] == socket.AF_INET6:  # a machine may have no IPv6 at all
                harmless |= {errno.EAFNOSUPPORT, errno.ENOTSUP}
            if refused and refused not in harmless:
                raise OSError(refused, os.strerror(refused))


def rule(place: str, selector: bytes, *, only_tcp: bool = True) -> bytes:
    """Return the message that adds one rule; ``selector`` is the attribute that selects the packets."""
    family, address, length = _parse_place(place)
    body = struct.pack("=8BI", family, length, 0, 0, 0, 0, 0, _PROHIBIT, 0)
    body += attribute(_DST, address) + attribute(_ORIGIN, bytes([_BY_KERNEL]))
    body += attribute(_PRIO, struct.pack("=I", _PRIORITY))
    body += selector
    if only_tcp:
        body += attribute(_PROTOCOL, struct.pack("=B", socket.IPPROTO_TCP))
    return request(NEW_RULE, body)


def request(kind: int, body: bytes, flags: int = _REQUEST_CREATE) -> bytes:
    """Return a message of rtnetlink(7); by default it creates something, and is answered."""
    return struct.pack("=IHHII", 16 + len(body), kind, flags, 1, 0) + body


def attribute(kind: int, value: bytes) -> bytes:
    """Return an attribute of such a message."""
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
