"""Computes and checks the last file of a backup, ``checksum``.

Its first line is the SHA-256 of all bytes before the file. Since 0.4.0 a second line has the XXH128 of those
bytes and of the first line, and readers that can compute it check only that. Both lines detect damage and
neither detects forgery, since whoever changes a backup can change them too. Without CPU instructions for
SHA-256, as on a Raspberry Pi 4, it takes longer than all the rest of a restore.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.model.digest import sha256, xxh128

_FIRST_LINE: Final = 65


class Checksum:
    """The checksum of the bytes so far."""

    def __init__(self) -> None:
        self._sha256, self._xxh128 = sha256(), xxh128()

    def update(self, data: bytes) -> None:
        """Add the next bytes of the backup."""
        self._sha256.update(data)
        if self._xxh128 is not None:
            self._xxh128.update(data)

    def finish(self) -> bytes:
        """Return the content of the file."""
        first = _line(self._sha256.hexdigest())
        if self._xxh128 is None:
            return first
        self._xxh128.update(first)
        return first + _line(self._xxh128.hexdigest())


def matches(checksum: bytes, pieces: Iterable[bytes]) -> bool:
    """Return whether the bytes of a backup, up to its last file, are those that this file describes."""
    first, second = checksum[:_FIRST_LINE], checksum[_FIRST_LINE:]
    quick = xxh128() if second else None
    digest = quick or sha256()
    for piece in pieces:
        digest.update(piece)
    if quick is None:
        return first.startswith(digest.hexdigest().encode())
    quick.update(first)
    return _line(quick.hexdigest()) == second


def _line(digest: str) -> bytes:
    return f"{digest}\n".encode()
