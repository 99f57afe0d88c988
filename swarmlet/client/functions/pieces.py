"""Holds each large part of pickles once, however many calls have it, and tracks which a worker has."""

from __future__ import annotations

import pickle
import threading
import weakref
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.client.functions.worker import wire
from swarmlet.client.functions.worker.wire import Kind
from swarmlet.model.digest import sha256

#: A part of at least so many bytes is a piece. Pickle writes large values in parts of 64 KiB, or whole.
_LEAST_BYTES: Final = 32 * 1024
#: A longer part is a single value.
_SEARCHED_BYTES: Final = 3 * 64 * 1024
#: The bytes of pieces that a worker keeps for later calls, beside those of its present ones.
_SPARE_BYTES: Final = 256 * 10**6


class Piece:
    """A large part of pickles, with the digest that is its name."""

    __slots__ = ("__weakref__", "data", "name")

    def __init__(self, name: bytes, data: bytes) -> None:
        self.name, self.data = name, data


#: The pieces that some call or function has.
_PIECES: Final = weakref.WeakValueDictionary[bytes, Piece]()
_LOCK: Final = threading.Lock()


class Pickled(NamedTuple):
    """A pickle in parts, and its size in bytes."""

    parts: tuple[bytes | Piece, ...] = ()
    size: int = 0

    def frame(self) -> list[wire.Bytes]:
        """Return its frame, which only names its pieces."""
        if len(self.parts) == 1 and isinstance(self.parts[0], bytes):
            return wire.frame(Kind.VALUE, self.parts[0])
        inner = (
            wire.frame(Kind.VALUE, part) if isinstance(part, bytes) else wire.frame(Kind.PIECE, part.name)
            for part in self.parts
        )
        return wire.frame(Kind.PARTS, b"".join(data for frame in inner for data in frame))


class Writer:
    """A file for a pickler. It refuses a large value before it has copied it.

    Attributes:
        new_bytes: The bytes that no other pickle had.
        hits: How often the ``sought`` texts occur outside large values.
    """

    def __init__(self, most_bytes: int = wire.MOST_BYTES, sought: tuple[bytes, ...] = ()) -> None:
        self._parts: list[bytes | Piece] = []
        self._most_bytes, self.sought = most_bytes, sought
        self._size = self.new_bytes = self.hits = 0

    def write(self, data: bytes | bytearray | pickle.PickleBuffer) -> None:
        """Add a part, or raise :class:`wire.TooLargeError`."""
        view = data.raw() if isinstance(data, pickle.PickleBuffer) else data
        self._size += len(view)
        if self._size > self._most_bytes:
            raise wire.TooLargeError
        if type(data) is bytes and len(data) < _SEARCHED_BYTES:
            self.hits += sum(map(data.count, self.sought))
        if len(view) < _LEAST_BYTES:
            self._parts.append(bytes(view))
            self.new_bytes += len(view)
            return
        name = sha256(view).digest()[: wire.NAME_BYTES]
        with _LOCK:
            if (piece := _PIECES.get(name)) is None:
                piece = _PIECES[name] = Piece(name, bytes(view))  # which copies only what can change
                self.new_bytes += len(view)
        self._parts.append(piece)

    def pickled(self) -> Pickled:
        """Return what was written."""
        return Pickled(tuple(self._parts), self._size)


class Sent:
    """The pieces that one process of a worker has."""

    def __init__(self, parent: Sent | None = None) -> None:
        """Begin with the pieces of the process from which this one is forked."""
        #: The size of each by its name; the one that was used last comes last.
        self._sizes: dict[bytes, int] = dict(parent._sizes) if parent else {}  # noqa: SLF001 - the same class

    def frames(self, needed: Iterable[Pickled]) -> Iterator[tuple[Kind, list[wire.Bytes]]]:
        """Yield the frames after which the process has the pieces of some pickles, and few others."""
        pieces = {part.name: part for one in needed for part in one.parts if isinstance(part, Piece)}
        dropped, spare = [], 0
        for name, size in reversed(self._sizes.items()):
            if name not in pieces:
                spare += size if name in _PIECES else 0
                dropped += [name] if name not in _PIECES or spare > _SPARE_BYTES else []
        if dropped:
            yield Kind.DROP, [*dropped]
        for name in dropped:
            del self._sizes[name]
        for name, piece in pieces.items():
            if self._sizes.pop(name, None) is None:
                yield Kind.PIECE, [name, piece.data]
            self._sizes[name] = len(piece.data)
