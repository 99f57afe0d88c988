"""What the kernel tells about real sockets: which listen, and whose the other end of a connection is."""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from swarmlet.system.socket_table import Owner, SocketTable
from tests.fakes.network import connection


@pytest.fixture
def table() -> Iterator[SocketTable]:
    with contextlib.closing(SocketTable()) as made:
        yield made


@pytest.mark.parametrize(
    ("host", "is_loopback"),
    [
        ("127.0.0.1", True),
        ("127.0.0.9", True),
        ("::1", True),
        ("::ffff:127.0.0.1", True),
        ("", False),
        ("::", False),
    ],
)
def test_a_port_counts_while_it_listens_and_on_loopback_only_if_asked_for(table, host, is_loopback) -> None:
    if ":" in host and not socket.has_dualstack_ipv6():
        pytest.skip("this machine has no IPv6")
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as server:
        server.bind((host, 0))
        port = server.getsockname()[1]
        assert port not in table.listening(on_loopback=True)
        server.listen()
        assert port in table.listening(on_loopback=True)
        assert (port in table.listening(on_loopback=False)) != is_loopback


def test_an_answer_of_many_parts_is_read_whole(table) -> None:
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(400)]
        for _ in range(2):
            assert {server.getsockname()[1] for server in servers} <= table.listening(on_loopback=True)


def test_the_other_end_has_its_user_and_its_inode_until_it_is_closed(table) -> None:
    caller, accepted = connection()
    with accepted:
        with caller:
            assert table.owner_of_peer(accepted)[:2] == (os.geteuid(), os.fstat(caller.fileno()).st_ino)
        assert (table.owner_of_peer(accepted) or Owner(None, 0))[:2] in {(None, 0), (os.geteuid(), 0)}


@pytest.mark.parametrize("listens", [False, True])
def test_an_end_that_is_gone_has_no_owner_also_if_a_server_has_its_port_now(table, listens) -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        ends = SimpleNamespace(getpeername=server.getsockname, getsockname=lambda: ("127.0.0.1", 1))
        assert table.owner_of_peer(ends) is None
