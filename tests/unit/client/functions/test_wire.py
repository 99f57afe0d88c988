"""A client reads whatever a node sends, and only a peer with the key is served."""

from __future__ import annotations

import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.client.functions.outcomes import Source, decode
from swarmlet.client.functions.outputs import Outputs
from swarmlet.client.functions.worker import wire


@given(st.lists(st.binary()), st.binary())
def test_frames_come_apart_as_they_were_and_anything_else_is_a_lost_connection(bodies, noise) -> None:
    joined = b"".join(part for body in bodies for part in wire.frame(wire.Kind.VALUE, body))
    assert [bytes(body) for _, body in wire.split(joined)] == bodies
    with contextlib.suppress(ConnectionError):
        assert sum(wire.HEAD.size + len(body) for _, body in wire.split(noise)) == len(noise)


@given(st.sampled_from(wire.Kind), st.binary())
def test_any_bytes_are_a_value_or_an_error(kind, body) -> None:
    failure = decode(
        kind, memoryview(body), "input 0", Source("pi", {}, is_json=True, outputs=Outputs(()))
    ).failure
    assert failure is None or "pi" in str(failure)


@pytest.mark.parametrize(
    ("key", "is_client", "is_served"), [("k", True, True), ("x", True, False), ("k", False, False)]
)
def test_both_sides_prove_the_key_in_their_own_roles(key: str, is_client: bool, is_served: bool) -> None:
    def prove(end: socket.socket, key: str, is_client: bool) -> None:
        with end, end.makefile("rwb") as stream:
            wire.authenticate(stream, key, is_client=is_client)

    with ThreadPoolExecutor(2) as threads:
        one, other = socket.socketpair()
        sides = threads.submit(prove, one, "k", is_client=False), threads.submit(prove, other, key, is_client)
    assert [side.exception() is None for side in sides] == [is_served] * 2
