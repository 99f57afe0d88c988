"""Lets connections that have just reached a replica get their answers before the replica is told to end."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Final

from swarmlet.link.permits import LIFE_S, Permits

#: Seconds after which a connection is no longer waited for: it may stay open for hours.
RECENT_S: Final = 1.0


class OpenConnections:
    """The connections that the node carries to the ports of one replica."""

    def __init__(self) -> None:
        #: The latest time at which each may have been opened, by the future that its end completes.
        self._opened: dict[asyncio.Future[None], float] = {}
        self.permits = Permits()

    @contextlib.contextmanager
    def counted(self, *, is_reusable: bool = False) -> Iterator[None]:
        """Count a connection, or a stream that opens further ones, for the length of a ``with`` block."""
        loop = asyncio.get_running_loop()
        closed = loop.create_future()
        self._opened[closed] = loop.time() + LIFE_S * is_reusable
        try:
            yield
        finally:
            del self._opened[closed]
            closed.set_result(None)

    async def drain(self, most_s: float) -> None:
        """Wait until the recent connections have closed, or for ``most_s``."""
        since = asyncio.get_running_loop().time() - RECENT_S
        if recent := [closed for closed, opened in self._opened.items() if opened > since]:
            await asyncio.wait(recent, timeout=min(most_s, RECENT_S))
