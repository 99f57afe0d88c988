"""Writes the journal when state must survive, once for a burst, then runs the waiting actions in order.

The committer has no rules: the state machine marks the actions that must wait. A write that fails is tried
again. Actions keep waiting then, except those that the supervisor allows without the journal.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.workloads.lifecycle.replica import Key
from swarmlet.workloads.persistence.journal import Journal, JournalState

logger = logging.getLogger("swarmlet.workloads.committer")

#: Seconds between two tries to write to a disk that is full or gone.
RETRY_S = 5.0
#: Under constant changes, writing takes at most this share of the time, after so many seconds in advance.
SHARE = 0.2
AHEAD_S = 0.05
#: Most seconds that a change waits for others to be written with it.
GATHER_MOST_S = 0.1
#: Seconds that a change waits in any case, unless it is urgent.
COLLECT_S = 0.15


class _Waiting(NamedTuple):
    key: Key
    release: Callable[[], None]


class Committer:
    """Writes one journal."""

    def __init__(
        self,
        journal: Journal,
        state: Callable[[], JournalState],
        saved: Callable[[JournalState], None],
        may_go: Callable[[Key], bool] = lambda _: False,
    ) -> None:
        """Write what ``state`` returns at the time of writing; pass the written state to ``saved``.

        After a write that failed, actions of keys for which ``may_go`` is true run all the same.
        """
        self._journal = journal
        self._state = state
        self._saved = saved
        self._may_go = may_go
        self._asked = asyncio.Event()
        self._waiting: list[_Waiting] = []
        self._queued: set[Key] = set()
        self._in_flight: set[Key] = set()
        self._flushes: list[asyncio.Future[None]] = []
        self._retry: asyncio.TimerHandle | None = None
        self._collecting: asyncio.TimerHandle | None = None
        self._flush_requested = asyncio.Event()
        #: Seconds of writing that :data:`SHARE` does not cover yet, and the loop's time of that value.
        self._debt = (0.0, 0.0)
        self.trouble: SwarmletError | None = None

    def request(self) -> None:
        """Write the state soon; return at once."""
        self._asked.set()

    def after(self, key: Key, release: Callable[[], None], *, write: bool, is_urgent: bool = True) -> None:
        """Run ``release`` once the state is on disk (``write``), after all waiting actions of ``key``.

        A write that is not urgent waits :data:`COLLECT_S` for other changes.
        """
        if not write and key not in self._in_flight and key not in self._queued:
            release()
            return
        self._waiting.append(_Waiting(key, release))
        self._queued.add(key)
        if is_urgent:
            self._asked.set()
        elif self._collecting is None:
            self._collecting = asyncio.get_running_loop().call_later(COLLECT_S, self._asked.set)

    async def flush(self) -> None:
        """Return once the current state is on disk.

        Raises:
            SwarmletError: The state could not be written; the write will be tried again.
        """
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._flushes.append(done)
        self._asked.set()
        self._flush_requested.set()
        await done

    async def run(self) -> None:
        """Write after each request, until cancelled."""
        while True:
            await self._asked.wait()
            await self._gather()
            # All changes in this turn of the event loop share one write.
            await asyncio.sleep(0)
            self._asked.clear()
            self._flush_requested.clear()
            started = asyncio.get_running_loop().time()
            await self._write()
            now = asyncio.get_running_loop().time()
            limit = AHEAD_S + GATHER_MOST_S * SHARE
            self._debt = min(self._debt_at(started) + now - started, limit), now

    def _debt_at(self, now: float) -> float:
        owed, since = self._debt
        return max(0.0, owed - (now - since) * SHARE)

    async def _gather(self) -> None:
        """Collect changes for one write while hundreds of tasks end; a flush does not wait."""
        excess = self._debt_at(asyncio.get_running_loop().time()) - AHEAD_S
        if excess > 0:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(excess / SHARE):
                    await self._flush_requested.wait()

    async def _write(self) -> None:
        if self._collecting is not None:
            self._collecting.cancel()
            self._collecting = None
        batch, self._waiting = self._waiting, []
        flushes, self._flushes = self._flushes, []
        self._in_flight, self._queued = self._queued, set()
        failure: SwarmletError | None = None
        try:
            state = self._state()
            await asyncio.to_thread(self._journal.save, state)
            self._saved(state)
        except SwarmletError as caught:
            failure = caught
        except Exception as fault:
            # Threads or memory may be exhausted: that passes, and every workload here depends on this task.
            logger.exception("failed to save the list of workloads (the journal)")
            failure = error(Code.INTERNAL, detail=f"{type(fault).__name__}: {fault}")
        self.trouble = failure
        if failure is not None:
            batch = self._hold_back(batch)
            self._try_again()
        self._release(batch)
        self._in_flight = set()
        for flush in flushes:
            if not flush.done():
                flush.set_result(None) if failure is None else flush.set_exception(failure)

    def _hold_back(self, batch: list[_Waiting]) -> list[_Waiting]:
        """Queue the actions that need the disk again; return those that may run without it."""
        blocked = [entry for entry in batch if not self._may_go(entry.key)]
        self._waiting = blocked + self._waiting
        self._queued |= {entry.key for entry in blocked}
        return [entry for entry in batch if self._may_go(entry.key)]

    def _release(self, batch: list[_Waiting]) -> None:
        for entry in batch:
            try:
                entry.release()
            except Exception:
                logger.exception("an action failed for %s after the list of workloads was saved", entry.key)

    def _try_again(self) -> None:
        if self._retry is not None:
            self._retry.cancel()
        self._retry = asyncio.get_running_loop().call_later(RETRY_S, self._asked.set)
