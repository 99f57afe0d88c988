"""Collects the addresses that discovery finds, with limits. Pure.

A sighting is an address of a possible coordinator, with the announced facts; none of it is trusted (T12). A
sender of many addresses gets only its share: there are limits for each source, each way and in total.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

DIRECT, DNS, MDNS, BROADCAST = "direct", "dns", "mdns", "broadcast"
#: Ordered by how hard a stranger on the network can forge them.
WAYS = (DIRECT, DNS, MDNS, BROADCAST)
#: The most addresses that are stored for one way, and for one source in it.
MOST_OF_WAY = 512
MOST_OF_SOURCE = 8


class Sighting(NamedTuple):
    """One address that a way of discovery found, with what was announced about it.

    Args:
        address: ``host:port``.
        way: The way that found the address.
        source: The source of the announcement: an IP address, a domain, a name.
        key: The announced key of the cluster, 64 hex digits, or empty.
        cluster_id: Likewise, 32 hex digits or empty.
        cluster_name: Likewise, printable text or empty.
    """

    address: str
    way: str
    source: str = ""
    key: str = ""
    cluster_id: str = ""
    cluster_name: str = ""


class Pool:
    """The addresses of one search, each once.

    Args:
        pins: The wanted keys, hex; empty for any.
    """

    def __init__(self, pins: tuple[str, ...] = ()) -> None:
        self._pins = pins
        self._sightings: dict[str, list[Sighting]] = {}
        self._of_way: Counter[str] = Counter()
        self._of_source: Counter[tuple[str, str]] = Counter()
        #: The number of dropped addresses for each way.
        self.too_many: Counter[str] = Counter()

    def add(self, sighting: Sighting) -> bool:
        """Store a sighting; return whether its address is new."""
        stored = self._sightings.get(sighting.address)
        if stored is not None:
            if all(other.way != sighting.way for other in stored):
                stored.append(sighting)
            return False
        share = (sighting.way, sighting.source)
        if self._of_way[sighting.way] >= MOST_OF_WAY or self._of_source[share] >= MOST_OF_SOURCE:
            self.too_many[sighting.way] += 1
            return False
        self._of_way[sighting.way] += 1
        self._of_source[share] += 1
        self._sightings[sighting.address] = [sighting]
        return True

    def of(self, address: str) -> tuple[Sighting, ...]:
        """Return the sightings of an address, one for each way."""
        return tuple(self._sightings.get(address, ()))

    def addresses(self) -> tuple[str, ...]:
        """Return all stored addresses, in the order of their arrival."""
        return tuple(self._sightings)

    def rank(self, sighting: Sighting) -> int:
        """Return the order of tries: addresses of the user first, announcements with another key last.

        This is only an order: a stranger may announce another's address with a wrong key, or its own with the
        right one.
        """
        if sighting.way == DIRECT:
            return 0
        if not self._pins:
            return 1
        if sighting.key in self._pins:
            return 1
        return 3 if sighting.key else 2
