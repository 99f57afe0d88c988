"""Stores the removals that the coordinator announced, so that a restored coordinator can learn them.

A coordinator that was restored from a backup learns from its members which nodes it removed since. After a
power failure of the whole site, only this file has them. Each removal has the coordinator's signature, and
the mesh checks it again: damaged and foreign ones are ignored.
"""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Final

from swarmlet.system.private_files import save

_log = logging.getLogger(__name__)

#: The path in the data directory of a node.
FILE: Final = "identity/removals"
#: Bytes of one removal, signature included (docs/develop/protocol.md, Gossip).
SIZE: Final = 97
#: The position of the cluster time until which a removal matters.
_UNTIL: Final = slice(25, 33)
#: The most removals that are stored, the newest ones: 97 kB.
MOST: Final = 1000


class Removals:
    """The file ``removals`` beside the node's identity, which is deleted together with it."""

    def __init__(self, data_dir: str) -> None:
        self._path = Path(data_dir, FILE)
        self._removals = dict.fromkeys(_read(self._path))
        #: Whether the file lacks some removals.
        self.unsaved = False

    def add(self, removal: bytes) -> None:
        """Add a removal that the mesh received."""
        if len(removal) == SIZE and removal not in self._removals:
            self._removals[removal] = None
            self.unsaved = True

    def newest(self, now_ms: int) -> bytes:
        """Return the newest removals that still matter at this cluster time, concatenated."""
        valid = [removal for removal in self._removals if int.from_bytes(removal[_UNTIL]) > now_ms]
        self._removals = dict.fromkeys(valid[-MOST:])
        return b"".join(self._removals)

    def save(self) -> None:
        """Save the removals to disk, synced. This blocks; the next call retries after a failure."""
        self.unsaved = False
        content = b"".join(list(self._removals)[-MOST:])
        try:
            save(self._path, content)
        except OSError as failure:
            self.unsaved = True
            _log.debug("removals of other nodes were not saved yet: %s", failure)


def _read(path: Path) -> list[bytes]:
    """Return the complete removals in a file, without an incomplete rest."""
    try:
        with path.open("rb") as file:
            content = file.read(MOST * SIZE)
    except OSError:
        return []
    return [content[start : start + SIZE] for start in range(0, len(content) - SIZE + 1, SIZE)]
