"""Lets the native engine reuse a stream while the checks of its first connection still hold (ADR 48)."""

from __future__ import annotations

from typing import Final

from swarmlet._native import Permit

#: Seconds after which a connection is checked again, even if nothing has changed.
LIFE_S: Final = 10


class Permits:
    """Issues permits, and revokes all of them at once."""

    def __init__(self) -> None:
        self._current: Permit | None = None

    def issue(self) -> Permit:
        """Return a permit; call this together with the checks that it stands for."""
        if self._current is None or not self._current.holds:
            self._current = Permit(LIFE_S * 1000)
        return self._current

    def revoke(self) -> None:
        """Make the next connections go through the checks again."""
        if self._current is not None:
            self._current.revoke()
