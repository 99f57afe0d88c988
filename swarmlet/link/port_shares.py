"""Shares a limit of connections among ports, so that no port shuts the others out. Pure."""

from __future__ import annotations

from collections import Counter
from typing import Final

#: A port may have this many times the connections that are still free (Choudhury and Hahne's dynamic
#: threshold): a single one gets eight ninths of the limit, the next one eight ninths of the rest.
_FACTOR: Final = 8

#: The number of a published port, or the name of a workload that others reach by name.
ShareKey = int | str


class PortShares:
    """The open connections of each port."""

    def __init__(self) -> None:
        self.open: Counter[ShareKey] = Counter()
        self.total = 0

    def has_room(self, port: ShareKey, limit: int) -> bool:
        """Return whether a port may have one more connection, where all ports may have ``limit``."""
        return self.open[port] < _FACTOR * (limit - self.total)

    def is_nearly_full(self, limit: int) -> bool:
        """Return whether people should be warned, which is before any connection is refused."""
        return self.total * 6 >= limit * 5

    def add(self, port: ShareKey) -> None:
        """Count a new connection."""
        self.open[port] += 1
        self.total += 1

    def remove(self, port: ShareKey) -> None:
        """Stop counting a connection that has ended."""
        self.open[port] -= 1
        self.total -= 1
        if not self.open[port]:
            del self.open[port]
