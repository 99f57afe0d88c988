"""Who calls over a unix socket, and that a workload is told from its own user's other programs."""

from __future__ import annotations

import errno
import os
import select
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from swarmlet.system import caller
from swarmlet.system.caller import Caller, Confinement, judge, read_confinement
from tests.fakes.spawned import machine, start

CONNECT = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); s.recv(1)"


@pytest.fixture
def listener(tmp_path):
    with socket.socket(socket.AF_UNIX) as one:
        one.bind(str(tmp_path / "s"))
        one.listen()
        one.settimeout(20)
        yield one


class Socket:
    """A connection as kernels before 6.5 know it, which tell no more than a number."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection

    def getsockopt(self, level: int, option: int, size: int) -> bytes:
        if option != socket.SO_PEERCRED:
            raise OSError(errno.ENOPROTOOPT, os.strerror(errno.ENOPROTOOPT))
        return self._connection.getsockopt(level, option, size)


def test_the_kernel_tells_who_calls():
    ours, theirs = socket.socketpair(socket.AF_UNIX)
    with ours, theirs:
        before = len(list(Path("/proc/self/fd").iterdir()))
        assert judge(ours) == judge(Socket(ours)) == Caller(os.getpid(), os.geteuid(), confined=False)
        assert len(list(Path("/proc/self/fd").iterdir())) == before


@pytest.mark.parametrize("seen", [lambda one: one, Socket])
def test_a_program_of_the_same_user_is_heard_unless_it_is_gone_before_it_is_accepted(listener, seen):
    with subprocess.Popen([sys.executable, "-c", CONNECT, listener.getsockname()]) as program:
        connection, _ = listener.accept()
        with connection:
            assert judge(seen(connection)) == Caller(program.pid, os.geteuid(), confined=False)
            program.kill()
            program.wait(20)
            assert judge(seen(connection)) == Caller(program.pid, os.geteuid(), confined=True)


@pytest.mark.parametrize("seen", [lambda one: one, Socket])
def test_a_workload_of_the_same_user_is_not(listener, tmp_path, seen):
    command = ["/usr/bin/env", "python3", "-c", CONNECT, listener.getsockname()]
    path = os.environ["PATH"]
    workload = start(command, tmp_path, env={"PATH": path}, readable=machine().paths_for(command, path))
    try:
        if workload.applied["engine"] == "no unix sockets":
            # An engine is in reach of this user: then a workload of the same user comes nowhere near us.
            assert select.select([workload.exit_fd], [], [], 20)[0]
            assert workload.poll() == (1, None)
            return
        connection, _ = listener.accept()
        with connection:
            who = judge(seen(connection))
            assert (who.uid, who.confined) == (os.geteuid(), True)
    finally:
        workload.signal(9)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can choose the number of a process")
@pytest.mark.parametrize(("server", "opener", "answer"), [
    ("agent", "confined", '{"code":"SWL-701"'),
    ("admin", "confined", "HTTP/1.1 403"),
    ("admin", "plain", "HTTP/1.1 200"),
])  # fmt: skip
@pytest.mark.core
def test_whoever_gets_the_number_of_a_caller_that_ended_lends_it_nothing(tmp_path, server, opener, answer):
    """The opener left its connection to a child, and an unconfined program has its number now."""
    own = {"agent": '{"result":"heard"', "admin": "HTTP/1.1 200"}[server]
    before = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable]
    command = [*before, "-m", "tests.fakes.reused", server, str(tmp_path), opener]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    assert [
        line[: len(said)] for line, said in zip(done.stdout.splitlines(), (answer, own), strict=True)
    ] == [
        answer,
        own,
    ]


@pytest.mark.parametrize(("status", "found"), [
    ("NoNewPrivs:\t1\nSeccomp:\t2\nSeccomp_filters:\t3\n", Confinement(1, 3)),
    ("NoNewPrivs:\t0\nSeccomp:\t2\n", Confinement(0, 1)),
    ("Name:\ta: b\nNoNewPrivs:\t0\nSeccomp:\t0\n", Confinement(0, 0)),
    ("", Confinement(0, 0)),
])  # fmt: skip
def test_what_the_kernel_says_is_read(status, found):
    assert read_confinement(status) == found


def test_a_caller_outside_our_namespace_is_no_workload_of_ours():
    class Outside:
        def getsockopt(self, _level: int, option: int, _size: int) -> bytes:
            assert option == socket.SO_PEERCRED
            return caller._CREDENTIALS.pack(0, 0, 0)

    assert judge(Outside()) == Caller(0, 0, confined=False)
