"""Builds the parts of the coordinator, and connects them to each other and to the network engine."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from msgspec import UNSET

from swarmlet.coordinator.api.api_switch import ApiSwitch
from swarmlet.coordinator.api.https_setup import ApiWish
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.leaf import Leaf
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.discovery.announcer import Announcing
from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.downloads.agent_files import signing_keys
from swarmlet.coordinator.downloads.server import Downloads
from swarmlet.coordinator.host.listeners import Flood, Listening, ListenOptions
from swarmlet.coordinator.host.local_agent import LocalAgent
from swarmlet.coordinator.host.timekeeper import Timekeeper
from swarmlet.coordinator.image_supply.offers import OfferParts, Offers
from swarmlet.coordinator.joining.enrollment import Enrollment
from swarmlet.coordinator.joining.minter import Minter
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.joining.pairings import Pairings
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.log_store import LogStore
from swarmlet.coordinator.mesh import work_events
from swarmlet.coordinator.mesh.event_recorder import EventRecording
from swarmlet.coordinator.mesh.hub import Hub, Peers
from swarmlet.coordinator.mesh.hub import Terms as MeshTerms
from swarmlet.coordinator.nodes.connections import Connections, Peer, node_text
from swarmlet.coordinator.nodes.ephemeral_sweep import EphemeralSweep
from swarmlet.coordinator.nodes.history_recorder import Recording
from swarmlet.coordinator.nodes.image_requests import fetch_image
from swarmlet.coordinator.nodes.lease_events import Leases, longest_return_ms
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.members import Members, MembersParts
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.nodes.port_connections import PortConnections
from swarmlet.coordinator.nodes.restore_fencing import RestoreFencing
from swarmlet.coordinator.nodes.secrets import Secrets
from swarmlet.coordinator.nodes.usage_recorder import UsageRecording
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
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.reserve import lacks_room
from swarmlet.coordinator.store.results import Result, Snapshot
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.transfers.schedule import Transfers
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.updating.node_updates import NodeUpdates, UpdateParts
from swarmlet.coordinator.updating.own_program import UNCHANGING, OwnProgram
from swarmlet.errors import Code, error
from swarmlet.link import events as ev
from swarmlet.link.engine import Link
from swarmlet.link.local_nodes import is_here
from swarmlet.link.messages import Outranked, Settings
from swarmlet.link.network_messages import ConnectWant
from swarmlet.model import coordinator_paths
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.announcement import Announcement
from swarmlet.model.compatibility import PROTOCOL
from swarmlet.model.notes import Note

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group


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
    fetches_images: bool = False
    api: ApiWish | None = None
    api_switch: ApiSwitch | None = None
    local_logins: bool = False
    agents_dir: Path | None = None
    program: OwnProgram = UNCHANGING
    rank: RestoreFencing | None = None
    notes: tuple[Note, ...] = ()


class Wiring:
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
        self.config = config
        self.store = store
        self.clock = clock
        self.tasks, self.group = tasks, group
        self.denied = snapshot.denied
        absence_ms = clock.wall_ms() - snapshot.recorded_ms
        self.return_ms = longest_return_ms(absence_ms, len(snapshot.nodes))
        self.started_ms = clock.wall_ms()
        self.stopping = False
        self.ended = asyncio.Event()
        self.failure: str | None = None
        self.listening = Listening()
        self.outbox = Outbox()
        self.data_keys, self.keep_keys = keys.data, keys.files.keep_data_keys
        self.cluster = cluster = ClusterState(snapshot.cluster, keys.data, is_here)
        if snapshot.cluster.keeps_apps:
            cluster.load_apps(Registry(snapshot.apps, snapshot.instances, snapshot.definitions))
        cluster.load(
            (*snapshot.past_keepers, *snapshot.nodes),
            snapshot.workloads,
            snapshot.assignments,
            snapshot.versions,
        )
        cluster.is_disk_full = (
            (lambda: store.short_of_room or lacks_room(config.directory))
            if group is None
            else group.watchdog.is_disk_full
        )
        cluster.load_rest(snapshot.generations, snapshot.people)
        self.state_writer = state_writer = StateWriter(
            store, cluster, tasks, RepeatCounter(snapshot.tried), group
        )
        self.registry = registry = NodeStates(config.terms, self.return_ms)
        self.leaf = Leaf(keys.authority, keys.files, clock)
        self.link = Link(self._on_event)
        engine = self.link.engine
        self.enrollment = Enrollment(
            state_writer.apply,
            store,
            keys.authority,
            snapshot.cluster.token_keys,
            self._settings,
            clock,
            missed_ms=clock.missed_ms,
            paired=lambda jti: self.pairing.made(jti),  # noqa: PLW0108 - the pairing service is made later
            update_keys=lambda: signing_keys(config.agents_dir),
        )
        self.content = (
            Content(config.directory / coordinator_paths.CONTENT) if group is None else group.files.content
        )
        self.members = Members(
            MembersParts(
                engine, cluster, state_writer, registry, self.enrollment, clock, self.content, config.terms
            )
        )
        mesh = MeshTerms(config.directory, snapshot.cluster.cluster_id, config.gossip_ms)
        peers = Peers(
            self.members.connections_by_node, self._connection, lambda uid: cluster.nodes[uid].state_reason
        )
        self.hub = hub = Hub(engine, mesh, clock, tasks, peers, state_writer.apply)
        hub.happenings.name_of = cluster.called
        self.members.on_removed(hub.removed)
        state_writer.on_changed(hub.changed)
        state_writer.on_changed(partial(work_events.follow, hub.happenings, cluster))
        self.announcing = Announcing(
            self._announcement,
            config.options.bind,
            clock,
            self._local_names,
        )
        self.downloads = Downloads(config.agents_dir, keys.tokens)
        self.mint = Minter(
            state_writer.apply,
            store,
            keys.tokens,
            keys.authority,
            clock,
            cluster_name=snapshot.cluster.name,
            endpoints=self._endpoints,
            installer=lambda chosen: self.downloads.installer(chosen or self._first_endpoints()),
        )
        table = Pairings(snapshot.cluster.cluster_id, on=snapshot.cluster.pairing)
        self.pairing = PairingService(table, lambda: self.leaf.authority.pin, self.mint, clock, tasks)
        state_writer.on_changed(self.pairing.changed)
        carried = PortConnections(
            self.members.open_stream,
            self.members.streams.most_connections,
            cluster.called,
            self.members.streams.delivery,
        )
        self.publishing = PortProxy(
            cluster, carried, config.options.bind, tasks, LocalAgent(config.directory)
        )
        self.publishing.proxies = lambda: self.members.network.state.directory.proxies
        if group is not None:
            self.publishing.relays = group.ear.list_hosts
        self.relay = ServiceRelay(cluster, self.members.network, self.publishing)
        listing = config.directory / coordinator_paths.MIRRORED
        parts = OfferParts(cluster, store, keys.data, self.members.streams, self.content, listing, tasks)
        self.offers = Offers(parts, fetches=config.fetches_images)
        handlers = {
            **self.offers.handlers,
            ConnectWant: self.relay.connect,
            **self.members.handlers,
            **hub.handlers,
            **self.pairing.handlers,
            **Secrets(store, cluster, keys.data, self.members.streams.is_lent).handlers,
        }
        rank = config.rank or RestoreFencing(config.directory, self.ended)
        rank.on_outranked, self._restore = self.ended.set, rank.own
        self.hold = rank.begin(snapshot, clock, config.terms)
        handlers[Outranked] = partial(rank.reported, cluster.nodes)
        self._connections = Connections(engine, cluster, clock, tasks, handlers, state_writer, rank.own)
        self.leases = Leases(registry, cluster, state_writer, clock, tasks)
        self.publishing.is_off = self.is_trial = rank.is_trial
        state_writer.on_changed(self.publishing.changed)
        self.planning = SchedulerLoop(
            cluster,
            state_writer,
            registry,
            clock,
            LoadSampler(cluster.loads, engine, clock).renew,
            fetch_image=partial(fetch_image, self.members),
            silent_ms=self.members.silent_ms,
        )
        self.port_checks = PortChecks(
            cluster,
            self.members.network.state,
            self.members.open_stream,
            self._is_metered,
            self._on_listening,
        )
        carried.on_refused = self.port_checks.refused
        state_writer.on_changed(self.port_checks.changed)
        history = config.directory / coordinator_paths.HISTORY
        self.recording = Recording(cluster, self.members.heartbeats, clock, history)
        self.usage_recording = UsageRecording(cluster, self.members, clock, history)
        self.event_recording = EventRecording(hub.happenings, history, snapshot.cluster.cluster_id)
        self.collecting = LogCollector(
            cluster,
            self.members.output,
            LogStore(config.directory / coordinator_paths.LOGS, config.logs_bytes),
        )
        self.housekeeping = Housekeeping(store, state_writer, cluster, clock, clock.proven_ms, self.content)
        self.sweep = EphemeralSweep(store, state_writer, cluster, registry, clock, clock.proven_ms)
        steps = Steps(cluster, self.members, state_writer, store, self.content, clock, self.planning.wake)
        self.transfers = Transfers(steps, tasks, config.directory / coordinator_paths.RESTORING)
        self.transfers.load(snapshot.operations)
        self.node_updates = NodeUpdates(
            UpdateParts(
                cluster, self.members, state_writer, store, self.content, clock, tasks, hub.update_event,
                config.agents_dir, group,
            )
        )  # fmt: skip
        self.members.on_welcomed = self.node_updates.wake
        state_writer.on_changed(self._on_change)

    # ---- what the parts ask of each other

    def _on_listening(self, workload_id: str) -> None:
        self.publishing.forget_refusals(workload_id)
        self.planning.replan(workload_id)

    def _settings(self, node_uid: str) -> Settings:
        cluster, terms = self.cluster.cluster, self.config.terms
        node, peer = self.cluster.nodes.get(node_uid), self.members.connections_by_node().get(node_uid)
        return Settings(
            cluster_id=cluster.cluster_id,
            cluster_name=cluster.name,
            endpoints=self._endpoints(),
            ca_pins=(self.leaf.authority.pin,),
            heartbeat_ms=terms.heartbeat_ms,
            lease_ms=terms.lease_ms,
            vote=None if self.group is None else self.group.vote_of(node_uid),
            root=True if node is not None and "root" in node.capabilities else UNSET,
            restore=self._restore or UNSET,
            low_data=peer.low_data if peer is not None and peer.low_data else UNSET,
        )

    def _is_metered(self, node_uid: str) -> bool:
        peer = self.members.connections_by_node().get(node_uid)
        return peer is not None and bool(peer.low_data)

    def _announcement(self) -> Announcement:
        cluster, listening = self.cluster.cluster, self.listening
        return Announcement(
            cluster_id=cluster.cluster_id,
            cluster_name=cluster.name,
            key=self.leaf.authority.pin.hex(),
            protocol=PROTOCOL,
            port=parse_address(listening.bound[0]).port,
            endpoints=tuple(
                endpoint for endpoint in listening.endpoints if not is_loopback(parse_address(endpoint).host)
            ),
        )

    def _endpoints(self) -> tuple[str, ...]:
        """Return the cluster's addresses for nodes: this coordinator's first, then the others'."""
        others = () if self.group is None else self.group.others()
        return (*self.listening.endpoints, *(endpoint for other in others for endpoint in other.endpoints))

    def _first_endpoints(self) -> tuple[str, ...]:
        """Return the best address of each coordinator, this one's first."""
        others = () if self.group is None else self.group.others()
        return (*self.listening.endpoints[:1], *(first for other in others for first in other.endpoints[:1]))

    def _local_names(self) -> dict[str, LocalName]:
        """Return the names in ``.local``: those of published ports, and the domains that end so."""
        directory = self.members.network.state.directory
        names = {name: LocalName(port) for name, port in self.publishing.names().items()}
        return names | local_names(self.cluster, directory.proxies, directory.sites)

    def _on_change(self, command: AnyCommand, _result: Result) -> None:
        self.clock.recorded(command.at_ms)
        self.announcing.wake()
        self.planning.wake()

    # ---- events of the engine

    def _on_event(self, event: ev.Event) -> None:
        match event:
            case ev.Frame():
                self._connections.frame(event.conn, event.kind, event.stream, event.payload)
            case ev.Opened():
                self._connections.opened(event.conn, event.address, event.exporter, event.peer)
            case ev.Closed() | ev.Drained() | ev.Carried():
                self._on_connection_event(event)
            case ev.Lease() if self.stopping:
                pass  # this coordinator stops, so its nodes are not lost; the next start judges them
            case ev.Lease():
                self.leases.changed(node_text(event.uid), event.state, event.age_ms)
            case ev.Health():
                self.leases.health(node_text(event.uid), event.health)
                self.planning.wake()
            case ev.Gossip() | ev.GossipBody():
                self.hub.happened(event)
            case ev.Https():
                self.downloads.accept(event.descriptor)
            case ev.Failed():
                self.failure = event.detail
                self.ended.set()

    def _connection(self, conn: int) -> Peer | None:
        return self._connections.get(conn)

    def _on_connection_event(self, event: ev.Closed | ev.Drained | ev.Carried) -> None:
        """Handle a connection that ended or has room again, or whose stream ended."""
        if isinstance(event, ev.Closed):
            closed = self._connections.closed(event.conn)
            if closed is not None:
                self.members.closed(closed, event.reason)
            return
        peer = self._connections.get(event.conn)
        if peer is not None and isinstance(event, ev.Carried):
            self.members.streams.carried(peer, event)
        elif peer is not None:
            self.members.drained(peer)
