"""What an operation may use: the services of the coordinator, and the rights of the sender."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Concatenate, NamedTuple, ParamSpec, Protocol, TypeVar

import msgspec

from swarmlet.clock import Clock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.access.known_files import Possession
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.client_leases import ClientLeases
from swarmlet.coordinator.control.watches import Watches
from swarmlet.coordinator.host.own_address import KnownAddress
from swarmlet.coordinator.image_supply.layer_checks import LayerChecks
from swarmlet.coordinator.image_supply.offers import Offers
from swarmlet.coordinator.joining.minter import Minter
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.mesh.hub import Hub
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.notifications.outbox import Outbox
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.history import History
from swarmlet.coordinator.state.locks import list_locks
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.state.service_history import ServiceHistory
from swarmlet.coordinator.state.state_writer import Listener, StateWriter
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.transfers.schedule import Transfers
from swarmlet.coordinator.updating.node_updates import NodeUpdates
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.model.address import Address
from swarmlet.model.digest import sha256_hex
from swarmlet.model.notes import Note
from swarmlet.model.views import ClusterView
from swarmlet.model.workload import WorkloadSpec

if TYPE_CHECKING:
    from swarmlet.coordinator.control.group import Group


_P = ParamSpec("_P")
_T = TypeVar("_T")


class Reader(Protocol):
    """Reads stored state: the store, the part of it that a user may see, or a change under way."""

    async def read(
        self, query: Callable[Concatenate[Any, _P], _T], *args: _P.args, **kwargs: _P.kwargs
    ) -> _T:
        """Return the result of a function of ``store/queries.py``."""


class Writer(Protocol):
    """Takes commands: it applies them, checks them first, or collects them for one change."""

    async def apply(self, command: AnyCommand) -> Result:
        """Take a command; raise its refusal."""


class Reach(NamedTuple):
    """The addresses of the cluster for other machines.

    ``certificate`` (PEM) is that of the port's authority, and ``pin`` is its SHA-256. Both are empty if the
    owner brought a certificate that other machines trust anyway.
    """

    endpoints: tuple[str, ...]
    certificate: str = ""
    pin: bytes = b""


async def no_notes() -> Sequence[Note]:
    """Return the notes of a cluster that has none, or of a part of one."""
    return ()


async def _check_nothing(_workload_ids: Iterable[str]) -> set[str]:
    return set()


async def _remove_nothing(_context: Context, _app: str) -> None:
    pass


@dataclass(frozen=True, slots=True)
class Services:
    """The services that operations may use."""

    clock: Clock
    #: These two are of the whole cluster; operations use the reader and the writer of their context.
    store: Store
    state_writer: StateWriter
    #: Adds a listener, which is called after each command.
    on_changed: Callable[[Listener], None]
    #: Waits until a condition holds; it is checked after each command.
    until: Callable[[Callable[[], bool]], Awaitable[None]]
    cluster: ClusterState
    planning: SchedulerLoop
    members: Members
    mint: Minter
    overview: Callable[[], Awaitable[ClusterView]]
    mesh: Hub
    pairing: PairingService
    #: Seals the stored secrets of users.
    keys: DataKeys
    #: Writes the keys to the disk after a new key.
    keep_keys: Callable[[DataKeys], None]
    #: The files that users upload for nodes.
    content: Content
    #: The ports that workloads publish.
    publishing: PortProxy
    #: The names and ports on the nodes of the whole cluster.
    network: NetworkState
    stopping: asyncio.Event
    #: Backs up, restores and moves volumes.
    transfers: Transfers
    #: Gives nodes the cluster's agent.
    node_updates: NodeUpdates
    #: Takes another version of this coordinator.
    program: OwnProgram
    #: The measurements of nodes.
    history: History = field(default_factory=History)
    #: The usage of services.
    service_history: ServiceHistory = field(default_factory=ServiceHistory)
    #: The answers that go on until their client leaves.
    watches: Watches = field(default_factory=Watches)
    #: The files that people of a part of the cluster have uploaded.
    possession: Possession = field(default_factory=Possession)
    #: What the layers of pushed images unpack to.
    layer_checks: LayerChecks = field(default_factory=LayerChecks)
    #: The renewals of workloads that run only while their clients do.
    client_leases: ClientLeases = field(default_factory=ClientLeases)
    #: Keeps the output of workloads that ask for it.
    collecting: LogCollector | None = None
    #: Works out how images get to nodes.
    offers: Offers | None = None
    #: Returns all notes of the cluster.
    notes: Callable[[], Awaitable[Sequence[Note]]] = no_notes
    #: Finds the open ports of workloads that are about to be updated, and returns those that listen.
    check_ports: Callable[[Iterable[str]], Awaitable[set[str]]] = _check_nothing
    #: Removes the Kubernetes objects that could start workloads of a stopped app again.
    remove_objects: Callable[[Context, str], Awaitable[None]] = _remove_nothing
    #: The messages that wait for receivers of notifications.
    outbox: Outbox = field(default_factory=Outbox)
    #: Returns sentences about current problems of the coordinator.
    troubles: Callable[[], tuple[str, ...]] = tuple
    #: The other coordinators; ``None`` without any. ``take_company`` then prepares this one for others.
    group: Group | None = None
    #: Returns the hosts at which others reach this coordinator, best first.
    hosts: Callable[[], tuple[str, ...]] = tuple
    address: Callable[[], KnownAddress] = KnownAddress
    take_company: Callable[[], None] = lambda: None
    #: Returns the addresses for other machines; ``None`` if the API is not open to them.
    reach: Callable[[], Reach | None] = lambda: None
    #: Returns the certificate that identifies the port for this machine's users, if only they have one.
    local_authority: Callable[[], str] = str
    #: Opens or closes the port for other machines, also for later starts; returns a note about those.
    switch_api: Callable[[Address | None], Awaitable[str]] | None = None
    #: Returns a workload that stays on the nodes of its user; ``permissions.permitted`` calls it.
    allowed: Callable[[WorkloadSpec], WorkloadSpec] = lambda spec: spec


class LockCheckingWriter(NamedTuple):
    """Takes the commands of the request with an idempotency ``key``, unless another one holds their app."""

    whole: Services
    key: str

    async def apply(self, command: AnyCommand) -> Result:
        """Apply a command, or raise its refusal.

        Raises:
            SwarmletError: ``SWL-572``: an operation holds an instance that it changes.
        """
        if locks := list_locks(self.whole.cluster, command):
            self.whole.transfers.jobs.refuse_held(locks, self.key)
        return await self.whole.state_writer.apply(command)


@dataclass(frozen=True, slots=True)
class Context:
    """The sender of an operation, whose role was checked, and what the operation may use.

    Attributes:
        services: The services, of the whole cluster or of the sender's part of it.
        access: The sender.
        reader: Reads the store.
        writer: Takes every command of the operation.
        key: The idempotency key, made unique to the sender and the route; empty for reads.
        widen: Returns the context of the whole cluster for a restricted sender, once a device of their own is
            known to be the subject.
    """

    services: Services
    access: Access
    reader: Reader
    writer: Writer
    key: str = ""
    widen: Callable[[], Context] | None = None

    @classmethod
    def of_coordinator(cls, services: Services, role: Role) -> Context:
        """Return the context of an operation that the coordinator begins by itself."""
        return cls.of_cluster(services, Access(ACTOR, ACTOR, role))

    @classmethod
    def of_cluster(cls, services: Services, access: Access, key: str = "") -> Context:
        """Return the context of a sender who may use the whole cluster."""
        return cls(services, access, services.store, LockCheckingWriter(services, key), key)

    @property
    def actor(self) -> str:
        """The name of the sender in commands and in the audit log."""
        return self.access.actor

    @property
    def role(self) -> Role:
        """The role of the sender."""
        return self.access.role

    def now_ms(self) -> int:
        """Return the cluster's time."""
        return self.services.clock.wall_ms()

    def intent(self, request: msgspec.Struct | None = None, *, secret: bool = False) -> str:
        """Return a digest of a request, or of one without fields, by which to recognise its repeat.

        The digest is recorded, so nobody may find a ``secret`` request by trying which one has this digest.
        """
        text = b"{}" if request is None else msgspec.json.encode(request)
        return self.services.keys.mark(text) if secret else sha256_hex(text)
