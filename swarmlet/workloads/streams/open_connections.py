"""Lets connections that have just reached a replica get their answers before the replica is told to end."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from typing import Final

from swarmlet._native import Permits

#: Seconds after which a connection is no longer waited for: it may stay open for hours.
RECENT_S: Final = 1.0
_LOOK_S: Final = 0.02


class OpenConnections:
    """The connections that the node carries to the ports of one replica."""

    def __init__(self) -> None:
        #: The time at which each was opened, by the future that its end completes.
        self._opened: dict[asyncio.Future[None], float] = {}
        #: For the connections that the native engine opens by itself.
        self.permits = Permits()

    @contextlib.contextmanager
    def counted(self) -> Iterator[None]:
        """Count a connection for the length of a ``with`` block."""
        loop = asyncio.get_running_loop()
        closed = loop.create_future()
        self._opened[closed] = loop.time()
        try:
            yield
        finally:
            del self._opened[closed]
            closed.set_result(None)

    async def drain(self, most_s: float) -> None:
        """Wait until the recent connections have closed; ``most_s`` limits each of its two waits."""
        await while_open(lambda: self.permits.has_recent(int(RECENT_S * 1000)), most_s)
        since = asyncio.get_running_loop().time() - RECENT_S
        if recent := [closed for closed, opened in self._opened.items() if opened > since]:
            await asyncio.wait(recent, timeout=min(most_s, RECENT_S))


async def while_open(has_recent: Callable[[], bool], most_s: float) -> None:
    """Wait until a native thread has no recent connection any more, or for ``most_s``."""
    for _ in range(int(min(most_s, RECENT_S) / _LOOK_S)):
        if not has_recent():
            break
        await asyncio.sleep(_LOOK_S)
