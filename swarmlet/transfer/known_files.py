"""Remembers the chunks of files from one pass to the next, which then reads only the files that changed."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.transfer.digest_set import DigestSet
from swarmlet.transfer.messages import split

#: A digest of the device, inode, size, times and holes of a file: while they stay, so do its chunks.
Stamp = bytes


class PackedKnown(NamedTuple):
    """The two parts of :class:`Known`, as they travel to a copier."""

    small: bytes
    large: dict[Stamp, bytes]


class Known:
    """The files whose chunks the receiver has.

    Attributes:
        small: Those that a walk reads and hashes itself; it adds them too.
        large: The joined digests of each other file. The sender hashes and adds these.
    """

    def __init__(self, packed: PackedKnown | None = None) -> None:
        from swarmlet._native import KnownFiles  # noqa: PLC0415 - clients on all systems load this module

        small, self.large = packed or PackedKnown(b"", {})
        self.small = KnownFiles(small)

    def pack(self) -> PackedKnown:
        """Return all files, for a walk in another process."""
        return PackedKnown(self.small.pack(), self.large)

    def replace_small(self, packed: bytes) -> None:
        """Take the small files that another process knows after its walk."""
        self.small = type(self.small)(packed)

    def keep(self, digests: bytes) -> None:
        """Forget each file that has a chunk outside some digests, which are sorted and joined."""
        self.small.keep(digests)
        if self.large:
            has = DigestSet(digests).has
            self.large = {stamp: own for stamp, own in self.large.items() if all(map(has, split(own)))}
