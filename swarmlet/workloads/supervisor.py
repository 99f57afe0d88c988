"""Reconciles the replicas of this node with the desired state of the cluster, also without a connection.

The supervisor sends events to the state machine, and its actions to the runner, the committer and the outbox.
It has no rules itself. It knows no connections: the agent passes desired states in and observations out.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncGenerator, Callable, Coroutine, Mapping
from contextlib import AbstractAsyncContextManager
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from msgspec import UNSET

from swarmlet.clock import Clock
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Desired
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import CallerTarget, ContentTarget, WorkTarget
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.log_lines import Range
from swarmlet.model.workload import Assignment, Kind, Observation, longest_stop_s, own_ports
from swarmlet.system.capabilities import lack_of
from swarmlet.workloads.driver_protocol import Driver, Settings, is_safe_name
from swarmlet.workloads.drivers import Drivers
from swarmlet.workloads.lazy_network import LazyNetwork
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle.machine import IllegalTransitionError, new_replica, recover, step
from swarmlet.workloads.lifecycle.order import Order
from swarmlet.workloads.lifecycle.replica import OCCUPYING, Key, Now, Phase, Replica
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.committer import COLLECT_S, Committer
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.eviction import Room
from swarmlet.workloads.persistence.journal import Journal, JournalState
from swarmlet.workloads.persistence.outbox import Outbox
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.replica_logs import ReplicaLogs
from swarmlet.workloads.runner import Runner
from swarmlet.workloads.start_faults import NO_ENGINE, StartFaults
from swarmlet.workloads.tasks import Notifier, begun, lasting
from swarmlet.workloads.usage.storage import StorageWatch, watch_volumes

if TYPE_CHECKING:
    from swarmlet.workloads.lifecycle.task_queues import TaskQueues
    from swarmlet.workloads.results.store import Results

__all__ = ["Settings", "Supervisor"]

logger = logging.getLogger(__name__)

_OVER_LIMIT = Cause(CauseKind.OVER_LIMIT)

#: Most seconds that :meth:`Supervisor.close` waits for processes to end by themselves.
CLOSE_GRACE_S = 8.0
#: Seconds that :meth:`Supervisor.stop_all` waits beyond the longest grace of a replica.
STOP_EXTRA_S = 20.0
#: Seconds before the agent reports that a replica is being prepared.
BEGINNING_S = 0.05

#: Actions that do not wait for the disk.
_AT_ONCE = (ev.Terminate, ev.Kill, ev.Cancel, ev.SetTimer)


def _call_later(seconds: float, callback: Callable[[], None]) -> None:
    asyncio.get_running_loop().call_later(seconds, callback)


class Supervisor:
    """The workloads of one node: owns the journal, the processes and the containers, and knows no connection.

    All methods are called on one event loop and never block it: they await writes to the disk.
    """

    def __init__(
        self,
        settings: Settings,
        *,
        now_ms: Callable[[], int],
        clock: Clock,
        rng: random.Random | None = None,
        drivers: Mapping[Kind, Driver] | None = None,
    ) -> None:
        """Prepare to run workloads as ``settings`` allow.

        Args:
            settings: Directories, identity and limits of the node.
            now_ms: Returns cluster time in Unix milliseconds, for reports.
            clock: Provides the boot clock, for durations.
            rng: Spreads restarts; a new generator unless a test passes its own.
            drivers: The driver of each kind; the real ones unless a test passes its own.
        """
        self._settings = settings
        self._now_ms = now_ms
        self._clock = clock
        self._rng = rng if rng is not None else random.Random()  # noqa: S311 - spreads timers
        work = WorkDirs(str(Path(settings.data_dir, "work")))
        self._work = work
        self._outbox = Outbox(partial(_call_later, BEGINNING_S), partial(_call_later, COLLECT_S))
        self._store: Results | None = None
        self._room = room = Room(settings.limits, lambda: sum(work.usage().values()))
        self.contents = contents = Contents(Path(settings.data_dir, "content"), self._outbox.notify, room)
        self._drivers = (
            Drivers.real(settings, work, contents, self._spawn) if drivers is None else Drivers(drivers, None)
        )
        self.volumes, self._drivers.results = self._drivers.volumes, self._results
        self._journal = Journal(str(Path(settings.data_dir, "journal")), contents.sealed.key)
        self._committer = Committer(self._journal, self._state, self._saved, self._goes_unrecorded)
        self.logs = ReplicaLogs(Path(settings.data_dir, "output"), settings.node.name, self._spawn, now_ms)
        self._runner = Runner(
            self._drivers, settings, self.logs, feed=self._feed, spawn=self._spawn, removed=self._freed
        )
        self._replicas = Held()
        parts = settings, self._replicas, self._runner, self._drivers, self._spawn
        self.network = LazyNetwork(parts, self._committer.request)
        self._runner.dial = self.network.dial
        self._patience: asyncio.Handle | None = None
        self._runner.coming, contents.needed = contents.coming, self._replicas.content
        contents.sealed.needed = self._replicas.secrets
        self._fences: dict[str, int] = {}
        self._recorded = JournalState()
        self._applied = 0
        self._damage: SwarmletError | None = None
        self._start_faults = StartFaults(str(lack_of() or ""))
        self._containers_seen = self._has_swept = False
        self._lease = False
        self._snapshot_since_lapse = False
        self._applying = asyncio.Lock()
        self._news = Notifier()
        self._admit_due = False
        self._closing = False
        self._group: asyncio.TaskGroup | None = None
        self._main: asyncio.Task[None] | None = None

    # ---- interface for the agent

    @property
    def generation(self) -> int:
        """The generation of the newest desired state that was applied and journalled; 0 before any."""
        return self._recorded.generation

    @property
    def active(self) -> int:
        """The number of replicas that are preparing, running or stopping now."""
        busy = OCCUPYING - {Phase.BACKING_OFF}
        return sum(1 for replica in self._replicas.values() if replica.phase in busy)

    def subscribe(self, changed: Callable[[], None]) -> None:
        """Call ``changed`` on the event loop after every new observation; it must return at once."""
        self._outbox.subscribe(changed)

    async def start(self) -> None:
        """Read the journal and start reconciling from it, before any network and also without one (N7).

        Return when reconciling runs; do not wait for workloads. A journal with two damaged slots is set aside
        and reported by :meth:`trouble`, never raised.
        """
        state, self._damage = await asyncio.to_thread(self._journal.load)
        if self._damage is not None:
            logger.warning("failed to read the saved list of workloads (the journal): %s", self._damage)
        self._fences = dict(state.fences)
        self._applied = state.generation
        self._saved(state)
        self._containers_seen = self._damage is not None
        ready = asyncio.Event()
        self._main = asyncio.create_task(self._serve(ready), name="workloads")
        await ready.wait()
        lease_until = await self._drivers.begin()
        if self._work.path_of("results").exists():
            self._results()  # they count and expire from now on
        if state.network:
            self.network.stored = state.network
            self.network.get()
        await self.logs.recall(state.replicas)
        for journalled in state.replicas:
            self._containers_seen |= journalled.assignment.spec.kind.needs_engine
            replica, actions = recover(journalled, self._now())
            self._replicas.put(replica)
            self._outbox.recall(replica)
            self._perform(replica, actions)
        # An agent that restarts within its lease continues under that lease.
        left_s = lease_until - self._clock.boot()
        if left_s > 0:
            asyncio.get_running_loop().call_later(left_s, self._lapse_unless_held)
        else:
            self._lapse_unless_held()
        self._admit_soon()

    async def apply(self, desired: Desired) -> bool:
        """Journal ``desired`` and reconcile towards it; return after it is on disk.

        Returns:
            False when ``desired`` is a change that does not follow :attr:`generation`; nothing happened, and
            the caller requests a snapshot. A snapshot always applies, also with a lower generation (a
            coordinator restored from a backup).

        Raises:
            SwarmletError: The journal cannot be written (``SWL-301``, ``SWL-302``); it is tried again.
        """
        async with self._applying:
            if not desired.full and desired.base != self.generation:
                return False
            orders = rc.reconcile(self._replicas, desired, self._fences)
            self._fences = rc.new_fences(self._fences, desired)
            self._applied = desired.generation
            for order in orders:
                self._obey(order)
            if desired.full:
                self._snapshot_since_lapse = True
            self._admit()
            await self._committer.flush()
            if desired.full:
                self._damage = None
                self._sweep()
            return True

    def observations(self) -> tuple[Observation, ...]:
        """Return the last observation of every assignment in the journal, for a ``Hello``."""
        return self._outbox.latest()

    def unacknowledged(self) -> tuple[Observation, ...]:
        """Return the observations that :meth:`acknowledge` has not confirmed yet, oldest first."""
        return self._outbox.open()

    async def acknowledge(self, acknowledged: tuple[tuple[str, int, int], ...]) -> None:
        """Drop observations up to these ``(assignment_id, epoch, sequence)``: the coordinator has them."""
        for assignment_id, epoch, sequence in acknowledged:
            key = Key(assignment_id, epoch)
            self._outbox.acknowledge(key, sequence)
            self._feed(key, ev.Acknowledged(sequence))

    def lease(self, *, held: bool) -> None:
        """Set whether this node holds its lease; without it, ``on_partition: stop`` replicas end (N5)."""
        self._lease = held
        self._lapse_unless_held()
        self._admit_soon()

    def _lapse_unless_held(self) -> None:
        if not self._lease:
            self._snapshot_since_lapse = False
            for key in list(self._replicas):
                self._feed(key, ev.LeaseLapsed())

    def output(self, name: str, wanted: Range, *, lines: bool) -> AsyncGenerator[bytes, None]:
        """Yield output by lines or as text; see :meth:`ReplicaLogs.lines` and :meth:`ReplicaLogs.text`."""
        return (self.logs.lines if lines else self.logs.text)(name, self._ended, wanted)

    def _ended(self) -> dict[str, bool]:
        """Return for each assignment on this node whether it has ended."""
        return {key.assignment_id: replica.ended for key, replica in self._replicas.items()}

    def join(self, end: WorkTarget) -> AbstractAsyncContextManager[StreamDescriptors]:
        """Open a target on this node for the length of a block; see :meth:`Runner.join`."""
        if isinstance(end, CallerTarget):
            return self.network.get().forwarder.relayed.join(end)
        return self.contents.join(end) if isinstance(end, ContentTarget) else self._runner.open_target(end)

    @property
    def records(self) -> bool:
        """Whether the journal can be written; while it cannot, new replicas wait."""
        return self._committer.trouble is None

    @property
    def start_fault(self) -> str:
        """Why work lately did not start by a fault of this node; empty when there was none."""
        return self._start_faults.current(self._clock.boot())

    def trouble(self) -> str | None:
        """Return a sentence for ``/health`` about a problem (damaged journal, engine missing), if any."""
        for failure in (self._committer.trouble, self._damage):
            if failure is not None:
                return str(failure)
        kinds = {replica.assignment.spec.kind for replica in self._replicas.values() if not replica.ended}
        return next((sentence for kind in kinds if (sentence := self._drivers[kind].trouble())), None)

    def engine_socket(self) -> str:
        """Return the socket of the container engine; an empty text until it was used."""
        engine = self._drivers.used_engine()
        return "" if engine is None else engine.path

    def engine_answers(self) -> None:
        """Connect to a container engine that came or was updated, and end the pauses of its replicas."""
        if (engine := self._drivers.used_engine()) is not None:
            engine.lost()  # after an update it may refuse the earlier version of its API
        self._start_faults.engine_answers()
        for replica in self._replicas.values():
            if replica.phase is Phase.ADOPTING:
                self._runner.end_pause(replica, ev.Timer.ADOPT)
            elif replica.phase is Phase.BACKING_OFF and replica.obstacle_cause.code == NO_ENGINE:
                self._runner.end_pause(replica, ev.Timer.RESTART)

    async def stop_all(self, reason: str) -> None:
        """End every replica, containers too, and empty the journal: this node was removed or leaves."""
        grace_s = longest_stop_s(replica.assignment.spec for replica in self._replicas.values())
        for key in list(self._replicas):
            self._feed(key, ev.Dropped(reason))
        try:
            async with asyncio.timeout(grace_s + STOP_EXTRA_S):
                await self._news.until(lambda: all(replica.ended for replica in self._replicas.values()))
                await self._committer.flush()  # the removals, which waited for the disk, begin now
                await self._news.until(lambda: not self._runner.removing)
        except (SwarmletError, TimeoutError) as failure:
            left = [key for key, replica in self._replicas.items() if not replica.ended]
            logger.warning("failed to stop some workloads: %s %s", left, failure)
        for key in list(self._replicas):
            self._drop(key)
        self._fences, self._applied = {}, 0
        self.network.clear()
        try:
            await self._committer.flush()
        except SwarmletError as failure:
            logger.warning("failed to clear the saved list of workloads (the journal): %s", failure)
        for kind in self._kinds_seen():
            await self._drivers[kind].sweep(list)
        if await asyncio.to_thread(Path(self._settings.data_dir, "sockets").exists):  # it had socket helpers
            from swarmlet.workloads.containers.socket_helper import remove_helpers  # noqa: PLC0415 - only then

            self._drivers[Kind.CONTAINER]  # closes the engine in the end
            await remove_helpers(self._drivers.engine(), self._settings.node)
        await self.logs.forget()
        if self._store is not None:
            await asyncio.to_thread(self._store.clear)

    def hurry(self) -> None:
        """End the grace of all replicas that are stopping."""
        for key, replica in list(self._replicas.items()):
            if replica.phase is Phase.STOPPING:
                self._feed(key, ev.GraceOver(replica.attempt))

    async def close(self) -> None:
        """Stop processes within their grace (at most 8 s), and leave containers running.

        The journal keeps all replicas, so that the next agent starts processes again and adopts containers.
        """
        if self._closing:
            return
        self._closing = True
        self._runner.stop_timers()
        graces = [replica.assignment.spec.stop_grace_s for replica in self._replicas.values()]
        await self._runner.end_processes(min(CLOSE_GRACE_S, max(graces, default=0.0)))
        if self._main is not None:
            try:
                async with asyncio.timeout(5.0):
                    await self._committer.settle()
                    await self.logs.save(self._replicas.values())
            except (SwarmletError, TimeoutError) as failure:
                logger.warning("failed to save the list of workloads (the journal) at shutdown: %s", failure)
            self._main.cancel()
            await asyncio.wait([self._main])
        await self._drivers.close()

    # ---- tasks

    async def _serve(self, ready: asyncio.Event) -> None:
        async with asyncio.TaskGroup() as group:
            self._group = group
            group.create_task(lasting(self._committer.run))
            group.create_task(lasting(self.contents.run))
            end = lambda key, why: self._feed(key, ev.StopAsked(why, failed=True, cause=_OVER_LIMIT))  # noqa: E731
            arguments = (self._running, self._news.until, end, self.contents, self.volumes)
            storage = StorageWatch(
                self._work, self._settings.limits, *arguments, layers=lambda: self._drivers.layers
            )
            group.create_task(lasting(storage.run))
            group.create_task(lasting(partial(watch_volumes, self.volumes, self._news.until)))
            ready.set()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        if self._group is None:
            work.close()
            raise RuntimeError("the supervisor was not started")
        return begun(self._group, work)

    def _results(self) -> Results:
        """Return the store of outputs, which is loaded when first needed."""
        if self._store is None:
            from swarmlet.workloads.results.store import Results  # noqa: PLC0415 - most nodes have none

            results = Results(self._settings, self._work, self.contents, self._drivers.engine, self._now_ms)
            self._store = self._room.results = results
            self._spawn(lasting(results.run))
        return self._store

    def _running(self) -> dict[str, Key]:
        return {key.assignment_id: key for key, item in self._replicas.items() if item.phase is Phase.RUNNING}

    # ---- events and actions of the state machine

    def _now(self) -> Now:
        return Now(self._clock.boot(), self._now_ms(), self._rng.random())

    def _feed(self, key: Key, event: ev.Event) -> None:
        before = self._replicas.get(key)
        if before is None or self._closing:
            return
        try:
            after, actions = step(before, event, self._now())
        except IllegalTransitionError:
            logger.exception("an event was ignored for %s", key)
            return
        self._replicas.put(after)
        if isinstance(event, ev.Failed):
            self._start_faults.failed(
                after.assignment.spec.kind, event.cause.code, event.reason, self._clock.boot()
            )
        elif isinstance(event, ev.Started):
            self._start_faults.started(after.assignment.spec.kind)
        if actions:
            self._perform(after, actions)
        frees_turn = after.assignment.at_once and after.ended and not before.ended
        if frees_turn and (start := self._queues.leave(key, after.assignment)):
            asyncio.get_running_loop().call_soon(start)
        has_moved = (after.phase, after.rota.due) != (before.phase, before.rota.due)
        if has_moved or isinstance(event, ev.Healthy | ev.Unhealthy):
            self._admit_soon()
            self.network.changed(after.assignment.workload_id)
        self._news.notify()

    def _perform(self, replica: Replica, actions: tuple[ev.Action, ...]) -> None:
        """Carry out actions that need no disk, then write the journal, then carry out the others."""
        key = replica.key
        for action in actions:
            if isinstance(action, _AT_ONCE):
                self._runner.act(replica, action)
        later = [action for action in actions if not isinstance(action, _AT_ONCE)]
        journal = next((index for index, action in enumerate(later) if isinstance(action, ev.Journal)), None)
        before = later[:journal]
        after = [action for action in later[len(before) :] if not isinstance(action, ev.Journal)]
        # News of a task may wait for that of the other tasks of its batch.
        is_urgent = not (replica.assignment.at_once and self._queues.is_supplied(replica.assignment))
        carry_out = partial(self._carry_out, replica, is_urgent=is_urgent)
        if before:
            self._committer.after(key, partial(carry_out, before), write=False)
        if after:
            self._committer.after(key, partial(carry_out, after), write=True, is_urgent=is_urgent)
        elif journal is not None:
            self._committer.request()

    def _carry_out(self, replica: Replica, actions: list[ev.Action], *, is_urgent: bool = True) -> None:
        if (
            replica.assignment.at_once
            and replica.phase is Phase.PREPARING
            and not self._has_turn(replica, actions)
        ):
            return
        for action in actions:
            match action:
                case ev.Observe(observation=observation):
                    if replica.key in self._replicas:
                        self._outbox.put(observation, is_urgent=is_urgent)
                case ev.Forget():
                    self._drop(replica.key)
                    self._committer.request()
                case ev.Prepare(attempt=attempt) | ev.Start(attempt=attempt):
                    current = self._replicas.get(replica.key)
                    if current is None or current.attempt != attempt or self._closing:
                        continue
                    if current.ending is None:
                        self._settings.give_up_ports(own_ports(replica.assignment.spec))
                        self._runner.act(replica, action)
                    else:  # it was asked to end while its start waited for the disk
                        self._feed(replica.key, ev.Failed(attempt, current.ending.reason))
                case _:
                    self._runner.act(replica, action)

    def _has_turn(self, replica: Replica, actions: list[ev.Action]) -> bool:
        """Return whether a task may be prepared now; if it has to wait, ``actions`` follow in its turn."""
        key, loop = replica.key, asyncio.get_running_loop()
        if key not in self._replicas or self._replicas[key].ended:
            return False
        start = partial(self._carry_out, replica, actions, is_urgent=False)
        if self._queues.enter(key, replica.assignment, loop.time(), start):
            return True
        self._patience = self._patience or loop.call_soon(self._give_back)
        return False

    def _give_back(self) -> None:
        """End the tasks that have waited too long for their turn; the cluster places them again."""
        loop = asyncio.get_running_loop()
        events, following_s = self._queues.overdue(loop.time())
        self._patience = None if following_s is None else loop.call_at(following_s, self._give_back)
        for key, event in events.items():
            self._feed(key, event)

    @cached_property
    def _queues(self) -> TaskQueues[Callable[[], None]]:
        from swarmlet.workloads.lifecycle.task_queues import TaskQueues  # noqa: PLC0415 - only for batches

        return TaskQueues()

    def _obey(self, order: rc.Order) -> None:
        match order:
            case rc.Take(assignment=assignment) if is_safe_name(assignment.assignment_id):
                self._take(assignment)
            case rc.Take(assignment=assignment):
                logger.error(
                    "ignored a replica from the coordinator: %r is not a valid id", assignment.assignment_id
                )
            case rc.Send(key=key, event=event):
                self._feed(key, event)
            case rc.Ignore(key=key, reason=reason):
                logger.warning("ignored the replica %s from the coordinator: %s", key, reason)

    def _take(self, assignment: Assignment) -> None:
        replica = new_replica(assignment, self._now(), journal_is_new=self.generation == 0)
        self._replicas.put(replica)
        self._containers_seen |= assignment.spec.kind.needs_engine
        if assignment.stop:
            self._feed(replica.key, ev.StopAsked(rc.STOPPED))

    # ---- which replicas may begin

    def _admit_soon(self) -> None:
        """Check which replicas may begin or get their signal, after this turn of the event loop."""
        self._news.notify()
        if (self._replicas.waiting or self._replicas.outlasting) and not (self._admit_due or self._closing):
            self._admit_due = True
            asyncio.get_running_loop().call_soon(self._admit)

    def _admit(self) -> None:
        self._admit_due = False
        order = Order(self._replicas.values())
        for key in sorted(self._replicas.outlasting):
            if order.may_stop(self._replicas[key]):
                self._feed(key, ev.StopDue())
        if not self._replicas.waiting:
            return
        confirmed = self._lease and self._snapshot_since_lapse
        removing = self._runner.removing
        # Ended replicas are many, and block no other replica once their files are gone.
        replicas = self._replicas.items()
        held = {key: item for key, item in replicas if item.phase is not Phase.ENDED or key in removing}
        for key in list(self._replicas.waiting):
            limits = self._settings.limits
            hold = order.why_waiting(held[key])
            gate = rc.gate(held[key], held, limits, confirmed=confirmed, removing=removing)
            self._feed(key, hold if hold and isinstance(gate, ev.Begin) else gate)
            held[key] = self._replicas.get(key, held[key])

    # ---- state

    def _state(self) -> JournalState:
        return JournalState(
            generation=self._applied,
            replicas=tuple(self._replicas.values()),
            fences=self._fences,
            network=self.network.stored or UNSET,
        )

    def _saved(self, state: JournalState) -> None:
        self._recorded = state

    def _goes_unrecorded(self, key: Key) -> bool:
        """Return whether a replica may proceed although the journal could not be written.

        A new replica must be on disk first. A known replica runs on, and an ended replica is reported and
        removed: that may free the space that the journal lacks. After a crash an ended replica may start once
        more until the cluster sends its state, as after a crash a moment earlier.
        """
        replica = self._replicas.get(key)
        return replica is None or replica.ended or key in self._recorded.keys

    def _freed(self) -> None:
        """Use the space that a removal freed: write the journal if it waits, and admit waiting replicas."""
        if self._committer.trouble is not None:
            self._committer.request()
        self._admit_soon()

    def _drop(self, key: Key) -> None:
        self._replicas.drop(key)
        self._outbox.drop(key)
        self._news.notify()

    def _sweep(self) -> None:
        """Remove all that is left of assignments that the last snapshot does not list."""
        for kind in self._kinds_seen():
            keep = lambda: [replica.assignment for replica in self._replicas.values()]  # noqa: E731
            self._spawn(self._drivers[kind].sweep(keep))
        if not self._has_swept:
            self._has_swept = True
            self._spawn(self._remove_unfinished_copies())

    async def _remove_unfinished_copies(self) -> None:
        if await asyncio.to_thread(unfinished_copies.spare_volumes, self._settings.data_dir):
            await self._drivers.transfers(self._runner).tidy()

    def _kinds_seen(self) -> list[Kind]:
        return [Kind.PROCESS, Kind.CONTAINER] if self._containers_seen else [Kind.PROCESS]
