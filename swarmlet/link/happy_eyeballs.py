"""Starts attempts one after the other without giving up the slow ones, as in Happy Eyeballs (RFC 8305)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Final

#: An attempt calls its argument at the moment when it has succeeded, and may go on working after that.
Attempt = Callable[[Callable[[], None]], Awaitable[None]]

#: Most replicas that are tried for one connection in one round.
TRIES: Final = 5
#: Seconds between two rounds, and their number: a new replica may need a moment.
PAUSE_S: Final = 0.2
_ROUNDS: Final = 25
#: Seconds of silence after which the next replica is tried too: a node may have lost power, or be far away.
_NEXT_REPLICA_S: Final = 1.0
#: Most seconds for which a connection waits for replicas that are silent, or behind other connections.
_PATIENCE_S: Final = 30.0


async def in_rounds(attempts: Callable[[], Sequence[Attempt] | None]) -> bool:
    """Offer a connection to replicas for a few seconds; return whether one took it, once that has ended.

    ``attempts`` returns those of the next round, or ``None`` to give up.

    Raises:
        TimeoutError: The replicas are silent.
    """

    def take(succeeded: Callable[[], None] = lambda: None) -> None:
        if patience.expired():
            raise asyncio.CancelledError
        patience.reschedule(None)
        succeeded()

    def in_time(attempt: Attempt) -> Attempt:
        return lambda succeeded: attempt(partial(take, succeeded))

    async with asyncio.timeout(_PATIENCE_S) as patience:
        for _ in range(_ROUNDS):
            chosen = attempts()
            if chosen is None:
                break
            # A single one needs no task of its own.
            await (chosen[0](take) if len(chosen) == 1 else stagger(map(in_time, chosen), _NEXT_REPLICA_S))
            if patience.when() is None:
                return True
            await asyncio.sleep(PAUSE_S)
    return False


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
