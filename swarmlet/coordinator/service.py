"""Builds the coordinator from its parts, and runs it until it is stopped.

Order of the start: lock, keys, store, refused certificates, expected nodes, ports, admin socket. So no
request is answered before all parts are ready. The stop has the reverse order, and takes a few seconds.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import logging
from collections.abc import AsyncIterator, Awaitable, Coroutine, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec import UNSET

from swarmlet._native import ServerTls
from swarmlet.coordinator import notification_start, pending_objects, proxy_start
from swarmlet.coordinator.api.api_switch import ApiSwitch
from swarmlet.coordinator.api.https_setup import ApiPort, ApiWish
from swarmlet.coordinator.api.server import served
from swarmlet.coordinator.authority import clock_recovery
from swarmlet.coordinator.authority.ca import Authority
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.leaf import Leaf
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control import problems
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.control.images.pull_loop import PullLoop
from swarmlet.coordinator.control.workloads import leased
from swarmlet.coordinator.discovery.announcer import Announcing
from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.downloads.agent_files import signing_keys
from swarmlet.coordinator.downloads.server import Downloads
from swarmlet.coordinator.host.addresses import reached_at
from swarmlet.coordinator.host.listeners import Flood, Listening, ListenOptions, listen
from swarmlet.coordinator.host.local_agent import LocalAgent
from swarmlet.coordinator.host.own_address import KnownAddress, OwnAddress
from swarmlet.coordinator.host.timekeeper import Timekeeper
from swarmlet.coordinator.http import sockets
from swarmlet.coordinator.joining.enrollment import Enrollment
from swarmlet.coordinator.joining.minter import Minter
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.joining.pairings import Pairings
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.log_store import LogStore
from swarmlet.coordinator.mesh import work_events
from swarmlet.coordinator.mesh.hub import Hub, Peers
from swarmlet.coordinator.mesh.hub import Terms as MeshTerms
from swarmlet.coordinator.nodes.connections import Connections, Peer, node_bytes, node_text
from swarmlet.coordinator.nodes.ephemeral_sweep import EphemeralSweep
from swarmlet.coordinator.nodes.expired_certificates import ExpiredCertificates
from swarmlet.coordinator.nodes.heard_nodes import Attendance
from swarmlet.coordinator.nodes.history_recorder import Recording
from swarmlet.coordinator.nodes.image_requests import fetch_image
from swarmlet.coordinator.nodes.lease_events import Leases, longest_return_ms
from swarmlet.coordinator.nodes.lease_grants import FORM as LONG_LEASES_FORM
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.lost_volumes import LostVolumes
from swarmlet.coordinator.nodes.members import Members, MembersParts
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.nodes.port_connections import PortConnections
from swarmlet.coordinator.nodes.restore_fencing import RestoreFencing
from swarmlet.coordinator.nodes.secrets import Secrets
from swarmlet.coordinator.nodes.singleton_hold import release_singletons
from swarmlet.coordinator.notifications.outbox import Outbox
from swarmlet.coordinator.port_checks import PortChecks
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.scheduling.load_sampler import LoadSampler
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.service_relay import ServiceRelay
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import local_names
from swarmlet.coordinator.state.housekeeping import Housekeeping
from swarmlet.coordinator.state.repeat_counter import RepeatCounter
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import AnyCommand, RenewIntermediate
from swarmlet.coordinator.store.results import Result, Snapshot
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.transfers.schedule import Transfers
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.updating.node_updates import NodeUpdates, UpdateParts
from swarmlet.coordinator.updating.own_program import UNCHANGING, OwnProgram
from swarmlet.coordinator.views.ephemeral_notes import ephemeral_notes
from swarmlet.coordinator.views.overview import FixedValues, lost_volume_notes, overview
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link import events as ev
from swarmlet.link.engine import Link
from swarmlet.link.local_nodes import is_here
from swarmlet.link.messages import PROTOCOL_VERSION, Outranked, Settings
from swarmlet.link.network_messages import ConnectWant
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address, is_loopback, parse_address
from swarmlet.model.announcement import Announcement
from swarmlet.model.notes import HasNotes, Note
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.views import ClusterView
from swarmlet.system.port_holders import Use, mark

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

logger = logging.getLogger(__name__)

#: Seconds in which the client reads the answer to the last request.
_ANSWERED_S = 0.2


class CoordinatorConfig(NamedTuple):
    """The configuration of a coordinator."""

    directory: Path
    options: ListenOptions
    terms: Terms = Terms()
    flood: Flood = Flood()
    accept_clock: bool = False
    announce: bool = False
    gossip_ms: int | None = None
    logs_bytes: int = 1_000_000_000
    api: ApiWish | None = None
    api_switch: ApiSwitch | None = None
    local_logins: bool = False
    agents_dir: Path | None = None
    program: OwnProgram = UNCHANGING
    rank: RestoreFencing | None = None
    notes: tuple[Note, ...] = ()


async def _copy_offsite(services: Services) -> None:
    """Start off-site copies until cancelled; their code is imported once they are turned on."""
    await services.until(lambda: bool(services.cluster.names.of_app(OFFSITE_APP)))
    from swarmlet.coordinator.control.offsite import loop  # noqa: PLC0415 - see above

    await loop.run(services)


class Ending(enum.Enum):
    """The reason why a coordinator ends."""

    TOLD = enum.auto()
    #: The coordinator restarts as a member of a group.
    RESTART_IN_GROUP = enum.auto()


class Coordinator:
    """Connects all parts, in one constructor, so that a reader finds every connection in one place."""

    def __init__(  # noqa: PLR0913, PLR0915, PLR0917 - the composition root gets all opened parts
        self,
        config: CoordinatorConfig,
        keys: Keys,
        store: Store,
        snapshot: Snapshot,
        clock: Timekeeper,
        tasks: asyncio.TaskGroup,
        group: Group | None = None,
    ) -> None:
        if snapshot.cluster is None:
            raise error(Code.CLUSTER_MISSING, path=str(config.directory))
        self._config = config
        self._store = store
        self._clock = clock
        self._tasks, self._group = tasks, group
        self._denied = snapshot.denied
        absence_ms = clock.wall_ms() - snapshot.recorded_ms
        self._return_ms = longest_return_ms(absence_ms, len(snapshot.nodes))
        self._started_ms = clock.wall_ms()
        self._stopping = False
        self._ended, self._ending = asyncio.Event(), Ending.TOLD
        self._failure: str | None = None
        self._listening, self._own_address = Listening(), OwnAddress(config.directory)
        self._marks = contextlib.ExitStack()
        self._notes = list(config.notes)
        self._api_notes: list[Note] = []
        self._outbox = Outbox()
        self._data_keys, self._keep_keys = keys.data, keys.files.keep_data_keys
        self._cluster = cluster = ClusterState(snapshot.cluster, keys.data, is_here)
        cluster.load(
            (*snapshot.past_keepers, *snapshot.nodes),
            snapshot.workloads,
            snapshot.assignments,
            snapshot.versions,
        )
        cluster.is_disk_full = (lambda: store.short_of_room) if group is None else group.watchdog.is_disk_full
        cluster.load_rest(snapshot.generations, snapshot.people)
        self._state_writer = state_writer = StateWriter(store, cluster, tasks, RepeatCounter(snapshot.tried))
        self._registry = registry = NodeStates(config.terms, self._return_ms)
        self._leaf = Leaf(keys.authority, keys.files, clock)
        self._link = Link(self._on_event)
        engine = self._link.engine
        self._enrollment = Enrollment(
            state_writer.apply,
            store,
            keys.authority,
            snapshot.cluster.token_keys,
            self._settings,
            clock,
            missed_ms=clock.missed_ms,
            paired=lambda jti: self._pairing.made(jti),  # noqa: PLW0108 - the pairing service is made later
            update_keys=lambda: signing_keys(config.agents_dir),
        )
        self._content = (
            Content(config.directory / coordinator_paths.CONTENT) if group is None else group.files.content
        )
        self._members = Members(
            MembersParts(
                engine, cluster, state_writer, registry, self._enrollment, clock, self._content, config.terms
            )
        )
        if group is not None:
            self._members.grants.older_coordinator = partial(group.older_than, LONG_LEASES_FORM)
        mesh = MeshTerms(config.directory, snapshot.cluster.cluster_id, config.gossip_ms)
        peers = Peers(
            self._members.connections_by_node, self._connection, lambda uid: cluster.nodes[uid].state_reason
        )
        self._hub = hub = Hub(engine, mesh, clock, tasks, peers, state_writer.apply)
        self._members.on_removed(hub.removed)
        state_writer.on_changed(hub.changed)
        state_writer.on_changed(partial(work_events.follow, hub.happenings, cluster))
        self._announcing = Announcing(
            self._announcement,
            config.options.bind,
            clock,
            self._local_names,
        )
        self._downloads = Downloads(config.agents_dir, keys.tokens)
        self._mint = Minter(
            state_writer.apply,
            store,
            keys.tokens,
            keys.authority,
            clock,
            cluster_name=snapshot.cluster.name,
            endpoints=self._endpoints,
            installer=lambda chosen: self._downloads.installer(chosen or self._first_endpoints()),
        )
        table = Pairings(snapshot.cluster.cluster_id, on=snapshot.cluster.pairing)
        self._pairing = PairingService(table, lambda: self._leaf.authority.pin, self._mint, clock, tasks)
        state_writer.on_changed(self._pairing.changed)
        carried = PortConnections(
            self._members.open_stream, self._members.streams.most_connections, cluster.called
        )
        self._publishing = PortProxy(
            cluster, carried, config.options.bind, tasks, LocalAgent(config.directory)
        )
        self._publishing.proxies = lambda: self._members.network.state.directory.proxies
        handlers = {
            ConnectWant: ServiceRelay(cluster, self._members.network, self._publishing).connect,
            **self._members.handlers,
            **hub.handlers,
            **self._pairing.handlers,
            **Secrets(store, cluster, keys.data, self._members.streams.is_lent).handlers,
        }
        rank = config.rank or RestoreFencing(config.directory, self._ended)
        rank.on_outranked, self._restore = self._ended.set, rank.own
        self._hold = rank.begin(snapshot, clock, config.terms)
        handlers[Outranked] = partial(rank.reported, cluster.nodes)
        self._connections = Connections(engine, cluster, clock, tasks, handlers, state_writer.apply, rank.own)
        self._leases = Leases(registry, cluster, state_writer, clock, tasks)
        self._publishing.is_off = self._is_trial = rank.is_trial
        state_writer.on_changed(self._publishing.changed)
        self._planning = SchedulerLoop(
            cluster,
            state_writer,
            registry,
            clock,
            LoadSampler(cluster.loads, engine, clock).renew,
            fetch_image=partial(fetch_image, self._members),
        )
        self._port_checks = PortChecks(
            cluster,
            self._members.network.state,
            self._members.open_stream,
            self._is_metered,
            self._on_listening,
        )
        carried.on_refused = self._port_checks.refused
        state_writer.on_changed(self._port_checks.changed)
        self._recording = Recording(
            cluster, self._members.heartbeats, clock, config.directory / coordinator_paths.HISTORY
        )
        self._collecting = LogCollector(
            cluster,
            self._members.output,
            LogStore(config.directory / coordinator_paths.LOGS, config.logs_bytes),
        )
        self._housekeeping = Housekeeping(store, state_writer, cluster, clock, clock.proven_ms, self._content)
        self._sweep = EphemeralSweep(store, state_writer, cluster, registry, clock, clock.proven_ms)
        steps = Steps(cluster, self._members, state_writer, store, self._content, clock, self._planning.wake)
        self._transfers = Transfers(steps, tasks, config.directory / coordinator_paths.RESTORING)
        self._node_updates = NodeUpdates(
            UpdateParts(
                cluster, self._members, state_writer, store, self._content, clock, tasks, hub.update_event,
                config.agents_dir, group,
            )
        )  # fmt: skip
        self._members.on_welcomed = self._node_updates.wake
        state_writer.on_changed(self._on_change)

    # ---- start and stop

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the coordinator for the length of an ``async with`` block."""
        loops: list[asyncio.Task[None]] = []
        cleanup = contextlib.AsyncExitStack()
        try:
            self._listen(await self._prepare())
            path, notes = sockets.prepare(self._config.directory)
            self._notes += [*self._listening.start_notes, *notes]
            start = self._tasks.create_task
            loops += map(start, self._own_loops())
            self._members.on_lent = self._planning.wake
            self._planning.wake()
            self._publishing.begin()
            port = await cleanup.enter_async_context(self._api_port())
            services = port.services
            loops += map(start, self._operations(services))
            if self._group is not None:
                self._group.on_changed = self._members.resettle
                loops.append(start(self._group.lead(self._listening.endpoints, self._cluster)))
            async with served(services, path), cleanup, self._deciding():
                self._log_ready()
                self._config.program.parent.connected()
                yield
                logger.info("the coordinator stops")
                self._leases.stop()
                self._members.say_goodbye()
                with contextlib.suppress(SwarmletError):  # a full disk must not prevent the stop
                    await self._housekeeping.count()
        finally:
            self._stopping = True
            await cleanup.aclose()
            self._leases.stop()
            self._members.grants.stop()
            self._publishing.stop()
            for loop in loops:
                loop.cancel()
            self._marks.close()
            await self._link.stop()
            await self._downloads.stop()
            self._enrollment.close()

    def _own_loops(self) -> Iterator[Coroutine[Any, Any, None]]:
        """Yield the loops of the parts, in the order of their start."""
        cluster, members, clock = self._cluster, self._members, self._clock
        lost_volumes = LostVolumes(cluster, members, self._hub.volume_event)
        self._state_writer.on_changed(lost_volumes.changed)
        yield release_singletons(self._hold, cluster, members, clock)
        yield from (self._planning.run(), self._planning.send_back())
        yield self._leaf.keep(self._use_tls, self._use_authority)
        yield from (self._housekeeping.run(), self._hub.run(), self._sweep.run(), self._collecting.run())
        yield from (
            self._recording.run(),
            self._port_checks.run(self._store, clock.wall_ms),
            lost_volumes.run(),
        )
        yield ExpiredCertificates(members.connections_by_node, cluster, clock).run()
        yield clock.watch(self._on_jump)
        if self._config.announce:
            yield self._announcing.run()

    def _operations(self, services: Services) -> Iterator[Coroutine[Any, Any, None]]:
        """Yield the loops that act by themselves."""
        yield from (PullLoop(services).run(), self._transfers.run(), self._node_updates.run())
        yield from (module.run(services) for module in (leased, proxy_start, problems, pending_objects))
        if not self._is_trial:  # the nodes of the real cluster are not down
            yield notification_start.run(services)
            yield _copy_offsite(services)  # two clusters must not prune one repository

    @contextlib.asynccontextmanager
    async def _api_port(self) -> AsyncIterator[ApiPort]:
        """Keep the port for other machines open or closed, as its switch says, during a block."""
        config, switch = self._config, self._config.api_switch

        async def turn(address: Address | None) -> str:
            note = await switch.turn(port, config.api, address) if switch else ""
            self._api_notes = []
            return note

        services = replace(self._services(), switch_api=switch and turn)
        async with ApiPort(services, self._api_hosts, has_local_logins=config.local_logins) as port:
            if switch is None:
                await port.open(config.api)
            else:
                self._api_notes = await switch.begin(port, config.api)
            yield port

    @contextlib.asynccontextmanager
    async def _deciding(self) -> AsyncIterator[None]:
        """Let the watchdog of a group count this coordinator as deciding, during a block."""
        interval_s = self._config.terms.heartbeat_ms / 1000
        attendance = Attendance(self._cluster, self._registry, self._members, interval_s, self._clock)
        with contextlib.nullcontext() if self._group is None else self._group.watchdog.deciding(attendance):
            yield

    async def until(self, over: Awaitable[object]) -> Ending:
        """Wait until the coordinator ends; return the reason.

        Raises:
            SwarmletError: ``SWL-799`` when the engine failed.
        """
        ending = asyncio.ensure_future(over)
        ending.add_done_callback(lambda _: self._ended.set())
        try:
            await self._ended.wait()
        finally:
            ending.cancel()
        if self._failure is not None:
            raise error(Code.INTERNAL, detail=f"the network engine ended: {self._failure}")
        return self._ending

    def _on_listening(self, workload_id: str) -> None:
        self._publishing.forget_refusals(workload_id)
        self._planning.replan(workload_id)

    def _restart_in_group(self) -> None:
        """Restart as a member of a group, once the request for it was answered.

        Raises:
            SwarmletError: ``SWL-626`` for a trial.
        """
        if self._is_trial:
            raise error(Code.TRIAL_STAYS_ALONE)
        self._ending = Ending.RESTART_IN_GROUP
        asyncio.get_running_loop().call_later(_ANSWERED_S, self._ended.set)

    async def _prepare(self) -> ServerTls:
        """Restore the state in memory: refused certificates, expected nodes, ceilings of tokens.

        Returns:
            The TLS configuration. It is signed before any record is written: a record must not fix a cluster
            time at which no certificate can be signed.
        """
        renewed = await self._leaf.renew_intermediate()
        tls = self._leaf.fresh()
        if renewed:
            await self._use_authority(self._leaf.authority)
        now_ms, tokens = self._clock.wall_ms(), await self._store.read(queries.tokens)
        if self._config.accept_clock:
            await clock_recovery.accept(self._state_writer.apply, self._leaf.authority.intermediate, now_ms)
        clock_recovery.keep_leap(self._config.directory, self._clock.leap)
        await clock_recovery.revoke_unborn(self._state_writer.apply, tokens, now_ms)
        engine = self._link.engine
        engine.deny([bytes.fromhex(serial) for serial in self._denied])
        self._enrollment.remember(tokens)
        for node_uid in await self._leases.restart():
            lease_ms = self._config.terms.longest_ms(self._cluster.nodes[node_uid])
            engine.expect(node_bytes(node_uid), lease_ms + self._return_ms)
        return tls

    def _listen(self, tls: ServerTls) -> None:
        config = self._config
        self._listening = listen(self._link.engine, tls, config.options, config.flood, config.directory)
        for bound, use in zip(self._listening.bound, (Use.CLUSTER, Use.SECOND), strict=False):
            self._marks.enter_context(mark(*parse_address(bound), use))
        self._address()
        self._hub.begin(self._listening.endpoints[0], reached_at(config.options.bind)[0])

    def _log_ready(self) -> None:
        listening = self._listening
        addresses = {"endpoints": ", ".join(listening.endpoints), "listeners": ", ".join(listening.bound)}
        logger.info("the coordinator is ready", extra=addresses)
        for note in (*self._notes, *self._notes_of_parts()):
            logger.warning("%s", note)

    # ---- values for the parts

    def _settings(self, node_uid: str) -> Settings:
        cluster, terms = self._cluster.cluster, self._config.terms
        node, peer = self._cluster.nodes.get(node_uid), self._members.connections_by_node().get(node_uid)
        return Settings(
            cluster_id=cluster.cluster_id,
            cluster_name=cluster.name,
            endpoints=self._endpoints(),
            ca_pins=(self._leaf.authority.pin,),
            heartbeat_ms=terms.heartbeat_ms,
            lease_ms=terms.lease_ms,
            vote=None if self._group is None else self._group.vote_of(node_uid),
            root=True if node is not None and "root" in node.capabilities else UNSET,
            restore=self._restore or UNSET,
            low_data=peer.low_data if peer is not None and peer.low_data else UNSET,
        )

    def _is_metered(self, node_uid: str) -> bool:
        peer = self._members.connections_by_node().get(node_uid)
        return peer is not None and bool(peer.low_data)

    def _announcement(self) -> Announcement:
        cluster, listening = self._cluster.cluster, self._listening
        return Announcement(
            cluster_id=cluster.cluster_id,
            cluster_name=cluster.name,
            key=self._leaf.authority.pin.hex(),
            protocol=PROTOCOL_VERSION,
            port=parse_address(listening.bound[0]).port,
            endpoints=tuple(
                endpoint for endpoint in listening.endpoints if not is_loopback(parse_address(endpoint).host)
            ),
        )

    def _services(self) -> Services:
        return Services(
            clock=self._clock,
            store=self._store,
            cluster=self._cluster,
            state_writer=self._state_writer,
            on_changed=self._state_writer.on_changed,
            until=self._state_writer.until,
            planning=self._planning,
            members=self._members,
            mint=self._mint,
            overview=self._overview,
            stopping=asyncio.Event(),
            notes=self._all_notes,
            check_ports=self._port_checks.before_update,
            outbox=self._outbox,
            troubles=self._troubles,
            mesh=self._hub,
            pairing=self._pairing,
            keys=self._data_keys,
            keep_keys=self._keep_keys,
            content=self._content,
            publishing=self._publishing,
            network=self._members.network.state,
            transfers=self._transfers,
            node_updates=self._node_updates,
            program=self._config.program,
            collecting=self._collecting,
            history=self._recording.history,
            group=self._group,
            hosts=self._api_hosts,
            address=self._address,
            take_company=self._restart_in_group,
        )

    def _endpoints(self) -> tuple[str, ...]:
        """Return the cluster's addresses for nodes: this coordinator's first, then the others'."""
        others = () if self._group is None else self._group.others()
        return (*self._listening.endpoints, *(endpoint for other in others for endpoint in other.endpoints))

    def _first_endpoints(self) -> tuple[str, ...]:
        """Return the best address of each coordinator, this one's first."""
        others = () if self._group is None else self._group.others()
        return (*self._listening.endpoints[:1], *(first for other in others for first in other.endpoints[:1]))

    def _address(self) -> KnownAddress:
        return self._own_address.follow(self._listening.endpoints, self._clock.wall_ms())

    def _api_hosts(self) -> tuple[str, ...]:
        """Return this machine's hosts for API clients, used unless the API port is bound to one address."""
        return tuple(parse_address(endpoint).host for endpoint in self._listening.endpoints)

    async def _overview(self) -> ClusterView:
        facts = FixedValues(
            directory=str(self._config.directory),
            fingerprint=f"SHA256:{self._leaf.authority.pin.hex()}",
            endpoints=self._listening.endpoints,
            listeners=self._listening.bound,
            notes=tuple(map(str, await self._own_notes())),
            started_ms=self._started_ms,
            heartbeat_ms=self._config.terms.heartbeat_ms,
            lease_ms=self._config.terms.lease_ms,
            pairing=self._pairing.on,
            downloads=await self._downloads.processors(),
        )
        return await overview(facts, self._cluster, self._planning, self._clock, self._stats)

    def _local_names(self) -> dict[str, LocalName]:
        """Return the names in ``.local``: those of published ports, and the domains that end so."""
        directory = self._members.network.state.directory
        names = {name: LocalName(port) for name, port in self._publishing.names().items()}
        return names | local_names(self._cluster, directory.proxies, directory.sites)

    async def _all_notes(self) -> list[Note]:
        notes = [*await self._own_notes(), *lost_volume_notes(self._cluster)]
        if any(row.spec.pod and not row.stopping for row in self._cluster.workloads.values()):
            from swarmlet.coordinator.kube import empty_services  # noqa: PLC0415 - most clusters have no pods

            notes += await empty_services.notes(self._services())
        return notes

    async def _own_notes(self) -> list[Note]:
        """Return the notes of the start, of the parts, and of ephemeral nodes."""
        tokens = await self._store.read(queries.ephemeral_tokens)
        down = await self._store.read(queries.down_ephemeral_nodes)
        of_groups = ephemeral_notes(tokens, down, self._clock.wall_ms())
        return [*self._notes, *self._notes_of_parts(), *of_groups]

    def _troubles(self) -> tuple[str, ...]:
        return tuple(map(str, self._notes_of_parts()))

    def _notes_of_parts(self) -> list[Note]:
        """Return the current problems that can be solved while this coordinator runs."""
        group = self._group
        machine = "" if group is None else f"the coordinator {group.own_name()}: "
        notes = [] if (clock := self._clock.note) is None else [Note("clock", machine + clock)]
        notes += () if self._is_trial else (*self._listening.notes(), *self._api_notes)
        parts: tuple[HasNotes | None, ...] = (
            self._leaf, self._announcing, self._hub, self._transfers, self._node_updates, self._publishing,
            group, self._outbox,
        )  # fmt: skip
        notes += (note for part in parts if part is not None for note in part.notes())
        if self._members.network.state.directory.proxies:
            notes += domains_of(self._services()).warnings()
        if self._store.short_of_room:
            summary = f"the disk that holds {self._config.directory} is full"
            kinds = "removals, revocations, states of nodes and their certificates"
            notes.append(Note("disk", summary, f"only {kinds} are recorded, from a reserve", "free space"))
        return notes

    def _stats(self) -> dict[str, int]:
        stored = {f"store_{name}": value for name, value in self._store.stats().items()}
        discovery = {f"discovery_{name}": count for name, count in self._announcing.counts().items()}
        joins = {f"door_{name}": count for name, count in self._enrollment.counts.items()}
        downloads = {f"downloads_{name}": count for name, count in self._downloads.counts.items()}
        return {**self._link.engine.stats(), **stored, **discovery, **joins, **downloads}

    def _use_tls(self, tls: ServerTls) -> None:
        for listener in self._listening.listeners:
            self._link.engine.set_tls(listener, tls)

    async def _use_authority(self, authority: Authority) -> None:
        # Use the authority first, so that a full disk, which refuses the record, does not delay its use.
        self._enrollment.use(authority)
        await self._state_writer.apply(
            RenewIntermediate(at_ms=self._clock.wall_ms(), actor=ACTOR, intermediate=authority.intermediate)
        )

    def _on_change(self, command: AnyCommand, _result: Result) -> None:
        self._clock.recorded(command.at_ms)
        self._announcing.wake()
        self._planning.wake()

    def _on_jump(self) -> None:
        clock_recovery.keep_leap(self._config.directory, self._clock.leap)
        self._hub.turn()  # a new epoch sends members the new time for gossip

    # ---- events of the engine

    def _on_event(self, event: ev.Event) -> None:
        match event:
            case ev.Frame():
                self._connections.frame(event.conn, event.kind, event.stream, event.payload)
            case ev.Opened():
                self._connections.opened(event.conn, event.address, event.exporter, event.peer)
            case ev.Closed() | ev.Drained() | ev.Carried():
                self._on_connection_event(event)
            case ev.Lease() if self._stopping:
                pass  # this coordinator stops, so its nodes are not lost; the next start judges them
            case ev.Lease():
                self._leases.changed(node_text(event.uid), event.state, event.age_ms)
            case ev.Health():
                self._leases.health(node_text(event.uid), event.health)
                self._planning.wake()
            case ev.Gossip() | ev.GossipBody():
                self._hub.happened(event)
            case ev.Https():
                self._downloads.accept(event.descriptor)
            case ev.Failed():
                self._failure = event.detail
                self._ended.set()

    def _connection(self, conn: int) -> Peer | None:
        return self._connections.get(conn)

    def _on_connection_event(self, event: ev.Closed | ev.Drained | ev.Carried) -> None:
        """Handle a connection that ended or has room again, or whose stream ended."""
        if isinstance(event, ev.Closed):
            closed = self._connections.closed(event.conn)
            if closed is not None:
                self._members.closed(closed, event.reason)
            return
        peer = self._connections.get(event.conn)
        if peer is not None and isinstance(event, ev.Carried):
            self._members.streams.carried(peer, event)
        elif peer is not None:
            self._members.drained(peer)
