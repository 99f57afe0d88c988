"""All control messages; both sides use this file.

A control frame carries one msgpack map with the tag ``t``. Unknown fields are ignored, so a newer peer may
send more fields; the answer to an unknown tag is :class:`Problem`. The native extension checks depth, counts
and lengths before this module decodes a payload (D3). ``docs/develop/protocol.md`` gives the bytes. At the
level debug every message is logged by its kind; never its content, which may be secret.
"""

import logging

import msgspec

from swarmlet.link import network_messages, stream_messages
from swarmlet.model.cloud import Cloud
from swarmlet.model.compatibility import UNNAMED_PROGRAM
from swarmlet.model.devices import Lent
from swarmlet.model.engines import EngineReport
from swarmlet.model.profile import Profile
from swarmlet.model.restores import Restore
from swarmlet.model.updates import UpdateStatus
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Assignment, Observation

#: The most assignments in a snapshot: the node keeps all parts in memory until the last one arrives.
MOST_ASSIGNMENTS = 4096


#: Base of every control message.
Message = stream_messages.Message


# ---- coordinator to node, before admission


class Challenge(Message, frozen=True, tag="challenge"):
    """The first message of every connection: the identity of the cluster, and its time.

    The connection is pinned TLS 1.3, so ``time_ms`` (Unix milliseconds) is authentic; ``seen`` is the peer's
    address in the coordinator's view, for people behind NAT. ``newest`` is the coordinator's protocol number,
    ``protocol`` the earliest one that it accepts of agents, and ``version`` its own version
    (``model/compatibility.py``). ``restore`` is the latest restore that its data has been through.
    """

    protocol: int
    cluster_id: str
    cluster_name: str
    time_ms: int
    seen: str
    newest: int = 0
    restore: Restore | None = None
    version: str = UNNAMED_PROGRAM.version


class Vote(msgspec.Struct, frozen=True):
    """A node's vote among the coordinators: its number, the coordinators' numbers, and their addresses."""

    number: int
    coordinators: tuple[tuple[int, str], ...]


class Settings(msgspec.Struct, frozen=True):
    """The node's settings from its cluster. ``endpoints`` are ``host:port``, best first.

    ``vote`` is only set for a node that votes. ``root`` says whether containers may begin as root; missing
    means no. ``restore`` is that of the :class:`Challenge`: a node refuses the coordinators that it outranks.
    ``low_data`` is the reason why the node is in that mode (``model/low_data.py``); the lease frame then has
    longer times than these.
    """

    cluster_id: str
    cluster_name: str
    endpoints: tuple[str, ...]
    ca_pins: tuple[bytes, ...]
    heartbeat_ms: int
    lease_ms: int
    vote: Vote | None = None
    root: bool | msgspec.UnsetType = msgspec.UNSET
    restore: Restore | msgspec.UnsetType = msgspec.UNSET
    low_data: str | msgspec.UnsetType = msgspec.UNSET


class Admitted(Message, frozen=True, tag="admitted"):
    """The join succeeded and is stored: the node's certificate and the data for its next connections.

    ``chain`` is DER, leaf first, root last. ``name`` may have a suffix when the requested name was in use.
    ``gossip_credential`` and ``gossip_epoch`` are reserved and not used: see :class:`MeshGrant`.
    ``update_keys`` signed the agents that the cluster hands out, hex. A node learns them only here, so a
    coordinator that is taken over later cannot add its own.
    """

    node_uid: str
    name: str
    chain: tuple[bytes, ...]
    settings: Settings
    time_ms: int
    node_class: str
    suitability: tuple[str, ...]
    reason: str
    peers: tuple[str, ...] = ()
    replaced: str | None = None
    gossip_credential: bytes | None = None
    gossip_epoch: bytes | None = None
    update_keys: tuple[str, ...] = ()
    #: Whether the name is that of a node which this one replaces, by its token.
    inherits: bool | msgspec.UnsetType = msgspec.UNSET


class Refused(Message, frozen=True, tag="refused"):
    """The request failed. ``code`` is a catalogue code (``SWL-104``).

    Before the device proved possession every refusal is byte-identical: ``SWL-100`` and nothing else (T10).
    """

    code: str
    detail: dict[str, str] = msgspec.field(default_factory=dict)
    time_ms: int | None = None
    seen: str | None = None
    retry_after_ms: int | None = None


# ---- node to coordinator, before admission


class JoinRequest(Message, frozen=True, tag="join"):
    """Ask for admission: claims with their signature, a CSR, and proof of the token's one-use key (T4).

    ``boot_id`` and ``limits`` are those of :class:`Hello`; a device that sends them here changes nothing with
    its first one.
    """

    claims: bytes  # claims || signature, as in the token; never the seed
    csr: bytes
    proof: bytes
    name: str
    profile: Profile
    version: str
    capabilities: tuple[str, ...] = ()
    boot_id: str = ""
    limits: dict[str, float] = msgspec.field(default_factory=dict)


# ---- pairing: a device without a token, before admission


class PairRequest(Message, frozen=True, tag="pair"):
    """Node to coordinator: ask for the approval of a person who compares a code (``model/pairing.py``).

    ``public_key`` is the public half of the key for the token; ``commitment`` binds the random value in
    :class:`PairReveal`. The other fields are for people, and part of the code's hash.
    """

    public_key: bytes
    commitment: bytes
    name: str
    node_class: str
    hardware: str
    version: str


class PairOffer(Message, frozen=True, tag="pair-offer"):
    """Coordinator to node: its random value, and the id of the pairing (32 hex digits)."""

    pairing: str
    random: bytes


class PairReveal(Message, frozen=True, tag="pair-reveal"):
    """Node to coordinator, over the same connection: the random value of the commitment."""

    pairing: str
    random: bytes


class PairCollect(Message, frozen=True, tag="pair-collect"):
    """Node to coordinator, over any later connection: ask whether the pairing was approved."""

    pairing: str


class PairPending(Message, frozen=True, tag="pair-pending"):
    """Coordinator to node: a person has to decide; ask again in ``again_ms``, for ``left_ms`` at most."""

    left_ms: int
    again_ms: int


class PairApproved(Message, frozen=True, tag="pair-approved"):
    """Coordinator to node: signed claims of a token for its key; they are not secret."""

    signed: bytes


# ---- node to coordinator, as a member


class Switch(msgspec.Struct, frozen=True, omit_defaults=True):
    """Assignments of one app that take effect together, once the node has all that they need.

    Attributes:
        app: The app; it has one switch at a time.
        number: Tells it from the earlier switches of that app.
        starts: The ids of the assignments that begin.
        ends: The ids of those that stop for them.
        patience_s: Seconds of running time after which the node falls back to what it ran before, unless the
            coordinator has withdrawn the switch by then; 0 if it never does.
        keeps: Those of ``starts`` that outlast a fallback if they are ready: they may have converted data.
        attempt: Switches with the same value here are parts of one change, and fall back together.
    """

    app: str
    number: int
    starts: tuple[str, ...] = ()
    ends: tuple[str, ...] = ()
    patience_s: float = 0
    keeps: tuple[str, ...] = ()
    attempt: int = 0


class Fallback(msgspec.Struct, frozen=True, omit_defaults=True):
    """A switch that a node has taken back by itself.

    Attributes:
        app: Its app.
        number: Its number.
        revived: The assignments that the node has made for the earlier replicas, each with its version. They
            have the next epoch of their replica, which the coordinator leaves free for that.
        kept: The new assignments that go on.
        was_ready: Whether all new replicas were ready, so that the outage may have had another cause.
    """

    app: str
    number: int
    revived: dict[str, int] = {}
    kept: tuple[str, ...] = ()
    was_ready: bool = False


class Hello(Message, frozen=True, tag="hello"):
    """The first message of a member: its name and version, its boot, and its applied state.

    ``protocol`` is the agent's protocol number. ``observed`` lists the last observation of every assignment
    in the node's journal, ``facts`` what holds for the node (``model/agent_facts.py``), and ``volumes`` its
    volumes. ``updates`` says whether the agent takes updates from the cluster. ``connections`` is the most
    streams to ports that it takes, and ``low_data`` its wish for that mode. ``fallbacks`` are the switches
    that it has taken back. ``zone`` names its time zone if that is known, and ``offset_s`` is that from UTC.
    """

    protocol: int
    version: str
    boot_id: str
    name: str
    profile: Profile
    generation: int
    limits: dict[str, float] = msgspec.field(default_factory=dict)
    observed: tuple[Observation, ...] = ()
    facts: tuple[str, ...] = msgspec.field(default=(), name="features")
    volumes: tuple[Kept, ...] = ()
    updates: UpdateStatus | None = None
    connections: int = 0
    low_data: str | msgspec.UnsetType = msgspec.UNSET
    fallbacks: tuple[Fallback, ...] | msgspec.UnsetType = msgspec.UNSET
    zone: str | msgspec.UnsetType = msgspec.UNSET
    offset_s: int | msgspec.UnsetType = msgspec.UNSET


class Observed(Message, frozen=True, tag="observed"):
    """All observations that are not acknowledged; sent again until :class:`ObservedAck`.

    ``ailments`` lists the device's ailments (``model/node_conditions.py``) whenever they change, ``devices``
    the devices that it lends to workloads, ``volumes`` its volumes, ``engine`` its container engine,
    ``cloud`` the facts of its provider, ``low_data`` its wish for that mode, ``fallbacks`` as in the hello;
    one that is missing has not changed.
    """

    observations: tuple[Observation, ...]
    ailments: tuple[str, ...] | None = None
    devices: tuple[Lent, ...] | None = None
    volumes: tuple[Kept, ...] | None = None
    engine: EngineReport | msgspec.UnsetType = msgspec.UNSET
    cloud: Cloud | msgspec.UnsetType = msgspec.UNSET
    low_data: str | msgspec.UnsetType = msgspec.UNSET
    fallbacks: tuple[Fallback, ...] | msgspec.UnsetType = msgspec.UNSET


class RenewRequest(Message, frozen=True, tag="renew"):
    """Ask for a new certificate for a new key (C4)."""

    csr: bytes


class Leave(Message, frozen=True, tag="leave"):
    """The node leaves for good; revoke its certificate and move its workloads."""


class Outranked(Message, frozen=True, tag="outranked"):
    """In place of a hello: the node knows a later restore than the coordinator's, and takes no work there."""

    restore: Restore


# ---- coordinator to member


class Welcome(Message, frozen=True, tag="welcome"):
    """The coordinator accepted the member's :class:`Hello`; heartbeats may start, desired state follows.

    ``network`` is always true: without it an agent of 0.4.0 would close its service names and ports.
    ``nodes`` is the size of the cluster, by which a node paces its reconnects. With ``offers`` the
    coordinator answers ``image-want``.
    """

    name: str
    settings: Settings
    time_ms: int
    network: bool = False
    nodes: int = 0
    offers: bool = False


class Desired(Message, frozen=True, tag="desired"):
    """Desired state: a snapshot when ``full`` (the node stops all other assignments), else changes.

    ``generation`` grows with every change; the node drops a message whose ``base`` is not the generation that
    it has applied, and requests a snapshot by :class:`Resync`. A snapshot too large for one frame comes in
    parts of one generation, in order: all but the last carry ``more``, and the node applies them together
    when the last arrives. ``part`` counts them from 1, and a part 1 begins a new snapshot. A change is always
    in one message, and may come between two parts: the node applies the change and keeps the parts.

    Each message has all ``switches`` of the node that the coordinator has not judged yet.
    """

    generation: int
    base: int
    full: bool
    assignments: tuple[Assignment, ...]
    removed: tuple[str, ...] = ()
    more: bool = False
    part: int = 0
    switches: tuple[Switch, ...] | msgspec.UnsetType = msgspec.UNSET


class Resync(Message, frozen=True, tag="resync"):
    """Node to coordinator: send a full snapshot."""

    generation: int


class ObservedAck(Message, frozen=True, tag="observed-ack"):
    """The listed observations are on the coordinator's disk: ``(assignment_id, epoch, sequence)``."""

    taken: tuple[tuple[str, int, int], ...]


class Renewed(Message, frozen=True, tag="renewed"):
    """A certificate for the new key; the old one stays valid until the new one is first used."""

    chain: tuple[bytes, ...]
    settings: Settings
    time_ms: int


class Goodbye(Message, frozen=True, tag="goodbye"):
    """The peer ends the connection on purpose: ``left``, ``revoked``, ``shutdown``, ``superseded``."""

    reason: str


# ---- the mesh


class MeshHello(Message, frozen=True, tag="mesh-hello"):
    """Node to coordinator: request access to the mesh with these public keys (Ed25519 and X25519)."""

    signing: bytes
    exchange: bytes


class MeshGrant(Message, frozen=True, tag="mesh-grant"):
    """Coordinator to node: the credentials for the mesh; sent again whenever the epoch changes.

    ``grant`` holds the credential and the keys of epochs, sealed for the requesting process. ``signing`` and
    ``exchange`` are the coordinator's public keys, ``host`` is the IP address at which others reach the node.
    With ``watched`` the coordinator probes members whose connection fails, so that the node may probe rarely.
    """

    grant: bytes
    signing: bytes
    exchange: bytes
    host: str
    probe_ms: int
    time_ms: int
    watched: bool = False


class MeshBody(Message, frozen=True, tag="mesh-body"):
    """Either side: a piece of a body of anti-entropy; all but the last carry ``more``."""

    data: bytes
    more: bool = False


class MeshMeasure(Message, frozen=True, tag="mesh-measure"):
    """Coordinator to node: report the state of the member with this uid (16 bytes)."""

    number: int
    node: bytes


class MeshMeasured(Message, frozen=True, tag="mesh-measured"):
    """The answer to the :class:`MeshMeasure` of this number; ``state`` is empty for an unknown member."""

    number: int
    state: str
    rtt_us: int


class Problem(Message, frozen=True, tag="problem"):
    """A message was not accepted; the connection continues."""

    code: str
    about: str = ""


AnyMessage = (
    Challenge
    | Admitted
    | Refused
    | JoinRequest
    | PairRequest
    | PairOffer
    | PairReveal
    | PairCollect
    | PairPending
    | PairApproved
    | Hello
    | Observed
    | RenewRequest
    | Leave
    | Outranked
    | Welcome
    | Desired
    | Resync
    | ObservedAck
    | Renewed
    | Goodbye
    | MeshHello
    | MeshGrant
    | MeshBody
    | MeshMeasure
    | MeshMeasured
    | stream_messages.LogsOpen
    | stream_messages.StreamOpen
    | stream_messages.StreamOpened
    | stream_messages.StreamClose
    | stream_messages.ContentWant
    | stream_messages.ContentNone
    | stream_messages.ImageWant
    | stream_messages.ImageOffer
    | stream_messages.SecretWant
    | stream_messages.SecretSent
    | network_messages.ToNode
    | network_messages.ToCoordinator
    | Problem
)

#: Messages that a node's mesh sends over its connection, and messages that it receives.
MeshWord = MeshHello | MeshBody | MeshMeasured
MeshAnswer = MeshGrant | MeshBody | MeshMeasure


_log = logging.getLogger(__name__)
_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[AnyMessage] = msgspec.msgpack.Decoder(AnyMessage)


def encode(message: AnyMessage) -> bytes:
    """Return the payload of a control frame for ``message``."""
    if _log.isEnabledFor(logging.DEBUG):
        _log.debug("message out", extra={"kind": type(message).__name__})
    return _encoder.encode(message)


def decode(payload: bytes) -> AnyMessage:
    """Return the message in a control frame's payload.

    Raises:
        msgspec.DecodeError: The payload is not msgpack, or a text in it is not UTF-8.
        msgspec.ValidationError: The tag is unknown or a field has the wrong type.
    """
    try:
        message = _decoder.decode(payload)
    except UnicodeDecodeError as fault:
        raise msgspec.DecodeError(str(fault)) from None
    if _log.isEnabledFor(logging.DEBUG):
        _log.debug("message in", extra={"kind": type(message).__name__, "bytes": len(payload)})
    return message
