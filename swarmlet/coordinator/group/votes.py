"""Decides which coordinators and devices of a cluster vote. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

#: Most voters: more would make every change slower and nothing safer.
MOST: Final = 7
#: Log entries that a member may lack and still count as up to date.
_NEAR: Final = 100


class Device(NamedTuple):
    """A node that votes, or may vote, without being a coordinator."""

    number: int
    #: Whether the node answers and has the log, or has been silent only for a moment.
    able: bool
    #: Whether an administrator requested its vote, also where no vote is missing.
    asked: bool


def voters(
    current: Collection[int], able: Collection[int], devices: Collection[Device] = ()
) -> frozenset[int]:
    """Return the members that should vote.

    Their number is always odd, because a group with two voters stops when either machine stops. So
    coordinators get their votes in pairs, or together with a device, and keep them until they are removed.
    Voting devices are always fewer than voting coordinators, because a device cannot lead.

    Args:
        current: The current voters.
        able: The coordinators that answer and have all records.
        devices: The nodes that vote, or may vote, without being coordinators.
    """
    device_numbers = {device.number for device in devices}
    kept = set(current) - device_numbers
    new_coordinators = sorted(set(able) - set(current) - device_numbers)
    able_devices = sorted(
        (device for device in devices if device.able),
        key=lambda device: (not device.asked, device.number not in current, device.number),
    )
    requested = sum(device.asked for device in able_devices)
    for count in range(min(len(kept) + len(new_coordinators), MOST), max(len(kept), 1) - 1, -1):
        limit = min(len(able_devices), count - 1, MOST - count)
        added = min(limit, max(requested, 1 - count % 2))
        added -= 1 - (count + added) % 2
        if added >= 0:
            chosen = (device.number for device in able_devices[:added])
            return frozenset({*kept, *new_coordinators[: count - len(kept)], *chosen})
    return frozenset(current)


def without(
    current: Collection[int], removed: int, able: Collection[int], leads: int | None = None
) -> frozenset[int]:
    """Return the voters after a member is removed: with a replacement, or with one voter less besides.

    The leader keeps its vote, and a member that does not answer loses its vote first.
    """
    remaining = set(current) - {removed}
    if remaining == set(current):
        return frozenset(current)
    for replacement in sorted(set(able) - set(current) - {removed}):
        return frozenset(remaining | {replacement})
    if len(remaining) % 2 == 0 and remaining:
        remaining.discard(max(remaining, key=lambda voter: (voter not in able, voter != leads, voter)))
    return frozenset(remaining)


def bears(votes: int, answer: int | None = None) -> int:
    """Return how many of ``votes`` voters may fail together, or of those that still ``answer``."""
    return max(0, (votes if answer is None else answer) - (votes // 2 + 1))


def deciding(coordinators: int, devices: int) -> int:
    """Return the least number of coordinators in any majority."""
    return max(1, (coordinators + devices) // 2 + 1 - devices)


def copies(coordinators: int, devices: int) -> int:
    """Return how many coordinators must have data that no device keeps, so that every majority has it."""
    return max(1, coordinators - deciding(coordinators, devices) + 1)


def up_to_date(status: Mapping[str, int], numbers: Iterable[int]) -> frozenset[int]:
    """Return those of some members that have nearly all of the log, by the status of the leader's log."""
    entries = {number: status.get(f"matched:{number}", 0) for number in numbers}
    # A member without any entry is not up to date, however short the log is.
    return frozenset(number for number, entry in entries.items() if entry and status["last"] - entry <= _NEAR)
