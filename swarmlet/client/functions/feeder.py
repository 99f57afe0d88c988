"""Reads the inputs of a ``map`` some way ahead of its results, and queues their calls."""

from __future__ import annotations

import contextvars
import gc
import operator
import sys
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, MappingView
from functools import partial
from pathlib import Path
from types import FunctionType, GeneratorType, ModuleType
from typing import Any, Final

from swarmlet.client.environment.plugins import is_in_sites
from swarmlet.client.functions.arrivals import Arrivals
from swarmlet.client.functions.dispatch import Call
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function, arguments_of
from swarmlet.client.functions.pools import Submitter, Task
from swarmlet.errors import SwarmletError

#: Inputs that are at hand are queued in groups of at most this many, and of this many seconds.
_GROUP, _GROUP_S = 1000, 0.02
#: Seconds that the start of a ``map`` waits for its first input.
_FIRST_S: Final = 0.1

_AT_HAND: Final = (list, tuple, range, set, frozenset, dict, str, bytes, deque, MappingView)
#: The objects around an iterator among which a connection to SQLite is looked for.
_MOST_OBJECTS: Final = 20_000
_MOST_ITEMS: Final = 200


class Feeder:
    """The inputs of one ``map``. Those that may be slow to come are read by a thread, and queued one by one.

    Attributes:
        calls: The calls whose outcomes are not returned yet, by the numbers of their inputs.
        is_over: Whether no more calls come.
        inputs_failure: What the inputs themselves have raised; it follows the results before it.
        failure: Why the thread could not queue a call.
    """

    def __init__(  # noqa: PLR0913 - the parts of a map
        self,
        submitter: Submitter,
        function: Function,
        inputs: Iterable[Any],
        arrivals: Arrivals,
        *,
        star: bool,
        is_lenient: bool,
    ) -> None:
        """With ``star`` each input has the arguments of a call.

        An input that cannot be sent fails all calls, unless the map ``is_lenient``.
        """
        self._is_lenient = is_lenient
        self._submitter, self._function, self._arrivals, self._star = submitter, function, arrivals, star
        self._expected = operator.length_hint(inputs)
        self._inputs = iter(inputs)
        self._has_thread = needs_thread(inputs, self._inputs)
        self._is_closed = False
        self._has_begun = threading.Event()
        self.calls: dict[int, Call] = {}
        self.is_over = False
        self.inputs_failure: BaseException | None = None
        self.failure: Exception | None = None

    def start(self) -> None:
        """Queue the first calls, unless their inputs are late; raise what keeps workers from starting."""
        if not self._has_thread:
            self._queue(_GROUP)
            return
        run = contextvars.copy_context().run
        threading.Thread(target=run, args=(self._feed,), name="inputs of a map", daemon=True).start()
        if self._has_begun.wait(_FIRST_S) or self._arrivals.read:
            self._has_begun.wait()
        if self.failure is not None:
            raise self.failure

    def read_ahead(self, until: int | None) -> None:
        """Queue a group of inputs that are at hand, and further ones until the outcome ``until`` arrives."""
        while not (self._has_thread or self.is_over) and self._arrivals.has_room():
            self._queue(_GROUP)
            if self._arrivals.returned and self._arrivals.has(until):  # no result precedes a failure to send
                return

    def close(self) -> None:
        """Cancel the open calls, and read no more inputs."""
        self._is_closed, self.inputs_failure = True, None
        self._end()
        calls, self.calls = self.calls, {}
        self._submitter.cancel([*calls.values()])

    def _end(self) -> None:
        self._submitter.release()
        with self._arrivals.changed:
            self.is_over = True
            self._arrivals.changed.notify()
            self._arrivals.room.notify()

    def _feed(self) -> None:
        try:
            while not self.is_over:
                self._queue(1)
                self._has_begun.set()
                with self._arrivals.room:
                    self._arrivals.room.wait_for(lambda: self.is_over or self._arrivals.has_room())
        except Exception as failure:  # noqa: BLE001 - the caller raises it
            self.failure = failure
        except BaseException as failure:  # noqa: BLE001 - likewise: the inputs have called ``sys.exit``
            self.inputs_failure = failure
        finally:
            self._end()
            self._has_begun.set()
            self._inputs = iter(())  # a generator ends in the thread in which it has run

    def _queue(self, most: int) -> None:
        tasks, until, has_ended = dict[int, Task](), time.monotonic() + _GROUP_S, False
        for _ in range(most):
            try:
                value = next(self._inputs)
                args = tuple(value) if self._star else (value,)
            except Exception as failure:  # noqa: BLE001 - the user's own iterator
                has_ended, self.inputs_failure = True, None if isinstance(failure, StopIteration) else failure
                break
            tasks |= {} if self._is_closed else self._task(args)
            if time.monotonic() > until or not self._arrivals.has_room():
                break
        if tasks:
            expected = max(self._arrivals.read, 0 if has_ended else self._expected)
            calls = self._submitter.submit(self._function, [*tasks.values()], expected)
            self.calls.update(pair for pair in zip(tasks, calls, strict=True) if not pair[1].is_done)
        if self._is_closed:  # meanwhile
            self.close()
        elif has_ended:
            self._end()

    def _task(self, args: tuple[Any, ...]) -> dict[int, Task]:
        """Return the task for the next input by its number; nothing if it has failed already."""
        arrivals, number = self._arrivals, self._arrivals.read
        subject = f"input {number} of {self._function.name}"
        try:
            arguments = arguments_of(subject, args, {}, self._submitter.session.notes)
        except SwarmletError as failure:
            if not self._is_lenient:
                raise
            arrivals.expect(0)
            arrivals.add(number, 0, Outcome(failure=failure))
            return {}
        arrivals.expect(arguments.new_bytes)
        return {
            number: Task(subject, arguments.pickled(), partial(arrivals.add, number, arguments.new_bytes))
        }


# ---- which thread reads the inputs


def needs_thread(inputs: Iterable[object], iterator: Iterator[object]) -> bool:
    """Return whether inputs may be slow to come, and another thread may read them."""
    return not (isinstance(inputs, _AT_HAND) or hasattr(inputs, "__array__") or _uses_sqlite(iterator))


def _uses_sqlite(iterator: object) -> bool:
    """Return whether an iterator can reach a connection to SQLite, which only its own thread may use."""
    sqlite = sys.modules.get("sqlite3")
    pending, seen = deque([iterator] if sqlite else []), set[int]()
    while pending and len(seen) < _MOST_OBJECTS:
        value = pending.popleft()
        if sqlite and issubclass(type(value), (sqlite.Connection, sqlite.Cursor)):
            return True
        if id(value) not in seen:
            seen.add(id(value))
            pending += _reached_by(value)
    return False


def _reached_by(value: object) -> list[object]:
    if type(value) is FunctionType:
        return [*map(value.__globals__.get, value.__code__.co_names), *(value.__closure__ or ())]
    if type(value) is GeneratorType and (frame := value.gi_frame) is not None:
        return [*map(frame.f_globals.get, frame.f_code.co_names), *frame.f_locals.values()]
    if issubclass(type(value), ModuleType | type):
        return [*vars(value).values()][:_MOST_ITEMS] if _is_own(value) else []
    return gc.get_referents(value)[:_MOST_ITEMS]


def _is_own(value: object) -> bool:
    """Return whether a module or class is the program's own, so that its variables count."""
    module = sys.modules.get(value.__module__) if isinstance(value, type) else value
    name, file = (str(getattr(module, "__dict__", {}).get(key)) for key in ("__name__", "__file__"))
    return name.partition(".")[0] not in sys.stdlib_module_names and not is_in_sites(Path(file))
