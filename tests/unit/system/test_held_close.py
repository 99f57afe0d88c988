"""A connection whose close is held keeps its owner, and its reader gets all bytes and the end."""

from __future__ import annotations

import contextlib
import os
import socket
import time
from pathlib import Path

import pytest

from swarmlet.model.mounts import parse_mounts
from swarmlet.system.held_close import hold_closes, release_close
from swarmlet.system.socket_table import SocketTable

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="updated kernels let only root filter TCP")


def own_cgroup() -> int:
    for mount in parse_mounts(Path("/proc/self/mountinfo").read_text()):
        if mount.kind == "cgroup2":
            path = Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip()
            return Path(mount.point + path).stat().st_ino
    pytest.skip("this machine has no control groups of version 2")


@pytest.mark.parametrize("size", [0, 5, 300_000])
def test_a_closed_socket_is_still_known_by_its_control_group(size: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, contextlib.closing(SocketTable()) as table:
        hold_closes(server)
        with socket.create_connection(server.getsockname(), 30) as caller:
            caller.sendall(data := os.urandom(size))
        time.sleep(0.1)  # longer than the kernel delays an acknowledgement
        with server.accept()[0] as accepted, accepted.makefile("rb") as received:
            assert table.owner_of_peer(accepted).is_in(own_cgroup())
            release_close(accepted, table)
            assert received.read() == data


def test_a_caller_that_only_stops_sending_is_read_to_its_end_at_once_and_gets_its_answer() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, contextlib.closing(SocketTable()) as table:
        hold_closes(server)
        with socket.create_connection(server.getsockname(), 30) as caller, caller.makefile("rb") as answer:
            caller.sendall(b"question")
            caller.shutdown(socket.SHUT_WR)
            time.sleep(0.05)  # until the question is acknowledged
            with server.accept()[0] as accepted:
                release_close(accepted, table)
                assert [accepted.recv(99, socket.MSG_DONTWAIT) for _ in range(2)] == [b"question", b""]
                accepted.sendall(data := os.urandom(300_000))
            time.sleep(0.3)  # the second FIN must not reset the connection
            assert answer.read() == data
