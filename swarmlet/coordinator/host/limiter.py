"""Limits the failures of unknown devices, with a token bucket per source and one for all (D2). Pure.

Only failures are counted. A source that used up its own allowance must wait before its next request is read.
When the shared allowance is used up, only sources that failed recently wait, so that a flood from many
addresses does not exclude a device that connects for the first time.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

from swarmlet.tokens.check import peer_ip

#: Most sources that are kept; the one that failed longest ago is dropped first.
CAPACITY: Final = 4096


class Rate(NamedTuple):
    """An allowance: ``burst`` failures at once, refilled at ``per_s`` a second."""

    per_s: float
    burst: float


#: One failure per second and source after a burst of five, as in SPIRE.
PER_SOURCE: Final = Rate(1.0, 5.0)
ALTOGETHER: Final = Rate(50.0, 50.0)


def source_of(seen: str) -> str:
    """Return the source that a peer counts as: an IPv4 address, or the /64 network of an IPv6 one.

    Link-local addresses count individually, because all devices of a home share their one /64 network.
    """
    ip = peer_ip(seen)
    if ip is None:
        return seen
    return str(ip) if ip.version == 4 or ip.is_link_local else str(int(ip) >> 64)


class Bucket(NamedTuple):
    """The rest of an allowance at a time, in seconds on any clock that only grows."""

    left: float
    at: float


def refill(bucket: Bucket, rate: Rate, now: float) -> Bucket:
    """Return ``bucket`` refilled up to ``now``; a clock that went back adds nothing."""
    refilled = bucket.left + max(0.0, now - bucket.at) * rate.per_s
    return Bucket(min(rate.burst, refilled), max(now, bucket.at))


class Limiter:
    """Counts failures per source.

    Args:
        per_source: The allowance of each source.
        altogether: The shared allowance of all sources.
        capacity: Most sources that are kept.
    """

    def __init__(
        self, per_source: Rate = PER_SOURCE, altogether: Rate = ALTOGETHER, capacity: int = CAPACITY
    ) -> None:
        self._per_source = per_source
        self._shared_rate = altogether
        self._capacity = capacity
        self._shared = Bucket(altogether.burst, 0.0)
        self._sources: OrderedDict[str, Bucket] = OrderedDict()

    def __len__(self) -> int:
        return len(self._sources)

    def wait_s(self, source: str, now: float) -> float:
        """Return the seconds that ``source`` must wait before its next request; 0 for no wait."""
        bucket = self._sources.get(source)
        if bucket is None:
            return 0.0
        left = refill(bucket, self._per_source, now).left
        if left >= self._per_source.burst:
            del self._sources[source]  # the same as an unknown source
            return 0.0
        shared = refill(self._shared, self._shared_rate, now).left
        return max((1.0 - left) / self._per_source.per_s, (1.0 - shared) / self._shared_rate.per_s, 0.0)

    def failed(self, source: str, now: float) -> bool:
        """Count one failure of ``source``.

        Returns:
            Whether the shared allowance covered the failure; failures beyond it get no answer.
        """
        full_bucket = Bucket(self._per_source.burst, now)
        bucket = refill(self._sources.pop(source, full_bucket), self._per_source, now)
        self._sources[source] = bucket._replace(left=max(0.0, bucket.left - 1.0))
        if len(self._sources) > self._capacity:
            self._sources.popitem(last=False)
        shared = refill(self._shared, self._shared_rate, now)
        self._shared = shared._replace(left=max(0.0, shared.left - 1.0))
        return shared.left >= 1.0


class Pace:
    """Limits the bytes that the coordinator records for each member.

    Unlike a :class:`Limiter` it refuses nothing: a member beyond the limit only has to wait.

    Args:
        rate: The allowance of each member, in bytes.
    """

    def __init__(self, rate: Rate) -> None:
        self._rate = rate
        self._members: dict[str, Bucket] = {}

    def __len__(self) -> int:
        return len(self._members)

    def wait_s(self, member: str, now: float) -> float:
        """Return the seconds that ``member`` must wait before its next report."""
        bucket = self._members.get(member)
        if bucket is None:
            return 0.0
        left = refill(bucket, self._rate, now).left
        if left >= self._rate.burst:
            del self._members[member]  # the same as a new member
        return max(0.0, -left / self._rate.per_s)

    def drop(self, member: str) -> None:
        """Remove the count of a member that was removed."""
        self._members.pop(member, None)

    def recorded(self, member: str, size: int, now: float) -> None:
        """Count ``size`` bytes that were recorded for ``member``."""
        bucket = self._members.get(member, Bucket(self._rate.burst, now))
        refilled = refill(bucket, self._rate, now)
        self._members[member] = refilled._replace(left=refilled.left - size)
