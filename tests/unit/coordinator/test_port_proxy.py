"""Which programs may have the port that the coordinator publishes for them."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from types import SimpleNamespace

import pytest

from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.nodes import port_connections
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import SwarmletError
from swarmlet.link import happy_eyeballs
from swarmlet.link.port_shares import PortShares
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode, Port, PortProtocol
from swarmlet.model.states import AssignmentState
from swarmlet.model.unserved_ports import reached_at
from swarmlet.model.workload import Kind, RestartPolicy
from tests.fakes.ports import free_port
from tests.fakes.records import AGENT, CLUSTER, assignment, node, spec, workload

SAME = {"port": 8000, "ports": (Port(port=8000, publish=8000),)}
HERE, AWAY = node("here", seen="127.0.0.1"), node("away", seen="192.0.2.7")


def publishing(*nodes) -> PortProxy:
    cluster = ClusterState(CLUSTER, is_here=lambda _boot, seen: seen == "127.0.0.1")
    cluster.load(nodes, [], [])
    for one in nodes:
        cluster.put_agent(one.node_uid, AGENT)

    return PortProxy(
        cluster, port_connections.PortConnections(nobody_connects), "127.0.0.1", asyncio.TaskGroup()
    )


def nobody_connects(*_):
    raise AssertionError("nobody connects")


@pytest.mark.parametrize(
    ("nodes", "asked"),
    [
        ((), SAME),
        ((HERE, AWAY), SAME),
        ((AWAY,), SAME),
        ((HERE, node("off", seen="192.0.2.8", state=NodeState.DOWN)), SAME),
        ((HERE,), {"port": 8001, "ports": (Port(port=8001, publish=8000),)}),
        ((HERE,), {"ports": (Port(publish=8000),)}),
        ((HERE,), {"kind": Kind.CONTAINER, "image": "web", "ports": (Port(port=8000, publish=8000),)}),
    ],
)
def test_a_program_may_have_the_published_number_where_the_coordinator_is_not(nodes, asked) -> None:
    publishing(*nodes).refuse_shared([spec(**asked)])


@pytest.mark.parametrize(
    ("nodes", "asked"), [((HERE,), SAME), ((HERE, AWAY), {**SAME, "constraints": ("name==here",)})]
)
def test_a_program_that_only_the_coordinators_machine_could_run_needs_another_port(nodes, asked) -> None:
    with pytest.raises(SwarmletError, match="w cannot listen on port 8000 of here") as caught:
        publishing(*nodes).refuse_shared([spec(**asked)])
    assert caught.value.next.startswith("use  -p 8000:OTHER")


@pytest.mark.parametrize("state", [AssignmentState.RUNNING, AssignmentState.SUCCEEDED])
def test_a_workload_that_has_ended_gives_its_port_away(state: AssignmentState) -> None:
    number = free_port()
    old, new = (
        workload(
            name,
            mode=Mode.SERVICE,
            restart=RestartPolicy.ON_FAILURE,
            ports=(Port(port=80, publish=number, mdns=name),),
        )
        for name in ("old", "new")
    )

    async def run() -> None:
        async with asyncio.TaskGroup() as tasks:
            cluster = ClusterState(CLUSTER)
            cluster.load([HERE], [old], [assignment("old", node_uid=HERE.node_uid, state=state)])
            ports = PortProxy(cluster, port_connections.PortConnections(nobody_connects), "127.0.0.1", tasks)
            ports.begin()
            if state is AssignmentState.RUNNING:
                with pytest.raises(SwarmletError, match="is already published for old"):
                    ports.refuse_taken([new.spec])
            else:
                ports.refuse_taken([new.spec])
                cluster.put_workload(new)
                ports.begin()
                assert ports.names() == {"new": number}
            ports.stop()

    asyncio.run(run())


async def test_a_refused_visitor_is_forgotten_once_the_workload_listens() -> None:
    number = free_port()
    web, cluster = workload("web", ports=(Port(port=80, publish=number),)), ClusterState(CLUSTER)
    cluster.load([HERE], [web], [assignment("web", node_uid=HERE.node_uid, state=AssignmentState.RUNNING)])
    async with asyncio.TaskGroup() as tasks:
        ports = PortProxy(cluster, port_connections.PortConnections(nobody_connects), "127.0.0.1", tasks)
        ports.begin()
        ports.connections.refusals[number] = "connection refused"
        for listening, warnings in (("another", 1), (web.workload_id, 0)):
            ports.forget_refusals(listening)
            assert len([*ports.refused(web)]) == warnings
        ports.stop()


def test_replicas_with_the_published_number_go_to_other_machines() -> None:
    demand = demand_of(spec(**SAME))
    refusal = refuse(demand, HERE, facts_of(HERE, here=True), Usage())
    assert refusal is not None
    assert refusal.reason.startswith("the cluster already publishes port 8000 on the node")
    assert refuse(demand, AWAY, facts_of(AWAY), Usage()) is None


def test_people_are_told_the_address_of_each_port_that_is_served() -> None:
    ports = (
        Port(publish=80), Port(publish=81), Port(port=82), Port(publish=53, protocol=PortProtocol.UDP),
        Port(publish=83, address="127.0.0.1"),
    )  # fmt: skip
    told = reached_at(ports, {81}, ["127.0.0.1", "fd00::1"], lambda port: "only here" if port.address else "")
    assert told == "[fd00::1]:80, [fd00::1]:53 (UDP), 127.0.0.1:83 (only here)"


def test_each_port_leaves_a_ninth_of_the_room_to_the_others() -> None:
    shares = PortShares()
    for port in range(9):
        while shares.has_room(port, 16_384):
            shares.add(port)
    assert list(shares.open.values()) == [14_564, 1618, 180, 20, 2]


async def test_a_connection_that_a_silent_node_never_takes_ends_and_gives_up_its_place(monkeypatch) -> None:
    monkeypatch.setattr(happy_eyeballs, "_PATIENCE_S", 0.01)

    @contextlib.asynccontextmanager
    async def silent(*_):
        yield await asyncio.Event().wait()

    connections, client = port_connections.PortConnections(silent), socket.socket()
    await connections.forward(client, 80, lambda: [port_connections.Backend("node", None)])
    assert (client.fileno(), connections.shares) == (-1, {})


async def test_past_its_share_of_a_node_a_port_takes_the_next_node_and_then_refuses(caplog) -> None:
    @contextlib.asynccontextmanager
    async def holding(*_):
        yield SimpleNamespace(take_over=lambda _: asyncio.Event().wait())

    connections = port_connections.PortConnections(holding, {"pi": 9, "desk": 18}.get)
    backends = [port_connections.Backend(name, None) for name in ("pi", "desk")]
    ports = [80] * 25 + [81]
    tasks = [asyncio.create_task(connections.forward(socket.socket(), port, backends.copy)) for port in ports]
    refused, held = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    assert refused == {tasks[24]}
    assert {name: shares.open for name, shares in connections.shares.items()} == {
        "pi": {80: 8, 81: 1},
        "desk": {80: 16},
    }
    assert caplog.messages.count("a published port is refusing connections") == 1
    await cancel_all(held)
    assert connections.shares == {}
