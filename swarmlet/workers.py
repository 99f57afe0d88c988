"""Runs short work in threads beside the event loop, with as few wake-ups as possible.

Waking a thread, and the loop after it, costs as much as a signature. So a thread continues with waiting work,
and one wake-up of the loop delivers all results that are ready.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from queue import Empty, SimpleQueue
from typing import Any, NamedTuple, ParamSpec, TypeVar

_P = ParamSpec("_P")
_T = TypeVar("_T")

#: Seconds that a thread waits for more work before it goes back to the pool.
_LINGER_S = 0.1


class _Job(NamedTuple):
    work: Callable[[], object]
    answer: asyncio.Future[Any]


_Outcome = tuple[_Job, object, Exception | None]


class Workers:
    """Some threads for one event loop; :meth:`close` ends them.

    Args:
        threads: The number of threads.
        name: Their name, for tools that show the process.
    """

    def __init__(self, threads: int, name: str) -> None:
        self._threads = ThreadPoolExecutor(threads, name)
        #: Held while a thread decides whether to rest, so that no work waits beside a resting thread.
        self._lock = threading.Lock()
        self._idle = threads
        #: Threads that wait for more work; an item in ``_bell`` wakes one, more cheaply than the pool.
        self._lingering = 0
        self._bell: SimpleQueue[None] = SimpleQueue()
        self._waiting: deque[_Job] = deque()
        self._done: deque[_Outcome] = deque()
        self._is_notified = False
        self._closed = False

    async def do(self, work: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Call ``work`` on one of the threads; return its result or raise its exception."""
        if self._closed:
            raise RuntimeError("its threads have ended")
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[_T] = loop.create_future()
        with self._lock:
            self._waiting.append(_Job(lambda: work(*args, **kwargs), answer))
            rings = self._lingering > 0
            wakes = not rings and self._idle > 0
            self._lingering -= rings
            self._idle -= wakes
            if rings:
                self._bell.put(None)
        if wakes:
            try:
                self._threads.submit(self._work, loop)
            except RuntimeError:  # no thread can be started now
                answer.cancel()
                with self._lock:
                    self._idle += 1
                raise
        return await answer

    def close(self) -> None:
        """End the threads after their current work; cancel work that waits."""
        self._closed = True
        with self._lock:
            cancelled, self._waiting = self._waiting, deque()
            for _ in range(self._lingering):
                self._bell.put(None)
            self._lingering = 0
        for piece in cancelled:
            piece.answer.cancel()
        self._threads.shutdown(wait=False)

    # ---- on a thread

    def _work(self, loop: asyncio.AbstractEventLoop) -> None:
        """Do all waiting work."""
        while (piece := self._next()) is not None:
            if piece.answer.done():  # the caller does not wait any more
                continue
            self._done.append(_done(piece))
            del piece  # its answer may hold descriptors, and this thread may wait for the next piece
            # The loop clears this before it reads the results, so a set flag means that it will read this
            # one.
            if not self._is_notified:
                self._is_notified = True
                with contextlib.suppress(RuntimeError):  # the loop is closed, and the caller gone
                    loop.call_soon_threadsafe(self._answer)

    def _next(self) -> _Job | None:
        """Return the next piece of work; ``None`` when none has come for a moment."""
        while True:
            with self._lock:
                if self._waiting:
                    return self._waiting.popleft()
                if self._closed:
                    return None
                self._lingering += 1
            try:
                self._bell.get(timeout=_LINGER_S)
            except Empty:
                with self._lock:
                    try:
                        self._bell.get_nowait()  # it was rung just now
                    except Empty:
                        self._lingering -= 1
                        self._idle += 1
                        return None

    # ---- on the loop

    def _answer(self) -> None:
        self._is_notified = False
        while self._done:
            piece, value, failure = self._done.popleft()
            if piece.answer.done():
                continue
            if failure is None:
                piece.answer.set_result(value)
            else:
                piece.answer.set_exception(failure)


def _done(piece: _Job) -> _Outcome:
    try:
        return piece, piece.work(), None
    except Exception as failure:  # noqa: BLE001 - the caller receives it
        return piece, None, failure
