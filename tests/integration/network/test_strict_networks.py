"""Containers with strict isolation start side by side on engines of their own, and stay apart."""

from __future__ import annotations

import asyncio
import ctypes
import re
import subprocess
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from swarmlet.model.spec import Isolation
from swarmlet.model.workload import Assignment
from tests.integration import own_engines as own
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(300)
SERVE = "echo here >/tmp/it; httpd -p 7000 -h /tmp; ip -4 address show eth0; echo serves; exec sleep 200"


def strict(number: int, image: str, script: str) -> Assignment:
    command = ("sh", "-c", script)
    return assignment(
        f"w.{number}.1", replica=number, image=image, command=command, isolation=Isolation.STRICT
    )


def in_network_of(cell: own.Cell, act: Callable[[], Coroutine[Any, Any, None]]) -> None:
    def run() -> None:
        with Path(f"/proc/{cell.first}/ns/net").open("rb") as network:
            assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0
        asyncio.run(act())

    with ThreadPoolExecutor(1) as thread:  # only this thread enters, and those that it starts
        thread.submit(run).result()


@pytest.mark.parametrize("engine", ["podman", "dockerd"])
def test_replicas_start_at_once_behind_the_rule_and_do_not_reach_each_other(
    engine: str, tmp_path: Path
) -> None:
    own.lacking(engine, "busybox", "iptables", "catatonit")
    with own.cell() as cell:
        socket = own.podman(cell) if engine == "podman" else own.dockerd(cell, bridges=True)
        image = own.with_shell(cell, socket)

        async def act() -> None:
            async with workload_node(tmp_path / "data", engine=str(socket)) as node:
                servers = [strict(number, image, SERVE) for number in range(2)]
                await node.run(*servers)
                said = [await node.until_said("serves", server.assignment_id) for server in servers]
                addresses = re.findall(r"inet ([\d.]+)", "".join(said))
                assert len(addresses) == 2
                fetch = "".join(f"timeout 2 wget -qO- http://{address}:7000/it & " for address in addresses)
                await node.run(*servers, strict(2, image, f"{fetch} wait; echo asked; exec sleep 200"))
                assert not re.search("here|not found", await node.until_said("asked", "w.2.1"))
                for address in addresses:  # the node reaches them
                    reader, writer = await asyncio.open_connection(address, 7000)
                    writer.write(b"GET /it HTTP/1.0\r\n\r\n")
                    assert b"here" in await reader.read()
                    writer.close()

        in_network_of(cell, act)
        rules = subprocess.check_output(cell.in_network(["ip", "rule"]), text=True)
        assert len(set(re.findall(r"iif (\S+) .*ipproto tcp prohibit", rules))) == (
            3 if engine == "podman" else 1
        )


def test_an_agent_outside_the_network_of_podman_starts_no_strict_container(tmp_path: Path) -> None:
    own.lacking("podman", "busybox", "catatonit")
    with own.cell() as cell, own.cell() as elsewhere:
        socket = own.podman(cell)
        image = own.with_shell(cell, socket)

        async def act() -> None:
            async with workload_node(tmp_path / "data", engine=str(socket)) as node:
                await node.run(strict(0, image, "true"))
                await node.until(
                    lambda: "not in the container engine's network namespace" in str(node.seen()),
                    "no refusal",
                )

        in_network_of(elsewhere, act)
