"""Lets ``tarfile`` pass over the entries of a stream at next to no cost."""

from __future__ import annotations

import tarfile
from typing import Any, Final

_PIECE: Final = 1024 * 1024


class ForwardFile:
    """A stream as a file that can seek forwards."""

    def __init__(self, stream: Any) -> None:
        self._stream, self._offset = stream, 0
        self._unwanted = memoryview(bytearray(_PIECE))

    def read(self, size: int) -> bytes:
        """Return the next bytes; fewer than ``size`` only at the end."""
        data: bytes = self._stream.read(size)
        self._offset += len(data)
        return data

    def tell(self) -> int:
        """Return the offset of the next byte."""
        return self._offset

    def seek(self, offset: int) -> None:
        """Drop the bytes before an offset, or all if the stream ends earlier.

        Raises:
            tarfile.StreamError: These bytes were read already.
        """
        if offset < self._offset:
            raise tarfile.StreamError("an entry overlaps the one before it")
        while count := offset > self._offset and self._stream.readinto(
            self._unwanted[: offset - self._offset]
        ):
            self._offset += count
