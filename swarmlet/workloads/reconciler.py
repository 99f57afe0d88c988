"""Sends events to the state machine, and its actions to the runner, the committer and the outbox.

It has no rules itself. The supervisor loads this module with the first work.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Desired
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.workload import Assignment, Kind, longest_stop_s, own_ports
from swarmlet.workloads.driver_protocol import Driver, Settings, is_safe_name
from swarmlet.workloads.drivers import Drivers, Spawn
from swarmlet.workloads.guard import Guard
from swarmlet.workloads.lazy_network import LazyNetwork
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle.machine import IllegalTransitionError, new_replica, recover, step
from swarmlet.workloads.lifecycle.order import Order
from swarmlet.workloads.lifecycle.replica import Key, Now, Phase, Replica
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.newer_versions import BARRED, NewerVersions
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.committer import Committer
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.eviction import Room
from swarmlet.workloads.persistence.outbox import Outbox
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.replica_logs import ReplicaLogs
from swarmlet.workloads.runner import Runner
from swarmlet.workloads.start_faults import NO_ENGINE, StartFaults
from swarmlet.workloads.tasks import Notifier, lasting
from swarmlet.workloads.usage.storage import StorageWatch, watch_volumes

if TYPE_CHECKING:
    from swarmlet.workloads.lifecycle.task_queues import TaskQueues
    from swarmlet.workloads.results.store import Results

logger = logging.getLogger(__name__)

_OVER_LIMIT = Cause(CauseKind.OVER_LIMIT)

#: Seconds that :meth:`Reconciler.drop_all` waits beyond the longest grace of a replica.
STOP_EXTRA_S = 20.0

#: Actions that do not wait for the disk.
_AT_ONCE = (ev.Terminate, ev.Kill, ev.Cancel, ev.SetTimer)


class ReconcilerParts(NamedTuple):
    """What a reconciler shares with its supervisor."""

    settings: Settings
    replicas: Held
    committer: Committer
    outbox: Outbox
    contents: Contents
    room: Room
    work: WorkDirs
    logs: ReplicaLogs
    guard: Guard
    network: LazyNetwork
    start_faults: StartFaults
    news: Notifier
    spawn: Spawn
    now: Callable[[], Now]
    now_ms: Callable[[], int]
    #: Returns whether the node holds its lease, and has had a snapshot since the lease last lapsed.
    is_confirmed: Callable[[], bool]
    is_closing: Callable[[], bool]
    #: The last versions of workloads, as the journal has them.
    versions: bytes = b""


class Reconciler:
    """Moves the replicas of one node through their lives, with the real drivers unless it gets others."""

    def __init__(self, parts: ReconcilerParts, drivers: Mapping[Kind, Driver] | None) -> None:
        self._parts = parts
        self._settings, self._replicas = parts.settings, parts.replicas
        self._committer, self._outbox, self._news = parts.committer, parts.outbox, parts.news
        self._spawn, self._now = parts.spawn, parts.now
        self.drivers = (
            Drivers.real(parts.settings, parts.work, parts.contents, parts.guard, parts.spawn)
            if drivers is None
            else Drivers(drivers, None)
        )
        self.drivers.results = self._results
        self.runner = Runner(
            self.drivers, parts.settings, parts.logs, feed=self.feed, spawn=parts.spawn, removed=self._freed
        )
        self.runner.dial, self.runner.coming = parts.network.dial, parts.contents.coming
        self.versions = NewerVersions(parts.versions)
        #: Returns why a replica waits for a switch of its app.
        self.why_waiting: Callable[[Replica], ev.Hold | None] = lambda _replica: None
        self._store: Results | None = None
        self._patience: asyncio.Handle | None = None
        self._processes_left = self._containers_seen = self._has_swept = self._admit_due = False

    # ---- interface for the supervisor

    def begin(self, *, is_journal_lost: bool) -> None:
        """Take over what an earlier agent has left; without its journal, that may be containers."""
        self._containers_seen |= is_journal_lost
        self._processes_left = self._parts.work.has_remains()
        if self._parts.work.path_of("results").exists():
            self._results()  # they count and expire from now on

    def recover(self, journalled: Replica) -> None:
        """Continue with a replica of an earlier agent."""
        self._containers_seen |= journalled.assignment.spec.kind.needs_engine
        replica, actions = recover(journalled, self._now())
        self._replicas.put(replica)
        self._outbox.recall(replica)
        self._perform(replica, actions)

    def apply(self, desired: Desired, fences: Mapping[str, int], *, journal_is_new: bool) -> dict[str, int]:
        """Begin the changes towards ``desired``; return the fences that follow ``fences``."""
        self.versions.follow(desired)
        orders = rc.reconcile(self._replicas, desired, fences)
        for order in [*self.versions.amend(orders, self._replicas, desired)]:
            self._obey(order, journal_is_new=journal_is_new)
        self._admit()
        return rc.new_fences(fences, desired)

    def acknowledge(self, key: Key, sequence: int) -> None:
        """Tell a replica that the coordinator has its observations up to ``sequence``."""
        self.feed(key, ev.Acknowledged(sequence))

    def lapse(self) -> None:
        """Tell all replicas that the node's lease has lapsed."""
        for key in list(self._replicas):
            self.feed(key, ev.LeaseLapsed())

    def trouble(self) -> str | None:
        """Return a problem of a driver that has replicas, if any."""
        kinds = {replica.assignment.spec.kind for replica in self._replicas.values() if not replica.ended}
        return next((sentence for kind in kinds if (sentence := self.drivers[kind].trouble())), None)

    def engine_answers(self) -> None:
        """Connect to the container engine anew, and end the pauses of its replicas."""
        if (engine := self.drivers.used_engine()) is not None:
            engine.lost()  # after an update it may refuse the earlier version of its API
            if self._has_swept:
                self._sweep(Kind.CONTAINER)  # of replicas that ended without the engine
        self._parts.start_faults.engine_answers()
        for replica in self._replicas.values():
            if replica.phase is Phase.ADOPTING:
                self.runner.end_pause(replica, ev.Timer.ADOPT)
            elif replica.phase is Phase.BACKING_OFF and replica.obstacle_cause.code == NO_ENGINE:
                self.runner.end_pause(replica, ev.Timer.RESTART)

    def hurry(self) -> None:
        """End the grace of all replicas that are stopping."""
        for key, replica in list(self._replicas.items()):
            if replica.phase is Phase.STOPPING:
                self.feed(key, ev.GraceOver(replica.attempt))

    async def drop_all(self, reason: str) -> None:
        """End and forget every replica."""
        self.versions = NewerVersions(b"")
        grace_s = longest_stop_s(replica.assignment.spec for replica in self._replicas.values())
        for key in list(self._replicas):
            self.feed(key, ev.Dropped(reason))
        try:
            async with asyncio.timeout(grace_s + STOP_EXTRA_S):
                await self._news.until(lambda: all(replica.ended for replica in self._replicas.values()))
                await self._committer.flush()  # the removals, which waited for the disk, begin now
                await self._news.until(lambda: not self.runner.removing)
        except (SwarmletError, TimeoutError) as failure:
            left = [key for key, replica in self._replicas.items() if not replica.ended]
            logger.warning("failed to stop some workloads: %s %s", left, failure)
        for key in list(self._replicas):
            self._drop(key)

    async def clear(self) -> None:
        """Remove the containers, directories, logs and outputs that replicas have left."""
        for kind in self._kinds_seen():
            await self.drivers[kind].sweep(list)
        if await asyncio.to_thread(Path(self._settings.data_dir, "sockets").exists):  # it had socket helpers
            from swarmlet.workloads.containers.socket_helper import remove_helpers  # noqa: PLC0415 - only then

            self.drivers[Kind.CONTAINER]  # closes the engine in the end
            await remove_helpers(self.drivers.engine(), self._settings.node)
        await self._parts.logs.forget()
        if self._store is not None:
            await asyncio.to_thread(self._store.clear)

    # ---- storage

    def watch_storage(self) -> None:
        """Start the tasks that watch the disk and the volumes."""
        end = lambda key, why: self.feed(key, ev.StopAsked(why, failed=True, cause=_OVER_LIMIT))  # noqa: E731
        arguments = (self._running, self._news.until, end, self._parts.contents, self.drivers.volumes)
        storage = StorageWatch(
            self._parts.work, self._settings.limits, *arguments, layers=lambda: self.drivers.layers
        )
        self._spawn(lasting(storage.run))
        self._spawn(lasting(partial(watch_volumes, self.drivers.volumes, self._news.until)))

    def _results(self) -> Results:
        """Return the store of outputs, which is loaded when first needed."""
        if self._store is None:
            from swarmlet.workloads.results.store import Results  # noqa: PLC0415 - most nodes have none

            results = Results(
                self._settings,
                self._parts.work,
                self._parts.contents,
                self.drivers.engine,
                self._parts.now_ms,
            )
            self._store = self._parts.room.results = results
            self._spawn(lasting(results.run))
        return self._store

    def _running(self) -> dict[str, Key]:
        return {key.assignment_id: key for key, item in self._replicas.items() if item.phase is Phase.RUNNING}

    # ---- events and actions of the state machine

    def feed(self, key: Key, event: ev.Event) -> None:
        """Send an event to a replica, if it is here, and carry out the actions that follow."""
        before = self._replicas.get(key)
        if before is None or self._parts.is_closing():
            return
        now = self._now()
        try:
            after, actions = step(before, event, now)
        except IllegalTransitionError:
            logger.exception("an event was ignored for %s", key)
            return
        self._replicas.put(after)
        if isinstance(event, ev.Failed):
            self._parts.start_faults.failed(
                after.assignment.spec.kind, event.cause.code, event.reason, now.boot
            )
        elif isinstance(event, ev.Started):
            self._parts.start_faults.started(after.assignment.spec.kind)
        if actions:
            self._perform(after, actions)
        frees_turn = after.assignment.at_once and after.ended and not before.ended
        if frees_turn and (start := self._queues.leave(key, after.assignment)):
            asyncio.get_running_loop().call_soon(start)
        has_moved = (after.phase, after.rota.due) != (before.phase, before.rota.due)
        if has_moved or isinstance(event, ev.Healthy | ev.Unhealthy):
            self.admit_soon()
            self._parts.network.changed(after.assignment.workload_id)
        self._news.notify()

    def _perform(self, replica: Replica, actions: tuple[ev.Action, ...]) -> None:
        """Carry out actions that need no disk, then write the journal, then carry out the others."""
        key = replica.key
        for action in actions:
            if isinstance(action, _AT_ONCE):
                self.runner.act(replica, action)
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
                    if current is None or current.attempt != attempt or self._parts.is_closing():
                        continue
                    if current.ending is None:
                        self._settings.give_up_ports(own_ports(replica.assignment.spec))
                        self.runner.act(replica, action)
                    else:  # it was asked to end while its start waited for the disk
                        self.feed(replica.key, ev.Failed(attempt, current.ending.reason))
                case _:
                    self.runner.act(replica, action)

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
            self.feed(key, event)

    @cached_property
    def _queues(self) -> TaskQueues[Callable[[], None]]:
        from swarmlet.workloads.lifecycle.task_queues import TaskQueues  # noqa: PLC0415 - only for batches

        return TaskQueues()

    def _obey(self, order: rc.Order, *, journal_is_new: bool) -> None:
        match order:
            case rc.Take(assignment=assignment) if is_safe_name(assignment.assignment_id):
                self._take(assignment, journal_is_new=journal_is_new)
            case rc.Take(assignment=assignment):
                logger.error(
                    "ignored a replica from the coordinator: %r is not a valid id", assignment.assignment_id
                )
            case rc.Send(key=key, event=event):
                self.feed(key, event)
            case rc.Ignore(key=key, reason=reason):
                logger.warning("ignored the replica %s from the coordinator: %s", key, reason)

    def _take(self, assignment: Assignment, *, journal_is_new: bool) -> None:
        # A restored cluster may have observations of an assignment that this node has long forgotten.
        is_restored = bool(assignment.lineage and assignment.lineage.restore)
        replica = new_replica(assignment, self._now(), journal_is_new=journal_is_new or is_restored)
        self._replicas.put(replica)
        self._containers_seen |= assignment.spec.kind.needs_engine
        if assignment.stop:
            self.feed(replica.key, ev.StopAsked(rc.STOPPED))

    # ---- which replicas may begin

    def admit_soon(self) -> None:
        """Check which replicas may begin or get their signal, after this turn of the event loop."""
        self._news.notify()
        if (self._replicas.waiting or self._replicas.outlasting) and not (
            self._admit_due or self._parts.is_closing()
        ):
            self._admit_due = True
            asyncio.get_running_loop().call_soon(self._admit)

    def _admit(self) -> None:
        self._admit_due = False
        order = Order(self._replicas.values())
        for key in sorted(self._replicas.outlasting):
            if order.may_stop(self._replicas[key]):
                self.feed(key, ev.StopDue())
        if not self._replicas.waiting:
            return
        confirmed = self._parts.is_confirmed()
        removing = self.runner.removing
        # Ended replicas are many, and block no other replica once their files are gone.
        replicas = self._replicas.items()
        held = {key: item for key, item in replicas if item.phase is not Phase.ENDED or key in removing}
        for key in list(self._replicas.waiting):
            limits = self._settings.limits
            hold = self.why_waiting(held[key]) or order.why_waiting(held[key])
            gate = rc.gate(held[key], held, limits, confirmed=confirmed, removing=removing)
            if self.versions.is_barred(held[key].assignment):
                gate = BARRED
            self.feed(key, hold if hold and isinstance(gate, ev.Begin) else gate)
            held[key] = self._replicas.get(key, held[key])

    # ---- removals

    def _freed(self) -> None:
        """Use the space that a removal freed: write the journal if it waits, and admit waiting replicas."""
        if self._committer.trouble is not None:
            self._committer.request()
        self.admit_soon()

    def _drop(self, key: Key) -> None:
        self._replicas.drop(key)
        self._outbox.drop(key)
        self._news.notify()

    def sweep(self) -> None:
        """Remove all that is left of assignments that the last snapshot does not list."""
        for kind in self._kinds_seen():
            self._sweep(kind)
        if not self._has_swept:
            self._has_swept = True
            self._spawn(self._remove_unfinished_copies())

    def _sweep(self, kind: Kind) -> None:
        self._spawn(self.drivers[kind].sweep(lambda: [one.assignment for one in self._replicas.values()]))

    async def _remove_unfinished_copies(self) -> None:
        if await asyncio.to_thread(unfinished_copies.spare_volumes, self._settings.data_dir):
            await self.drivers.transfers(self.runner).tidy()

    def _kinds_seen(self) -> list[Kind]:
        kinds = [Kind.PROCESS] if self._processes_left or self.drivers.has_processes else []
        return [*kinds, Kind.CONTAINER] if self._containers_seen else kinds
