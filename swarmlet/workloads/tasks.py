"""Tasks that run side by side; a fault in one task does not end the others."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any

logger = logging.getLogger(__name__)

#: Seconds before a lasting task starts again after a fault.
AGAIN_S = 1.0


async def guarded(coroutine: Coroutine[Any, Any, None]) -> None:
    """Await ``coroutine`` once; log a fault instead of raising it."""
    try:
        await coroutine
    except Exception:
        logger.exception("a background job of the workload supervisor failed")


def begun(group: asyncio.TaskGroup, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Return a task that awaits ``coroutine`` once, guarded; it is cancelled if the group is ending."""
    work = guarded(coroutine)
    try:
        task = group.create_task(work)
    except RuntimeError:  # a callback came after the supervisor's end
        work.close()
        task = asyncio.create_task(asyncio.sleep(0))
        task.cancel()
    # Python warns of a coroutine that was cancelled before it began, unless it is closed.
    task.add_done_callback(lambda _: coroutine.close())
    return task


async def lasting(work: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Run ``work`` until cancelled: it starts again when it ends or fails."""
    while True:
        await guarded(work())
        await asyncio.sleep(AGAIN_S)


class Notifier:
    """Wakes tasks that wait for a condition."""

    def __init__(self) -> None:
        self._waiting: dict[asyncio.Future[None], Callable[[], object]] = {}
        self._is_due = False

    def notify(self) -> None:
        """Check all conditions again, after this turn of the event loop."""
        if self._waiting and not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._check)

    def _check(self) -> None:
        self._is_due = False
        for woken, condition in self._waiting.items():
            if woken.done():
                continue
            try:
                if condition():
                    woken.set_result(None)
            except Exception as fault:  # noqa: BLE001 - the waiting task receives it
                woken.set_exception(fault)

    async def until(self, condition: Callable[[], object]) -> None:
        """Return once ``condition`` holds."""
        while not condition():
            woken = asyncio.get_running_loop().create_future()
            self._waiting[woken] = condition
            try:
                await woken
            finally:
                del self._waiting[woken]
