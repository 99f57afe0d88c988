"""Docker's own program carries requests to an engine where Python has no unix sockets."""

import contextlib
import os
import shutil
import socket

import pytest

from swarmlet.client.docker.relay import RelayedConnection

pytestmark = [
    pytest.mark.core,
    pytest.mark.skipif(not shutil.which("docker"), reason="needs the program docker"),
]


@pytest.fixture
def connection(tmp_path):
    with contextlib.closing(RelayedConnection(f"unix://{tmp_path}/s", 30)) as relayed:
        yield relayed


@pytest.fixture
def engine(tmp_path, connection):
    """The engine's end of ``connection``, after a request has arrived."""
    with socket.create_server(str(tmp_path / "s"), family=socket.AF_UNIX) as listener:
        listener.settimeout(30)
        connection.request("GET", "/version")
        while True:
            with listener.accept()[0] as peer:
                peer.settimeout(30)
                if peer.recv(4096).startswith(b"GET /version "):
                    yield peer
                    return
                peer.sendall(b"HTTP/1.0 200 OK\r\n\r\n")  # the program's own ping


def test_an_answer_arrives_whole_though_the_engine_has_closed(connection, engine):
    data = b"\r\n\x1a" + os.urandom(100_000)
    engine.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + data)
    engine.close()
    assert connection.getresponse().read() == data


def test_a_silent_engine_is_given_up_and_let_go(connection, engine):
    assert connection.sock.gettimeout() == 30
    connection.sock.settimeout(0.01)
    with pytest.raises(TimeoutError):
        connection.getresponse()
    connection.close()
    assert engine.recv(1) == b""


def test_the_program_says_why_it_reaches_no_engine(connection, tmp_path):
    connection.request("GET", "/version")
    with pytest.raises(ConnectionError, match=f"{tmp_path}/s"):
        connection.getresponse()


def test_a_missing_program_is_named(connection, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="docker  is needed"):
        connection.request("GET", "/version")
