"""Notices when a coordinator's machine gets another address: nodes behind a router cannot find that one."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.coordinator.host.disk import replace
from swarmlet.errors import SwarmletError
from swarmlet.model import coordinator_paths
from swarmlet.model.address import is_loopback, parse_address

#: A node that went down within so many milliseconds of a change has probably lost the coordinator by it.
_NEAR_MS: Final = 600_000


class KnownAddress(msgspec.Struct, frozen=True):
    """The address for nodes, the one before it, and the time of the change in Unix milliseconds."""

    address: str = ""
    previous: str = ""
    changed_ms: int = 0

    def explains(self, down_ms: int) -> bool:
        """Return whether the change may be why a node went down at some time."""
        return bool(self.previous) and abs(down_ms - self.changed_ms) < _NEAR_MS


class OwnAddress:
    """Keeps the last address of a coordinator in its directory, since a restart often brings the change."""

    def __init__(self, directory: Path) -> None:
        self._file, self._known = directory / coordinator_paths.ADDRESS, KnownAddress()
        with contextlib.suppress(OSError, msgspec.MsgspecError, UnicodeDecodeError):
            self._known = msgspec.json.decode(self._file.read_bytes(), type=KnownAddress)

    def follow(self, endpoints: Sequence[str], now_ms: int) -> KnownAddress:
        """Return what is known, given the present addresses; loopback addresses do not count."""
        usable = [one for one in endpoints if not is_loopback(parse_address(one).host)]
        if usable and self._known.address not in usable:
            self._known = KnownAddress(usable[0], self._known.address, now_ms)
            with contextlib.suppress(SwarmletError):  # a full disk costs only the advice
                replace(self._file, msgspec.json.encode(self._known))
        return self._known
