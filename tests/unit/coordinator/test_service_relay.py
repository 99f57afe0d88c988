"""The coordinator joins a caller and a replica only where a name leads, and answers every other request."""

from __future__ import annotations

import asyncio
import contextlib
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.nodes.network_tables import NetworkTables
from swarmlet.coordinator.nodes.port_connections import PortConnections
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.service_relay import ServiceRelay
from swarmlet.coordinator.state.domains import DASHBOARD
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, error
from swarmlet.link.network_messages import ConnectRefused, ConnectWant, NetworkHello
from swarmlet.link.stream_targets import CallerTarget, PortTarget
from swarmlet.model.network_spec import Proxy
from tests.fakes.network import ANA, IN_LAB, Named, service

WANT = ConnectWant(7, "shop", "shop-db.0.1", 5432)
ENDS = [("b", PortTarget("shop-db.0.1", 5432, by_name=True)), ("a", CallerTarget(7))]


class Scene(Named):
    """``shop/web`` on ``a``, ``shop/db`` on ``b``, Ana's ``shop/mine`` on ``lab``, a blog on ``c``."""

    def __init__(self, *, refuses: str = "", limit: int = 100) -> None:
        super().__init__([ANA])
        self.tables = tables = NetworkTables({}, self.cluster)
        self.state, self.tasks, self.refuses = tables.state, asyncio.TaskGroup(), refuses
        self.ports = PortProxy(self.cluster, PortConnections(self._open, lambda _: limit), "", self.tasks)
        self.relay = ServiceRelay(self.cluster, tables, self.ports)
        self.opened: list = []
        self.run(service("shop/web"), "a")
        self.run(service("shop/db"), "b", ports=(5432,))
        self.run(service("shop/mine", **IN_LAB), "lab")
        self.run(service("blog/app"), "c")

    @contextlib.asynccontextmanager
    async def _open(self, node: str, target):
        self.opened.append((node, target))
        if node == self.refuses:
            raise error(Code.WORKLOAD_NOT_FOUND, name="db", workload="db")
        yield SimpleNamespace(take_over=lambda _: asyncio.sleep(0), join=self._join)

    async def _join(self, _replica: object, permit: object) -> None:
        self.permit = permit

    async def ask(self, node: str = "a", want: ConnectWant = WANT) -> list[ConnectRefused]:
        """Return the answers to a request, once its connection has ended."""
        answers: list[ConnectRefused] = []
        async with self.tasks:
            await self.relay.connect(SimpleNamespace(node_uid=node, send=answers.append), want)
        return answers


async def test_the_replica_is_opened_before_the_caller_and_their_nodes_are_introduced() -> None:
    scene = Scene()
    scene.state.put_hello("b", NetworkHello(port=7947))
    assert (await scene.ask(), scene.opened) == ([], ENDS)
    assert "b" in scene.table_of("a")
    assert (scene.ports.acceptor.shares.total, scene.ports.connections.shares) == (0, {})


@pytest.mark.parametrize(
    ("node", "want", "is_logged"),
    [
        ("a", ConnectWant(7, "shop", "unknown", 5432), False),
        ("a", ConnectWant(7, "shop", "shop-db.0.1", 22), False),
        ("a", ConnectWant(7, "shop", "shop-db.0.1", 0), False),
        ("a", ConnectWant(7, "shop", "blog-app.0.1", 80), True),
        ("a", ConnectWant(7, "blog", "blog-app.0.1", 80), True),
        ("b", WANT, True),
        ("c", WANT, True),
        ("lab", WANT, True),
    ],
)
async def test_a_request_that_no_name_leads_to_opens_nothing(node, want, is_logged, caplog) -> None:
    scene = Scene()
    scene.state.put_hello(node, NetworkHello(port=7947))
    assert (await scene.ask(node, want), scene.opened) == ([ConnectRefused(7)], [])
    assert (
        "a node tried to connect to a workload that it is not allowed to reach" in caplog.messages
    ) == is_logged
    assert not any(scene.state._neighbours.values())


@pytest.mark.parametrize(
    ("domain", "node", "app"),
    [("dash.lan", "gate", "~"), ("", "gate", "~"), ("dash.lan", "a", "~"), ("dash.lan", "gate", "shop")],
)
async def test_only_the_proxy_reaches_the_dashboard_and_only_while_it_has_a_domain(domain, node, app) -> None:
    async def take(connection) -> None:
        connection.close()

    scene = Scene()
    scene.run(service("own/domains", proxy=Proxy()), "gate")
    scene.relay.on_dashboard, scene.cluster.cluster = take, replace(scene.cluster.cluster, dashboard=domain)
    scene.state.follow(Result())
    is_allowed = (domain, node, app) == ("dash.lan", "gate", "~")
    assert (f"{app}/{DASHBOARD}" in scene.table_of(node)) == is_allowed
    answers = await scene.ask(node, ConnectWant(7, app, DASHBOARD, 80))
    opened = [("gate", CallerTarget(7))]
    assert (answers, scene.opened) == (([], opened) if is_allowed else ([ConnectRefused(7)], []))


@pytest.mark.parametrize("reusable", [False, True])
async def test_a_stream_is_reusable_on_request_and_until_a_table_changes(reusable: bool) -> None:
    scene, valid = Scene(), ["permit"]
    scene.tables.permits = SimpleNamespace(issue=lambda: valid[0], revoke=valid.clear)
    await scene.ask(want=replace(WANT, reusable=reusable))
    assert (scene.opened[0][1].reusable, scene.permit in valid) == (reusable, reusable)
    scene.tables.send_soon()
    assert scene.permit not in valid


async def test_a_replica_that_is_asked_to_stop_gets_no_connection() -> None:
    scene = Scene()
    scene.change("shop-db.0.1", stop=True)
    assert (await scene.ask(), scene.opened) == ([ConnectRefused(7)], [])


@pytest.mark.parametrize(("refuses", "opened"), [("b", ENDS[:1]), ("a", ENDS)])
async def test_the_refusal_of_a_node_is_passed_on_and_leaves_no_place_taken(refuses, opened) -> None:
    scene = Scene(refuses=refuses)
    assert (await scene.ask(), scene.opened) == ([ConnectRefused(7)], opened)
    assert (scene.ports.acceptor.shares.total, scene.ports.connections.shares) == (0, {})


@pytest.mark.parametrize("full", ["a", "b", "coordinator"])
async def test_a_caller_hears_that_a_node_or_the_coordinator_has_no_room(full) -> None:
    scene = Scene(limit=1)
    scene.ports.acceptor.limit = 1
    (scene.ports.acceptor.shares if full == "coordinator" else scene.ports.connections.shares[full]).add(80)
    assert (await scene.ask(), scene.opened) == ([ConnectRefused(7, is_full=True)], [])
