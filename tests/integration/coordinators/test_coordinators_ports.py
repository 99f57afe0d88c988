"""A published port is open on every coordinator, and outlives a node and the leader."""

from __future__ import annotations

import contextlib
import json
import signal
import subprocess
import time
from pathlib import Path

import pytest

from swarmlet.coordinator.peers.port_relay import shares_ports
from swarmlet.coordinator.port_proxy import PublishedPort, forwarded_ports
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.admission import ANYONE, STAND_IN
from swarmlet.model.spec import Port
from tests.fakes.ports import free_port
from tests.fakes.records import workload
from tests.integration.harness import World, eventually
from tests.integration.home import socket_on
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Host, Network
from tests.integration.network.test_publish import SERVER, fetch
from tests.integration.three import NAMES, Three, three

pytestmark = pytest.mark.timeout(300)

HOSTS = {name: f"127.0.0.{number}" for number, name in enumerate(NAMES, 11)}

ECHO = """
import os, socket
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", int(os.environ["SWARM_PORT"])))
while True:
    server.sendto(*server.recvfrom(99))
"""
#: Two clients at a time; each takes answers only from the address that it asked.
ASK = """
import socket, sys
clients = {text: socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for text in (b"first", b"second")}
for text, client in clients.items():
    client.settimeout(1)
    client.connect((sys.argv[1], 5300))
    client.send(text)
assert all(client.recv(99) == text for text, client in clients.items())
"""


class Apart(Three):
    """Three coordinators, each at a loopback address of its own."""

    def env(self, name: str) -> dict[str, str]:
        return {key: text.replace("127.0.0.1", HOSTS[name]) for key, text in super().env(name).items()}

    def api(self, name: str) -> str:
        return f"{HOSTS[name]}:{self.ports[name][1]}"


def answer(port: int, host: str = "127.0.0.1") -> str:
    with contextlib.suppress(OSError):
        return fetch(port, host)
    return ""


def publish(world: World, replicas: int) -> int:
    port = free_port()
    server = ("--", "/usr/bin/python3", "-c", SERVER)
    world.stratoswarm_ok("run", "--name", "web", "--replicas", str(replicas), "-p", f"{port}:", *server)
    return port


def test_a_follower_leaves_out_ports_that_are_not_for_it() -> None:
    ports = (Port(publish=80), Port(publish=81, address="127.0.0.1"), Port(port=82, publish=82))
    assert forwarded_ports([workload("web", port=82, ports=ports)]) == {(PublishedPort(80), "", ANYONE)}
    of_ipv4 = workload("web", ports=(Port(publish=80, address=ANY_IPV4),))
    assert forwarded_ports([of_ipv4]) == {(PublishedPort(80), ANY_IPV4, ANYONE)}


def test_a_follower_leaves_the_ports_to_a_leader_on_its_own_machine() -> None:
    assert shares_ports("127.0.0.1", ["127.0.0.1"], [])
    assert shares_ports("::", ["192.0.2.9", "192.0.2.1"], ["192.0.2.1"])
    assert not shares_ports("::", ["192.0.2.9"], ["192.0.2.1"])
    assert not shares_ports("192.0.2.2", ["192.0.2.1"], ["192.0.2.1", "192.0.2.2"])


def test_every_coordinator_answers_at_a_published_port_also_after_the_leader_died(tmp_path: Path) -> None:
    with seen_off(Apart(tmp_path)) as group:
        group.begin(["pi"], [])
        group.settle()
        port = publish(group, 1)
        for host in HOSTS.values():
            eventually(lambda host=host: answer(port, host), f"an answer at {host}", 60)
        leader = group.leader()
        assert f"{HOSTS[leader]}:{port} (also at the other coordinators)" in group.stratoswarm_ok(
            "why", "web"
        )
        group.members[leader].kill()
        for host in set(HOSTS.values()) - {HOSTS[leader]}:
            eventually(lambda host=host: answer(port, host), f"an answer at {host} without the leader", 90)


def echoes(client: Host, server: Host) -> bool:
    words = client.command(["/usr/bin/python3", "-S", "-c", ASK, server.address])
    return subprocess.run(words, capture_output=True, check=False).returncode == 0


@pytest.mark.netns
def test_every_coordinator_passes_datagrams_also_after_the_leader_died(tmp_path: Path) -> None:
    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES]) as group:
        far = net.host("far")
        group.device("pi", token=group.token(), host=far)
        group.wait_state("pi", "ready")
        group.stratoswarm_ok(
            "run", "--name", "echo", "-p", "5300:/udp", "-d", "--", "/usr/bin/python3", "-c", ECHO
        )
        for name, host in group.hosts.items():
            eventually(lambda host=host: echoes(far, host), f"an answer from {name}", 60)
        leader = group.leader()
        group.members[leader].kill()
        for name in set(NAMES) - {leader}:
            eventually(lambda name=name: echoes(far, group.hosts[name]), f"an answer from {name} alone", 90)
            assert "a published port is not served" not in group.members[name].output


#: Answers each connection with the client that its PROXY header names.
HEADER = """
import os, socket
server = socket.create_server(("127.0.0.1", int(os.environ["SWARM_PORT"])))
while True:
    with server.accept()[0] as client:
        head = client.recv(99)
        client.send(socket.inet_ntoa(head[16:20]).encode() if head else b"")
"""


@pytest.mark.netns
def test_a_follower_neither_admits_a_stranger_nor_makes_one_look_local(tmp_path: Path) -> None:
    def ask(client: Host, address: str, port: int) -> str:
        with socket_on(client) as connection, contextlib.suppress(OSError):
            connection.settimeout(10)
            connection.connect((address, port))
            return connection.recv(99).decode()
        return ""

    with Network() as net, three(tmp_path, [net.host(name) for name in NAMES]) as group:
        far = net.host("far")
        group.device("pi", token=group.token(), host=far)
        group.wait_state("pi", "ready")
        ports = [
            {"publish": 8001, "proxy_protocol": True},
            {"publish": 8002, "proxy_protocol": True, "from": "anyone"},
        ]
        web = {"command": ["/usr/bin/python3", "-c", HEADER], "ports": ports, "update": {"healthy_for": "0s"}}
        (file := tmp_path / "web.json").write_text(json.dumps({"workloads": {"web": web}}))
        group.stratoswarm_ok("deploy", str(file))
        far.add_address("93.184.216.99/24")
        for number, (name, host) in enumerate(group.hosts.items(), 1):
            host.add_address(f"{(public := f'93.184.216.{number}')}/24")
            is_leader = name == group.leader()
            seen = eventually(lambda public=public: ask(far, public, 8002), f"an answer from {name}", 60)
            assert seen == ("93.184.216.99" if is_leader else STAND_IN)
            eventually(lambda host=host: ask(far, host.address, 8001), f"a private answer from {name}", 60)
            assert ask(far, public, 8001) == ""


@pytest.mark.proof("ports")
def test_no_request_waits_for_a_node_that_is_silent(world: World) -> None:
    world.start_coordinator()
    nodes = [world.device(name, token=world.token()) for name in ("pi-1", "pi-2")]
    for name in ("pi-1", "pi-2"):
        world.wait_state(name, "ready")
    port = publish(world, 2)
    eventually(lambda: {answer(port) for _ in range(2)} == {"0 ", "1 "}, "both answering")
    nodes[0].process.send_signal(signal.SIGSTOP)
    try:
        began = time.monotonic()
        assert len({fetch(port) for _ in range(4)}) == 1
        assert time.monotonic() - began < 4  # two of them wait for a second
    finally:
        nodes[0].process.send_signal(signal.SIGCONT)
