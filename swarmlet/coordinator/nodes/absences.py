"""Decides which ephemeral nodes have stayed away long enough to be removed. Pure.

Only time that this coordinator has watched counts, on its boot clock: after its own start, sleep or loss of
the network every node has its whole time again. While it hears no node at all, the fault may be its own, and
it waits at least :data:`DEAF_S`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

#: Least seconds of absence while the coordinator hears no other machine.
DEAF_S: Final = 3600.0
#: Seconds between two looks that prove that the coordinator did not run meanwhile.
ASLEEP_S: Final = 60.0


class Absences:
    """Counts for how long nodes have been away."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._looked = float("-inf")
        self._heard = False

    def overdue(self, away: Mapping[str, int], now: float, *, hears: bool) -> list[str]:
        """Record which nodes are away now, and return those whose time is over.

        Args:
            away: The seconds that each absent node may stay away, by its uid.
            now: Seconds on the boot clock.
            hears: Whether a node of another machine holds its lease.
        """
        is_back = now - self._looked > ASLEEP_S or (hears and not self._heard)
        self._since = {uid: now if is_back else self._since.get(uid, now) for uid in away}
        self._looked, self._heard = now, hears
        least_s = 0.0 if hears else DEAF_S
        return sorted(uid for uid, since in self._since.items() if now - since >= max(away[uid], least_s))
