"""Remembers which files the people of a part of the cluster have shown to have.

A digest is no secret, and that of a short file can be guessed. So a stored file counts for such people only
if a workload of their part has it, or once they have sent all of it themselves.
"""

from __future__ import annotations

import threading
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.coordinator.content_store import Content
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256

#: Most files that are remembered for one part; an earlier one has to be sent again.
_MOST: Final = 20_000

_Piece = bytes | bytearray | memoryview


class Proof:
    """The beginning of a file, as somebody sends it."""

    def __init__(self, digest: str) -> None:
        self._digest = digest
        self._hash = sha256()
        self._adding = threading.Lock()
        self.held = 0
        self.is_whole = False

    def add(self, content: Content, offset: int, size: int, pieces: Iterable[_Piece]) -> int:
        """Hash a part that follows the earlier ones, store it if it is new, and return the bytes so far.

        Raises:
            SwarmletError: As :meth:`Content.add`, also for a file that is stored already.
        """
        with self._adding:
            return self._add(content, offset, size, pieces) if offset == self.held else self.held

    def _add(self, content: Content, offset: int, size: int, pieces: Iterable[_Piece]) -> int:
        def hashed() -> Iterator[_Piece]:
            for piece in pieces:
                self._hash.update(piece)
                self.held += len(piece)
                yield piece

        rest = hashed()
        try:
            content.add(self._digest, offset, size, rest)
        except SwarmletError:
            self._hash, self.held = sha256(), 0
            raise
        deque(rest, maxlen=0)
        if self.held >= size:
            actual = self._hash.hexdigest()
            if actual != self._digest:
                self._hash, self.held = sha256(), 0
                raise error(Code.CONTENT_DAMAGED, digest=self._digest[:12], found=actual[:12])
            self.is_whole = True
        return self.held


class Possession:
    """The proofs of each part, in memory."""

    def __init__(self) -> None:
        self._proofs: defaultdict[str, dict[str, Proof]] = defaultdict(dict)

    def find(self, scope: str, digest: str) -> Proof:
        """Return how much of a file the people of a part have sent; remember nothing."""
        return self._proofs[scope].get(digest) or Proof(digest)

    def begin(self, scope: str, digest: str) -> Proof:
        """Return the proof to which the next bytes of a file belong."""
        proofs = self._proofs[scope]
        proofs[digest] = proof = proofs.pop(digest, None) or Proof(digest)
        if len(proofs) > _MOST:
            del proofs[next(iter(proofs))]
        return proof
