"""What the agent reports when its first request to a container engine fails."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.workloads.containers.blocking_calls import handshake


@pytest.fixture
def server(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as bound:
        bound.bind("socket")
        yield bound


def test_an_engine_that_has_stopped_is_not_responding(server):
    with pytest.raises(SwarmletError, match=r"socket is not responding: .*refused"):
        handshake("socket")


def test_an_engine_that_is_still_starting_is_not_responding(server, monkeypatch):
    monkeypatch.setattr("swarmlet.workloads.containers.blocking_calls._HELLO_S", 0.01)
    server.listen()  # as systemd does before Docker runs
    with pytest.raises(SwarmletError, match="socket is not responding: timed out"):
        handshake("socket")


def test_another_program_is_not_a_container_engine(server):
    server.listen()
    with ThreadPoolExecutor() as pool:
        result = pool.submit(handshake, "socket")
        with server.accept()[0] as connection:
            connection.sendall(b"-ERR unknown command\r\n\r\n")
            with pytest.raises(SwarmletError, match="socket is not a container engine"):
                result.result()
