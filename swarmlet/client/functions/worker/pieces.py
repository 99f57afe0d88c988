"""Keeps the large parts of pickles that the client has sent, until it drops them."""

from __future__ import annotations

from . import wire
from .wire import NAME_BYTES, Kind


class Pieces:
    """The pieces of this process; one that is forked begins with those of its parent."""

    def __init__(self) -> None:
        self._kept: dict[bytes, wire.Bytes] = {}

    def change(self, kind: int, body: bytes) -> None:
        """Take a frame of ``PIECE`` or ``DROP``."""
        if kind == Kind.PIECE:
            self._kept[body[:NAME_BYTES]] = memoryview(body)[NAME_BYTES:]
            return
        for start in range(0, len(body), NAME_BYTES):
            del self._kept[body[start : start + NAME_BYTES]]

    def parts(self, kind: int, body: wire.Bytes) -> list[wire.Bytes]:
        """Return the parts of a pickle from its frame of ``VALUE`` or ``PARTS``."""
        if kind == Kind.VALUE:
            return [body]
        return [self._kept[bytes(part)] if its == Kind.PIECE else part for its, part in wire.split(body)]
