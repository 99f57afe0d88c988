"""The networks of applications on a real Docker."""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
import sys

import pytest
from msgspec.structs import replace

from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.identity import LABEL_ASSIGNMENT
from swarmlet.workloads.containers.networks import PREFIX, ApplicationNetworks, address_of, free_subnet
from swarmlet.workloads.driver_protocol import Node
from tests.integration import own_engines as own
from tests.integration.home import Home
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.netns]


def test_networks_that_two_agents_create_together_all_get_a_part_of_a_range() -> None:
    own.lacking("dockerd", "busybox")

    async def subnet(networks: ApplicationNetworks, app: str) -> str:
        async with networks.held(app):
            return await networks.subnet(app)

    async def subnets(path: str, name: str, apps: str) -> list[str]:
        engine = Engine(path, node := Node("cluster", name, name))
        try:
            networks = ApplicationNetworks(engine, node)
            return await asyncio.gather(*(subnet(networks, app) for app in apps))
        finally:
            await engine.close()

    async def both(path: str) -> tuple[list[str], list[str]]:
        return await asyncio.gather(subnets(path, "left", "abcd"), subnets(path, "right", "abcd"))

    with own.cell() as cell:
        own.with_shell(cell, path := own.dockerd(cell, bridges=True))  # which waits for the engine
        asyncio.run(subnets(str(path), "first", "a"))
        left, right = asyncio.run(both(str(path)))
    assert [one.partition("/")[2] for one in {*left, *right}] == [str(PREFIX)] * 8


def test_services_that_prefer_one_address_keep_their_own_while_both_restart() -> None:
    own.lacking("dockerd", "busybox")
    sample, subnet = assignment(image="shell"), f"10.0.0.0/{PREFIX}"
    assert address_of("app/0", subnet, ()) == address_of("caddy/0", subnet, ())

    async def choose(path: str, name: str) -> tuple[str, str | None]:
        engine = Engine(path, node := Node("cluster", "node", "node"))
        try:
            networks = ApplicationNetworks(engine, node)
            replica = replace(sample, workload_id=name, replica=0, spec=replace(sample.spec, name=name))
            async with networks.held("shop"):
                return networks.name_of("shop"), await networks.address("shop", replica)
        finally:
            await engine.close()

    with own.cell() as cell:
        image = own.with_shell(cell, path := own.dockerd(cell, bridges=True))
        with contextlib.closing(own.answering(path, cell.place / "log")) as client:
            first = {}
            for name in ("app", "caddy"):
                network, address = first[name] = asyncio.run(choose(str(path), name))
                endpoint = {network: client.create_endpoint_config(ipv4_address=address)}
                client.create_container(
                    image,
                    ["sleep", "600"],
                    name=name,
                    labels={LABEL_ASSIGNMENT: f"{name}.0.1"},
                    host_config=client.create_host_config(network_mode=network),
                    networking_config=client.create_networking_config(endpoint),
                )
                client.start(name)
            for name in first:
                client.kill(name)
                client.wait(name)
        assert {name: asyncio.run(choose(str(path), name)) for name in first} == first


def test_a_new_network_avoids_the_routes_of_every_table(home: Home) -> None:
    host = home.desk
    routes = "172.18.0.0/22", "172.18.4.0/23 table 52", "0.0.0.0/1", "128.0.0.0/1"
    script = "from swarmlet.link import interfaces; print(*interfaces.routed())"
    commands = (
        "".join(f"ip route add {route} dev eth0; " for route in routes) + f"{sys.executable} -c '{script}'"
    )
    routed = subprocess.check_output(host.command(["sh", "-ec", commands]), text=True).split()
    assert free_subnet(["172.18.0.0/16"], routed).subnet == "172.18.6.0/23"
