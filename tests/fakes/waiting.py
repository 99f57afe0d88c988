"""Waits for conditions with a deadline: no test sleeps for a fixed time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

#: Seconds until a test gives up.
DEADLINE_S = 30.0
#: The same for dozens of calls to a container engine: on a busy machine Podman takes seconds for each.
MANY_CONTAINERS_S = 150.0
_PAUSES_S = 0.002, 0.2


def _pause_s(waited_s: float) -> float:
    """Return the time until the next check; frequent checks would take CPU from what the test waits for."""
    return min(max(waited_s / 20, _PAUSES_S[0]), _PAUSES_S[1])


def eventually(check: Callable[[], T], what: str = "the condition", deadline_s: float = DEADLINE_S) -> T:
    """Return ``check()`` once it is truthy; fail with its last value after the deadline."""
    started = time.monotonic()
    while not (value := check()):
        waited = time.monotonic() - started
        if waited > deadline_s:
            raise AssertionError(f"{what} did not happen in {deadline_s:g} s; last seen: {value!r}")
        time.sleep(_pause_s(waited))
    return value


async def until(check: Callable[[], T], what: str = "the condition", deadline_s: float = DEADLINE_S) -> T:
    """Return ``check()`` once it is truthy, while other tasks run; fail after the deadline."""
    started = time.monotonic()
    try:
        async with asyncio.timeout(deadline_s):
            while not (value := check()):
                await asyncio.sleep(_pause_s(time.monotonic() - started))
            return value
    except TimeoutError:
        raise AssertionError(f"{what} did not happen in {deadline_s:g} s") from None
