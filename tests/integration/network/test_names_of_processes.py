"""Processes find services by variables, through the coordinator and directly, and have ports on their nodes.

``pi`` is behind a router, and ``nas`` has a port for other nodes. The tests go on with one cluster.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import signal
import socket
import struct
import threading
import time
from collections.abc import Iterator

import pytest

from tests.integration.harness import eventually
from tests.integration.home import Home, home_in, socket_on

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

#: Obeys the first line of each connection.
SERVER = """
import asyncio, hashlib, os, socket, threading
async def copy(source, sink):
    while data := await source.read(65536):
        sink.write(data)
        await sink.drain()
    sink.write_eof()
tasks = set()  # asyncio holds a task only weakly once its client has stopped sending
async def serve(reader, writer):
    tasks.add(task := asyncio.current_task())
    task.add_done_callback(tasks.discard)
    verb, _, word = (await reader.readline()).decode().strip().partition(" ")
    try:
        if verb == "to":
            other = await asyncio.open_connection(*os.environ.get(f"SWARM_SERVICE_{word}", word).split(":"))
            await asyncio.gather(copy(reader, other[1]), copy(other[0], writer))
        elif verb == "post":
            writer.write(b"!")
            await asyncio.sleep(0.5)
            for number in range(50):
                with socket.create_connection(os.environ[f"SWARM_SERVICE_{word}"].split(":")) as other:
                    other.sendall(b"keep\\n%d " % number)
        elif verb == "keep":
            text = (await reader.read()).decode()
            os.environ["KEPT"] = os.environ.get("KEPT", "") + text
        elif verb == "get":
            writer.write(os.environ.get(word, "").encode())
        elif verb == "greet":
            writer.write(os.environ["SWARM_NODE_NAME"].encode())
            await copy(reader, writer)
        elif verb == "break":
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\\1" + bytes(7))
            writer.write(b"part ")
            await reader.read(1)
        elif verb == "sum":
            writer.write(hashlib.sha256(await reader.read()).digest())
        else:
            await copy(reader, writer)
    except OSError as failure:
        writer.write(os.strerror(failure.errno or 0).encode())
    writer.close()
def datagrams():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(address)
    while True:
        server.sendto(*server.recvfrom(99))
async def main():
    await (await asyncio.start_server(serve, *address, backlog=512)).serve_forever()
address = "127.0.0.1", int(os.environ["SWARM_PORT"])
threading.Thread(target=datagrams).start()
asyncio.run(main())
"""


def process(node: str, **fields: object) -> dict[str, object]:
    command, update = ["/usr/bin/python3", "-c", SERVER], {"healthy_for": "1s"}
    return {
        "command": command,
        "constraints": [f"name=={node}"],
        "update": update,
        "health": {"tcp": True, "every": "1s"},
        **fields,
    }


def garden(store_on: str = "far", **fields: object) -> dict[str, object]:
    ports = ["7000:", "7000:/udp", {"publish": 7001, "proxy_protocol": True}]
    workloads = {
        "gate": process("pi", ports=ports),
        "store": process(store_on, names=["/company-db"], **fields),
        "near": process("nas", ports=["7002:"]),
    }
    return {"app": "garden", "workloads": workloads}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    with home_in(tmp_path_factory.mktemp("variables")) as home:
        home.start_cluster()
        home.pi = home.device("pi", token=home.token("--allow", "ports"), host=home.behind_router("pi"))
        home.device("far", token=home.token(), host=home.behind_router("far"))
        home.device("nas", token=home.token("--allow", "ports"), SWARM_DIRECT_PORT="7947")
        for name in ("pi", "far", "nas"):
            home.wait_state(name, "ready")
        home.deploy(garden())
        eventually(lambda: node_of(home, "STORE") == "far", "the store")
        yield home


def connect(home: Home, sent: bytes, node: str = "pi", port: int = 7000) -> socket.socket:
    with contextlib.ExitStack() as unfinished:
        connection = unfinished.enter_context(socket_on(home.host(node)))
        connection.settimeout(30)
        connection.connect(("127.0.0.1", port))
        connection.sendall(sent)
        unfinished.pop_all()
    return connection


def ask(home: Home, sent: bytes, node: str = "pi", port: int = 7000) -> bytes:
    with contextlib.suppress(OSError), connect(home, sent, node, port) as connection:
        connection.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: connection.recv(65536), b""))
    return b""


def node_of(home: Home, service: str, node: str = "pi", port: int = 7000) -> str:
    return ask(home, f"to {service}\nget SWARM_NODE_NAME\n".encode(), node, port).decode()


@pytest.mark.parametrize("service", [b"GATE", b"STORE", b"NEAR"])
@pytest.mark.core
def test_one_half_of_a_connection_goes_on_after_the_other_has_ended(cluster: Home, service: bytes) -> None:
    data = os.urandom(20_000_000)
    eventually(lambda: node_of(cluster, service.decode()) in {"pi", "far", "nas"}, "the service")
    with (
        connect(cluster, b"to %s\nsum\n%s" % (service, data)) as connection,
        connection.makefile("rb") as answer,
    ):
        connection.shutdown(socket.SHUT_WR)
        assert answer.read() == hashlib.sha256(data).digest()


@pytest.mark.parametrize("service", [b"GATE", b"STORE", b"NEAR"])
def test_a_caller_does_not_take_an_answer_that_breaks_off_for_the_whole(
    cluster: Home, service: bytes
) -> None:
    with connect(cluster, b"to %s\nbreak\n" % service) as connection, connection.makefile("rb") as answer:
        assert answer.read(5) == b"part "
        connection.sendall(b"!")
        assert answer.read(16) == b"Connection reset"


@pytest.mark.parametrize("machine", ["pi", "desk"])
def test_a_visitor_does_not_either(cluster: Home, machine: str) -> None:
    with connect(cluster, b"break\n", machine) as connection:
        assert connection.recv(5) == b"part "
        connection.sendall(b"!")
        with pytest.raises(ConnectionResetError):
            connection.recv(1)


@pytest.mark.parametrize("service", [b"GATE", b"STORE", b"NEAR"])
def test_a_process_that_sends_and_closes_at_once_loses_nothing_while_its_agent_is_busy(
    cluster: Home, service: bytes
) -> None:
    def kept() -> list[int]:
        return sorted(map(int, ask(cluster, b"to %s\nget KEPT\n" % service).split()))

    with connect(cluster, b"post %s\n" % service) as connection:
        assert connection.recv(1) == b"!"
        cluster.pi.process.send_signal(signal.SIGSTOP)
        time.sleep(1.5)
        cluster.pi.process.send_signal(signal.SIGCONT)
    eventually(lambda: kept() == [*range(50)], "all messages")


def test_more_connections_than_other_streams_pass_between_two_nodes_at_a_time(cluster: Home) -> None:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(cluster, b"to STORE\necho\n!")) for _ in range(400)]
        assert {connection.recv(1) for connection in connections} == {b"!"}


def test_a_port_of_a_node_passes_datagrams(cluster: Home) -> None:
    with socket_on(cluster.host("rpi"), socket.SOCK_DGRAM) as client:
        client.settimeout(30)
        client.connect((cluster.host("pi").address, 7000))
        client.send(b"hello")
        assert client.recv(99) == b"hello"


@pytest.mark.parametrize("machine", ["pi", "desk"])
def test_a_header_names_both_ends_of_a_connection(cluster: Home, machine: str) -> None:
    with connect(cluster, b"rest", machine, 7001) as connection, connection.makefile("rb") as answer:
        ends = bytes([127, 0, 0, 1] * 2) + struct.pack("!HH", connection.getsockname()[1], 7001)
        assert answer.read(30) == b"\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + ends + b"rest"  # after its first line


def test_others_reach_a_name_with_a_slash_and_cannot_use_the_addresses_of_an_application(
    cluster: Home,
) -> None:
    cluster.deploy({"app": "other", "workloads": {"guest": process("pi", ports=["7003:"])}})
    assert node_of(cluster, "COMPANY_DB", port=7003) == "far"
    assert ask(cluster, b"get SWARM_SERVICE_NEAR\n", port=7003) == b""
    address = ask(cluster, b"get SWARM_SERVICE_NEAR\n").decode()
    assert node_of(cluster, address) == "nas"
    assert node_of(cluster, address, port=7003) != "nas"
    assert ask(cluster, b"get SWARM_NODE_NAME\n", port=int(address.partition(":")[2])) == b""
    second = {"app": "third", "workloads": {"db": process("pi", names=["/Company-DB"])}}
    assert "the name /company-db is already used by store" in cluster.deploy(second, code=2)


def test_no_request_fails_while_a_service_is_moved_and_updated_and_its_own_node_comes_first(
    cluster: Home,
) -> None:
    answers, over = [], threading.Event()

    def observe() -> None:
        while not over.wait(0.01):
            answers.append(node_of(cluster, "STORE"))

    (observer := threading.Thread(target=observe)).start()
    try:
        cluster.deploy(garden("nas"))
        cluster.deploy(garden(constraints=[], replicas=3))
    finally:
        over.set()
        observer.join()
    assert {"far", "nas"} <= set(answers) <= {"far", "nas", "pi"}
    assert {node_of(cluster, "STORE") for _ in range(6)} == {"pi"}


def test_a_node_opens_ports_once_its_owner_allows_that(cluster: Home) -> None:
    cluster.deploy({"app": "shed", "workloads": {"shed": process("far", ports=["7004:"])}})
    assert ask(cluster, b"echo\n!", "far", 7004) == b""
    cluster.stratoswarm_ok("nodes", "grant", "far", "--allow", "ports")
    eventually(lambda: ask(cluster, b"echo\n!", "far", 7004) == b"!", "the port")


def test_direct_connections_outlive_the_coordinator_and_end_with_the_removal_of_a_node(cluster: Home) -> None:
    with connect(cluster, b"to GATE\necho\n1", "nas", 7002) as lasting:
        assert lasting.recv(1) == b"1"
        cluster.coordinator.kill()
        assert (node_of(cluster, "NEAR"), node_of(cluster, "GATE", "nas", 7002)) == ("nas", "pi")
        cluster.start_cluster()
        cluster.until_why("gate", "this workload reaches near at port 80")
        cluster.until_why("near", "this workload reaches gate at port 80")
        lasting.sendall(b"2")
        assert lasting.recv(1) == b"2"
        cluster.desk.mute(cluster.host("nas"))  # which never hears of its removal
        cluster.stratoswarm_ok("nodes", "rm", "nas")
        assert lasting.recv(16) == b"Connection reset"
    eventually(lambda: node_of(cluster, "NEAR") == "Connection refused", "the address shut")
