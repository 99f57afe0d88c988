"""Runs one end of a transfer on a thread of its own: it may take hours, and must hold up nothing else."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

_Result = TypeVar("_Result")


async def in_thread(work: Callable[[], _Result], abort: Callable[[], None] = lambda: None) -> _Result:
    """Return the result of ``work``. A cancellation calls ``abort``, and waits until ``work`` has ended."""
    with contextlib.ExitStack() as stack:
        threads = ThreadPoolExecutor(1, "transfer")
        stack.callback(threads.shutdown, wait=False)
        result = asyncio.wrap_future(threads.submit(work))
        try:
            return await asyncio.shield(result)
        except asyncio.CancelledError:
            abort()
            await asyncio.gather(result, return_exceptions=True)
            raise
