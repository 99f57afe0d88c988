"""Starts attempts one after the other without giving up the slow ones, as in Happy Eyeballs (RFC 8305)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable

#: An attempt calls its argument at the moment when it has succeeded, and may go on working after that.
Attempt = Callable[[Callable[[], None]], Awaitable[None]]


async def stagger(attempts: Iterable[Attempt], patience_s: float) -> bool:
    """Start the next attempt whenever one has failed or has taken ``patience_s``, until one succeeds.

    The first success cancels all other attempts, so that at most one goes on.

    Returns:
        Whether one succeeded, once all have ended.
    """
    started: list[asyncio.Task[None]] = []
    has_succeeded = False

    async def run(attempt: Attempt) -> None:
        await attempt(succeeded)

    def succeeded() -> None:
        nonlocal has_succeeded
        has_succeeded = True
        for task in started:
            if task is not asyncio.current_task():
                task.cancel()

    async with asyncio.TaskGroup() as tasks:
        for attempt in attempts:
            started.append(tasks.create_task(run(attempt)))
            await asyncio.wait(started[-1:], timeout=patience_s)
            if has_succeeded:
                break
    return has_succeeded
