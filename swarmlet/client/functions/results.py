"""The results of ``Swarm.map``, which reads its inputs only some way ahead of them."""

from __future__ import annotations

import operator
import threading
import time
from collections import deque
from collections.abc import Iterable, Sized
from functools import partial
from typing import Final, Generic, NamedTuple, Self, TypeVar

from swarmlet.client.functions.dispatch import Call
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function, arguments_of
from swarmlet.client.functions.pools import Submitter, Task
from swarmlet.client.functions.terminal import TERMINAL
from swarmlet.client.log_reporter import logger
from swarmlet.client.python_wording import python_errors
from swarmlet.errors import Code, SwarmletError, error

T = TypeVar("T")

#: Inputs are read while fewer calls than this are not returned, and while these have fewer bytes than this.
#: No new call begins while results of so many bytes wait.
_AHEAD, _AHEAD_BYTES = 20_000, 256 * 10**6
#: Inputs are queued in groups of at most this many, and of this many seconds.
_GROUP, _GROUP_S = 1000, 0.02
_REDRAW_S: Final = 0.1


class Delivery(NamedTuple):
    """How results are returned; the fields are arguments of ``Swarm.map``."""

    ordered: bool
    return_exceptions: bool
    progress: bool
    timeout: float | None


class _Arrivals:
    """The outcomes that have arrived and are not returned yet. Threads of workers add them."""

    def __init__(self, submitter: Submitter) -> None:
        self._submitter = submitter
        self.changed = threading.Condition()
        self.outcomes: dict[int, Outcome] = {}
        self.order: deque[int] = deque()
        self.done = self.failed = self.input_bytes = self._result_bytes = 0

    def add(self, number: int, input_bytes: int, outcome: Outcome) -> None:
        with self.changed:
            self.outcomes[number] = outcome
            self.order.append(number)
            self.done += 1
            self.failed += outcome.failure is not None
            self.input_bytes -= input_bytes
            self._count(outcome.size)
            self.changed.notify()

    def pop(self, number: int | None) -> tuple[int, Outcome] | None:
        """Remove the outcome with a number, or else the oldest one; ``None`` if it has not arrived."""
        with self.changed:
            if not self.has(number):
                return None
            oldest = self.order.popleft()
            number = oldest if number is None else number
            self._count(-self.outcomes[number].size)
            return number, self.outcomes.pop(number)

    def has(self, number: int | None) -> bool:
        return bool(self.order) if number is None else number in self.outcomes

    def _count(self, size: int) -> None:
        was_full, self._result_bytes = self._result_bytes > _AHEAD_BYTES, self._result_bytes + size
        if was_full != (self._result_bytes > _AHEAD_BYTES):
            self._submitter.pause(is_paused=not was_full)


class Results(Generic[T]):
    """An iterator over the results of ``Swarm.map``. Calls that are open when it is dropped are cancelled."""

    def __init__(
        self, submitter: Submitter, function: Function, inputs: Iterable[object], delivery: Delivery
    ) -> None:
        self._calls: dict[int, Call] = {}
        self._submitter = submitter
        self._function = function
        self._delivery = delivery
        self._total = len(inputs) if isinstance(inputs, Sized) else None
        self._expected = operator.length_hint(inputs) or _GROUP
        self._inputs = iter(inputs)
        self._arrivals = _Arrivals(submitter)
        self._read = self._returned = 0
        self._is_read = self._is_asked = False
        #: A failure of the inputs themselves, which is raised after the results before it.
        self._inputs_failure: Exception | None = None
        self._began = time.monotonic()
        self._read_ahead()

    def __iter__(self) -> Self:
        return self

    def __length_hint__(self) -> int:
        return NotImplemented if self._total is None else self._total - self._returned

    def __next__(self) -> T:
        self._is_asked = True
        try:
            with python_errors():
                outcome = self._wait()
        except BaseException as failure:
            if not isinstance(failure, SwarmletError) or failure.code != Code.WAIT_OVER:
                self.close()
            raise
        if outcome is None:
            failure_of_inputs, self._inputs_failure = self._inputs_failure, None
            raise failure_of_inputs or StopIteration
        pool = self._submitter.pool
        is_fatal = pool is not None and outcome.failure is pool.failure
        if outcome.failure is not None and (is_fatal or not self._delivery.return_exceptions):
            self.close()
            raise outcome.failure
        return outcome.value if outcome.failure is None else outcome.failure  # type: ignore[return-value]

    def close(self) -> None:
        """Cancel the open calls, and end the iteration."""
        calls, self._calls, self._is_read, self._inputs_failure = self._calls, {}, True, None
        self._returned = self._read
        self._submitter.cancel([*calls.values()])

    def __del__(self) -> None:
        if any(
            not call.is_done for call in self._calls.values()
        ):  # the collector may run under the pool's lock
            if not self._is_asked:
                logger.warning(
                    "the map of %s is cancelled: nobody takes its results, as list() would",
                    self._function.name,
                )
            threading.Thread(
                target=self._submitter.cancel, args=([*self._calls.values()],), daemon=True
            ).start()

    def _wait(self) -> Outcome | None:
        """Return the next outcome, or ``None`` after the last."""
        number, arrivals = self._returned if self._delivery.ordered else None, self._arrivals
        try:
            while True:
                if self._read - self._returned < _AHEAD // 2 or not arrivals.has(number):
                    self._read_ahead(until=number)
                if self._returned == self._read:
                    return None
                if arrived := arrivals.pop(number):
                    self._calls.pop(arrived[0], None)
                    self._returned += 1
                    return arrived[1]
                self._report()
                with arrivals.changed:
                    arrivals.changed.wait_for(partial(arrivals.has, number), _REDRAW_S)
        finally:
            if self._delivery.progress:
                TERMINAL.progress("")

    def _read_ahead(self, until: int | None = -1) -> None:
        """Queue a group of inputs, and further ones until the outcome ``until`` has arrived."""
        while not self._is_read and self._has_room(self._read):
            self._queue_group()
            if until == -1 or self._arrivals.has(until):
                return

    def _has_room(self, number: int) -> bool:
        return number - self._returned < _AHEAD and self._arrivals.input_bytes < _AHEAD_BYTES

    def _queue_group(self) -> None:
        tasks, modules, until = dict[int, Task](), set[str](), time.monotonic() + _GROUP_S
        for _ in range(_GROUP):
            try:
                value = next(self._inputs)
            except Exception as failure:  # noqa: BLE001 - the user's own iterator
                self._is_read = True
                self._inputs_failure = None if isinstance(failure, StopIteration) else failure
                break
            number, self._read = self._read, self._read + 1
            subject = f"input {number} of {self._function.name}"
            try:
                arguments = arguments_of(subject, (value,), {}, modules)
            except SwarmletError as failure:
                self._arrivals.add(number, 0, Outcome(failure=failure))
            else:
                with self._arrivals.changed:
                    self._arrivals.input_bytes += len(arguments)
                tasks[number] = Task(subject, arguments, partial(self._arrivals.add, number, len(arguments)))
            if time.monotonic() > until or not self._has_room(self._read):
                break
        if tasks:
            expected = self._read if self._is_read else self._expected
            calls = self._submitter.submit(self._function, [*tasks.values()], modules, expected)
            self._calls.update(zip(tasks, calls, strict=True))

    def _report(self) -> None:
        """Show the progress; raise ``SWL-511`` after the timeout."""
        pool, arrivals, timeout = self._submitter.pool, self._arrivals, self._delivery.timeout
        total = self._read if self._is_read else self._total
        done = f"{arrivals.done} done" if total is None else f"{arrivals.done} of {total} done"
        failed = f", {arrivals.failed} failed" if arrivals.failed else ""
        state = f"{done}{failed}, {pool.status() if pool else 'no workers'}"
        if timeout is not None and time.monotonic() - self._began > timeout:
            name, hint = f"the map of {self._function.name}", "give it a longer  timeout=,  or more workers"
            raise error(
                Code.WAIT_OVER,
                workload=name,
                state=f"at work ({state})",
                seconds=f"{timeout:g}",
                instead=hint,
            )
        if self._delivery.progress:
            TERMINAL.progress(f"{self._function.name}: {state}")


class SizedResults(Results[T]):
    """The results for inputs that have a length, which progress bars such as tqdm ask for."""

    def __len__(self) -> int:
        return self._total or 0
