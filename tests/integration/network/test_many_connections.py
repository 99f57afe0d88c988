"""Published ports with thousands of connections, and on a machine with several addresses."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
import struct
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from swarmlet.system import open_files
from tests.bench.processes import resident
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

#: Echoes TCP in so many processes, each with its limit of open files. ``hang`` is the last that it reads.
ECHO = """
import os, select, socket, sys
for _ in range(int(sys.argv[1]) - 1):
    if not os.fork():
        break
server = socket.create_server(("127.0.0.1", int(os.environ["SWARM_PORT"])), backlog=1000, reuse_port=True)
poll, peers = select.epoll(), {}
poll.register(server, select.EPOLLIN)
os.write(1, b"listens\\n")
while True:
    for number, _ in poll.poll():
        if number not in peers:
            peer = server.accept()[0]
            peers[peer.fileno()] = peer
            poll.register(peer, select.EPOLLIN)
            continue
        try:
            peers[number].sendall(data := peers[number].recv(65536))
        except OSError:
            data = b""
        if data == b"hang":
            poll.unregister(number)
        elif not data:
            peers.pop(number).close()
"""
DATAGRAMS = """
import os, socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", int(os.environ["SWARM_PORT"])))
print("listens", flush=True)
while True:
    server.sendto(*server.recvfrom(99))
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    with home_in(tmp_path_factory.mktemp("many")) as home:
        home.start_cluster()
        home.agent = home.device("pi", token=home.token())
        home.wait_state("pi", "ready")
        serve(home, "broker", "1883:", ECHO, 20)
        serve(home, "shop", "0.0.0.0:8081:", ECHO)
        yield home


def serve(home: Home, name: str, port: str, program: str, processes: int = 1) -> None:
    home.stratoswarm_ok(
        "run", "--name", name, "-p", port, "--", "/usr/bin/python3", "-c", program, str(processes)
    )
    eventually(lambda: home.stratoswarm("logs", name).stdout.count("listens") == processes, "its listening")


class Visitor(contextlib.ExitStack):
    """A machine whose sockets close with the block."""

    def __init__(self, home: Home) -> None:
        super().__init__()
        self._address = home.desk.address
        self._thread = self.enter_context(ThreadPoolExecutor(1, initializer=home.host("visitor").enter))

    def open(self, address: str = "", kind: int = socket.SOCK_STREAM) -> socket.socket:
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        made = self.enter_context(self._thread.submit(socket.socket, family, kind).result())
        made.settimeout(60)
        return made

    def connect(self, port: int, address: str = "", kind: int = socket.SOCK_STREAM) -> socket.socket:
        made = self.open(address, kind)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        made.connect((address or self._address, port))
        return made


def echo(connections: list[socket.socket], text: bytes = b"ping") -> None:
    for connection in connections:
        connection.sendall(text)
    for connection in connections:
        received = bytearray()
        while len(received) < len(text) and (more := connection.recv(len(text))):
            received += more
        assert received == text


def descriptors(home: Home) -> list[int]:
    return [len(os.listdir(f"/proc/{one.process.pid}/fd")) for one in (home.coordinator, home.agent)]  # noqa: PTH208


def test_one_port_has_ten_thousand_connections_and_leaves_room_for_another(cluster: Home) -> None:
    if open_files.raise_limit() < 16_000:
        pytest.skip("the hard limit of open files is too low")
    pids = cluster.coordinator.process.pid, cluster.agent.process.pid
    before, held = list(map(resident, pids)), []
    with Visitor(cluster) as visitor:
        while len(held) < 10_000:
            held += [visitor.connect(1883) for _ in range(2000)]
            echo(held[-2000:])
        each = [(resident(pid) - was) // len(held) for pid, was in zip(pids, before, strict=True)]
        print(f"bytes of an idle connection, at the coordinator and the agent: {each}")
        assert max(each) <= 20_000
        echo(held, os.urandom(4000))
        echo(held[-1:], os.urandom(300_000))

        def fill() -> None:
            for _ in range(100):
                echo([visitor.connect(1883) for _ in range(50)])

        with pytest.raises(ConnectionResetError):
            fill()
        echo([visitor.connect(8081) for _ in range(100)])
        assert "listens" in cluster.stratoswarm("logs", "broker").stdout
        notes = cluster.view("cluster", "status")["notes"]
        assert any(note.startswith("pi has") and "port 1883 of broker has" in note for note in notes)
    eventually(lambda: max(descriptors(cluster)) < 200, "the end of all at once", 60)
    with Visitor(cluster) as visitor:
        echo([visitor.connect(1883)])
    assert "not connected" not in cluster.agent.output


def test_a_client_that_is_gone_gives_up_its_place_at_a_program_that_hangs(cluster: Home) -> None:
    before = sum(descriptors(cluster))
    with Visitor(cluster) as visitor:
        echo(clients := [visitor.connect(8081) for _ in range(50)], b"hang")
        for client in clients:
            client.shutdown(socket.SHUT_WR)
        echo([visitor.connect(8081)])
        assert sum(descriptors(cluster)) > before + 80
    eventually(lambda: sum(descriptors(cluster)) < before + 20, "their end")


def test_ports_answer_at_each_address_of_the_machine_from_that_address(cluster: Home) -> None:
    for host, numbers in ((cluster.desk, (6, 7)), (cluster.host("visitor"), (2,))):
        for number in numbers:
            for words in ([f"10.51.100.{number}/24"], [f"fd00:51::{number}/64", "nodad"]):
                subprocess.run(host.command(["ip", "addr", "add", *words, "dev", "eth0"]), check=True)
    serve(cluster, "names", "5300:/udp", DATAGRAMS)
    serve(cluster, "older", "0.0.0.0:5301:/udp", DATAGRAMS)
    with Visitor(cluster) as visitor:
        for address in ("10.51.100.6", "10.51.100.7", "fd00:51::6", "fd00:51::7"):
            echo([visitor.connect(1883, address), visitor.connect(5300, address, socket.SOCK_DGRAM)])
        echo([visitor.connect(5301, "10.51.100.7", socket.SOCK_DGRAM)])
        assert visitor.open("::").connect_ex(("fd00:51::7", 8081)) == errno.ECONNREFUSED
        asking_all = visitor.open(kind=socket.SOCK_DGRAM)
        asking_all.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        for port in (5300, 5301):
            asking_all.sendto(b"who", ("10.51.100.255", port))
            assert asking_all.recv(9) == b"who"
