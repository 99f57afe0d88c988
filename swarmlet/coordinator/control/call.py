"""One request to the API: the user, the request, and what handlers may use to answer."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from swarmlet.clock import Clock
from swarmlet.coordinator.content import Content
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.body_tap import Tap
from swarmlet.coordinator.control.watches import Watches
from swarmlet.coordinator.joining.minter import Minter
from swarmlet.coordinator.joining.pairing import PairingService
from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.mesh.hub import Hub
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.history import History
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.transfers.schedule import Transfers
from swarmlet.coordinator.updating.node_updates import NodeUpdates
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.errors import invalid_request
from swarmlet.model.views import ClusterView, View
from swarmlet.model.workload import WorkloadSpec

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

_YES = frozenset({"true", "1", "yes"})
_NO = frozenset({"false", "0", "no", ""})


class Reach(NamedTuple):
    """The addresses of the cluster for other machines.

    ``certificate`` (PEM) is that of the port's authority, and ``pin`` is its SHA-256. Both are empty if the
    owner brought a certificate that other machines trust anyway.
    """

    endpoints: tuple[str, ...]
    certificate: str = ""
    pin: bytes = b""


@dataclass(frozen=True, slots=True)
class Services:
    """The services that handlers may use."""

    clock: Clock
    store: Store
    cluster: ClusterState
    state_writer: StateWriter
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
    stopping: asyncio.Event
    #: Backs up, restores and moves volumes.
    transfers: Transfers
    #: Gives nodes the cluster's agent.
    node_updates: NodeUpdates
    #: Takes another version of this coordinator.
    program: OwnProgram
    #: The measurements of nodes.
    history: History = field(default_factory=History)
    #: The answers that go on until their client leaves.
    watches: Watches = field(default_factory=Watches)
    #: Keeps the output of workloads that ask for it.
    collecting: LogCollector | None = None
    #: Returns sentences about current problems of the coordinator.
    troubles: Callable[[], tuple[str, ...]] = tuple
    #: The other coordinators; ``None`` without any. ``take_company`` then prepares this one for others.
    group: Group | None = None
    #: Returns the hosts at which others reach this coordinator, best first.
    hosts: Callable[[], tuple[str, ...]] = tuple
    take_company: Callable[[], None] = lambda: None
    #: Returns the addresses for other machines; ``None`` if the API is not open to them.
    reach: Callable[[], Reach | None] = lambda: None
    #: The certificate that identifies the port for this machine's users, if only they have one.
    local_authority: str = ""
    #: Returns a workload that stays on the nodes of its user; ``permissions.permitted`` calls it.
    allowed: Callable[[WorkloadSpec], WorkloadSpec] = lambda spec: spec


@dataclass(frozen=True, slots=True)
class Call:
    """One request that passed authentication, authorisation and the checks of its shape."""

    services: Services
    access: Access
    #: Idempotency key, made unique to the caller and the route; empty for reads.
    key: str
    params: Mapping[str, str]
    query: Mapping[str, str]
    body: Any

    @property
    def actor(self) -> str:
        """The name of the sender in commands and in the audit log."""
        return self.access.actor

    @property
    def role(self) -> Role:
        """The role of the sender."""
        return self.access.role

    def intent(self, *, secret: bool = False) -> str:
        """Return a digest of the body, by which to recognise a repeated request.

        The digest is recorded, so nobody may find a ``secret`` body by trying which one has this digest.
        """
        text = msgspec.json.encode(self.body)
        return self.services.keys.mark(text) if secret else hashlib.sha256(text).hexdigest()

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a yes-or-no query parameter.

        Raises:
            SwarmletError: ``SWL-608`` for anything else.
        """
        text = self.query.get(name)
        if text is None:
            return default
        if text.lower() in _YES | _NO:
            return text.lower() in _YES
        raise invalid_request(f"{name} is {text[:40]!r}: it may be true or false", f"{name}=true")

    def number(self, name: str, low: int, high: int) -> int | None:
        """Return a numeric query parameter, ``None`` when it is not there.

        Raises:
            SwarmletError: ``SWL-608`` when it is no whole number from ``low`` to ``high``.
        """
        text = self.query.get(name)
        if text is None:
            return None
        if text.isascii() and text.isdigit() and len(text) <= 18 and low <= int(text) <= high:
            return int(text)
        detail = f"{name} (--{name}) is {text[:40]!r}: it may be a whole number from {low} to {high}"
        raise invalid_request(detail, f"--{name} {low}")


class Incoming(NamedTuple):
    """A body of any size; ``length`` is from the head of the request, and ``tap`` starts to read the body."""

    tap: Callable[[], Tap]
    length: int | None


class Nothing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The body of a change without parameters: empty, or ``{}``."""


#: An answer: a view, or text as it arrives.
Answer = View | AsyncGenerator[bytes, None]
