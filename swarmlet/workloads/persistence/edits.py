"""Describes some bytes by their few differences from earlier ones. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

#: New bytes, or the start and the end of a part of the earlier ones.
Edit = bytes | tuple[int, int]

#: The shortest part that is taken from the earlier bytes.
_LEAST: Final = 128
#: How far from its expected place a part is searched, and the length from which it moves that place.
_REACH: Final = 16 * 1024
_SURE: Final = 2048


def find_edits(before: bytes, after: bytes, most: int) -> list[Edit] | None:
    """Return the parts of ``after``; ``None`` if more than ``most`` of its bytes are new."""
    edits: list[Edit] = []
    done = expected = 0
    while done < len(after):
        probe = after[done : done + _LEAST]
        start = before.find(probe, expected, expected + _REACH)
        if start < 0:
            start = before.rfind(probe, max(0, expected - _REACH), expected + _LEAST)
        if start < 0:
            edits.append(probe)
            done, most = done + len(probe), most - len(probe)
            if most < 0:
                return None
            continue
        length = _count_equal(before, start, memoryview(after)[done:])
        edits.append((start, start + length))
        done += length
        # A short part may come from a similar entry nearby, and says little about the place of the next.
        expected = start + length if length >= _SURE or start - expected in range(_SURE) else expected
    return edits


def apply_edits(before: bytes, edits: Iterable[Edit]) -> bytes:
    """Return the bytes that some edits describe."""
    return b"".join(edit if isinstance(edit, bytes) else before[edit[0] : edit[1]] for edit in edits)


def _count_equal(before: bytes, start: int, rest: memoryview) -> int:
    """Return how many of the first bytes of ``rest`` stand in ``before`` at ``start``."""
    length, step = 0, _REACH
    while step:
        if length + step <= len(rest) and before.startswith(rest[length : length + step], start + length):
            length += step
        else:
            step //= 2
    return length
