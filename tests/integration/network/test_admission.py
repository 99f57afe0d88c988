"""A published port admits only the clients that it is meant for, and no stranger looks local behind it."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from ipaddress import ip_address

import pytest

from swarmlet.model.admission import STAND_IN
from tests.fakes.images import built_image
from tests.integration.coordinators.test_coordinators_ports import ECHO
from tests.integration.harness import eventually
from tests.integration.home import Home, socket_on
from tests.integration.namespaces import Host
from tests.integration.network.test_names_of_containers import service
from tests.integration.network.test_own_ports import COMMAND
from tests.integration.two_engines import two_engines

pytestmark = [pytest.mark.netns, pytest.mark.timeout(300)]

SERVER, STRANGER = "93.184.216.34", "93.184.216.99"
SERVER_6, STRANGER_6 = "2606:2800:220::34", "2606:2800:220::99"


def add_internet(home: Home) -> Host:
    """Give the coordinator's machine public addresses, and return a stranger's machine that reaches them."""
    stranger = home.host("stranger")
    for host, of_ipv4, of_ipv6 in ((home.desk, SERVER, SERVER_6), (stranger, STRANGER, STRANGER_6)):
        host.add_address(f"{of_ipv4}/24")
        host.add_address(f"{of_ipv6}/64")
    return stranger


def fetch(client: Host, address: str, port: int, path: str = "/") -> str:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket_on(client, family=family) as connection, contextlib.suppress(ConnectionError):
        connection.settimeout(60)
        connection.connect((address, port))
        connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return b"".join(iter(lambda: connection.recv(4096), b"")).decode().splitlines()[-1]
    return ""


def echo(client: Host, address: str, port: int) -> str:
    with socket_on(client, socket.SOCK_DGRAM) as sender, contextlib.suppress(OSError):
        sender.settimeout(1)
        sender.connect((address, port))
        sender.send(b"hello")
        return sender.recv(99).decode()
    return ""


@pytest.mark.core
def test_a_port_admits_strangers_only_where_its_workload_runs_or_its_file_says_so(home: Home) -> None:
    if home.desk is None:
        pytest.skip("network namespaces need root")
    home.up()
    home.device("pi", token=home.token("--allow", "ports"))
    home.wait_state("pi", "ready")
    stranger, phone, desk = add_internet(home), home.host("phone"), home.own_node

    def workload(
        node: str, *ports: dict[str, object], command: tuple[str, ...] = COMMAND
    ) -> dict[str, object]:
        return {
            "command": command,
            "constraints": [f"name=={node}"],
            "ports": ports,
            "update": {"healthy_for": "0s"},
        }

    at_home = workload(
        "pi",
        {"publish": 8001},
        {"publish": 8002, "address": "0.0.0.0"},  # noqa: S104 - it is no consent
        {"publish": 8003, "from": "anyone"},
        {"publish": 8004, "address": SERVER},
        {"publish": 8005, "from": [STRANGER]},
    )
    datagrams = ({"publish": 5301, "protocol": "udp"}, {"publish": 5302, "protocol": "udp", "from": "anyone"})
    workloads = {
        "db": at_home,
        "names": workload("pi", *datagrams, command=("/usr/bin/python3", "-c", ECHO)),
        "here": workload(desk, {"publish": 8006}, {"publish": 8007, "from": "private"}),
    }
    said = home.deploy({"app": "shop", "workloads": workloads})
    assert "db: ports 8001, 8002 are open to private networks only; to admit anyone" in said
    assert "db: ports 8003, 8004 are open to anyone\n" in said
    assert f"db: port 8005 is open to {STRANGER} only\n" in said
    assert "here: port 8006 is open to anyone\n" in said
    assert {port for port in range(8001, 8008) if fetch(stranger, SERVER, port)} == {8003, 8004, 8005, 8006}
    assert {port for port in range(8001, 8008) if fetch(stranger, SERVER_6, port)} == {8003, 8006}
    assert {port for port in range(8001, 8008) if fetch(phone, home.desk.address, port)} == {
        8001,
        8002,
        8003,
        8006,
        8007,
    }
    assert fetch(home.desk, SERVER, 8001) == "pi", "a machine is no stranger to itself"
    assert [fetch(phone, home.host("pi").address, port) for port in (8001, 8005)] == ["pi", ""]
    eventually(lambda: echo(phone, home.desk.address, 5301) and echo(stranger, SERVER, 5302), "datagrams")
    assert echo(stranger, SERVER, 5301) == ""

    workloads["here"]["constraints"] = ["name==pi"]
    datagrams[1].pop("from")
    assert "here: ports 8006, 8007 are open to private networks only" in home.deploy(
        {"app": "shop", "workloads": workloads}
    )
    assert (fetch(stranger, SERVER, 8006), fetch(phone, home.desk.address, 8006)) == ("", "pi")
    eventually(lambda: not echo(stranger, SERVER, 5302), "the end of the stranger's datagrams")

    run = ("run", "--name", "open", "--mode", "service", "--constraint", "name==pi", "-p", "8009:")
    assert "port 8009 is open to anyone" in home.stratoswarm(*run, "--public", "--", *COMMAND).stderr
    assert eventually(lambda: fetch(stranger, SERVER, 8009), "the public port") == "pi"


@pytest.fixture(scope="module")
def engines(tmp_path_factory) -> Iterator[Home]:
    with two_engines(tmp_path_factory.mktemp("admission"), allow="docker,net-admin") as home:
        home.stranger = add_internet(home)
        yield home


@pytest.mark.docker
@pytest.mark.parametrize(("node", "port"), [("left", 8100), ("right", 8200)])
def test_a_container_sees_a_stranger_under_a_public_address(engines: Home, node: str, port: int) -> None:
    services = service(engines, "web", node, ports=[f"{port}:80"], **{"x-public": True})
    services |= service(
        engines, "vpn", node, ports=[f"{port + 1}:80"], cap_add=["NET_ADMIN"], **{"x-public": [80]}
    )
    engines.deploy({"name": node, "services": services})

    def seen(address: str, at: int) -> str:
        return fetch(engines.stranger, address, at, "/cgi-bin/who")

    assert [seen(SERVER, port), seen(SERVER_6, port), seen(SERVER, port + 1)] == [
        STRANGER,
        STAND_IN,
        STAND_IN,
    ]
    assert seen(engines.desk.address, port) == engines.stranger.address
    assert not ip_address(STAND_IN).is_private


@pytest.mark.docker
@pytest.mark.parametrize(("node", "port"), [("left", 5310), ("right", 5320)])
def test_a_container_sees_the_datagrams_of_strangers_under_public_addresses(
    engines: Home, node: str, port: int
) -> None:
    with built_image(engines.directory) as built:
        image = built if node == "left" else engines.load_probe()
        placed = ("--name", f"dns-{node}", "--mode", "service", "--constraint", f"name=={node}")
        engines.stratoswarm_ok("run", *placed, "-p", f"{port}:53/udp", "--public", image, "--", "echo", "53")
        eventually(lambda: echo(engines.stranger, SERVER, port), "an answer", 60)
        senders = {echo(engines.stranger, SERVER, port).split()[0] for _ in range(300)}
        assert len(senders) > 290, "the program tells clients apart"
        assert all(ip_address(sender.partition(":")[0]).is_global for sender in senders)
        engines.stratoswarm_ok("stop", f"dns-{node}")
