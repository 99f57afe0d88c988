"""Lets other threads read the listing of a transfer, and its content, while it is received."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from itertools import chain
from typing import IO

from swarmlet.system import portable
from swarmlet.transfer.channel import interrupted, read_pages
from swarmlet.transfer.messages import Entry, Tree


class Arriving:
    """The part of a listing whose chunks are all stored. The receiver tells how long it is."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._file: IO[bytes] | None = None
        self._size = 0
        #: Whether all has come.
        self.is_whole = False
        self._is_aborted = False

    def begin(self, file: IO[bytes]) -> None:
        """Take the listing, open for reading; :meth:`close` closes it."""
        self._file = file

    def grow(self, size: int, *, is_whole: bool = False) -> None:
        """Let readers go on to so many bytes."""
        with self._changed:
            self._size, self.is_whole = size, is_whole
            self._changed.notify_all()

    def abort(self) -> None:
        """Let readers fail."""
        with self._changed:
            self._is_aborted = True
            self._changed.notify_all()

    def close(self) -> None:
        """Close the listing, once no thread reads it."""
        with contextlib.suppress(OSError):
            if self._file is not None:
                self._file.close()

    def listing(self) -> Iterator[Tree | Entry]:
        """Yield the trees, each followed by its entries, as they come; raise ``SWL-570`` after an abort."""
        offset = 0

        def read(count: int) -> bytes:
            nonlocal offset
            self._wait(offset)
            data = portable.read_at(self._file.fileno(), count, offset) if self._file else b""
            offset += len(data)
            return data

        return chain.from_iterable(read_pages(read))

    def wait_for_end(self) -> None:
        """Return when all is stored; raise as :meth:`listing`."""
        self._wait(1 << 63)

    def _wait(self, offset: int) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._size > offset or self.is_whole or self._is_aborted)
            if self._is_aborted:
                raise interrupted()
