"""Splits bodies of anti-entropy into pieces that fit into control frames. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Protocol

from swarmlet._native import MAX_BODY
from swarmlet.link.messages import MeshBody

#: The longest piece of a body (``docs/develop/protocol.md``, *Anti-entropy*): half a frame.
_PIECE: Final = 32 * 1024


def cut(body: bytes) -> Iterator[tuple[bytes, bool]]:
    """Yield the pieces of a body in order, each with a flag whether another piece follows."""
    for start in range(0, max(len(body), 1), _PIECE):
        yield body[start : start + _PIECE], start + _PIECE < len(body)


def pieces(body: bytes) -> Iterator[MeshBody]:
    """Yield the messages that carry a body of anti-entropy."""
    return (MeshBody(data, more=more) for data, more in cut(body))


class Piece(Protocol):
    """A message that carries one part of a body; all but the last part have ``more``."""

    @property
    def data(self) -> bytes:
        """The part."""
        ...

    @property
    def more(self) -> bool:
        """Whether another part follows."""
        ...


class Assembly:
    """Joins the pieces of one connection; a body of more than ``most`` bytes is dropped."""

    def __init__(self, most: int = MAX_BODY) -> None:
        self._most = most
        self._received = bytearray()
        self._is_too_long = False

    def add(self, piece: Piece) -> bytes | None:
        """Return the body that a piece completes, or ``None``."""
        self._is_too_long |= len(self._received) + len(piece.data) > self._most
        if self._is_too_long:
            self._received.clear()
        else:
            self._received += piece.data
        if piece.more:
            return None
        body, is_too_long = bytes(self._received), self._is_too_long
        self._received.clear()
        self._is_too_long = False
        return None if is_too_long else body
