"""Events of a member's connection, and actions that its session asks for. Values only."""

from __future__ import annotations

import enum

import msgspec

from swarmlet.link import shared_events
from swarmlet.link.messages import AnyMessage, Desired, Fallback, MeshAnswer, MeshWord, Renewed, Settings
from swarmlet.link.network_messages import ToNode
from swarmlet.link.stream_messages import (
    ContentNone,
    ContentWant,
    ImageOffer,
    ImageWant,
    LogsOpen,
    SecretSent,
    SecretWant,
    StreamOpen,
)
from swarmlet.model.cloud import Cloud
from swarmlet.model.devices import Lent
from swarmlet.model.engines import EngineReport
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Observation

#: Events that every connection shares.
Closed = shared_events.Closed
Garbled = shared_events.Garbled
TimedOut = shared_events.TimedOut
SetTimer = shared_events.SetTimer


class Opened(msgspec.Struct, frozen=True):
    """The mutual handshake succeeded."""


class Received(msgspec.Struct, frozen=True):
    """A message was received; ``unread`` are observations for its assignments that this agent cannot read."""

    message: AnyMessage
    unread: tuple[Observation, ...] = ()


class Applied(msgspec.Struct, frozen=True):
    """The last desired state is on disk (``ok``), or did not follow the previous one."""

    ok: bool
    generation: int


class Observations(msgspec.Struct, frozen=True):
    """Observations that the coordinator has not acknowledged, oldest first, and files to request."""

    unacknowledged: tuple[Observation, ...]
    wants: tuple[ContentWant | ImageWant | SecretWant, ...] = ()


class RenewalDue(msgspec.Struct, frozen=True):
    """The certificate should be renewed."""


class Requested(msgspec.Struct, frozen=True):
    """The key for a renewal was created; ``csr`` is its request."""

    csr: bytes


class Stored(msgspec.Struct, frozen=True):
    """The renewed identity was saved (``ok``), or could not be saved."""

    ok: bool


class Unanswered(msgspec.Struct, frozen=True):
    """A heartbeat was not acknowledged in time, and another coordinator may be available."""


class LeaseLapsed(msgspec.Struct, frozen=True):
    """No heartbeat was acknowledged for a whole lease."""


class LeaveAsked(msgspec.Struct, frozen=True):
    """A user asked this node to leave the cluster."""


class StopAsked(msgspec.Struct, frozen=True):
    """The agent ends; the node stays a member."""


class Ails(msgspec.Struct, frozen=True):
    """The current ailments of the device, and the devices that it lends; sent at every heartbeat."""

    ailments: tuple[str, ...]
    devices: tuple[Lent, ...] = ()


class LowDataWish(msgspec.Struct, frozen=True):
    """This node's wish for low-data mode; sent again and again."""

    wish: str


class EngineSeen(msgspec.Struct, frozen=True):
    """The container engine of this node; sent again and again."""

    engine: EngineReport


class CloudSeen(msgspec.Struct, frozen=True):
    """The facts of this node's cloud; sent again and again."""

    cloud: Cloud


class Keeps(msgspec.Struct, frozen=True):
    """The volumes of this node; sent again and again."""

    volumes: tuple[Kept, ...]


class FellBack(msgspec.Struct, frozen=True):
    """The switches that this node has taken back; sent again and again."""

    fallbacks: tuple[Fallback, ...]


class MeshSays(msgspec.Struct, frozen=True):
    """The mesh has messages for the coordinator."""

    messages: tuple[MeshWord, ...]


Event = (
    Opened
    | Received
    | Garbled
    | Closed
    | TimedOut
    | Applied
    | Observations
    | RenewalDue
    | Requested
    | Stored
    | Unanswered
    | LeaseLapsed
    | LeaveAsked
    | StopAsked
    | MeshSays
    | Ails
    | LowDataWish
    | EngineSeen
    | CloudSeen
    | Keeps
    | FellBack
)


class Outcome(enum.Enum):
    """How a session ended."""

    LOST = "lost"  # connect again
    RENEWED = "renewed"  # connect at once with the new identity; this connection may stay until then
    SILENT = "silent"  # try the other coordinators at once; this connection stays until one answers
    SUPERSEDED = "superseded"  # another connection of this node replaced it
    REVOKED = "revoked"  # this node was removed
    DISPLACED = "displaced"  # a restore gave its identity to another machine
    REFUSED = "refused"  # its certificate was refused, but the node was not removed
    LEFT = "left"  # the node asked to leave, and the cluster confirmed
    STOPPED = "stopped"


class Learn(msgspec.Struct, frozen=True):
    """Store the coordinator's time as cluster time (C10)."""

    time_ms: int


class SayHello(msgspec.Struct, frozen=True):
    """Send this node's ``Hello``."""


class Send(msgspec.Struct, frozen=True):
    """Send a message."""

    message: AnyMessage


class Ready(msgspec.Struct, frozen=True):
    """The coordinator welcomed the node; ``name`` is the node's name in the cluster."""

    name: str
    settings: Settings


class Settle(msgspec.Struct, frozen=True):
    """Store settings that changed since the welcome."""

    name: str
    settings: Settings


class Flush(msgspec.Struct, frozen=True):
    """Report unacknowledged observations, as :class:`Observations`."""


class Apply(msgspec.Struct, frozen=True):
    """Journal and apply ``desired``; :class:`Applied` follows before any other message is handled."""

    desired: Desired


class Acknowledge(msgspec.Struct, frozen=True):
    """Drop observations that the coordinator has stored."""

    taken: tuple[tuple[str, int, int], ...]


class RequestRenewal(msgspec.Struct, frozen=True):
    """Create a new key and its CSR; :class:`Requested` follows."""


class Store(msgspec.Struct, frozen=True):
    """Save the renewed identity; :class:`Stored` follows."""

    renewed: Renewed


class OpenStream(msgspec.Struct, frozen=True):
    """Send the output of an assignment, or connect a stream to a target on this node."""

    request: LogsOpen | StreamOpen


class CloseStream(msgspec.Struct, frozen=True):
    """Close a stream that the coordinator no longer needs."""

    stream: int


class Answered(msgspec.Struct, frozen=True):
    """Pass on the coordinator's answer: a secret, an offer, or that it has no such secret or file."""

    message: ContentNone | ImageOffer | SecretSent


class MeshTold(msgspec.Struct, frozen=True):
    """Pass a message of the coordinator to the mesh."""

    message: MeshAnswer


class NetworkTold(msgspec.Struct, frozen=True):
    """Pass on a message of the coordinator about names and ports."""

    message: ToNode


class Note(msgspec.Struct, frozen=True):
    """Write a line to the log."""

    text: str


class Hangup(msgspec.Struct, frozen=True):
    """Close the connection with ``reason``; no further events of it are reported."""

    reason: str


class End(msgspec.Struct, frozen=True):
    """The session is over; ``told`` are the fields that the coordinator sent with a refusal."""

    outcome: Outcome
    reason: str
    detail: str
    told: dict[str, str] = {}


Action = (
    SetTimer
    | Learn
    | SayHello
    | Send
    | Ready
    | Settle
    | Flush
    | Apply
    | Acknowledge
    | RequestRenewal
    | Store
    | OpenStream
    | CloseStream
    | Answered
    | MeshTold
    | NetworkTold
    | Note
    | Hangup
    | End
)
