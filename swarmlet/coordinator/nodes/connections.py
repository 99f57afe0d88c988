"""Passes the messages of connections to their handlers. ``session.py`` has the rules.

The messages of one connection are handled one after the other, in a task that exists only while messages
wait, so that ten thousand quiet nodes cost no task. A peer whose messages pile up is disconnected, so that no
queue is unbounded.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple
from uuid import UUID

import msgspec

from swarmlet import __version__, _native
from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.dispatcher import Dispatch
from swarmlet.coordinator.nodes.readmission import Returning
from swarmlet.coordinator.nodes.relay import Relay
from swarmlet.coordinator.nodes.session import (
    STRICT,
    Certificate,
    IllegalMessageError,
    Phase,
    advance,
    first_phase,
    objection,
    phase_at,
    plain_serial,
)
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.errors import Code, SwarmletError
from swarmlet.link import engine as link
from swarmlet.link.messages import (
    AnyMessage,
    Challenge,
    Goodbye,
    Leave,
    MeshHello,
    Outranked,
    Problem,
    Refused,
    Settings,
    Welcome,
    decode,
    encode,
)
from swarmlet.link.pieces import Assembly
from swarmlet.link.stream_messages import ContentWant
from swarmlet.model.compatibility import OLDEST_PROTOCOL, PROTOCOL
from swarmlet.model.restores import Restore
from swarmlet.model.updates import UpdateStatus

#: Most waiting messages of a connection without streams; a node sends a handful at a time.
MOST_WAITING = 256

logger = logging.getLogger("swarmlet.coordinator.connections")


class Greeting(NamedTuple):
    """What a node's hello said of its agent, and when it was welcomed, in seconds on the boot clock."""

    version: str
    updates: UpdateStatus | None
    welcomed_s: float


class Peer:
    """One connection with its state."""

    __slots__ = (
        "asked", "assembly", "busy", "certificate", "conn", "dispatch", "engine", "exporter", "greeting",
        "inbox", "inbox_bytes", "low_data", "low_data_wish", "mesh", "most_connections", "phase", "relay",
        "seen", "wanted_file", "welcomed",
    )  # fmt: skip

    def __init__(
        self, engine: _native.Engine, conn: int, seen: str, exporter: bytes, certificate: Certificate | None
    ) -> None:
        self.engine = engine
        self.conn = conn
        self.seen = seen
        self.exporter = exporter
        self.certificate = certificate
        self.phase = first_phase(certificate)
        #: A list, because an empty one is small, and thousands of quiet nodes have empty ones.
        self.inbox: list[bytes] = []
        self.inbox_bytes = 0
        #: The most streams to ports that the node takes; 0 where its hello named none.
        self.most_connections = 0
        #: The node's wish for low-data mode, and the reason why it is in that mode; empty for none.
        self.low_data_wish = self.low_data = ""
        self.busy = False
        self.welcomed = False
        self.greeting: Greeting | None = None
        self.dispatch = Dispatch()
        self.relay: Relay | None = None
        #: The node's latest request for a file.
        self.wanted_file: ContentWant | None = None
        #: When the node last requested another certificate, in seconds on the boot clock.
        self.asked: float | None = None
        #: The request that started its gossip, and the received part of an anti-entropy body.
        self.mesh: MeshHello | None = None
        self.assembly: Assembly | None = None

    @property
    def node_uid(self) -> str:
        """Return the node that the certificate names, or an empty text."""
        return "" if self.certificate is None else self.certificate.node_uid

    @property
    def is_flooding(self) -> bool:
        """Return whether more of its messages wait than a node has reason to send."""
        most = MOST_WAITING if self.relay is None else link.MOST_WAITING
        return len(self.inbox) >= most or self.inbox_bytes >= link.MOST_WAITING_BYTES

    def send(self, message: AnyMessage) -> bool:
        """Queue a message; return false when there is no room or no connection."""
        return self.send_frame(_native.KIND_CONTROL, 0, encode(message))

    def send_frame(self, kind: int, stream: int, payload: bytes) -> bool:
        """Queue a frame; return false when there is no room or no connection."""
        return self.engine.send(self.conn, kind, stream, payload)

    def follow(self, now_ms: int) -> Phase:
        """Update the phase, as the certificate may have expired by ``now_ms`` of the cluster; return it."""
        self.phase = phase_at(self.phase, self.certificate, now_ms)
        return self.phase

    def end(self, reason: str) -> None:
        """Send a goodbye, ignore further messages, and close."""
        self.phase = Phase.ENDING
        self.send(Goodbye(reason))
        self.engine.close(self.conn, reason)

    def hang_up(self, reason: str) -> None:
        """Close the connection without a goodbye."""
        self.phase = Phase.ENDING
        self.engine.close(self.conn, reason)


Handler = Callable[[Peer, Any], Awaitable[None]]


class Connections:
    """Keeps every open connection by its number.

    Args:
        engine: The native engine.
        cluster: The cluster state with the members.
        clock: The clock for challenges and certificates.
        tasks: The group that owns the message tasks.
        handlers: The handler of each kind of message.
        writer: Records what a certificate proves, and confirms that this coordinator leads.
        restore: The latest restore that this coordinator's data has been through.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        engine: _native.Engine,
        cluster: ClusterState,
        clock: Clock,
        tasks: asyncio.TaskGroup,
        handlers: Mapping[type, Handler],
        writer: StateWriter,
        restore: Restore | None = None,
    ) -> None:
        self._restore = restore
        self._returning = Returning(writer.apply, cluster, clock)
        self._writer = writer
        self._engine = engine
        self._cluster = cluster
        self._clock = clock
        self._tasks = tasks
        self._handlers = handlers
        self._peers: dict[int, Peer] = {}

    @property
    def peers(self) -> list[Peer]:
        """Return every open connection."""
        return list(self._peers.values())

    # ---- events of the engine

    def opened(self, conn: int, seen: str, exporter: bytes, shown: tuple[Any, ...] | None) -> None:
        """Challenge a peer after its handshake, unless its certificate is not that of a member."""
        certificate = None
        if shown is not None:
            role, uid, serial, not_after_ms, _expired = shown
            # The engine uses this machine's clock, which may differ from the cluster's time.
            expired = not_after_ms < self._clock.wall_ms()
            certificate = Certificate(role, node_text(uid), plain_serial(serial.hex()), not_after_ms, expired)
        peer = Peer(self._engine, conn, seen, exporter, certificate)
        self._peers[conn] = peer
        if self._is_refused(peer):
            return
        cluster = self._cluster.cluster
        peer.send(
            Challenge(
                protocol=OLDEST_PROTOCOL,
                cluster_id=cluster.cluster_id,
                cluster_name=cluster.name,
                time_ms=self._clock.wall_ms(),
                seen=seen,
                newest=PROTOCOL,
                restore=self._restore,
                version=__version__,
            )
        )

    def frame(self, conn: int, kind: int, stream: int, payload: bytes) -> None:
        """Queue or pass on a frame that arrived."""
        peer = self._peers.get(conn)
        if peer is None or peer.phase is Phase.ENDING:
            return
        if kind == _native.KIND_DATA and peer.relay is not None:
            peer.relay.data(stream, payload)
        elif kind == _native.KIND_CREDIT and peer.relay is not None:
            pass  # for a stream that has just ended
        elif kind != _native.KIND_CONTROL:
            peer.hang_up("protocol")
        elif peer.is_flooding:
            logger.warning(
                "a peer sends messages faster than the coordinator can process them",
                extra={"peer": peer.seen},
            )
            peer.hang_up("protocol")
        else:
            peer.inbox.append(payload)
            peer.inbox_bytes += len(payload)
            if not peer.busy:
                peer.busy = True
                self._tasks.create_task(self._handle_inbox(peer))

    def closed(self, conn: int) -> Peer | None:
        """Remove a connection that ended, and return it."""
        peer = self._peers.pop(conn, None)
        if peer is not None:
            peer.phase = Phase.ENDING
            peer.inbox.clear()
        return peer

    def get(self, conn: int) -> Peer | None:
        """Return an open connection."""
        return self._peers.get(conn)

    # ---- messages

    async def _handle_inbox(self, peer: Peer) -> None:
        """Handle the waiting messages in order."""
        try:
            while peer.inbox and peer.phase is not Phase.ENDING:
                peer.inbox_bytes -= len(peer.inbox[0])
                await self._handle_message(peer, peer.inbox.pop(0))
        finally:
            peer.busy = False

    async def _handle_message(self, peer: Peer, payload: bytes) -> None:
        if self._is_refused(peer):
            return
        peer.follow(self._clock.wall_ms())
        try:
            message = decode(payload)
        except msgspec.MsgspecError as fault:
            self._reject_message(peer, "unknown", str(fault))
            return
        try:
            peer.phase = advance(peer.phase, message)
        except IllegalMessageError as illegal:
            self._reject_message(peer, illegal.kind, str(illegal))
            return
        if not await self._is_recorded(peer, message):
            return
        try:
            await self._handlers[type(message)](peer, message)
        except SwarmletError as failure:
            logger.warning("failed to process a message", extra=_log_fields(peer, message, failure.what))
            peer.send(Problem(failure.code, type(message).__name__))
        except Exception:
            # A bug in one handler must not end the connections of all other nodes.
            logger.exception(
                "an internal error occurred while processing a message",
                extra=_log_fields(peer, message, "internal"),
            )
            peer.hang_up("protocol")

    async def _is_recorded(self, peer: Peer, message: AnyMessage) -> bool:
        """Record a certificate that the database lacks; return false when that is refused."""
        # A certificate from a cluster that was restored elsewhere must not replace the one in use here.
        if peer.certificate is None or isinstance(message, Goodbye | Outranked):
            return True
        reason = await self._returning.settle(peer.certificate, message, peer.seen)
        if reason is not None:
            self._reject_certificate(peer, reason)
        return reason is None and peer.conn in self._peers

    def _is_refused(self, peer: Peer) -> bool:
        """Close a peer whose certificate is not valid for a member; return whether it was closed."""
        if peer.certificate is None:
            return False
        reason = objection(peer.certificate, self._cluster.nodes.get(peer.node_uid))
        if reason is not None:
            self._reject_certificate(peer, reason)
        return reason is not None

    def _reject_certificate(self, peer: Peer, reason: str) -> None:
        logger.warning(
            "a certificate was refused", extra={"peer": peer.seen, "node": peer.node_uid, "why": reason}
        )
        if reason == "revoked" and peer.node_uid not in self._cluster.nodes:
            peer.phase = Phase.ENDING
            self._tasks.create_task(self._revoke_unknown(peer))
        elif reason == "revoked":
            peer.end(reason)
        else:
            # Released agents support this code: they keep their replicas and connect again.
            unknown = {} if peer.node_uid in self._cluster.nodes else {"means": Code.NODE_UNKNOWN}
            refusal = Refused(
                Code.CERTIFICATE_REFUSED, {"detail": reason, **unknown}, self._clock.wall_ms(), peer.seen
            )
            peer.send(refusal)
            peer.hang_up("certificate-refused")

    async def _revoke_unknown(self, peer: Peer) -> None:
        """Tell a node without a record that it was removed, unless it may have joined at a later leader."""
        try:
            await self._writer.confirm()
        except SwarmletError:
            peer.hang_up("closed")
        else:
            peer.end("revoked")

    @staticmethod
    def _reject_message(peer: Peer, about: str, detail: str) -> None:
        if peer.phase is Phase.OVERDUE:
            # The node repeats this message on its next connection. Only a leaving node needs this one.
            if about == Leave.__name__:
                peer.end("closed")
            return
        logger.info("a message was refused", extra={"peer": peer.seen, "about": about, "why": detail[:200]})
        if peer.phase in STRICT:
            peer.hang_up("protocol")
        else:
            peer.send(Problem(Code.REQUEST_REFUSED, about))


def _log_fields(peer: Peer, message: AnyMessage, reason: str) -> dict[str, object]:
    return {"peer": peer.seen, "node": peer.node_uid, "about": type(message).__name__, "why": reason}


def node_text(uid: bytes) -> str:
    """Return a node uid as text; an empty text for a peer that is not a node."""
    return str(UUID(bytes=uid)) if len(uid) == 16 else ""


def node_bytes(node_uid: str) -> bytes:
    """Return a node uid in the engine's form."""
    return bytes.fromhex(node_uid.replace("-", ""))


def resettle(
    speaking: Mapping[str, Peer], cluster: ClusterState, settings: Callable[[str], Settings], now_ms: int
) -> None:
    """Send the newest settings to each welcomed node."""
    for node_uid, peer in speaking.items():
        if peer.welcomed:
            peer.send(Welcome(cluster.nodes[node_uid].name, settings(node_uid), now_ms, network=True))
