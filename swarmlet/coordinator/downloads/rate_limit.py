"""Shares connections and bytes among the sources that download; none of them has proved anything (D1). Pure.

Hundreds of devices may be behind one address, so a source may have every place that nobody else wants.
"""

from __future__ import annotations

from typing import Final, Generic, TypeVar

T = TypeVar("T")

#: Bytes a second for one source, and for all together: downloads must leave time for the work of nodes.
SOURCE_BYTES_PER_S: Final = 10_000_000
ALL_BYTES_PER_S: Final = 30_000_000


class Throttle:
    """Lets bytes pass at a rate, in the order in which they were announced."""

    def __init__(self, bytes_per_s: int) -> None:
        self._bytes_per_s = bytes_per_s
        self._free_at = 0.0

    def wait_s(self, size: int, now: float) -> float:
        """Count ``size`` bytes, and return the seconds until they may pass."""
        self._free_at = max(self._free_at, now) + size / self._bytes_per_s
        return self._free_at - now


class Places(Generic[T]):
    """The connections of each source, and its throttle.

    Args:
        most: The most connections of all sources together.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._sources: dict[T, str] = {}
        self._inside: dict[str, list[T]] = {}
        self.throttles: dict[str, Throttle] = {}

    def connections(self) -> list[T]:
        """Return all connections that have a place."""
        return list(self._sources)

    def enter(self, source: str, connection: T) -> T | None:
        """Count a connection; return the one that must end if there are too many now.

        That is the newest one of the source with the most connections, which may be this one.
        """
        self._sources[connection] = source
        own = self._inside.setdefault(source, [])
        own.append(connection)
        self.throttles.setdefault(source, Throttle(SOURCE_BYTES_PER_S))
        if len(self._sources) <= self._most:
            return None
        surplus = max(own, *self._inside.values(), key=len)[-1]
        self.leave(surplus)
        return surplus

    def leave(self, connection: T) -> None:
        """Free the place of a connection, if it has one."""
        source = self._sources.pop(connection, None)
        if source is None:
            return
        self._inside[source].remove(connection)
        if not self._inside[source]:
            del self._inside[source], self.throttles[source]
