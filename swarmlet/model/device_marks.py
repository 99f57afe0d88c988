"""Decides whether two profiles with the same fingerprint are of one device. Pure.

The fingerprint alone is not enough: makers write the same serial number on thousands of boards, and no list
of such numbers is ever complete. So a device also sends other marks, each a hash after its kind, and two
devices with one fingerprint are the same only when a second mark is equal, too.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.model.profile import Profile

#: Ethernet addresses of built-in interfaces. Where both devices have some, the addresses alone decide: a disk
#: may have been moved, and copies of one system have one machine id.
ADDRESS: Final = "address"
DISK: Final = "disk"
MACHINE: Final = "machine"

#: Boards whose serial number is in the chip, and therefore unique.
_NUMBERED_CHIPS: Final = "raspberry_pi_"


def same_device(one: Profile, other: Profile) -> bool | None:
    """Return whether two profiles with the same fingerprint are of one device.

    Returns:
        ``None`` when the profiles have too few marks, as those that an early release stored.
    """
    if all((profile.hardware.device_type or "").startswith(_NUMBERED_CHIPS) for profile in (one, other)):
        return True
    return same_marks(one.marks or (), other.marks or ())


def same_marks(one: Iterable[str], other: Iterable[str]) -> bool | None:
    """Return whether two sets of marks are of one device; ``None`` when they are too few."""
    first, second = _by_kind(one), _by_kind(other)
    shared = {kind: bool(first[kind] & second[kind]) for kind in first.keys() & second.keys()}
    if ADDRESS in shared:
        return shared[ADDRESS]
    if any(shared.values()):
        return True
    # A reinstalled system has another machine id, though the device is the same.
    return False if DISK in shared else None


def _by_kind(texts: Iterable[str]) -> dict[str, set[str]]:
    marks: dict[str, set[str]] = {}
    for mark in texts:
        kind, _, value = mark.partition(":")
        marks.setdefault(kind, set()).add(value)
    return marks
