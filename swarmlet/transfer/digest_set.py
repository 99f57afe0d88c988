"""Looks up digests in the list of a receiver, with little more memory than that list takes. Pure."""

from __future__ import annotations

from bisect import bisect_right
from typing import Final

from swarmlet.transfer.messages import DIGEST

#: Bytes of the list that are searched from end to end.
_SECTION: Final = 16 * DIGEST


class DigestSet:
    """Digests that are sorted and joined."""

    def __init__(self, digests: bytes = b"") -> None:
        self._digests = digests
        self._firsts = [digests[start : start + DIGEST] for start in range(_SECTION, len(digests), _SECTION)]

    def has(self, digest: bytes) -> bool:
        """Return whether a digest is among them."""
        if not self._digests:
            return False
        start = bisect_right(self._firsts, digest) * _SECTION
        found = self._digests.find(digest, start, start + _SECTION)
        while found > 0 and found % DIGEST:  # the end of one digest and the start of the next
            found = self._digests.find(digest, found + 1, start + _SECTION)
        return found >= 0
