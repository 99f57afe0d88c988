"""Callers leave a replica whose node has lost power before its lease ends, and stay on a bad line."""

from __future__ import annotations

import contextlib
import socket
import subprocess
from collections.abc import Iterator

import pytest

from tests.integration import own_engines
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in
from tests.integration.network.test_names_of_processes import ask, connect, process

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

#: The first bytes, the machine and the port of each way to the service with two replicas.
WAYS = [(b"to TWICE\n", "pi", 7000), (b"to TWICE\n", "nas", 7002), (b"", "desk", 7004)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    """``pi`` reaches ``one`` and ``two`` through the coordinator, and ``nas`` does so directly."""
    own_engines.lacking("nft", "tc")
    with home_in(tmp_path_factory.mktemp("silent")) as home:
        home.start_cluster()
        for name in ("pi", "nas", "one", "two"):
            direct = {"SWARM_DIRECT_PORT": "7947"} if name == "nas" else {}
            home.device(name, token=home.token("--allow", "ports"), **direct)
            home.wait_state(name, "ready")
        workloads = {
            "relayed": process("pi", ports=["7000:"]),
            "direct": process("nas", ports=["7002:"]),
            "twice": process("", constraints=["name!=pi", "name!=nas"], replicas=2, ports=["7004:"]),
            "once": process("two"),
        }
        home.deploy({"app": "garden", "workloads": workloads})
        log = home.directory / "nas.log"
        eventually(
            lambda: answers(home, WAYS[1]) and log.read_text().count("connected with another node") == 2,
            "the direct connections",
        )
        for way in WAYS:
            eventually(lambda way=way: answers(home, way) == {b"one", b"two"}, "both replicas")
        yield home


def answers(home: Home, way: tuple[bytes, str, int]) -> set[bytes]:
    return {ask(home, way[0] + b"get SWARM_NODE_NAME\n", *way[1:]) for _ in range(2)}


def to_two(home: Home, way: tuple[bytes, str, int]) -> socket.socket:
    """Return an open connection to the replica on ``two``, which sends back what it gets."""

    def attempt() -> socket.socket | None:
        connection = connect(home, way[0] + b"greet\n", *way[1:])
        return connection if connection.recv(99) == b"two" else connection.close()

    return eventually(attempt, "a connection to two")


def echoes(connection: socket.socket, size: int = 1) -> bool:
    with contextlib.suppress(ConnectionResetError), connection.makefile("rb") as answer:
        connection.sendall(bytes(size))
        return answer.read(size) == bytes(size)
    return False


def test_only_connections_that_wait_and_have_another_replica_are_reset(cluster: Home) -> None:
    with contextlib.ExitStack() as stack:
        waiting, idle = ([stack.enter_context(to_two(cluster, way)) for way in WAYS] for _ in range(2))
        alone = stack.enter_context(to_two(cluster, (b"to ONCE\n", "pi", 7000)))
        cluster.host("two").unplug()
        try:
            for connection in (alone, *waiting):
                connection.sendall(b"?")
            assert not any(map(echoes, waiting))
            assert [answers(cluster, way) for way in WAYS] == [{b"one"}] * 3
        finally:
            cluster.host("two").plug()
        assert alone.recv(1) == b"?"  # so the lease has not ended
        for way in WAYS:
            to_two(cluster, way).close()
        assert all(map(echoes, idle))


def test_a_slow_line_that_loses_packets_keeps_its_connections(cluster: Home) -> None:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(to_two(cluster, way)) for way in WAYS]
        loss = "table t { chain c { type filter hook input priority 0; iif eth0 numgen inc mod 5 0 drop; }; }"
        slow = "tc qdisc add dev eth0 root tbf rate 256kbit burst 4k latency 2s"
        for words in (["nft", loss], slow.split()):
            subprocess.run(cluster.host("two").command(words), check=True)
        for turn, size in enumerate((*[1] * 20, 60_000)):
            for way, connection in zip(WAYS, connections, strict=True):
                assert echoes(connection, size), f"reset in turn {turn}, with {size} bytes from {way[1]}"
