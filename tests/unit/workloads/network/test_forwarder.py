"""Which replica gets a connection: one of this node, each in turn, only ready ones, and slow nodes last."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections import Counter
from types import SimpleNamespace

import pytest

from swarmlet.errors import Code, error
from swarmlet.link import happy_eyeballs
from swarmlet.link.network_messages import (
    Backend,
    ConnectRefused,
    ConnectWant,
    Endpoint,
    NetworkRows,
    NodePort,
    Route,
)
from swarmlet.link.proxy_protocol import header_of
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import CallerTarget, PortTarget
from swarmlet.model.spec import Port
from swarmlet.workloads.network import forwarder
from swarmlet.workloads.network.addresses import ServicePort
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.streams.stream_router import hung_up
from tests.fakes.network import connection
from tests.unit.workloads.network.samples import WEB, route, table_of

READY = (80,)
GONE = {"name": "db", "workload": "db"}


@pytest.fixture(autouse=True)
def _without_pauses(monkeypatch) -> None:
    monkeypatch.setattr(happy_eyeballs, "PAUSE_S", 0)
    monkeypatch.setattr(happy_eyeballs, "_NEXT_REPLICA_S", 60)


class Node:
    """A forwarder whose replicas answer with their names; each one elsewhere has a node of its name."""

    def __init__(self, here=None, elsewhere=None) -> None:
        endpoints = (Endpoint(name, name, ports) for name, ports in (elsewhere or {}).items())
        self.table = table_of(web=WEB, db=route("db", *endpoints))
        self.tasks = asyncio.TaskGroup()
        self.forwarder = Forwarder(self.table, self._open_here, self.tasks.create_task)
        self.forwarder.ready["db"] = here or {}
        self.forwarder.relayed.connected(self._want)
        #: What replicas do instead of answering: "refuses", "full" or "silent".
        self.faults: dict[str, str] = {}
        self.asked: list[str] = []
        self.ports: dict[str, int | None] = {}
        self.received = b""

    def lead_to(self, *backends: Backend, **fields) -> Route:
        """Replace the route, and return it."""
        self.table.apply(NetworkRows({"db": (row := Route("shop", "db", backends, ("db",), **fields))}))
        return row

    @contextlib.asynccontextmanager
    async def _open_here(self, target: PortTarget):
        self.asked.append(name := target.assignment_id)
        self.ports[name] = target.port
        if name in self.faults:
            raise error(Code.WORKLOAD_NOT_FOUND, **GONE)
        replica, ours = connection()
        with replica, ours:
            replica.sendall(name.encode())
            replica.shutdown(socket.SHUT_WR)
            yield StreamDescriptors(ours.fileno(), ours.fileno(), hung_up, copied=ours.close)
            self.received = replica.recv(100)

    async def _want(self, want: ConnectWant) -> None:
        self.asked.append(want.assignment_id)
        self.ports[want.assignment_id] = want.port
        if (fault := self.faults.get(want.assignment_id)) is None:
            self.tasks.create_task(self._answer(want))
        elif fault != "silent":
            self.forwarder.relayed.refused(ConnectRefused(want.ticket, is_full=fault == "full"))

    async def _answer(self, want: ConnectWant) -> None:
        async with self.forwarder.relayed.join(CallerTarget(want.ticket)) as caller:
            os.write(caller.sink, want.assignment_id.encode())
            caller.copied()

    async def call(self, row: NodePort | None = None) -> str:
        """Return who answers a connection, or "reset"; ``asked`` has those who were asked for it."""
        self.asked, self.tasks = [], asyncio.TaskGroup()
        caller, client = connection()
        self.header, port = header_of(client), ServicePort("shop", "db", 80)
        with caller, client:
            caller.sendall(b"hello" if row else b"")
            caller.shutdown(socket.SHUT_WR)
            async with self.tasks:
                await (
                    self.forwarder.to_port(client, row) if row else self.forwarder.to_service(client, port)
                )
            try:
                return caller.recv(100).decode()
            except ConnectionResetError:
                return "reset"


async def test_a_replica_of_this_node_comes_first_and_another_node_if_that_refuses() -> None:
    node = Node({"here": READY}, {"far": READY})
    assert [(await node.call(), node.asked) for _ in range(3)] == [("here", ["here"])] * 3
    node.faults["here"] = "refuses"
    assert (await node.call(), node.asked) == ("far", ["here", "far"])


@pytest.mark.parametrize("place", ["here", "elsewhere"])
async def test_ready_replicas_take_turns_and_no_other_is_asked(place) -> None:
    unready = {"starting": (), "at another port": (81,)} | ({"unknown": None} if place == "elsewhere" else {})
    node, answers = Node(**{place: unready | dict.fromkeys("abc", READY)}), Counter(dict.fromkeys("abc", 0))
    for _ in range(10):
        answers[name := await node.call()] += 1
        assert node.asked == [name]
        assert max(answers.values()) - min(answers.values()) <= 1
    assert answers.keys() == set("abc")


@pytest.mark.parametrize(("fault", "times"), [("refuses", happy_eyeballs._ROUNDS), ("full", 1)])
async def test_a_caller_is_reset_after_some_rounds_and_at_once_if_there_is_no_room(fault, times) -> None:
    node = Node(elsewhere={"far": READY})
    node.faults["far"] = fault
    assert (await node.call(), node.asked) == ("reset", ["far"] * times)


async def test_a_caller_waits_for_a_replica_that_is_on_its_way_but_not_without_a_route() -> None:
    node = Node()
    asyncio.get_running_loop().call_soon(node.forwarder.ready["db"].update, {"new": READY})
    assert await node.call() == "new"
    node.table.apply(NetworkRows({"db": None}))
    assert (await node.call(), node.asked) == ("reset", [])


@pytest.mark.parametrize(("shunned_s", "asked"), [(60, {"quick"}), (0, {"quick", "slow"})])
async def test_a_node_that_was_too_slow_is_asked_last_for_a_while(monkeypatch, shunned_s, asked) -> None:
    monkeypatch.setattr(forwarder, "_SHUNNED_S", shunned_s)
    node = Node(elsewhere={"quick": READY, "slow": READY})
    with monkeypatch.context() as impatient:
        impatient.setattr(happy_eyeballs, "_NEXT_REPLICA_S", 0)
        node.faults["slow"] = "silent"
        assert (await node.call(), node.asked) == ("quick", ["slow", "quick"])
    node.faults.clear()
    assert {await node.call() for _ in range(4)} == asked
    node.faults["quick"] = "refuses"
    assert await node.call() == "slow"


async def test_a_direct_connection_comes_before_the_coordinator_and_serves_without_one() -> None:
    node = Node(elsewhere={"near": READY, "far": (81,)})

    async def take_over(client: socket.socket, _reuse: object) -> None:
        with client:
            client.sendall(b"directly")

    @contextlib.asynccontextmanager
    async def open_stream(node_uid: str, target: PortTarget):
        assert (node_uid, target) == ("near", PortTarget("near", 80, by_name=True))
        if "direct" in node.faults:
            raise error(Code.WORKLOAD_NOT_FOUND, **GONE)
        yield SimpleNamespace(take_over=take_over)

    node.forwarder.direct = SimpleNamespace(reaches="near".__eq__, open_stream=open_stream, delivery={}.get)
    db = node.table.route("shop", "db")
    assert (await node.call(), node.asked, node.forwarder.served(db)) == ("directly", [], {80, 81})
    node.faults["direct"] = "refuses"
    assert await node.call() == "near"
    node.faults.clear()
    node.forwarder.relayed.connected(None)
    assert (await node.call(), node.forwarder.served(db)) == ("directly", {80})


@pytest.mark.parametrize("has_header", [False, True])
async def test_a_port_of_the_node_leads_to_its_own_replicas_alone(has_header) -> None:
    node = Node({"here": ()}, {"far": READY})
    row = NodePort("db", Port(port=80, publish=8080, proxy_protocol=has_header))
    assert (await node.call(row), node.received) == ("here", node.header * has_header + b"hello")
    node.forwarder.ready.clear()
    assert (await node.call(row), node.asked) == ("reset", [])


async def test_each_workload_of_a_service_gets_connections_at_its_own_port_if_it_has_one() -> None:
    node = Node({"here": (8080,)})
    node.forwarder.ready["job"] = {"job": (80,)}
    far = Backend("canary", (Endpoint("far", "far", (81,)),), ((80, 81),))
    node.lead_to(Backend("job", ports=((80, 0),)), Backend("db", ports=((80, 8080),)), far)
    node.faults["here"] = "refuses"
    assert (await node.call(), node.ports) == ("far", {"here": 8080, "far": 81})


@pytest.mark.parametrize(
    ("fields", "answers"),
    [
        ({}, {"db.10.1"}),
        ({"unready": True}, {"db.1.1", "db.10.1"}),
        ({"unready": True, "replica": 1}, {"db.1.1"}),
        ({"replica": 1}, {"reset"}),
    ],
)
async def test_a_route_may_lead_to_one_replica_and_to_those_that_are_not_ready(fields, answers) -> None:
    node = Node({"db.10.1": READY})
    node.forwarder.unready["db"] = {"db.1.1": READY}
    node.lead_to(Backend("db", **fields))
    assert {await node.call() for _ in range(2)} == answers


@pytest.mark.parametrize(("is_declared_only", "ports"), [(False, {80, 8080, 9090}), (True, {80})])
async def test_the_other_ports_of_a_pod_are_open_only_within_its_namespace(is_declared_only, ports) -> None:
    node, backend = Node({"here": (81, 8080, 9090)}), Backend("db", ports=((80, 8080), (81, 82)))
    row = node.lead_to(backend, declared=(80, 81), is_declared_only=is_declared_only)
    assert node.forwarder.served(row) == ports
