"""A :class:`concurrent.futures.Executor` whose workers are on the nodes."""

from __future__ import annotations

import contextlib
import itertools
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent import futures
from functools import partial
from typing import Any, Final, ParamSpec, TypeVar

from swarmlet.client.arguments import wrong_value
from swarmlet.client.functions.dispatch import Call
from swarmlet.client.functions.options import MOST_WORKERS
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function, arguments_of, function_of, rows_of
from swarmlet.client.functions.pieces import Writer
from swarmlet.client.functions.pools import Submitter, Task
from swarmlet.client.python_wording import python_errors

_P = ParamSpec("_P")
_T = TypeVar("_T")

#: Seconds between two looks of the thread that keeps the program alive.
_LOOK_S: Final = 0.05


class SwarmExecutor(futures.Executor):
    """Starts its workers with the first call, and keeps them until :meth:`shutdown`."""

    def __init__(self, submitter: Submitter, workers: int | None) -> None:
        self._submitter = submitter
        self._max_workers = workers or MOST_WORKERS  # Dask reads this name of the standard executors
        self._lock = threading.Lock()
        self._open: dict[futures.Future[Any], Call] = {}
        self._is_shut_down = self._is_awaited = False
        weakref.finalize(self, submitter.release)

    def submit(self, fn: Callable[_P, _T], /, *args: _P.args, **kwargs: _P.kwargs) -> futures.Future[_T]:
        """Queue a call, and return its future.

        Raises:
            SwarmletError: It cannot be pickled, or workers cannot be started.
            RuntimeError: The executor is shut down.
        """
        with self._lock, python_errors():
            self._refuse_shut_down()
            self._begin_round()
            notes = self._submitter.session.notes
            function = function_of(fn, notes)
            return self._queue(function, arguments_of(_subject(function), args, kwargs, notes))

    def map(
        self,
        fn: Callable[..., _T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[_T]:
        """Return the results for the inputs in their order, as ``ProcessPoolExecutor.map`` does.

        Args:
            fn: The function.
            iterables: One for each of its arguments.
            timeout: Seconds from this call after which the wait for a result raises ``TimeoutError``.
            chunksize: How many calls travel and run together.
            buffersize: How many chunks are submitted ahead of their results; by default all.
        """
        for name, number in (
            ("chunksize", chunksize),
            ("buffersize", 1 if buffersize is None else buffersize),
        ):
            if number < 1:
                raise wrong_value(f"{name} must be >= 1", "pass a whole number, 1 or more")
        self._refuse_shut_down()
        until, rows = None if timeout is None else time.monotonic() + timeout, zip(*iterables, strict=False)
        with python_errors():
            function = function_of(fn, self._submitter.session.notes)
        self._begin_round()
        submitted = map(
            partial(self._submit_rows, function), iter(lambda: [*itertools.islice(rows, chunksize)], [])
        )
        return _results(deque(itertools.islice(submitted, buffersize)), submitted, until)

    def _submit_rows(self, function: Function, rows: list[tuple[Any, ...]]) -> futures.Future[list[Any]]:
        with self._lock, python_errors():
            self._refuse_shut_down()
            return self._queue(function, rows_of(_subject(function), rows, self._submitter.session.notes))

    def _begin_round(self) -> None:
        """Let new calls replace the outputs of earlier ones, if those have all ended."""
        if len(self._open) <= 1 and all(future.done() for future in self._open.copy()):
            self._submitter.session.outputs.forget()

    def _refuse_shut_down(self) -> None:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")

    def _queue(self, function: Function, arguments: Writer) -> futures.Future[Any]:
        future = futures.Future[Any]()
        finish, begin = partial(_finish, future), future.set_running_or_notify_cancel
        task = Task(_subject(function), arguments.pickled(), finish, begin)
        (call,) = self._submitter.submit(function, [task], self._max_workers)
        self._open[future] = call
        future.add_done_callback(self._forget)
        if not self._is_awaited:
            self._is_awaited = True
            threading.Thread(target=self._await_open, name="open calls", daemon=False).start()
        return future

    def _await_open(self) -> None:
        """Keep the program alive while calls are open, unless Ctrl-C has ended it."""
        while not _was_interrupted():
            time.sleep(_LOOK_S)
            with self._lock:
                if not self._open:
                    self._is_awaited = False
                    return

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Take no more calls, and stop the workers after the open ones."""
        with self._lock:
            self._is_shut_down = True
        pending = [*self._open.copy()]
        for future in pending if cancel_futures else ():
            future.cancel()
        self._submitter.release()
        if wait:
            futures.wait(pending)
        if self._submitter.pool is not None:
            self._submitter.pool.close_if_idle()

    def __exit__(self, kind: type[BaseException] | None, *_failure: object) -> None:
        """Shut down; Ctrl-C ends the open calls first, as it does those of local processes."""
        for future, call in self._open.copy().items() if kind is KeyboardInterrupt else ():
            if not future.cancel() and self._submitter.cancel([call]):
                future.set_exception(futures.CancelledError())
        self.shutdown()

    def _forget(self, future: futures.Future[Any]) -> None:
        call = self._open.pop(future)
        if future.cancelled() and self._submitter.cancel([call]):
            future.set_running_or_notify_cancel()  # wakes those who wait for it


def _subject(function: Function) -> str:
    return f"a call of {function.name}"


def _was_interrupted() -> bool:
    last = getattr(sys, "last_value", None)
    return isinstance(last, KeyboardInterrupt) and not threading.main_thread().is_alive()


def _results(
    ahead: deque[futures.Future[list[_T]]], later: Iterator[futures.Future[list[_T]]], until: float | None
) -> Iterator[_T]:
    """Yield the results of chunks, and keep none; the rest is cancelled when the iteration ends."""
    try:
        while ahead:
            ahead.extend(itertools.islice(later, 1))
            chunk = deque(ahead[0].result(None if until is None else until - time.monotonic()))
            ahead.popleft().result().clear()
            while chunk:
                yield chunk.popleft()
    finally:
        for future in ahead:
            future.cancel()


def _finish(future: futures.Future[Any], outcome: Outcome) -> None:
    if not future.running() and not future.set_running_or_notify_cancel():
        return
    with contextlib.suppress(futures.InvalidStateError):
        if outcome.failure is None:
            future.set_result(outcome.value)
        else:
            future.set_exception(outcome.failure)
