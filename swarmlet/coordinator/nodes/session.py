"""Defines the messages that a peer may send in each phase of its connection. Pure.

Law: every message from a peer passes :func:`advance`, which returns the next phase or raises
:class:`IllegalMessageError` and changes nothing. A message that is not in :data:`TABLE` is illegal (deny by
default). The certificate decides the first phase of a connection. :func:`objection` checks a certificate
again before every message (C3), so that messages of a removed node are refused at once.

::

    no certificate   ANONYMOUS --JoinRequest|PairCollect--> SPENT
                     ANONYMOUS --PairRequest--> PAIRING --PairReveal--> SPENT
    expired          EXPIRED --RenewRequest--> EXPIRED            (renew-only)
    valid            CERTIFIED --Hello--> MEMBER --...--> MEMBER --Leave|Goodbye--> ENDING
    either           EXPIRED|CERTIFIED --Outranked--> SPENT

A certificate may end while its connection is open: :func:`phase_at` then makes a CERTIFIED peer EXPIRED, and
a MEMBER OVERDUE, which may renew as well and keeps its lease.
"""

from __future__ import annotations

import enum
from typing import NamedTuple

from swarmlet.link import messages as m
from swarmlet.link import network_messages, stream_messages
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord

NODE_ROLE = "node"


class Phase(enum.Enum):
    """The phase of a connection."""

    ANONYMOUS = "anonymous"  # without a certificate: may request admission, once
    PAIRING = "pairing"  # requested approval without a token; must reveal its commitment
    SPENT = "spent"  # its request was received; further messages are refused
    EXPIRED = "expired"  # has an expired certificate: may renew it
    CERTIFIED = "certified"  # has a valid certificate, but has not sent a hello
    MEMBER = "member"
    OVERDUE = "overdue"  # its certificate expired while it was a member: may renew it, and keeps its lease
    ENDING = "ending"  # sent or received a goodbye


TABLE: dict[Phase, dict[type[m.Message], Phase]] = {
    Phase.ANONYMOUS: {
        m.JoinRequest: Phase.SPENT,
        m.PairRequest: Phase.PAIRING,
        m.PairCollect: Phase.SPENT,
        m.Goodbye: Phase.ENDING,
    },
    Phase.PAIRING: {m.PairReveal: Phase.SPENT, m.Goodbye: Phase.ENDING},
    Phase.SPENT: {m.Goodbye: Phase.ENDING},
    Phase.EXPIRED: {m.RenewRequest: Phase.EXPIRED, m.Outranked: Phase.SPENT, m.Goodbye: Phase.ENDING},
    Phase.CERTIFIED: {
        m.Hello: Phase.MEMBER,
        m.RenewRequest: Phase.CERTIFIED,
        m.Outranked: Phase.SPENT,
        m.Leave: Phase.ENDING,
        m.Goodbye: Phase.ENDING,
    },
    Phase.MEMBER: {
        m.Observed: Phase.MEMBER,
        m.Resync: Phase.MEMBER,
        m.RenewRequest: Phase.MEMBER,
        stream_messages.ContentWant: Phase.MEMBER,
        stream_messages.ImageWant: Phase.MEMBER,
        stream_messages.SecretWant: Phase.MEMBER,
        stream_messages.StreamOpened: Phase.MEMBER,
        stream_messages.StreamClose: Phase.MEMBER,
        network_messages.NetworkHello: Phase.MEMBER,
        network_messages.NetworkReport: Phase.MEMBER,
        network_messages.ConnectWant: Phase.MEMBER,
        m.Problem: Phase.MEMBER,
        m.MeshHello: Phase.MEMBER,
        m.MeshBody: Phase.MEMBER,
        m.MeshMeasured: Phase.MEMBER,
        m.Leave: Phase.ENDING,
        m.Goodbye: Phase.ENDING,
    },
    Phase.OVERDUE: {m.RenewRequest: Phase.OVERDUE, m.Goodbye: Phase.ENDING},
    Phase.ENDING: {},
}

#: Phases in which an illegal message ends the connection, because the peer is not a member.
STRICT = frozenset(Phase) - {Phase.MEMBER, Phase.OVERDUE}

#: The phase that follows another one when the certificate expires.
_ENDED = {Phase.CERTIFIED: Phase.EXPIRED, Phase.MEMBER: Phase.OVERDUE}


class IllegalMessageError(Exception):
    """A message is not allowed in the current phase; the phase stays the same."""

    def __init__(self, phase: Phase, message: m.Message) -> None:
        self.phase = phase
        self.kind = type(message).__name__
        super().__init__(f"{self.kind} is not allowed while {phase.value}")


class Certificate(NamedTuple):
    """The verified fields of a peer's certificate; ``serial`` is hex in the form of :func:`plain_serial`."""

    role: str
    node_uid: str
    serial: str
    not_after_ms: int
    expired: bool


def advance(phase: Phase, message: m.Message) -> Phase:
    """Return the phase after ``message``.

    Raises:
        IllegalMessageError: The message may not be sent now.
    """
    next_phase = TABLE[phase].get(type(message))
    if next_phase is None:
        raise IllegalMessageError(phase, message)
    return next_phase


def first_phase(certificate: Certificate | None) -> Phase:
    """Return the first phase of a connection."""
    if certificate is None:
        return Phase.ANONYMOUS
    return Phase.EXPIRED if certificate.expired else Phase.CERTIFIED


def phase_at(phase: Phase, certificate: Certificate | None, now_ms: int) -> Phase:
    """Return the phase of a connection at ``now_ms`` of the cluster: its certificate may have expired."""
    if certificate is None or now_ms <= certificate.not_after_ms:
        return phase
    return _ENDED.get(phase, phase)


def objection(certificate: Certificate, node: NodeRecord | None) -> str | None:
    """Return why a certificate is not valid for a node now, or ``None`` when it is (C3, C4).

    Args:
        certificate: The certificate of the handshake.
        node: The stored record of the node that it names, or ``None`` when there is none.

    Returns:
        A reason of :class:`~swarmlet.link.messages.Goodbye`; none for a certificate that :func:`is_news`.
    """
    if certificate.role != NODE_ROLE:
        return "role"
    if node is not None and (node.state in PAST or node.replaced_by is not None):
        return "revoked"
    if node is None and is_ephemeral_uid(certificate.node_uid):
        return "revoked"  # its record was deleted, or is newer than a restored backup: it joins anew
    if node is None or _is_recorded(certificate, node) or is_news(certificate, node):
        return None
    return "superseded-certificate"


def is_news(certificate: Certificate, node: NodeRecord | None) -> bool:
    """Return whether a certificate proves that the database is from a backup older than the certificate.

    Every certificate is on disk before its node gets it. One that expires earlier is from a copy.
    """
    if node is None:
        return True
    return not _is_recorded(certificate, node) and certificate.not_after_ms > node.not_after_ms


def _is_recorded(certificate: Certificate, node: NodeRecord) -> bool:
    return certificate.serial in map(plain_serial, (node.serial, node.next_serial or node.serial))


def confirms_next(certificate: Certificate, node: NodeRecord) -> bool:
    """Return whether this connection is the first use of the node's next certificate (C4)."""
    return node.next_serial is not None and certificate.serial == plain_serial(node.next_serial)


def plain_serial(serial: str) -> str:
    """Return a serial number in hex without leading zeros: certificates have none, records have 32 digits."""
    return serial.lower().lstrip("0")
