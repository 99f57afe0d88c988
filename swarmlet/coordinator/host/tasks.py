"""Ends tasks for certain: a library may turn a cancellation into an error, which a retry loop drops."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterator
from typing import Any, Final, TypeVar

T = TypeVar("T")

#: Seconds for a task to end before it is cancelled again.
_AGAIN_S: Final = 1.0

logger = logging.getLogger(__name__)


async def cancel_all(tasks: Collection[asyncio.Future[Any]]) -> None:
    """Cancel tasks again and again until all have ended, and drop their errors; the collection may grow."""
    known = set(tasks)
    while pending := [task for task in tasks if not task.done()]:
        known.update(pending)
        for task in pending:
            task.cancel()
        _, late = await asyncio.wait(pending, timeout=_AGAIN_S)
        if late:
            logger.info("background tasks are slow to stop", extra={"tasks": waits_of(late)})
    for task in known:
        if task.done() and not task.cancelled():
            task.exception()  # or the event loop would log it


async def wait_for_first(*awaited: Awaitable[object]) -> None:
    """Wait for the first of several awaitables, end the others, and raise its exception, if any."""
    tasks = [asyncio.ensure_future(awaitable) for awaitable in awaited]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel_all(tasks)
    for task in done:
        task.result()


async def finish_in_thread(work: Callable[[], T]) -> T:
    """Return the result of short work on a thread; a cancellation waits for it, so nothing overtakes it."""
    result = asyncio.get_running_loop().run_in_executor(None, work)
    try:
        return await asyncio.shield(result)
    except asyncio.CancelledError:
        await asyncio.gather(result, return_exceptions=True)
        raise


def leaves_of(failure: BaseException) -> Iterator[BaseException]:
    """Yield the failures in nested groups of exceptions, as task groups raise them."""
    if isinstance(failure, BaseExceptionGroup):
        for inner in failure.exceptions:
            yield from leaves_of(inner)
    else:
        yield failure


def waits_of(tasks: Collection[asyncio.Future[Any]]) -> str:
    """Return for a log line in which functions some tasks wait, the innermost last."""
    chains = set()
    for task in tasks:
        names, step = [], task.get_coro() if isinstance(task, asyncio.Task) else None
        while (code := getattr(step, "cr_code", None)) is not None:
            names.append(code.co_qualname)
            step = getattr(step, "cr_await", None)
        chains.add(" > ".join(names[-4:]))
    return "; ".join(sorted(chains))[:2000]


class EndingTaskGroup(asyncio.TaskGroup):
    """A task group whose owner can end the remaining tasks, for which its exit would wait without a limit."""

    def __init__(self) -> None:
        super().__init__()
        self._running: set[asyncio.Task[Any]] = set()

    def create_task(self, coro: Coroutine[Any, Any, T], **options: Any) -> asyncio.Task[T]:  # type: ignore[override]
        """Start a task in the group."""
        task = super().create_task(coro, **options)
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    async def end(self, grace_s: float) -> None:
        """Let the tasks finish for some seconds, then cancel them."""
        if self._running:
            _, late = await asyncio.wait(self._running, timeout=grace_s)
            if late:
                logger.info("cancelling background tasks", extra={"tasks": waits_of(late)})
        await cancel_all(self._running)
