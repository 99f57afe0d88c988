"""Recognizes a crash loop of any period up to a day. Pure.

Exits form a series while each run is at most three times as long as those before it. So a program that has
outlived its usual run by that much works again.
"""

from typing import Final

import msgspec

from swarmlet.model.causes import NO_CAUSE, Cause

_FACTOR: Final = 3
#: Milliseconds of the shortest run that ends a series, and of the longest that continues one.
_SHORTEST_MS, _LONGEST_MS = 30_000, 25 * 3_600_000
#: With longer runs than this, two exits may be chance, and three make a loop.
_SLOW_MS: Final = 600_000


class Exits(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The latest series of exits of a replica.

    Attributes:
        count: How many there were.
        at_ms: The time of the last one, in Unix milliseconds.
        ran_ms: The length of the runs between them; longer and later ones count more.
        reason: The reason of the last one.
        cause: Its cause.
        exit_code: Its exit code.
        began_ms: The time of the first one.
    """

    count: int
    at_ms: int
    ran_ms: int
    reason: str = ""
    cause: Cause = NO_CAUSE
    exit_code: int | None = None
    began_ms: int = 0

    @property
    def _proof_ms(self) -> int:
        """The length of a run that ends the series."""
        return min(max(_FACTOR * self.ran_ms, _SHORTEST_MS), _LONGEST_MS)

    def is_recent(self, now_ms: int) -> bool:
        """Return whether the replica has not yet run for long enough to count as fixed."""
        return now_ms < self.at_ms + (self.cause.retry_s or 0) * 1000 + self._proof_ms

    def is_loop(self, now_ms: int) -> bool:
        """Return whether the replica keeps exiting."""
        return self.count >= 2 + (self.ran_ms > _SLOW_MS) and self.is_recent(now_ms)

    def followed_by(self, later: "Exits") -> "Exits":
        """Return the series after more exits, which may begin a new one."""
        if later.ran_ms > self._proof_ms:
            return later
        usual_ms = self.ran_ms * 3 // 4 if self.count > 1 else 0  # the run before the first exit says nothing
        return msgspec.structs.replace(
            later, count=self.count + later.count, ran_ms=max(later.ran_ms, usual_ms), began_ms=self.began_ms
        )
