"""Finds workers for calls: running ones that have all that the calls need, or new ones."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from swarmlet.client.api import Api
from swarmlet.client.environment.imports import Loaded
from swarmlet.client.environment.preparation import Environment, environment_of
from swarmlet.client.environment.script_needs import warn_of_lacking
from swarmlet.client.functions.differences import Allowance
from swarmlet.client.functions.dispatch import Call, Job
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function
from swarmlet.client.functions.pieces import Pickled
from swarmlet.client.functions.pool import Pool
from swarmlet.client.functions.session import Session
from swarmlet.client.functions.terminal import TERMINAL
from swarmlet.client.functions.worker_request import worker_request
from swarmlet.client.reporter import Reporter
from swarmlet.model.spec import Mode
from swarmlet.model.warning_classes import Harmless, WarningText

#: Seconds after which a program without a line of progress is told why it waits.
_SLOW_S: Final = 5.0
_SLOW: Final = "preparing packages and files for the nodes; the first time, this can take a few minutes"


class Pools:
    """The pools of one ``Swarm``."""

    def __init__(self, api: Api, reporter: Reporter) -> None:
        self.api = api
        self.reporter = reporter
        self._pools: list[Pool] = []
        self._lock = threading.Lock()

    def get(
        self,
        options: WorkerOptions,
        environment: Environment,
        calls: int,
        reporter: Reporter,
        own: Pool | None,
    ) -> Pool:
        """Return a pool with these options and at least this environment, for a number of calls.

        The caller's ``own`` pool is used again however much the project has changed.
        """
        with self._lock:
            self._pools = [pool for pool in self._pools if not pool.is_closed]
            alike = (pool for pool in self._pools if pool.options.can_grow_to(options))
            # Files with targets of their own are not watched.
            usable = [one for one in alike if one is own or not options.fields.get("files")]
            usable = [one for one in usable if one.take_changes(environment) or one is own]
            for pool in usable:
                if pool.options.can_share(options) and pool.environment.covers(environment):
                    return pool
            for pool in reversed(usable) if environment.requirements else ():
                if pool.extend(options, environment):
                    warn_of_lacking(environment.imported, pool.modules, (), reporter.warn)
                    return pool
            for pool in self._pools:
                if pool.options.fields.get("files") or pool.options.places.named:
                    pool.close_if_idle()  # their copies would fill the disks
            start = worker_request(self.api, options, environment, Mode.SERVICE, reporter)
            pool = Pool(self.api, start, options, environment, calls)
            pool.on_full = self.close_idle
            self._pools = [*self._pools, pool]
            return pool

    def close_idle(self) -> None:
        """Stop the workers that only wait for another call, to make room for others."""
        for pool in self._pools:
            pool.close_if_idle()

    def close(self) -> None:
        """Stop all workers."""
        for pool in self._pools:
            pool.close()


class Task(NamedTuple):
    """A call before it has a job; its fields are those of a :class:`Call`."""

    subject: str
    arguments: Pickled
    finish: Callable[[Any], None]
    begin: Callable[[], bool] = lambda: True


class _Shown:
    """Passes progress to a reporter, and to the line of progress."""

    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def say(self, text: str) -> None:
        TERMINAL.progress("")
        self._reporter.say(text)
        TERMINAL.progress(text)

    def warn(self, text: WarningText) -> None:
        TERMINAL.progress("")
        self._reporter.warn(text)


class Submitter:
    """Queues the calls of one ``map`` or executor, and changes workers when calls need further modules.

    Attributes:
        session: What the calls share.
        pool: The pool of the last calls.
    """

    def __init__(
        self,
        pools: Pools,
        options: WorkerOptions,
        retries: int,
        *,
        repeats_slow: bool = False,
        shows: bool = False,
    ) -> None:
        """With ``shows`` the line of progress tells of the start."""
        self.session = Session(options)
        self._pools = pools
        self._options = options
        self._retries, self._repeats_slow = retries, repeats_slow
        self._reporter = _Shown(pools.reporter) if shows else pools.reporter
        self._shows = shows
        self._modules = options.initializer.modules if options.initializer else frozenset[str]()
        self._loaded = Loaded(())
        self._allowance, self._folders = Allowance(), tuple[str, ...]()
        self._job: Job | None = None
        self._pausing = threading.RLock()
        self._pool_of: WeakKeyDictionary[Job, Pool] = WeakKeyDictionary()
        self.pool: Pool | None = None

    def submit(self, function: Function, tasks: Sequence[Task], expected: int) -> list[Call]:
        """Queue calls whose arguments were pickled with the session's notes; ``expected`` calls come in all.

        Raises:
            SwarmletError: Workers cannot be started, or have failed.
        """
        notes, now = self.session.notes, time.monotonic()
        notes.modules |= function.modules
        notes.originals.update(function.originals)
        while True:
            pool = self._workers_for(notes.modules, expected)
            session, job = self.session, self._job
            session.submitted_s = now
            wanted = function, session, self._folders, pool
            if job is None or (job.function, job.session, job.folders, self._pool_of[job]) != wanted:
                with self._pausing:
                    self.pause(is_paused=False)
                    job = self._job = Job(
                        function, self._retries, "", session, self._repeats_slow, self._folders
                    )
                    self._pool_of[job] = pool
            calls = [Call(job, *task) for task in tasks]
            if pool.add(calls):
                return calls
            if pool.failure is not None:  # as if they had come a moment earlier
                for call in calls:
                    call.finish(Outcome(failure=pool.failure))
                return calls

    def _workers_for(self, modules: set[str], expected: int) -> Pool:
        """Return workers that have these modules and all earlier ones; else as :meth:`submit`."""
        if self.pool is not None and self.pool.failure is not None:
            raise self.pool.failure
        is_reloaded, is_executor = self._loaded.has_changed(), self._options.is_executor
        is_spoiled = is_executor and self.session.differences.fault is not None
        if (
            self.pool
            and not self.pool.is_closed
            and modules <= self._modules
            and not (is_reloaded or is_spoiled)
        ):
            if is_executor:
                self._look_again()
            return self.pool
        modules = {*modules, *self._modules}
        with self._preparing():
            environment = environment_of(modules, self._options.requirements, self._reporter)
            pool = self._pools.get(self._options, environment, expected, self._reporter, self.pool)
        has_others = [*environment.own] != self.session.surroundings["own_names"]
        if is_reloaded or is_spoiled or has_others or self.pool is None:
            self.session = self.session.renew(environment)
            self._folders = self.session.outputs.list_folders()
        elif is_executor:
            self._look_again()
        self._modules, self._loaded = frozenset(modules), Loaded(environment.own, pool.modules)
        if pool is not self.pool:
            self._leave()
            self.pool = pool
            if is_executor:
                pool.keepers.add(self)
        return pool

    def _look_again(self) -> None:
        """Note the folders in the outputs anew; raise ``SWL-751`` if a module has other values by now."""
        with self._allowance.spending() as is_due:
            if is_due:
                self._folders = self.session.outputs.list_folders()
                self.session.differences.check_values()

    @contextlib.contextmanager
    def _preparing(self) -> Iterator[None]:
        """Tell the user of a long preparation, if no line of progress does."""
        notice = threading.Timer(_SLOW_S, self._reporter.warn, [Harmless.STATE.note(_SLOW)])
        if not self._shows:
            notice.start()
        try:
            yield
        finally:
            notice.cancel()
            if self._shows:
                TERMINAL.progress("")

    def pause(self, *, is_paused: bool) -> None:
        """Hold back new calls of the last job, or let them go on; its results may follow those of others."""
        with self._pausing:
            if self._job is not None and self._job.is_paused != is_paused:
                self._pool_of[self._job].pause(self._job, is_paused=is_paused)

    def cancel(self, calls: Sequence[Call]) -> int:
        """Drop calls, and return how many were open."""
        jobs = {call.job for call in calls}
        return sum(self._pool_of[job].cancel(call for call in calls if call.job is job) for job in jobs)

    def release(self) -> None:
        """Say that no more calls come: the workers may stop when they are idle."""
        self.session.is_open = False
        self._leave()

    def _leave(self) -> None:
        if self.pool is not None:
            self.pool.keepers.discard(self)
