"""The workers of one workload: a thread for each replica passes calls to it, as the dispatcher decides."""

from __future__ import annotations

import atexit
import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.environment.preparation import Environment, Prepared
from swarmlet.client.environment.project import Project
from swarmlet.client.functions import outcomes, start_faults
from swarmlet.client.functions.connection import Connection, DiedError
from swarmlet.client.functions.dispatch import Call, Dispatcher, Job, Worker
from swarmlet.client.functions.lease import LeasedWorkload
from swarmlet.client.functions.options import MOST_WORKERS, WorkerOptions
from swarmlet.client.functions.outcomes import Outcome
from swarmlet.client.functions.pickling import Function
from swarmlet.client.functions.session import Session
from swarmlet.client.functions.terminal import TERMINAL
from swarmlet.client.functions.worker import wire
from swarmlet.errors import SwarmletError
from swarmlet.model.causes import Why, cause_of
from swarmlet.model.requests import ScaleRequest
from swarmlet.model.spec import Mode
from swarmlet.model.views import AssignmentView, WaitsFor
from swarmlet.model.warning_classes import Harmless

#: Seconds that idle workers stay for another call.
IDLE_S: Final = 30.0
#: Seconds between two looks of an idle worker for overdue calls.
_LOOK_S: Final = 0.25
#: Seconds after which a function whose result nobody needs is ended.
_USELESS_S: Final = 1.0
#: Seconds without a worker after which the reason is logged, and after which running replicas count as deaf.
_WARN_S, _DEAF_S = 10.0, 120.0
#: Seconds for a node to report why a worker has gone.
_REASON_S: Final = 3.0
#: An initializer that has lost a worker this often ends the pool.
_INITIALIZER_TRIES: Final = 3
#: The most bytes of further packages or files for all workers together; more come with new workers.
_MOST_ADDED: Final = 32 * 10**6


class Pool:
    """Workers that run while this program does. They stop when they are idle, unless somebody keeps them.

    Attributes:
        options: What they were started with.
        environment: What they have.
        project: The files that they have.
        modules: The top-level modules of their packages.
        keepers: The executors that keep them.
        failure: Why the pool has closed, if not by being idle or by request.
    """

    def __init__(
        self,
        api: Api,
        start: tuple[Prepared, Project],
        options: WorkerOptions,
        environment: Environment,
        calls: int,
    ) -> None:
        """Start as many workers as ``options`` ask for, else as many as fit, but no more than ``calls``."""
        self.options = options
        self.environment = environment
        prepared, self.project = start
        self.modules = prepared.modules
        self._added: tuple[bytes, ...] = ()
        self.keepers = set[object]()
        self.failure: Exception | None = None
        self.is_closed = False
        #: Called while no node has room for a worker.
        self.on_full: Callable[[], None] = lambda: None
        self._api = api
        self._request = prepared.request
        self._is_daemon = prepared.request.mode is Mode.DAEMON
        self._room = options.workers or min(MOST_WORKERS, max(1, sum(group.room for group in prepared.nodes)))
        self._count = 1 if self._is_daemon else max(1, min(self._room, calls))
        self._changed = threading.Condition()
        self._dispatcher = Dispatcher()
        self._served: set[str] = set()
        self._connections: dict[Worker, Connection] = {}
        self._restarts: dict[str, int] = {}
        self._refusal = ""
        self._is_warned = False
        self._began = self._used = self._connected = self._reachable = time.monotonic()
        self._submit()
        atexit.register(self.close)

    @property
    def name(self) -> str:
        """The name of the workload."""
        return self._workload.view.name

    def status(self) -> str:
        """Return the number of workers, or what they wait for."""
        count = len(self._connections)
        return f"{count} worker{'s' * (count > 1)}" if count else start_faults.status(self._workload.view)

    def add(self, calls: Sequence[Call]) -> bool:
        """Queue calls, and start more workers if they have use; return false if the pool has closed."""
        with self._changed:
            if self.is_closed:
                return False
            for call in calls:
                self._dispatcher.add(call)
            self._used = time.monotonic()
            self._changed.notify(len(self._connections) if self._is_daemon else len(calls))
            if not self._connections or self._wanted() > self._count:
                self._workload.look_soon()
        return True

    def cancel(self, calls: Iterable[Call]) -> int:
        """Drop calls, and return how many were open; functions that run long for them are ended."""
        with self._changed:
            count = sum(map(self._dispatcher.settle, calls))
        if count:
            self._workload.look_soon()
        return count

    def pause(self, job: Job, *, is_paused: bool) -> None:
        """Hold back the new calls of a job, or let them go on."""
        with self._changed:
            job.is_paused = is_paused
            self._changed.notify_all()

    def take_changes(self, environment: Environment) -> bool:
        """Bring the project up to date; return false if new workers would get it sooner.

        Raises:
            SwarmletError: The project is too large now.
        """
        self.project.refresh(time.monotonic(), environment.own)
        return self.project.unarchived_bytes * self._count <= _MOST_ADDED

    def extend(self, options: WorkerOptions, wanted: Environment) -> bool:
        """Give idle workers the small packages that they lack of an environment; return whether they can.

        They connect anew for it: libraries that they have imported may have missed those packages.
        """
        from swarmlet.client.functions.additions import addition  # noqa: PLC0415 - only packages need it

        has_others = not {*self.environment.requirements} <= {*wanted.requirements}
        if not self.options.can_grow_to(options) or (has_others and not self.options.can_share(options)):
            return False
        most = _MOST_ADDED // self._room - sum(map(len, self._added))
        if self._is_used() or (more := addition(self.environment, self.modules, wanted, most)) is None:
            return False
        with self._changed:
            if self._is_used() or self.is_closed:
                return False
            requirements = (*self.environment.requirements, *more.requirements)
            self.environment = self.environment._replace(
                requirements=requirements, stamps={**self.environment.stamps, **wanted.stamps}
            )
            self.options = self.options._replace(requirements=options.requirements)
            self.modules |= more.modules
            self._added, self._used = (*self._added, more.body), time.monotonic()
            self._changed.notify_all()
        return True

    def _is_used(self) -> bool:
        return bool(self._dispatcher.open or self.keepers)

    def close_if_idle(self, for_s: float = 0.0) -> None:
        """Stop the workers if they have had no calls for some seconds, and nobody keeps them."""
        with self._changed:
            if self._is_used() or time.monotonic() - self._used < for_s:
                return
            self.is_closed = True
        self.close()

    def close(self, failure: Exception | None = None) -> None:
        """Stop the workers; open calls end with ``failure``."""
        if not self._workload.is_own:
            return
        with self._changed:
            self.failure = self.failure if self.is_closed else failure
            self.is_closed = True
            calls = [call for call in self._dispatcher.calls() if self._dispatcher.settle(call)]
            connections = [*self._connections.values()]
            self._changed.notify_all()
        atexit.unregister(self.close)
        for connection in connections:
            connection.interrupt()
        self._workload.stop()
        closed = failure or start_faults.no_worker(
            "the Swarm was closed", "collect the results before closing the Swarm"
        )
        for call in calls:
            call.finish(Outcome(failure=closed))

    # ---- the workload; the thread of its lease runs this

    def _submit(self) -> None:
        name = f"{'each' if self._is_daemon else 'map'}-{os.urandom(4).hex()}"
        request = replace(self._request, name=name, replicas=self._count)
        self._workload = LeasedWorkload(self._api, request, self._guarded(self._watch))
        self._workload.start()

    def _guarded(self, work: Callable[[], None]) -> Callable[[], None]:
        """Return a function whose failure ends all calls: their callers would wait for ever."""

        def run() -> None:
            try:
                work()
            except Exception as failure:  # noqa: BLE001 - the callers raise it
                self.close(failure)

        return run

    def _wanted(self) -> int:
        return 1 if self._is_daemon else min(self._room, self._dispatcher.open)

    def _watch(self) -> None:
        workload, now = self._workload, time.monotonic()
        if self.is_closed:
            workload.stop()
        elif workload.is_over and workload.has_lapsed and not self._is_daemon:
            workload.stop()
            self._submit()
        elif workload.is_over:
            self.close(workload.failure or start_faults.of_ended(workload.view))
        elif workload.is_cut_off:
            self._reachable = now
            if not self._connections and self._dispatcher.open and not self._is_warned:
                self._is_warned = True
                TERMINAL.warn(
                    Harmless.STATE.note(f"{self.name} is waiting for the connection to the cluster")
                )
        else:
            self._connect_new(now)
            self._end_hopeless(now)
            if (wanted := self._wanted()) > self._count:
                with contextlib.suppress(SwarmletError):  # the next look tries again
                    self._api.workloads.scale(workload.view.workload_id, ScaleRequest(replicas=wanted))
                    self._count = wanted
            self.close_if_idle(IDLE_S)

    def _connect_new(self, now: float) -> None:
        """Serve the replicas that have begun to run, and end functions whose results nobody needs."""
        reachable = start_faults.reachable(self._workload.view)
        with self._changed:
            new = [replica for replica in reachable if replica.assignment_id not in self._served]
            self._served.update(replica.assignment_id for replica in new)
            for worker in self._dispatcher.useless():
                if now - worker.since > _USELESS_S:
                    self._connections[worker].interrupt()
            self._used = now if self._dispatcher.open else self._used
            self._connected = now if self._connections or not self._dispatcher.open else self._connected
            self._reachable = now if self._connections or not reachable else self._reachable
        for replica in new:
            serve = self._guarded(partial(self._serve, replica))
            threading.Thread(target=serve, name=f"{self.name}/{replica.replica}", daemon=True).start()

    def _end_hopeless(self, now: float) -> None:
        """End the calls that will get no worker, and say why others have none yet."""
        view = self._workload.view
        if now - self._reachable > _DEAF_S:
            raise start_faults.no_worker(
                f"no worker responds: {self._refusal}", f"stratoswarm logs {view.name}"
            )
        if self._is_daemon:
            with self._changed:
                waiting = (call for call in self._dispatcher.calls() if not call.holders)
                faults = (
                    (one, start_faults.of_node(view, one.job.node, now - self._began)) for one in waiting
                )
                ended = [(call, fault) for call, fault in faults if fault and self._dispatcher.settle(call)]
            for call, fault in ended:
                call.finish(Outcome(failure=fault))
        elif not self._connections and (hopeless := start_faults.of_workload(view, self._restarts)):
            raise hopeless
        if view.waits_for is WaitsFor.ROOM and not self._connections:
            self.on_full()
        if now - self._connected > _WARN_S and view.reason and not self._is_warned:
            self._is_warned = True
            TERMINAL.warn(Harmless.STATE.note(f"{view.name} is {start_faults.status(view)}"))

    # ---- one replica; each has a thread

    def _serve(self, replica: AssignmentView) -> None:
        """Connect to a replica again and again while it runs."""
        began, deaths = time.monotonic(), 0
        try:
            while current := self._current(replica):
                try:
                    joined = self._api.workloads.worker(
                        self._workload.view.workload_id, replica=str(replica.replica)
                    )
                    with contextlib.closing(
                        Connection(joined, replica.node, self.project, TERMINAL.show)
                    ) as connection:
                        connection.authenticate(self._request.env[wire.KEY_VARIABLE])
                        self._restarts[replica.assignment_id] = current.restarts
                        deaths = self._use(connection, current, deaths)
                    began = time.monotonic()
                except (OSError, SwarmletError) as refusal:  # its port opens a moment after its start
                    self._refusal = getattr(refusal, "what", str(refusal))
                    time.sleep(min(1.0, max(0.005, (time.monotonic() - began) / 10)))
        finally:
            with self._changed:
                self._served.discard(replica.assignment_id)

    def _current(self, replica: AssignmentView) -> AssignmentView | None:
        running = () if self.is_closed else start_faults.reachable(self._workload.view)
        return next((one for one in running if one.assignment_id == replica.assignment_id), None)

    def _use(self, connection: Connection, replica: AssignmentView, deaths: int) -> int:
        """Work over a connection until it ends; return how often in a row the initializer has lost it."""
        worker, is_initializing = Worker(replica.node), False
        with self._changed:
            self._connections[worker], added = connection, self._added
        try:
            for body in added:
                connection.add_packages(body)
            while self._wait_for_calls(worker, connection, added):
                if self._choose(connection, worker.chunk[0].job) and self.options.initializer:
                    is_initializing = True
                    self._initialize(connection, worker, self.options.initializer)
                    is_initializing, deaths = False, 0
                else:
                    self._call(connection, worker)
        except SwarmletError as failure:  # of the project
            self.close(failure)
        except OSError as loss:
            with self._changed:
                failed = self._dispatcher.lose(worker, has_begun=not is_initializing)
                del self._connections[worker]
                self._changed.notify_all()
            self._workload.look_soon()
            is_hopeless = is_initializing and deaths + 1 >= _INITIALIZER_TRIES
            why = self._why(loss, replica) if failed or is_hopeless else Why()
            for call in failed:
                call.finish(Outcome(failure=outcomes.lost(call.subject, call.losses, replica.node, why)))
            if is_hopeless:
                self.close(outcomes.lost("the initializer", deaths + 1, replica.node, why))
        return deaths + 1 if is_initializing else 0

    def _choose(self, connection: Connection, job: Job) -> bool:
        """Turn to the process of a job's session; return whether it is new."""
        with self._changed:
            waiting = self._dispatcher.sessions()
        first = filter(None, (self.options.initializer, job.function))
        connection.send_project(job.session.submitted_s)
        is_new = connection.choose(job.session, first, waiting, is_json=self.options.is_json)
        connection.prepare_outputs(job.folders)
        return is_new

    def _make_source(self, worker: Worker, session: Session) -> outcomes.Source:
        return outcomes.Source(worker.node, session.notes.originals, self.options.is_json, session.outputs)

    def _initialize(self, connection: Connection, worker: Worker, initializer: Function) -> None:
        """Call the initializer. Other workers may take this one's calls meanwhile."""
        session = worker.chunk[0].job.session
        with self._changed:
            self._dispatcher.lose(worker, has_begun=False)
            self._changed.notify()
        kind, body = connection.initialize(initializer)
        source = self._make_source(worker, session)
        if failure := outcomes.decode(kind, body, f"the initializer {initializer.name}", source).failure:
            self.close(failure)

    def _wait_for_calls(self, worker: Worker, connection: Connection, added: tuple[bytes, ...]) -> bool:
        """Give a worker calls; false when the pool closes, or has more packages than were ``added`` to it.

        A worker that is lost while it is idle costs no try.
        """
        while True:
            with self._changed:
                if self.is_closed:
                    return False
                if added is not self._added:
                    self._dispatcher.lose(worker, has_begun=False)
                    del self._connections[worker]
                    return False
                if self._dispatcher.take(worker, time.monotonic()):
                    return True
                self._changed.wait(_LOOK_S if self._dispatcher.open else wire.PING_S)
            connection.read_pending()

    def _call(self, connection: Connection, worker: Worker) -> None:
        # A call that has been cancelled meanwhile has lost its arguments, and fails unseen.
        job, count = worker.chunk[0].job, len(worker.chunk)
        results = connection.call(job.function, [call.arguments for call in worker.chunk])
        with self._changed:
            calls = self._dispatcher.answer(worker, len(results), time.monotonic())
            self._used = time.monotonic()
            self._changed.notify(count - len(results))
        source, fault = self._make_source(worker, job.session), job.session.differences.fault
        for call, (kind, body) in zip(calls, results, strict=True):
            if call is not None:
                call.finish(
                    Outcome(failure=fault) if fault else outcomes.decode(kind, body, call.subject, source)
                )

    def _why(self, loss: OSError, replica: AssignmentView) -> Why:
        """Return why a worker is lost: in its own words, else in those of its node."""
        if isinstance(loss, DiedError):
            return loss.why
        until = time.monotonic() + _REASON_S
        while not self.is_closed and time.monotonic() < until:
            assignments = self._workload.view.assignments
            now = next((one for one in assignments if one.assignment_id == replica.assignment_id), replica)
            if now.node_state is not None and now.node_state is not replica.node_state:
                return Why(f"the node is {now.node_state.in_words}")
            if now.reason and (now.state, now.restarts) != (replica.state, replica.restarts):
                return Why(now.reason, cause_of(now))
            time.sleep(_LOOK_S / 2)
        return Why("the worker stopped responding" if isinstance(loss, TimeoutError) else str(loss))
