"""Bodies in protobuf are decoded, or refused with a reason; the real kubectl sends some in its own tests."""

from __future__ import annotations

import contextlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.kube.protocol.protobuf import ProtobufError, decode


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value % 2**64)
    return varint(number << 3 | 2) + varint(len(value)) + value


def body(kind: bytes, raw: bytes) -> bytes:
    return b"k8s\0" + field(1, field(1, b"v1") + field(2, kind)) + field(2, raw) + field(3, b"")


PORT = field(1, b"") + field(3, 80) + field(4, field(1, 1) + field(2, 0) + field(3, b"http")) + field(5, 0)
SERVICE = field(1, field(1, b"web") + field(8, b"")) + field(
    2, field(1, PORT) + field(2, field(1, b"app") + field(2, b"web")) + field(99, b"")
)


def test_lists_maps_and_numbers_are_decoded_and_empty_fields_are_left_out() -> None:
    assert decode(body(b"Service", SERVICE)) == {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web"},
        "spec": {"ports": [{"port": 80, "targetPort": "http"}], "selector": {"app": "web"}},
    }
    for replicas in (0, -1):
        assert decode(body(b"Deployment", field(2, field(1, replicas))))["spec"] == {"replicas": replicas}
    assert decode(body(b"Secret", field(2, field(1, b"k") + field(2, b"\xff"))))["data"] == {"k": "/w=="}


@pytest.mark.parametrize(
    ("sent", "words"),
    [
        (b"{}", "does not start with"),
        (body(b"StatefulSet", b""), "the kind StatefulSet is not supported"),
        (body(b"Service", field(2, field(99, 1))), "field 99 of ServiceSpec"),
        (body(b"Service", SERVICE)[:-9], "is truncated"),
        (body(b"Service", field(1, 5)), "wrong type"),
        (body(b"Service", field(1, field(1, b"\xff"))), "not valid UTF-8"),
        (body(b"Service", b"\x80" * 20), "truncated number"),
        (body(b"Service", field(3, b"") * 50_000), "more than 50000 fields"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_body_that_cannot_be_read_whole_is_refused(sent: bytes, words: str) -> None:
    with pytest.raises(ProtobufError, match=words):
        decode(sent)


_MESSAGES = st.recursive(
    st.binary(max_size=4),
    lambda inner: st.lists(st.builds(field, st.integers(1, 8), inner | st.integers(-1, 2)), max_size=4).map(
        b"".join
    ),
    max_leaves=20,
)


@given(st.sampled_from([b"Deployment", b"Service", b"Secret", b"Pod", b"Envelope", b"Ingress"]), _MESSAGES)
def test_any_body_becomes_json_or_is_refused(kind: bytes, raw: bytes) -> None:
    with contextlib.suppress(ProtobufError):
        assert json.loads(json.dumps(decode(body(kind, raw))))["kind"] == kind.decode()
