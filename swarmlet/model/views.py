"""Response bodies of the admin API, stable and versioned: the values that command lines and dashboards show.

Every body that is sent on its own carries ``apiVersion``. Fields may be added under one version, never
renamed or removed. Times are Unix milliseconds by the coordinator's clock, sizes are bytes, unknown is
``null``. Bytes are base64 in JSON. These values hold no secrets and no rules; ``coordinator/views/nodes.py``
makes them from records and readings.

A page of a listing names the next page in ``next``, ``null`` after the last; a whole listing has no such
field. ``brief_views.py`` has the rows of ``view=brief``.
"""

from __future__ import annotations

import enum

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.brief_views import Link, MeshNodeView
from swarmlet.model.causes import Cause
from swarmlet.model.exits import Exits
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.profile import Profile
from swarmlet.model.responses import View
from swarmlet.model.rollout import UpdateView
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState, TokenState, WorkloadState
from swarmlet.model.workload import WorkloadSpec

# ---- cluster


class ClusterView(View, frozen=True, kw_only=True):
    """The cluster and the coordinator that answers.

    ``fingerprint`` is ``SHA256:<hex>`` of the root key, as in tokens. Nodes connect to ``endpoints``, people
    on other machines to ``api``; ``listeners`` are bound. ``notes`` describe unusual conditions in sentences.
    ``nodes`` and ``workloads`` count by state. With ``pairing``, devices without a token may ask to join.
    ``downloads`` are the processors for which a new device gets its agent from the coordinator.
    ``local_nodes`` are the names of the nodes on the coordinator's machine, such as that of ``up``.
    ``dashboard`` is the domain that an administrator gave the dashboard.
    """

    cluster_id: str
    name: str
    fingerprint: str
    endpoints: tuple[str, ...]
    listeners: tuple[str, ...]
    version: str
    directory: str
    created_ms: int
    started_ms: int
    now_ms: int
    heartbeat_ms: int
    lease_ms: int
    nodes: dict[str, int]
    workloads: dict[str, int]
    notes: tuple[str, ...] = ()
    reassignment_suspended: str | None = None
    pairing: bool = False
    downloads: tuple[str, ...] = ()
    api: tuple[str, ...] = ()
    local_nodes: tuple[str, ...] = ()
    stats: dict[str, int] = msgspec.field(default_factory=dict)
    dashboard: str = ""


# ---- tokens


#: The script that installs the agent, by HTTPS on the cluster's port.
SCRIPT_PATH = "/join.sh"


class Installer(msgspec.Struct, frozen=True, gc=False):
    """Where a device fetches the cluster's agent; ``pin`` is the key there, as ``curl`` takes it."""

    addresses: tuple[str, ...]
    pin: str
    script_sha256: str
    processors: tuple[str, ...]


class MintedView(View, frozen=True, kw_only=True):
    """A token that was just signed; ``signed`` is ``claims || signature``, and the client adds the seed."""

    signed: bytes
    jti: str
    cluster_id: str
    cluster_name: str
    expires_ms: int
    endpoints: tuple[str, ...]
    fingerprint: str
    max_uses: int
    node_classes: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    cidrs: tuple[str, ...] = ()
    name_pattern: str = ""
    installer: Installer | None = None
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    #: The name of the node that the token replaces, and what will follow from that.
    replaces: str = ""
    notes: tuple[str, ...] = ()
    ephemeral: bool = False


class NodeName(msgspec.Struct, frozen=True, gc=False):
    """The id, name and state of a node, in the view of another object."""

    node_uid: str
    name: str
    state: NodeState


class TokenView(View, frozen=True, kw_only=True):
    """One join token, its limits and the nodes that joined with it."""

    jti: str
    state: TokenState
    created_ms: int
    created_by: str
    expires_ms: int
    max_uses: int
    uses: int
    revoked_ms: int | None = None
    endpoints: tuple[str, ...] = ()
    node_classes: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    cidrs: tuple[str, ...] = ()
    name_pattern: str = ""
    nodes: tuple[NodeName, ...] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    replaces: NodeName | None = None
    #: For an ephemeral token ``uses`` and ``nodes`` are its members of now.
    ephemeral: bool = False
    remove_after_s: int = 0


class RenamedView(View, frozen=True, kw_only=True):
    """A node with a new name; the constraints or backups of ``workloads`` tell the two names apart."""

    node_uid: str
    name: str
    was: str
    workloads: tuple[str, ...] = ()


class TokenList(View, frozen=True, kw_only=True):
    """Every token, newest first."""

    items: tuple[TokenView, ...]
    next: str | UnsetType | None = UNSET


# ---- pairing


class PairingView(View, frozen=True, kw_only=True):
    """One device that asks to join without a token.

    Attributes:
        pairing_id: 32 hex digits.
        code: The code for a person to compare; the device shows the same one unless somebody is in between.
        state: pending, approved or denied.
        name: The name that the device asks for; the device states it, like the next three.
        node_class: The class that the device determined for itself.
        hardware: The device's description of its hardware.
        version: The version of the device's program.
        seen: The IP address that the device came from.
        left_ms: Milliseconds until the code expires.
        silent_ms: Milliseconds since the last request of the device; it sends one every two seconds.
        token: Id of the token that was minted for the device; empty before it is approved.
    """

    pairing_id: str
    code: str
    state: str
    name: str
    node_class: str
    hardware: str
    version: str
    seen: str
    left_ms: int
    silent_ms: int
    token: str = ""


class PairingList(View, frozen=True, kw_only=True):
    """The waiting devices, oldest first. ``on`` says whether more devices may ask."""

    items: tuple[PairingView, ...]
    on: bool
    next: str | UnsetType | None = UNSET


# ---- nodes


class NodeView(View, frozen=True, kw_only=True):
    """One node: its state with time and reason, its hardware, and its current load.

    ``cpu_permille`` is of all cores together. ``heartbeat_age_ms`` is ``None`` when no heartbeat was received
    since this coordinator started. ``class_reason`` explains the node's class. ``next_step`` says what to do
    about a state that is not ready. ``ailments`` explains a health other than ok, with the words of
    ``model/node_conditions.py``. ``behind`` is the version of the cluster's agent, where the node has a lower
    one.
    """

    node_uid: str
    name: str
    state: NodeState
    since_ms: int
    reason: str
    next_step: str
    availability: Availability
    health: str | None
    node_class: str
    suitability: tuple[str, ...]
    class_reason: str
    arch: str | None
    cpu_cores: float | None
    cpu_permille: int | None
    memory_used: int | None
    memory_total: int | None
    temperature_c: float | None
    disk_free: int | None
    net_rx: int | None
    net_tx: int | None
    workloads: int
    heartbeat_age_ms: int | None
    version: str
    labels: dict[str, str]
    capabilities: tuple[str, ...]
    limits: dict[str, float]
    seen: str
    boot_id: str
    joined_ms: int
    token: str
    certificate_serial: str
    certificate_expires_ms: int
    replaced_by: str | None
    mesh: MeshNodeView | None
    profile: Profile
    ailments: tuple[str, ...] = ()
    behind: str | None = None
    #: The step that lets the node run containers, if it has an engine and may not use it.
    engine_fix: str = ""
    #: After a change of labels: the workloads that stay on the node, although their constraints exclude it.
    misplaced: tuple[str, ...] | UnsetType = UNSET
    shared_secrets: tuple[str, ...] | UnsetType = UNSET


class NodeList(View, frozen=True, kw_only=True):
    """All nodes by name; revoked, replaced and departed nodes only on request.

    ``notes`` are sentences about current problems of the coordinator, such as a full disk.
    """

    items: tuple[NodeView, ...]
    notes: tuple[str, ...] = ()
    next: str | UnsetType | None = UNSET


# ---- workloads


class ScoreView(msgspec.Struct, frozen=True, gc=False):
    """The score of one node that could run a replica; the highest ``total`` won."""

    node: str
    total: float
    parts: dict[str, float]


class RefusalView(msgspec.Struct, frozen=True, gc=False):
    """The reason why one node could not run a replica: the name of the filter, and its explanation."""

    node: str
    filter: str
    reason: str


class PlacementView(msgspec.Struct, frozen=True, gc=False):
    """One placement decision for one replica: ``node`` is ``None`` while no node fits."""

    replica: int
    at_ms: int
    node: str | None
    scores: tuple[ScoreView, ...] = ()
    refused: tuple[RefusalView, ...] = ()


class Goal(enum.StrEnum):
    """What a request for a workload may wait for."""

    STARTED = "started"  # it is no longer starting: it runs, waits for a node, or has ended
    ENDED = "ended"


class WaitsFor(enum.StrEnum):
    """The event that a replica without a node waits for."""

    ROOM = "room"  # other workloads on a connected node have to end
    NODE = "node"  # a disconnected node has to come back
    CHANGE = "change"  # no node of the cluster fits until somebody changes the workload or the cluster


class AssignmentView(msgspec.Struct, frozen=True, gc=False):
    """One replica on one node, newest epoch first within a replica; ``node_state`` is the state of the node.

    ``healthy`` is the result of the health check; ``None`` without a check. ``runs`` are the last runs of the
    schedule, the newest last. ``cause`` is ``reason`` as data, and ``exits`` its latest series of exits.
    """

    assignment_id: str
    replica: int
    epoch: int
    node: str
    node_uid: str
    state: AssignmentState
    since_ms: int
    reason: str
    exit_code: int | None
    restarts: int
    stop: bool
    node_state: NodeState | None = None
    version: int = 1
    healthy: bool | None = None
    runs: tuple[Ran, ...] = ()
    cause: Cause | UnsetType = UNSET
    exits: Exits | None = None


class ReachView(msgspec.Struct, frozen=True, gc=False):
    """A workload that another one finds under ``names``, and its ports; ``why`` explains missing ones.

    A Service of Kubernetes stands under its name; ``external`` is the host of an ``ExternalName``.
    """

    workload: str
    names: tuple[str, ...]
    ports: tuple[int, ...] = ()
    why: str = ""
    external: str = ""


class DomainState(enum.StrEnum):
    """Whether visitors of a domain get their answers."""

    SERVED = "served"
    WAITING = "waiting"  # for the proxy, or for a certificate
    FAILED = "failed"


class DomainView(msgspec.Struct, frozen=True, gc=False):
    """A domain with its path.

    Attributes:
        name: The domain.
        path: The path.
        url: The address for a browser.
        workloads: Those that get its requests.
        state: Whether it is served.
        why: Why it is not, or what will go wrong.
        issuer: The authority of its certificate.
        expires_ms: The end of its certificate.
        networks: The networks from which its containers get the requests.
        admits: The clients that it admits, as in a ``from`` list.
    """

    name: str
    path: str
    url: str
    workloads: tuple[str, ...]
    state: DomainState
    why: str = ""
    issuer: str = ""
    expires_ms: int | None = None
    networks: tuple[str, ...] = ()
    admits: tuple[str, ...] = ()


class ProxyView(msgspec.Struct, frozen=True, gc=False):
    """The proxy of domains and its node; ``root`` is the certificate of its own authority, as PEM.

    One that serves at only one of its two ports says so in ``why``.
    """

    workload_id: str
    node: str
    addresses: tuple[str, ...]
    state: DomainState
    why: str = ""
    root: str = ""


class DomainList(View, frozen=True, kw_only=True):
    """All domains by name, and their proxy if it is on. The domain of the ``dashboard`` is not an item."""

    proxy: ProxyView | None
    items: tuple[DomainView, ...]
    dashboard: DomainView | None = None


class NetworkView(msgspec.Struct, frozen=True, gc=False):
    """The place of a workload in the cluster's network.

    Attributes:
        reaches: What it finds by name, beside the containers with which it runs together.
        reached_by: The applications that find it, each with the names.
        node_ports: The published ports that are open on its nodes, by the names of those.
        problems: Sentences about names and ports that do not work.
        domains: Its domains.
    """

    reaches: tuple[ReachView, ...] = ()
    reached_by: dict[str, tuple[str, ...]] = {}
    node_ports: dict[str, tuple[int, ...]] = {}
    problems: tuple[str, ...] = ()
    domains: tuple[DomainView, ...] = ()


class WorkloadView(View, frozen=True, kw_only=True):
    """One workload: its specification, its state and the reason.

    ``running`` counts replicas that run now, ``succeeded`` those that ended with 0. ``exit_code`` is set once
    the workload finished: 0, or the code of the first replica that failed; it is ``None`` when no failed
    replica ever ran, and ``reason`` says why. ``assignments`` holds current ones first, then older epochs.
    ``placement`` is the last decision about each replica since this coordinator started; ``placement_note``
    says so when there is none. For a replica without a node, ``waits_for`` names the event that it waits for,
    and ``remedy`` the change that would let a node take it; lists lack both. ``spec.env`` has values only for
    an administrator who asks for this workload. ``update`` is set from the second version on. ``leaving`` are
    replicas that end once a copy on another node is healthy; ``stuck`` says why the last move failed.
    ``down`` is true while all replicas are on nodes that are down; ``state`` then is what they reported last.
    ``condition`` is ``restarting``, ``unhealthy``, ``unreachable``, ``failing`` or ``unknown``, or empty.
    ``listens`` says whether a replica accepts connections on its published ports; ``None`` if that is not
    known, or if only ports that nobody has missed are closed.
    """

    workload_id: str
    name: str
    state: WorkloadState
    since_ms: int
    reason: str
    wanted: int
    running: int
    exit_code: int | None
    created_ms: int
    created_by: str
    spec: WorkloadSpec
    assignments: tuple[AssignmentView, ...] = ()
    placement: tuple[PlacementView, ...] = ()
    placement_note: str = ""
    succeeded: int = 0
    waits_for: WaitsFor | UnsetType | None = UNSET
    remedy: str | UnsetType = UNSET
    version: int = 1
    update: UpdateView | None = None
    leaving: tuple[int, ...] = ()
    stuck: str = ""
    #: Published ports that do not lead to the workload now, and the reasons.
    unserved: dict[int, str] = msgspec.field(default_factory=dict)
    reached: str | UnsetType = UNSET  # the addresses of the other published ports, in words
    #: The clients that the published ports admit, by their numbers (``53/udp``); lists lack it.
    admits: dict[str, tuple[str, ...]] | UnsetType = UNSET
    agent_moved_to: int | UnsetType = UNSET  # the new port of the agent that gave one of them up
    network: NetworkView | UnsetType = UNSET  # lists lack it
    down: bool = False
    links: tuple[Link, ...] = ()  # its domains and published ports that are served
    cause: Cause | UnsetType = UNSET  # ``reason`` as data
    condition: str = ""
    listens: bool | None = None
    dropped: str | UnsetType = UNSET  # ``pruned`` or ``removed``: it is no longer a part of its app
    taken_back: bool | UnsetType = UNSET  # the run of a job whose deployment was rolled back
    # It waits while its data is moved or restored, or while its node looks for a new leader; lists lack it.
    held: bool | UnsetType = UNSET
    unplaced: int = 0  # nodes that should have a replica of this daemon, and that ``wanted`` does not count
    is_fleet: bool | UnsetType = UNSET  # it stands for a service on all devices, and counts those as replicas


class WorkloadList(View, frozen=True, kw_only=True):
    """All workloads, newest first; finished ones only on request."""

    items: tuple[WorkloadView, ...]
    next: str | UnsetType | None = UNSET


# ---- audit


class AuditView(msgspec.Struct, frozen=True, gc=False):
    """One line of the audit chain; ``hash`` covers it and ``previous``.

    ``times`` counts repetitions of an event that anybody can cause; ``called`` is the name of a subject's id.
    ``sentence`` says what a user did, in the list of the changes of people.
    """

    sequence: int
    at_ms: int
    actor: str
    action: str
    subject: str
    detail: str
    previous: str
    hash: str
    times: int = 1
    last_ms: int | None = None
    last_seen: str = ""
    called: str = ""
    sentence: str | UnsetType = UNSET


class AuditList(View, frozen=True, kw_only=True):
    """Audit lines, newest first; ``intact`` tells whether the whole chain is valid, ``None`` if unchecked."""

    items: tuple[AuditView, ...]
    intact: bool | None = None
    broken: str | None = None
    next: str | UnsetType | None = UNSET


# ---- the mesh


class RoundTripView(View, frozen=True, kw_only=True):
    """One node's view of another node; ``None`` for an unknown node or a value that was never measured."""

    node: str
    to: str
    state: str | None
    rtt_ms: float | None


class EventView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """An event of the cluster or a user; ``source`` is lease, gossip, cloud, volumes, updates or images.

    The source ``work`` comes only on request, and has a ``workload``.
    """

    sequence: int
    at_ms: int
    source: str
    what: str
    node: str
    detail: str
    workload: str | UnsetType = UNSET
    workload_id: str | UnsetType = UNSET


class EventList(View, frozen=True, kw_only=True):
    """Events, oldest first."""

    items: tuple[EventView, ...]
    next: str | UnsetType | None = UNSET
