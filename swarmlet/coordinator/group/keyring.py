"""Stores the key files that change during the life of a cluster, with the order of their last change.

A change has the term of the leader that makes it, and a number. Enough coordinators store a change before it
is used that the next leader finds it by asking as many.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from swarmlet.coordinator.host.disk import replace
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths

_NOTE: Final = "group.keys"
_FILES: Final = ("ca/intermediate.pem", coordinator_paths.DATA_KEYS, coordinator_paths.TOKEN_KEY)


class Change(msgspec.Struct, frozen=True, order=True):
    """The identity of a change; a later one is greater."""

    term: int = 0
    number: int = 0


class Keyring(msgspec.Struct, frozen=True):
    """The contents of the key files after a change, by name."""

    change: Change
    files: dict[str, bytes]


def read_keyring(directory: Path) -> Keyring:
    """Return the key files of a coordinator.

    Raises:
        SwarmletError: ``SWL-612`` if a key file cannot be read.
    """
    try:
        files = {name: (directory / name).read_bytes() for name in _FILES}
    except OSError as failure:
        raise error(Code.KEY_UNREADABLE, path=str(failure.filename), detail=failure.strerror or "?") from None
    try:
        change = msgspec.json.decode((directory / _NOTE).read_bytes(), type=Change)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        change = Change()  # the keys of any other coordinator are at least as new
    return Keyring(change, files)


def keep_keyring(directory: Path, ring: Keyring) -> None:
    """Write the key files. After an interruption they count as the previous ones, and are sent again.

    Raises:
        SwarmletError: ``SWL-301`` or ``SWL-302`` if the disk cannot be written.
    """
    for name in _FILES:
        if (directory / name).read_bytes() != ring.files[name]:
            replace(directory / name, ring.files[name])
    replace(directory / _NOTE, msgspec.json.encode(ring.change))
