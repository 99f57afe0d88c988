"""A node follows what has changed, finds what no event tells, and spends nothing on other apps."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter, defaultdict
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

from msgspec.structs import replace

from swarmlet.link import network_messages as net
from swarmlet.model.states import AssignmentState
from swarmlet.workloads.lifecycle.replica import Key, Phase
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.network.addresses import HOLD_S
from swarmlet.workloads.network.node_network import NodeNetwork, NodeParts
from swarmlet.workloads.network.table import Table
from tests.fakes.counting import count_lines
from tests.unit.workloads.samples import replica

PORT = 5432


class Drivers(defaultdict):
    def __init__(self) -> None:
        super().__init__(SimpleNamespace)
        self.providers = SimpleNamespace(add=lambda _provider: None)


class Node:
    """The network of a node with processes, which looks when the test says so."""

    def __init__(self, stored: bytes = b"") -> None:
        self.replicas, self.runs, self.listening = Held(), dict[Key, Any](), {PORT}
        self.now_s, self.revoked, self.stored = 0.0, 0, stored
        self.said: list[net.ToCoordinator] = []
        runner = SimpleNamespace(open_target=None, find_run=self.runs.get, revoke_permits=self._revoke)
        settings = SimpleNamespace(opens_ports=True, direct_port=0)
        parts = NodeParts(
            settings, self.replicas, runner, Drivers(), lambda work: work.close(), self._store, None
        )
        self.network = network = NodeNetwork(parts, stored)
        network._now, network._polled_s, network._began_s = lambda: self.now_s, 0.0, 0.0
        network._processes.sockets = SimpleNamespace(listening=lambda on_loopback: {*self.listening})
        network.connected(self._say)

    def _revoke(self) -> None:
        self.revoked += 1

    def _store(self, stored: bytes) -> None:
        self.stored = stored

    async def _say(self, message: net.ToCoordinator) -> None:
        self.said.append(message)

    async def look(self, later_s: float = 0.0) -> dict[str, dict[str, tuple[int, ...]]]:
        """Look after some seconds; return the ready replicas in the reports that follow, by workload."""
        self.now_s += later_s
        self.said.clear()
        await self.network._look()
        await asyncio.sleep(0)
        return {one.workload_id: one.ready for one in self.said if isinstance(one, net.NetworkReport)}

    def add_rows(self, app: str, *reached: str) -> None:
        """Add the workload of an app, which has the app's name, and its routes."""
        routes = {f"{app}/{key}": net.Route(app, key, (net.Backend(key),), (key,)) for key in (app, *reached)}
        self.network.handle(net.NetworkRows({app: net.Member(app, app, serves=True), **routes}))

    def start(self, app: str, port: int = PORT) -> None:
        one = replica(name=f"{app}.0.1", workload=app, port=port)
        self.replicas.put(replace(one, phase=Phase.RUNNING, state=AssignmentState.RUNNING))
        self.runs[one.key] = SimpleNamespace(port=port, ended=asyncio.get_running_loop().create_future())
        self.network.changed(app)

    def list_open(self, app: str) -> list[tuple[str, int]]:
        return [(port.service, port.port) for port in self.network._open_ports.of(app)]


@contextlib.asynccontextmanager
async def open_node(apps: int, stored: bytes = b"") -> AsyncIterator[Node]:
    """Yield a node whose apps have run for a minute."""
    node = Node(stored)
    reporting = asyncio.create_task(node.network._report())
    try:
        for number in range(apps):
            node.add_rows(f"app{number}")
            node.start(f"app{number}")
        await node.look()
        await node.look(60 if apps else 0)
        yield node
    finally:
        reporting.cancel()
        node.network.forwarder.splices.close()


async def count_life_of_app(others: int) -> Counter[str]:
    async with open_node(others) as node:
        with count_lines() as counts:
            node.add_rows("shop")
            assert await node.look() == {"shop": {}}
            node.start("shop")
            assert await node.look(0.1) == {"shop": {"shop.0.1": (PORT,)}}
            assert await node.look(0.1) == {}
            node.network.handle(net.NetworkRows({"shop": None, "shop/shop": None}))
            await node.look(0.1)
        assert len(Table(node.stored).members) == others
        return counts


async def test_the_names_of_an_app_take_as_much_work_among_many_apps_as_among_few() -> None:
    assert await count_life_of_app(500) == await count_life_of_app(10)


async def test_a_port_that_opens_or_closes_late_is_found_in_a_second_and_reaches_other_apps() -> None:
    async with open_node(100) as node:
        node.add_rows("blog", "shop")
        node.add_rows("shop")
        node.start("shop", 81)
        await node.look()
        await node.look(60)
        node.listening.add(81)
        assert await node.look(1) == {"shop": {"shop.0.1": (81,)}}
        assert (node.list_open("blog"), node.revoked) == ([("shop", 81)], 0)
        node.listening.remove(81)
        assert await node.look(1) == {"shop": {}}
        assert (node.list_open("blog"), node.revoked) == ([("shop", 81)], 1)
        await node.look(HOLD_S)
        assert node.list_open("blog") == []


async def test_a_replica_that_changes_without_an_event_is_found_in_a_second() -> None:
    async with open_node(100) as node:
        (key,) = node.replicas.of_workload["app99"]
        node.replicas.put(replace(node.replicas[key], step=1))
        assert await node.look(1) == {"app99": {}}


async def test_routes_to_other_nodes_shut_without_a_coordinator_and_the_next_one_hears_everything() -> None:
    async with open_node(100) as node:
        far = net.Backend("far", (net.Endpoint("far.0.1", "b", (80,)),))
        node.network.handle(net.NetworkRows({"app99/far": net.Route("app99", "far", (far,), ("far",))}))
        await node.look()
        assert ("far", 80) in node.list_open("app99")
        node.network.connected(None)
        await node.look()
        await node.look(HOLD_S)
        assert ("far", 80) not in node.list_open("app99")
        node.network.connected(node._say)
        assert len(await node.look()) == 100
        assert node.said[0] == net.NetworkHello()
        assert ("far", 80) in node.list_open("app99")


async def test_a_new_agent_keeps_quiet_about_a_workload_until_it_runs_or_ten_seconds_have_passed() -> None:
    async with open_node(2) as earlier, open_node(0, earlier.stored) as node:
        node.start("app0")
        assert await node.look(1) == {"app0": {"app0.0.1": (PORT,)}}
        assert await node.look(10) == {"app1": {}}
