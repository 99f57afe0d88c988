from __future__ import annotations

import msgspec
import pytest

from swarmlet.coordinator.nodes.session import (
    TABLE,
    Certificate,
    IllegalMessageError,
    Phase,
    advance,
    confirms_next,
    first_phase,
    is_news,
    objection,
    phase_at,
)
from swarmlet.link import messages as m
from swarmlet.link import network_messages, stream_messages
from swarmlet.model.membership import NodeState
from tests.fakes.records import node

EVERY_MESSAGE = [
    kind
    for module in (m, network_messages)
    for kind in vars(module).values()
    if isinstance(kind, type) and issubclass(kind, m.Message) and kind is not m.Message
]
FROM_COORDINATOR = {
    m.Challenge, m.Admitted, m.Refused, m.Welcome, m.Desired, m.ObservedAck, m.Renewed,
    stream_messages.LogsOpen, m.MeshGrant, m.MeshMeasure, m.PairOffer, m.PairPending, m.PairApproved,
    network_messages.NetworkRows, network_messages.ConnectRefused,
}  # fmt: skip
#: What each phase listens to: the requirement, written down a second time (C3).
LISTENS = {
    Phase.ANONYMOUS: {m.JoinRequest, m.PairRequest, m.PairCollect, m.Goodbye},
    Phase.PAIRING: {m.PairReveal, m.Goodbye},
    Phase.SPENT: {m.Goodbye},
    Phase.EXPIRED: {m.RenewRequest, m.Outranked, m.Goodbye},
    Phase.CERTIFIED: {m.Hello, m.RenewRequest, m.Outranked, m.Leave, m.Goodbye},
    Phase.MEMBER: {
        m.Observed, m.Resync, m.RenewRequest, stream_messages.ContentWant, stream_messages.StreamOpened,
        stream_messages.SecretWant, stream_messages.ImageWant, stream_messages.StreamClose,
        m.Problem, m.Leave, m.Goodbye, m.MeshHello, m.MeshBody, m.MeshMeasured,
        network_messages.NetworkHello, network_messages.NetworkReport, network_messages.ConnectWant,
    },
    Phase.OVERDUE: {m.RenewRequest, m.Goodbye},
    Phase.ENDING: set(),
}  # fmt: skip


def blank(kind: type) -> m.Message:
    """A message of this kind; nothing but its kind matters here."""
    empty = {str: "", bytes: b"", int: 0, bool: False}
    required = [field for field in msgspec.structs.fields(kind) if field.required]
    return kind(**{field.name: empty.get(field.type, ()) for field in required})


@pytest.mark.parametrize("phase", Phase)
@pytest.mark.parametrize("kind", EVERY_MESSAGE, ids=lambda kind: kind.__name__)
def test_each_phase_listens_to_its_own_messages_and_no_other(phase, kind) -> None:
    if kind in LISTENS[phase]:
        assert isinstance(advance(phase, blank(kind)), Phase)
        return
    with pytest.raises(IllegalMessageError) as caught:
        advance(phase, blank(kind))
    assert phase.value in str(caught.value)
    assert kind.__name__ in str(caught.value)


def test_nothing_a_coordinator_says_is_listened_to() -> None:
    for row in TABLE.values():
        assert not FROM_COORDINATOR & row.keys()


def test_every_phase_has_a_row() -> None:
    assert set(TABLE) == set(Phase)


def certificate(**given) -> Certificate:
    return Certificate(
        **{"role": "node", "node_uid": "uid-n", "serial": "1", "not_after_ms": 9, "expired": False, **given}
    )


def test_the_first_phase_comes_from_the_certificate() -> None:
    assert first_phase(None) is Phase.ANONYMOUS
    assert first_phase(certificate()) is Phase.CERTIFIED
    assert first_phase(certificate(expired=True)) is Phase.EXPIRED


def test_a_certificate_that_ends_leaves_a_connection_no_more_than_its_renewal() -> None:
    ends = {Phase.CERTIFIED: Phase.EXPIRED, Phase.MEMBER: Phase.OVERDUE}
    for phase in Phase:
        assert phase_at(phase, None, 10) is phase
        assert phase_at(phase, certificate(not_after_ms=9), 9) is phase
        assert phase_at(phase, certificate(not_after_ms=9), 10) is ends.get(phase, phase)


@pytest.mark.parametrize(
    ("shown", "row", "reason"),
    [
        (certificate(), node(), None),
        (certificate(serial="2"), node(next_serial="02"), None),
        (certificate(role="coordinator"), node(), "role"),
        (certificate(), None, None),
        (certificate(), node(state=NodeState.REVOKED), "revoked"),
        (certificate(), node(state=NodeState.LEFT), "revoked"),
        (certificate(), node(replaced_by="uid-x"), "revoked"),
        (certificate(serial="3"), node(next_serial="02"), "superseded-certificate"),
        (certificate(serial=""), node(), "superseded-certificate"),
        (certificate(serial="3", not_after_ms=11), node(not_after_ms=10), None),
        (certificate(serial="3", not_after_ms=10), node(not_after_ms=10), "superseded-certificate"),
        (certificate(serial="3", not_after_ms=11), node(state=NodeState.REVOKED, not_after_ms=10), "revoked"),
    ],
)
def test_a_certificate_speaks_for_a_node_only_while_the_store_agrees(shown, row, reason) -> None:
    assert objection(shown, row) == reason


def test_a_certificate_that_ends_after_the_recorded_one_proves_that_the_database_is_older() -> None:
    row = node(serial="01", next_serial="02", not_after_ms=10)
    assert is_news(certificate(serial="3", not_after_ms=11), row)
    assert is_news(certificate(), None)
    assert not is_news(certificate(serial="3", not_after_ms=10), row)
    assert not is_news(certificate(serial="2", not_after_ms=11), row)


def test_the_first_use_of_the_next_certificate_is_noticed() -> None:
    row = node(serial="01", next_serial="02")
    assert confirms_next(certificate(serial="2"), row)
    assert not confirms_next(certificate(serial="1"), row)
