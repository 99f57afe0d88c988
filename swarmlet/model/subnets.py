"""Judges the subnets that applications choose for their own networks. Pure."""

from __future__ import annotations

from ipaddress import IPv4Network
from typing import Final

_PRIVATE: Final = tuple(map(IPv4Network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")))


def is_private_subnet(text: str) -> bool:
    """Return whether a string is an IPv4 subnet of RFC 1918: any other would hide a part of the internet."""
    try:
        return any(map(IPv4Network(text).subnet_of, _PRIVATE))
    except ValueError:
        return False
