"""Reconciles the replicas of this node with the desired state of the cluster, also without a connection.

The supervisor owns what every node needs: the journal, the guard, the files and the logs. With the first work
it loads ``reconciler.py``, and so the state machine and the drivers: an idle node saves their memory.
It knows no connections: the agent passes desired states in and observations out.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import AsyncGenerator, Callable, Coroutine, Mapping
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from msgspec import UNSET

from swarmlet.clock import Clock
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Desired, Fallback
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import CallerTarget, ContentTarget, WorkTarget
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Assignment, Kind, Observation
from swarmlet.system.capabilities import lack_of
from swarmlet.workloads.driver_protocol import Driver, Settings
from swarmlet.workloads.guard import Guard
from swarmlet.workloads.lazy_network import LazyNetwork
from swarmlet.workloads.lifecycle.replica import OCCUPYING, Key, Now, Phase
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.committer import COLLECT_S, Committer
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.eviction import Room
from swarmlet.workloads.persistence.journal import Journal, JournalState
from swarmlet.workloads.persistence.outbox import Outbox
from swarmlet.workloads.persistence.volume_notes import has_volumes, volumes_root
from swarmlet.workloads.processes.preparation import prepare_machine
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.replica_logs import ReplicaLogs
from swarmlet.workloads.start_faults import StartFaults
from swarmlet.workloads.tasks import Notifier, begun, lasting

if TYPE_CHECKING:
    from swarmlet.model.log_lines import Range
    from swarmlet.workloads.lazy_network import Parts
    from swarmlet.workloads.reconciler import Reconciler
    from swarmlet.workloads.resources.volumes import Volumes
    from swarmlet.workloads.switches import Switches

__all__ = ["Settings", "Supervisor"]

logger = logging.getLogger(__name__)

#: Most seconds that :meth:`Supervisor.close` waits for processes to end by themselves.
CLOSE_GRACE_S = 8.0
#: Seconds before the agent reports that a replica is being prepared.
BEGINNING_S = 0.05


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
        self._room = room = Room(settings.limits, work.usage)
        self.contents = contents = Contents(Path(settings.data_dir, "content"), self._outbox.notify, room)
        self._guard = Guard(settings.data_dir, settings.node)
        self._given_drivers = drivers
        self._loaded: Reconciler | None = None
        self._switches: Switches | None = None
        self._journal = Journal(str(Path(settings.data_dir, "journal")), contents.sealed.key)
        self._committer = Committer(self._journal, self._state, self._saved, self._goes_unrecorded)
        self.logs = ReplicaLogs(Path(settings.data_dir, "output"), settings.node.name, self._spawn, now_ms)
        self._replicas = Held()
        self.network = LazyNetwork(self._network_parts, self._committer.request)
        contents.needed = self._replicas.content
        contents.sealed.needed = self._replicas.secrets
        self._fences: dict[str, int] = {}
        self._recorded = JournalState()
        self._applied = 0
        self._damage: SwarmletError | None = None
        self._start_faults = StartFaults(str(lack_of() or ""))
        self._lease = False
        self._snapshot_since_lapse = False
        self._applying = asyncio.Lock()
        self._news = Notifier()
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

    @property
    def volumes(self) -> Volumes:
        """The volumes of this node; for their list use :meth:`kept_volumes`, which loads nothing."""
        return self._reconciler().drivers.volumes

    @property
    def fallbacks(self) -> tuple[Fallback, ...]:
        """The switches that this node has taken back by itself."""
        return self._switches.fallbacks if self._switches else ()

    def kept_volumes(self) -> tuple[Kept, ...]:
        """Return the volumes of a started node, each with its size at the last count."""
        return self.volumes.kept() if self._loaded else ()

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
        ready = asyncio.Event()
        self._main = asyncio.create_task(self._serve(ready), name="workloads")
        await ready.wait()
        is_real, lease_until = self._given_drivers is None, 0.0
        if is_real:
            lease_until = await self._guard.start()
            await asyncio.to_thread(prepare_machine, self._settings.node, self._work)
        if state.replicas or self._damage or not is_real or await asyncio.to_thread(self._has_remains):
            self._reconciler().begin(is_journal_lost=self._damage is not None)
        if state.network:
            self.network.stored = state.network
            self.network.get()
        await self.logs.recall(state.replicas)
        for journalled in state.replicas:
            self._reconciler().recover(journalled)
        if state.switches:
            self._load_switches().resume()
        # An agent that restarts within its lease continues under that lease.
        left_s = lease_until - self._clock.boot()
        if left_s > 0:
            asyncio.get_running_loop().call_later(left_s, self._lapse_unless_held)
        else:
            self._lapse_unless_held()
        if self._loaded:
            self._loaded.admit_soon()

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
            self._snapshot_since_lapse |= desired.full
            if self._switches or desired.switches:
                desired = self._load_switches().follow(desired)
            if self._loaded or desired.assignments:
                is_new = self.generation == 0
                self._fences = self._reconciler().apply(desired, self._fences, journal_is_new=is_new)
            elif desired.full:
                self._fences = {}
            self._applied = desired.generation
            await self._committer.flush()
            if desired.full:
                self._damage = None
                if self._loaded:
                    self._loaded.sweep()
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
            if self._loaded:
                self._loaded.acknowledge(key, sequence)

    def lease(self, *, held: bool) -> None:
        """Set whether this node holds its lease; without it, ``on_partition: stop`` replicas end (N5)."""
        self._lease = held
        self._lapse_unless_held()
        if self._loaded:
            self._loaded.admit_soon()

    def _lapse_unless_held(self) -> None:
        if not self._lease:
            self._snapshot_since_lapse = False
            if self._loaded:
                self._loaded.lapse()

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
        if isinstance(end, ContentTarget):
            return self.contents.join(end)
        return self._reconciler().runner.open_target(end)

    @property
    def records(self) -> bool:
        """Whether the journal can be written; while it cannot, new replicas wait."""
        return self._committer.trouble is None

    @property
    def has_unwatched(self) -> bool:
        """Whether a replica waits for news from a container engine that does not answer."""
        return any(replica.sight for replica in self._replicas.values())

    @property
    def start_fault(self) -> str:
        """Why work lately did not start by a fault of this node; empty when there was none."""
        return self._start_faults.current(self._clock.boot())

    def trouble(self) -> str | None:
        """Return a sentence for ``/health`` about a problem (damaged journal, engine missing), if any."""
        for failure in (self._committer.trouble, self._damage):
            if failure is not None:
                return str(failure)
        return self._loaded.trouble() if self._loaded else None

    def engine_socket(self) -> str:
        """Return the socket of the container engine; an empty text until it was used."""
        engine = self._loaded.drivers.used_engine() if self._loaded else None
        return "" if engine is None else engine.path

    def engine_answers(self) -> None:
        """Connect to a container engine that came or was updated, and end the pauses of its replicas."""
        if self._loaded:
            self._loaded.engine_answers()

    async def stop_all(self, reason: str) -> None:
        """End every replica, containers too, and empty the journal: this node was removed or leaves."""
        if self._switches:
            self._switches.follow(Desired(0, 0, full=True, assignments=()))
        await self._reconciler().drop_all(reason)
        self._fences, self._applied = {}, 0
        self.network.clear()
        try:
            await self._committer.flush()
        except SwarmletError as failure:
            logger.warning("failed to clear the saved list of workloads (the journal): %s", failure)
        await self._reconciler().clear()

    def hurry(self) -> None:
        """End the grace of all replicas that are stopping."""
        if self._loaded:
            self._loaded.hurry()

    async def close(self) -> None:
        """Stop processes within their grace (at most 8 s), and leave containers running.

        The journal keeps all replicas, so that the next agent starts processes again and adopts containers.
        """
        if self._closing:
            return
        self._closing = True
        if self._switches:
            self._switches.close()
        if self._loaded:
            self._loaded.runner.stop_timers()
            graces = [replica.assignment.spec.stop_grace_s for replica in self._replicas.values()]
            await self._loaded.runner.end_processes(min(CLOSE_GRACE_S, max(graces, default=0.0)))
        if self._main is not None:
            self._journal.stop_editing()
            try:
                async with asyncio.timeout(5.0):
                    await self._committer.flush()
                    await self.logs.save(self._replicas.values())
            except (SwarmletError, TimeoutError) as failure:
                logger.warning("failed to save the list of workloads (the journal) at shutdown: %s", failure)
            self._main.cancel()
            await asyncio.wait([self._main])
        if self._loaded:
            await self._loaded.drivers.close()
        await self._guard.close()  # it watches the workloads that run on without this agent

    # ---- tasks

    async def _serve(self, ready: asyncio.Event) -> None:
        async with asyncio.TaskGroup() as group:
            self._group = group
            group.create_task(lasting(self._committer.run))
            group.create_task(lasting(self.contents.run))
            ready.set()
            await self._news.until(lambda: self._loaded)
            self._reconciler().watch_storage()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        if self._group is None:
            work.close()
            raise RuntimeError("the supervisor was not started")
        return begun(self._group, work)

    # ---- the first work

    def _reconciler(self) -> Reconciler:
        """Return what runs replicas, which is loaded when first needed."""
        if self._loaded is None:
            from swarmlet.workloads.reconciler import Reconciler, ReconcilerParts  # noqa: PLC0415 - its job

            parts = ReconcilerParts(
                settings=self._settings,
                replicas=self._replicas,
                committer=self._committer,
                outbox=self._outbox,
                contents=self.contents,
                room=self._room,
                work=self._work,
                logs=self.logs,
                guard=self._guard,
                network=self.network,
                start_faults=self._start_faults,
                news=self._news,
                spawn=self._spawn,
                now=lambda: Now(self._clock.boot(), self._now_ms(), self._rng.random()),
                now_ms=self._now_ms,
                is_confirmed=lambda: self._lease and self._snapshot_since_lapse,
                is_closing=lambda: self._closing,
                versions=self._recorded.versions or b"",
            )
            self._loaded = Reconciler(parts, self._given_drivers)
            self._news.notify()
        return self._loaded

    def _load_switches(self) -> Switches:
        """Return the switches of this node, whose code only the devices of fleets need."""
        if self._switches is None:
            from swarmlet.workloads.switches import Switches, SwitchParts  # noqa: PLC0415 - see above

            reconciler = self._reconciler()
            shared = self._replicas, self.contents, self._committer, self._spawn
            parts = SwitchParts(*shared, self._change, reconciler.feed, lambda: self._fences)
            self._switches = switches = Switches(parts, self._recorded.switches or b"")
            reconciler.why_waiting, self._replicas.list_spared = switches.why_waiting, switches.list_spared
        return self._switches

    def _change(self, assignments: tuple[Assignment, ...], removed: tuple[str, ...]) -> None:
        """Apply a change that this node has decided on; the cluster may know its assignments already."""
        desired = Desired(self._applied, self._applied, full=False, assignments=assignments, removed=removed)
        self._fences = self._reconciler().apply(desired, self._fences, journal_is_new=True)
        self._outbox.notify()

    def _network_parts(self) -> Parts:
        reconciler = self._reconciler()
        return self._settings, self._replicas, reconciler.runner, reconciler.drivers, self._spawn

    def _has_remains(self) -> bool:
        """Return whether earlier work has left files that have to be reported, watched or removed. Blocks."""
        data_dir = self._settings.data_dir
        return bool(
            self._work.has_remains()
            or self._work.path_of("results").exists()
            or has_volumes(volumes_root(data_dir, self._settings.node.cluster_id))
            or unfinished_copies.spare_volumes(data_dir)
        )

    # ---- state

    def _state(self) -> JournalState:
        return JournalState(
            generation=self._applied,
            replicas=tuple(self._replicas.values()),
            fences=self._fences,
            network=self.network.stored or UNSET,
            versions=(self._loaded.versions.stored or UNSET) if self._loaded else self._recorded.versions,
            switches=(self._switches.stored or UNSET) if self._switches else self._recorded.switches,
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
