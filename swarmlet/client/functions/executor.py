"""A :class:`concurrent.futures.Executor` whose workers are on the nodes."""

from __future__ import annotations

import contextlib
import threading
import weakref
from collections.abc import Callable
from concurrent import futures
from functools import partial
from typing import Any, ParamSpec, TypeVar

from swarmlet.client.functions.dispatch import Call
from swarmlet.client.functions.options import MOST_WORKERS
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import arguments_of, function_of
from swarmlet.client.functions.pools import Submitter, Task
from swarmlet.client.python_wording import python_errors

_P = ParamSpec("_P")
_T = TypeVar("_T")


class SwarmExecutor(futures.Executor):
    """Starts its workers with the first call, and keeps them until :meth:`shutdown`."""

    def __init__(self, submitter: Submitter, workers: int | None) -> None:
        self._submitter = submitter
        self._max_workers = workers or MOST_WORKERS  # Dask reads this name of the standard executors
        self._lock = threading.Lock()
        self._open: dict[futures.Future[Any], Call] = {}
        self._is_shut_down = False
        weakref.finalize(self, submitter.release)

    def submit(self, fn: Callable[_P, _T], /, *args: _P.args, **kwargs: _P.kwargs) -> futures.Future[_T]:
        """Queue a call, and return its future.

        Raises:
            SwarmletError: It cannot be pickled, or workers cannot be started.
            RuntimeError: The executor is shut down.
        """
        function, modules, future = function_of(fn), set[str](), futures.Future[_T]()
        subject = f"a call of {function.name}"
        arguments = arguments_of(subject, args, kwargs, modules)
        task = Task(subject, arguments, partial(_finish, future), future.set_running_or_notify_cancel)
        with self._lock, python_errors():
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            (call,) = self._submitter.submit(function, [task], modules, self._max_workers)
            self._open[future] = call
        future.add_done_callback(partial(self._forget, call))
        return future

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

    def _forget(self, call: Call, future: futures.Future[Any]) -> None:
        self._open.pop(future, None)
        if future.cancelled() and self._submitter.cancel([call]):
            future.set_running_or_notify_cancel()  # wakes those who wait for it


def _finish(future: futures.Future[Any], outcome: Outcome) -> None:
    if not future.running() and not future.set_running_or_notify_cancel():
        return
    with contextlib.suppress(futures.InvalidStateError):
        if outcome.failure is None:
            future.set_result(outcome.value)
        else:
            future.set_exception(outcome.failure)
