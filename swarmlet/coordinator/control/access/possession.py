"""Remembers which files the people of a part of the cluster have shown to have.

A digest is no secret, and that of a short file can be guessed. So a stored file counts for such people only
if a workload of their part has it, or once they have sent all of it themselves.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from swarmlet.errors import Code, error

#: Most files that are remembered for one part; an earlier one has to be sent again.
_MOST: Final = 20_000


class Proof:
    """The beginning of a stored file, as somebody sends it again."""

    def __init__(self, digest: str) -> None:
        self._digest = digest
        self._hash = hashlib.sha256()
        self.held = 0
        self.is_whole = False

    def add(self, offset: int, size: int, pieces: Iterable[bytes | bytearray | memoryview]) -> int:
        """Hash a part that follows the earlier ones, and return the bytes so far. Blocks on ``pieces``.

        Raises:
            SwarmletError: ``SWL-522``: the file does not match its digest.
        """
        if offset != self.held:
            return self.held
        for piece in pieces:
            self._hash.update(piece)
            self.held += len(piece)
        if self.held >= size:
            actual = self._hash.hexdigest()
            if actual != self._digest:
                self._hash, self.held = hashlib.sha256(), 0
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
