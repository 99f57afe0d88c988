"""Reads the rows of a topic, once for all watchers, and sends each watcher the changes.

A watcher that reads slowly misses states in between and never the newest one: only the last state of each
row waits for the watcher. So its queue never outgrows the topic.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from typing import Final

from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error

logger = logging.getLogger("swarmlet.coordinator.api.boards")

#: Least seconds between two reads.
PAUSE_S: Final = 1.0
#: The part of the time that reads may take: with more rows there are fewer reads.
_SHARE: Final = 0.05

#: Yields the rows of a topic; other tasks run in between.
Look = Callable[[], AsyncIterator[tuple[str, bytes]]]


class Watcher:
    """The changes that one reader has not got yet: changed rows, and ``None`` for those that are gone."""

    def __init__(self) -> None:
        self.news: dict[str, bytes | None] = {}
        #: The error in place of rows, such as for a workload that does not exist.
        self.failure: SwarmletError | None = None
        #: Whether the watcher has got all rows once.
        self.has_looked = False
        self.woken = asyncio.Event()

    def take_changes(self) -> dict[str, bytes | None]:
        """Return the changes, and forget them."""
        self.woken.clear()
        news, self.news = self.news, {}
        return news


class Board:
    """The rows of one topic, which are read while somebody watches."""

    def __init__(self, clock: Clock, look: Look) -> None:
        self._clock = clock
        self._look = look
        self._rows: dict[str, bytes] = {}
        self._watchers: set[Watcher] = set()
        self._looking: asyncio.Task[None] | None = None

    def join(self) -> Watcher:
        """Return a new watcher, which gets all rows at first."""
        watcher = Watcher()
        self._watchers.add(watcher)
        if self._looking is None:
            self._looking = asyncio.create_task(self._keep_reading())
        elif self._rows:
            watcher.news.update(self._rows)
            watcher.has_looked = True
            watcher.woken.set()
        return watcher

    def leave(self, watcher: Watcher) -> bool:
        """Remove a watcher; return whether others are left."""
        self._watchers.discard(watcher)
        if not self._watchers and self._looking is not None:
            self._looking.cancel()
            self._looking = None
        return bool(self._watchers)

    async def _keep_reading(self) -> None:
        while True:
            began = self._clock.boot()
            try:
                self._publish({key: row async for key, row in self._look()})
            except SwarmletError as failure:
                self._fail(failure)
            except Exception as bug:
                logger.exception("failed to read the data for the dashboard")
                self._fail(
                    error(Code.INTERNAL, detail=f"{type(bug).__name__} while reading the watched data")
                )
            await asyncio.sleep(max(PAUSE_S, (self._clock.boot() - began) / _SHARE))

    def _fail(self, failure: SwarmletError) -> None:
        for watcher in self._watchers:
            watcher.failure = failure
            watcher.woken.set()

    def _publish(self, rows: dict[str, bytes]) -> None:
        changed: dict[str, bytes | None] = {
            key: row for key, row in rows.items() if self._rows.get(key) != row
        }
        changed.update(dict.fromkeys(self._rows.keys() - rows.keys()))
        self._rows = rows
        for watcher in self._watchers:
            if not watcher.has_looked:
                watcher.has_looked = True
                watcher.news.update(rows)
            elif changed:
                watcher.news.update(changed)
            else:
                continue
            watcher.woken.set()
