"""The results of ``Swarm.map``."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable, Sized
from typing import Any, Final, Generic, NamedTuple, Self, TypeVar

from swarmlet.client.exceptions import LateError
from swarmlet.client.functions.arrivals import AHEAD, Arrivals
from swarmlet.client.functions.feeder import Feeder
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function
from swarmlet.client.functions.pools import Submitter
from swarmlet.client.functions.terminal import TERMINAL
from swarmlet.client.log_reporter import logger
from swarmlet.client.python_wording import python_errors
from swarmlet.errors import Code

T_co = TypeVar("T_co", covariant=True)

_REDRAW_S: Final = 0.1


class Delivery(NamedTuple):
    """How inputs are taken and results returned; all but ``star`` are arguments of ``Swarm.map``."""

    ordered: bool
    return_exceptions: bool
    progress: bool
    timeout: float | None
    star: bool


class Results(Generic[T_co]):
    """An iterator over the results of ``Swarm.map``. Calls that are open when it is dropped are cancelled."""

    _feeder: Feeder | None = None

    def __init__(
        self, submitter: Submitter, function: Function, inputs: Iterable[Any], delivery: Delivery
    ) -> None:
        self._submitter = submitter
        self._name = function.name
        self._delivery = delivery
        self._total = len(inputs) if isinstance(inputs, Sized) else None
        self._arrivals = Arrivals(lambda is_paused: submitter.pause(is_paused=is_paused))
        self._is_asked = False
        self._began = time.monotonic()
        self._feeder = Feeder(
            submitter,
            function,
            inputs,
            self._arrivals,
            star=delivery.star,
            is_lenient=delivery.return_exceptions,
        )
        try:
            self._feeder.start()
        except BaseException:
            self.close()
            raise

    def __iter__(self) -> Self:
        return self

    def __length_hint__(self) -> int:
        if self._feeder is None:
            return 0
        return NotImplemented if self._total is None else max(0, self._total - self._arrivals.returned)

    def __next__(self) -> T_co:
        self._is_asked, feeder = True, self._feeder
        if feeder is None:
            raise StopIteration
        try:
            with python_errors():
                outcome = self._wait(feeder)
        except BaseException as failure:
            if not isinstance(failure, LateError):
                self.close()
            raise
        if outcome is None:
            self._feeder = None
            raise feeder.inputs_failure or StopIteration
        pool = self._submitter.pool
        is_fatal = pool is not None and outcome.failure is pool.failure
        if outcome.failure is not None and (is_fatal or not self._delivery.return_exceptions):
            self.close()
            raise outcome.failure
        return outcome.value if outcome.failure is None else outcome.failure  # type: ignore[return-value]

    def close(self) -> None:
        """Cancel the open calls, and end the iteration."""
        feeder, self._feeder = self._feeder, None
        if feeder is not None:
            feeder.close()

    def __del__(self) -> None:
        feeder = self._feeder
        if feeder is None or (feeder.is_over and self._arrivals.done == self._arrivals.read):
            return
        if not self._is_asked:
            logger.warning(
                "the map of %s was cancelled, because its results were never read; iterate over them, for "
                "example with list()",
                self._name,
            )
        if threading.main_thread().is_alive():  # else the end of the program stops the workers
            # The collector may run under the pool's lock.
            threading.Thread(target=feeder.close, daemon=True).start()

    def _wait(self, feeder: Feeder) -> Outcome | None:
        """Return the next outcome, or ``None`` after the last."""
        arrivals = self._arrivals
        number = arrivals.returned if self._delivery.ordered else None

        def has_news() -> bool:
            is_complete = feeder.is_over and arrivals.returned == arrivals.read
            return arrivals.has(number) or is_complete or feeder.failure is not None

        try:
            while True:
                if arrivals.read - arrivals.returned < AHEAD // 2 or not arrivals.has(number):
                    feeder.read_ahead(until=number)
                if arrived := arrivals.pop(number):
                    feeder.calls.pop(arrived[0], None)
                    return arrived[1]
                if feeder.failure is not None:
                    raise feeder.failure
                if self._feeder is None or (feeder.is_over and arrivals.returned == arrivals.read):
                    return None
                self._report(feeder)
                with arrivals.changed:
                    arrivals.changed.wait_for(has_news, _REDRAW_S)
        finally:
            if self._delivery.progress:
                TERMINAL.progress("")

    def _report(self, feeder: Feeder) -> None:
        """Show the progress; raise ``SWL-511`` after the timeout."""
        pool, arrivals, timeout = self._submitter.pool, self._arrivals, self._delivery.timeout
        total = arrivals.read if feeder.is_over else self._total
        done = f"{arrivals.done} done" if total is None else f"{arrivals.done} of {total} done"
        failed = f", {arrivals.failed} failed" if arrivals.failed else ""
        workers = pool.status() if pool else "no workers"
        state = f"{done}{failed}, {'waiting for an input' if arrivals.done == arrivals.read else workers}"
        if timeout is not None and time.monotonic() - self._began > timeout:
            raise LateError(
                Code.WAIT_OVER,
                workload=f"the map of {self._name}",
                state=f"running ({state})",
                seconds=f"{timeout:g}",
                instead="use a longer  timeout=,  or more workers",
            )
        if self._delivery.progress:
            TERMINAL.progress(f"{self._name}: {state}")


class SizedResults(Results[T_co]):
    """The results for inputs that have a length, which progress bars such as tqdm ask for."""

    def __len__(self) -> int:
        return self._total or 0
