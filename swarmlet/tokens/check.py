"""Checks a device against each limit of a token. Pure.

A check returns ``None`` when the device respects the limit, else a :class:`JoinRefusal`. The coordinator's
result is final; a node may run the same checks for a hint to its owner, never to decide: its clock may be
wrong.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from swarmlet.clock import spoken
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.address import parse_address
from swarmlet.model.classification import NODE_CLASSES, parse_class
from swarmlet.tokens.durations import instant

#: Seconds past its expiry for which a token is still accepted (T6).
LEEWAY_S: Final = 60
#: Peer addresses that stay parsed: a join needs its address several times, and a thousand joins may wait.
_ADDRESSES: Final = 1024

if TYPE_CHECKING:
    import ipaddress

    _Network = ipaddress.IPv4Network | ipaddress.IPv6Network
    _Ip = ipaddress.IPv4Address | ipaddress.IPv6Address


@dataclasses.dataclass(frozen=True, slots=True)
class JoinRefusal:
    """The reason for a refusal: a catalogue code, and the values in its text."""

    code: str
    fields: dict[str, str] = dataclasses.field(default_factory=dict)

    def to_error(self) -> SwarmletError:
        """Return the refusal as the exception of the catalogue."""
        return error(self.code, **self.fields)


def expired(expires_s: int, now_s: float, leeway_s: float = LEEWAY_S) -> JoinRefusal | None:
    """Refuse an expired token.

    Args:
        expires_s: Unix seconds from the claims.
        now_s: Unix seconds; a final result needs the coordinator's clock.
        leeway_s: Seconds past the expiry for which the token is still accepted.

    Returns:
        ``SWL-104`` with the time since the expiry, or ``None``.
    """
    if now_s <= expires_s + leeway_s:
        return None
    return JoinRefusal(Code.TOKEN_EXPIRED, {"ago": spoken(now_s - expires_s), "at": instant(expires_s)})


def revoked(jti: str, revoked_ms: int | None) -> JoinRefusal | None:
    """Refuse a revoked token (T9)."""
    return None if revoked_ms is None else JoinRefusal(Code.TOKEN_REVOKED, {"jti": jti})


def used_up(jti: str, uses: int, max_uses: int) -> JoinRefusal | None:
    """Refuse a token that has admitted its most nodes (T5)."""
    if uses < max_uses:
        return None
    return JoinRefusal(Code.TOKEN_USED_UP, {"jti": jti, "uses": str(uses), "max_uses": str(max_uses)})


def network_refusal(cidrs: Sequence[str], seen: str) -> JoinRefusal | None:
    """Refuse a peer address outside all of the token's networks (T7).

    Args:
        cidrs: The token's networks; empty for any.
        seen: Address of the TCP peer, with or without a port. An IPv4 address that a dual-stack socket shows
            as ``::ffff:a.b.c.d`` counts as IPv4.

    Returns:
        ``SWL-107``, or ``None``.
    """
    if not cidrs:
        return None
    ip = peer_ip(seen)
    if ip is not None and any(_holds(cidr, ip) for cidr in cidrs):
        return None
    shown = seen if ip is None else str(ip)
    return JoinRefusal(Code.TOKEN_NETWORK, {"seen": shown, "cidrs": ", ".join(cidrs)})


def misnamed(pattern: str, name: str) -> JoinRefusal | None:
    """Refuse a node whose name does not match the token's pattern (``*`` any text, ``?`` one character)."""
    import fnmatch  # noqa: PLC0415 - as ipaddress below

    if not pattern or fnmatch.fnmatchcase(name, pattern.lower()):
        return None
    return JoinRefusal(Code.TOKEN_NAME, {"pattern": pattern, "name": name})


def strict(pattern: str) -> str:
    """Return a pattern that the number after a name in use has to match too; empty when it has ``*``."""
    return "" if "*" in pattern else pattern


def class_within(allowed: Sequence[str], device_class: str) -> str | None:
    """Return the class of a device under a token, or ``None`` when the token does not allow the device (T8).

    A device of an allowed class keeps its class. A stronger one gets the strongest allowed class below its
    own, so that a server can serve as an edge node. A weaker one is refused, since it would get a class above
    its own.

    Args:
        allowed: The token's classes, as :func:`~swarmlet.model.classification.parse_class` reads them; empty
            for any.
        device_class: The device's class.

    Returns:
        One of :data:`~swarmlet.model.classification.NODE_CLASSES`.
    """
    own = parse_class(device_class)
    if own is None:
        return None
    if not allowed:
        return own
    allowed_classes = {parse_class(name) for name in allowed}
    # The table is ordered from strong to weak: return the first allowed class from the device's own on.
    return next(
        (
            node_class
            for node_class in NODE_CLASSES[NODE_CLASSES.index(own) :]
            if node_class in allowed_classes
        ),
        None,
    )


@functools.lru_cache(_ADDRESSES)
def peer_ip(seen: str) -> _Ip | None:
    """Return the IP address in a peer address, IPv4 for a v4-mapped one; ``None`` when there is none."""
    # Importing this costs milliseconds, and most runs of a node check no address.
    import ipaddress  # noqa: PLC0415

    try:
        ip = ipaddress.ip_address(parse_address(seen, 1).host.partition("%")[0])
    except ValueError:
        return None
    return getattr(ip, "ipv4_mapped", None) or ip


def portless(seen: str) -> str:
    """Return a peer address without its port, which differs for every connection."""
    return str(peer_ip(seen) or seen)


def network(cidr: str) -> _Network:
    """Read a network such as ``10.0.0.0/8``; a v4-mapped IPv6 network is the IPv4 one.

    Raises:
        ValueError: The text is no network, or has bits set past its prefix.
    """
    import ipaddress  # noqa: PLC0415 - as in peer_ip

    parsed = ipaddress.ip_network(cidr)
    mapped = getattr(parsed.network_address, "ipv4_mapped", None)
    if mapped is not None and parsed.prefixlen >= 96:
        return ipaddress.IPv4Network((mapped, parsed.prefixlen - 96))
    return parsed


def _holds(cidr: str, ip: _Ip) -> bool:
    try:
        return ip in network(cidr)
    except ValueError:
        return False
