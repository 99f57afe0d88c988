"""Each process on a node has a port of its own."""

from __future__ import annotations

import socket

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.workloads.processes.ports import COUNT, FIRST, Ports, choose, is_free


@given(st.text(max_size=20), st.sets(st.integers(FIRST, FIRST + 50)), st.sets(st.integers(FIRST, FIRST + 50)))
def test_a_port_is_nobody_elses_and_stays_the_same(name: str, taken: set[int], busy: set[int]) -> None:
    port = choose(name, taken, lambda one: one not in busy)
    assert port is not None
    assert FIRST <= port < FIRST + COUNT
    assert port not in taken | busy
    assert port == choose(name, taken, lambda one: one not in busy)


def test_without_a_free_port_there_is_none() -> None:
    assert choose("w", (), lambda _: False) is None


def test_a_port_that_somebody_listens_on_is_not_free() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert not is_free(port)
        with pytest.raises(SwarmletError, match=f"port {port} is in use"):
            Ports().reserve("w", port)
    assert is_free(port)


def test_a_port_is_held_until_its_process_ended() -> None:
    ports = Ports()
    first, second = ports.reserve("a", None), ports.reserve("b", None)
    assert first != second
    assert ports.reserve("a", None) == first
    with pytest.raises(SwarmletError, match=f"port {first} is in use"):
        ports.reserve("c", first)
    ports.leave("a")
    assert ports.reserve("c", first) == first
