"""The events of the native engine as values. One class per kind of event; no rules, no I/O.

The engine returns plain tuples ``(kind, conn, a, b, c, d)``; :func:`decode` names their fields.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, Literal, NamedTuple
from uuid import UUID

import msgspec

from swarmlet import _native

LeaseState = Literal["joined", "suspect", "lost", "back", "held", "unanswered", "lapsed"]


class Peer(NamedTuple):
    """The identity of the other end: the facts of its verified certificate.

    ``uid`` is empty for a coordinator. ``serial`` has no leading zero bytes. An ``expired`` certificate was
    otherwise valid: its owner may only renew it (C5).
    """

    role: Literal["node", "coordinator"]
    uid: bytes
    serial: bytes
    not_after_ms: int
    expired: bool


class Opened(msgspec.Struct, frozen=True, gc=False):
    """A handshake succeeded.

    On an outbound connection the coordinator may still refuse this side's certificate: TLS 1.3 reports that
    after the handshake, as :class:`Closed` with ``certificate-refused``.
    """

    conn: int
    address: str  # the peer's visible address, ``ip:port``
    exporter: bytes  # 32 bytes that only both ends can compute (RFC 8446, section 7.5)
    peer: Peer | None  # None: the peer sent no certificate
    listener: int  # 0 for an outbound connection


class Frame(msgspec.Struct, frozen=True, gc=False):
    """A received control, data or credit frame; a control frame was checked for depth and lengths."""

    conn: int
    kind: int
    stream: int
    payload: bytes


class Closed(msgspec.Struct, frozen=True, gc=False):
    """A connection ended. ``reason`` is a stable slug, ``detail`` a sentence for a person."""

    conn: int
    reason: str
    detail: str


def keys_in(detail: str) -> dict[str, str]:
    """Read ``found=... expected=...`` of a pin mismatch: keys in the form for people, several with commas."""
    pairs = (word.partition("=") for word in detail.split())
    return {side: value for side, equals, value in pairs if equals and side in {"found", "expected"}}


class Drained(msgspec.Struct, frozen=True, gc=False):
    """A connection whose buffer was full accepts frames again."""

    conn: int


class Carried(msgspec.Struct, frozen=True, gc=False):
    """All bytes of a stream were copied (``errno`` is 0), or the stream ended early.

    ``errno`` is then that of a descriptor, or ECANCELED: dropped on this side, ECONNRESET: the connection
    ended, EPROTO: the peer sent more than its credit. The native copies of the descriptors are closed before
    this event arrives.
    """

    conn: int
    stream: int
    sent: int
    received: int
    errno: int


class Lease(msgspec.Struct, frozen=True, gc=False):
    """The lease of a node changed.

    On a coordinator ``uid`` names the node and ``state`` is joined, suspect, lost or back; on a node ``uid``
    is empty and ``state`` is held, unanswered (a heartbeat had no answer, though the lease still holds) or
    lapsed. ``age_ms`` is the time since the last heartbeat or answer. ``conn`` may be 0.
    """

    conn: int
    uid: bytes
    state: LeaseState
    age_ms: int


class Health(msgspec.Struct, frozen=True, gc=False):
    """A node reports another health than before (``model.health.Health``)."""

    conn: int
    uid: bytes
    health: int


class Gossip(msgspec.Struct, frozen=True, gc=False):
    """An event of the mesh about a member, or about this node (``uid`` is all zeros or its own).

    ``what`` is in-touch, joined, suspect, unreachable, back, left, updated, removed, expelled, twin, event,
    no-udp, udp, or missed: some events were dropped because a queue was full. ``why`` is the source: itself,
    members, coordinator; for removed and expelled the verdict. ``detail`` is a user event's payload.
    """

    conn: int
    what: str
    uid: bytes
    why: str
    detail: bytes

    @property
    def about(self) -> str:
        """The member as text; empty when the event concerns no member."""
        return str(UUID(bytes=self.uid)) if any(self.uid) else ""


class GossipBody(msgspec.Struct, frozen=True, gc=False):
    """A body of anti-entropy to send over ``conn``; 0 is the connection to the coordinator."""

    conn: int
    body: bytes


class Https(msgspec.Struct, frozen=True, gc=False):
    """An HTTPS client connected to a listener. Its socket is unread, and the receiver must close it."""

    conn: int
    descriptor: int


class Failed(msgspec.Struct, frozen=True, gc=False):
    """The engine failed: no event will follow, and all connections ended."""

    detail: str


Event = Opened | Frame | Closed | Drained | Carried | Lease | Health | Gossip | GossipBody | Https | Failed


def _opened(conn: int, address: Any, exporter: Any, peer: Any, listener: Any) -> Event:
    return Opened(conn, address, exporter, None if peer is None else Peer(*peer), listener)


def _frame(conn: int, kind: Any, stream: Any, payload: Any, _: Any) -> Event:
    return Frame(conn, kind, stream, payload)


def _closed(conn: int, reason: Any, detail: Any, _: Any, __: Any) -> Event:
    return Closed(conn, reason, detail)


def _drained(conn: int, _: Any, __: Any, ___: Any, ____: Any) -> Event:
    return Drained(conn)


def _carried(conn: int, stream: Any, sent: Any, received: Any, errno: Any) -> Event:
    return Carried(conn, stream, sent, received, errno)


def _lease(conn: int, uid: Any, state: Any, age_ms: Any, _: Any) -> Event:
    return Lease(conn, uid, state, age_ms)


def _health(conn: int, uid: Any, health: Any, _: Any, __: Any) -> Event:
    return Health(conn, uid, health)


def _gossip(conn: int, what: Any, uid: Any, why: Any, detail: Any) -> Event:
    return Gossip(conn, what, uid, why, detail)


def _gossip_body(conn: int, body: Any, _: Any, __: Any, ___: Any) -> Event:
    return GossipBody(conn, body)


def _https(conn: int, descriptor: Any, _: Any, __: Any, ___: Any) -> Event:
    return Https(conn, descriptor)


_MAKERS: Final[dict[int, Callable[[int, Any, Any, Any, Any], Event]]] = {
    _native.EVENT_OPENED: _opened,
    _native.EVENT_FRAME: _frame,
    _native.EVENT_CLOSED: _closed,
    _native.EVENT_DRAINED: _drained,
    _native.EVENT_CARRIED: _carried,
    _native.EVENT_LEASE: _lease,
    _native.EVENT_HEALTH: _health,
    _native.EVENT_GOSSIP: _gossip,
    _native.EVENT_GOSSIP_BODY: _gossip_body,
    _native.EVENT_HTTPS: _https,
}


def decode(event: _native.EventTuple) -> Event:
    """Return the event in one tuple of :meth:`swarmlet._native.Engine.poll`."""
    return _MAKERS[event[0]](*event[1:])
