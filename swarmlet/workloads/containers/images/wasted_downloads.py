"""Keeps a node from downloading an image again that arrived but could not be used: data may cost money."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Sequence
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.errors import SwarmletError, error
from swarmlet.system.directories import measure_disks
from swarmlet.workloads.driver_protocol import NotYetError

#: Bytes by which the free space of a disk must grow. Logs and temporary files change it by less.
MORE_BYTES: Final = 10_000_000
#: Seconds until an image is tried again that failed for another reason than space.
PAUSE_S: Final = 6 * 3600

_NO_SPACE: Final = re.compile("no space left|disk quota exceeded", re.IGNORECASE)
_UNUSABLE: Final = re.compile(
    "failed to (register|extract) layer|verification failed|digest (mismatch|did not match)"
    "|unexpected commit digest",
    re.IGNORECASE,
)


class Waste(NamedTuple):
    """A download that failed: its error, and the time and the free bytes of each disk at its start."""

    why: SwarmletError
    began_s: float
    free_bytes: tuple[int, ...]

    @property
    def lacks_space(self) -> bool:
        """Whether a disk was too small."""
        return _NO_SPACE.search(str(self.why)) is not None

    def may_pass(self, now_s: float, free_bytes: Sequence[int]) -> bool:
        """Return whether enough has changed for another download."""
        if self.lacks_space and len(free_bytes) == len(self.free_bytes):
            return any(
                now >= then + MORE_BYTES for now, then in zip(free_bytes, self.free_bytes, strict=True)
            )
        return now_s >= self.began_s + PAUSE_S

    def explain(self) -> NotYetError:
        """Return the failure, with what ends the wait."""
        when = "when it has more free space" if self.lacks_space else f"after {PAUSE_S // 3600} hours"
        detail = f"{self.why.fields['detail']}; the node downloads it again {when}, or at  deploy --pull"
        return NotYetError(error(self.why.code, **{**self.why.fields, "detail": detail}))


class WastedDownloads:
    """The downloads of one engine that were of no use, by the name of the image."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._wastes: dict[str, Waste] = {}

    def forget(self, name: str) -> None:
        """Allow the next download of an image, because a user asks for it."""
        self._wastes.pop(name, None)

    @contextlib.asynccontextmanager
    async def guard(self, name: str, folders: Sequence[str]) -> AsyncIterator[None]:
        """Enclose the download of an image into the engine's ``folders``.

        Raises:
            NotYetError: The download is of no use, or an earlier one was and nothing has changed since.
        """
        # An agent in a container does not see the folders, but its own root is on their disk.
        disks = await asyncio.to_thread(measure_disks, (*folders, "/"))
        now_s, free_bytes = self._clock.boot(), tuple(disk.free for disk in disks)
        if (waste := self._wastes.get(name)) and not waste.may_pass(now_s, free_bytes):
            raise waste.explain()
        self.forget(name)
        try:
            yield
        except NotYetError as failure:
            detail = failure.why.fields.get("detail", "")
            if not (_NO_SPACE.search(detail) or _UNUSABLE.search(detail)):
                raise
            waste = self._wastes[name] = Waste(failure.why, now_s, free_bytes)
            raise waste.explain() from failure
