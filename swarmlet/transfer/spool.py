"""Keeps the bytes of a pass on the disk until they can be sent, for as long as the disk has room."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Callable
from functools import partial
from typing import IO

from swarmlet.transfer.messages import CHUNK


class Spool:
    """A nameless file in ``folder`` in front of ``send``. Its methods block, and raise what ``send`` raises.

    If the disk is full or read-only, the spool sends what it has, and passes all further bytes on at once.
    """

    def __init__(self, folder: str, send: Callable[[bytes | bytearray], object]) -> None:
        self._send = send
        self._file: IO[bytes] | None = None
        with contextlib.suppress(OSError):
            # Without a buffer, the file has exactly the bytes that its writes have counted.
            self._file = tempfile.TemporaryFile(dir=folder, buffering=0)  # noqa: SIM115 - see close

    def write(self, data: bytes | bytearray) -> None:
        """Keep some bytes, or send them after all earlier ones."""
        written = 0
        with contextlib.suppress(OSError), memoryview(data) as view:
            while self._file is not None and written < len(data):
                written += self._file.write(view[written:])
        if written < len(data):
            self.drain()
            self._send(data[written:])

    def drain(self) -> None:
        """Send the kept bytes, and free their room.

        Raises:
            OSError: They cannot be read.
        """
        if self._file is not None:
            self._file.seek(0)
            for data in iter(partial(self._file.read, CHUNK), b""):
                self._send(data)
        self.close()

    def close(self) -> None:
        """Discard the kept bytes."""
        if self._file is not None:
            self._file.close()
            self._file = None
