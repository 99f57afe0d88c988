"""Which programs may have the port that the coordinator publishes for them."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from types import SimpleNamespace

import pytest

from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.host import published_sockets
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import SwarmletError
from swarmlet.model.features import names
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode, Port, PortProtocol
from swarmlet.model.states import AssignmentState
from swarmlet.model.unserved_ports import reached_at
from swarmlet.model.workload import Kind, RestartPolicy
from tests.fakes.records import CLUSTER, assignment, node, spec, workload

SAME = {"port": 8000, "ports": (Port(port=8000, publish=8000),)}
HERE, AWAY = node("here", seen="127.0.0.1"), node("away", seen="192.0.2.7")


def publishing(*nodes) -> PortProxy:
    cluster = ClusterState(CLUSTER, is_here=lambda _boot, seen: seen == "127.0.0.1")
    cluster.load(nodes, [], [])
    for one in nodes:
        cluster.put_features(one.node_uid, names())

    return PortProxy(cluster, nobody_connects, "127.0.0.1", asyncio.TaskGroup())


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
    assert caught.value.next.startswith("-p 8000:OTHER")


@pytest.mark.parametrize("state", [AssignmentState.RUNNING, AssignmentState.SUCCEEDED])
def test_a_workload_that_has_ended_gives_its_port_away(state: AssignmentState) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        number = free.getsockname()[1]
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
            ports = PortProxy(cluster, nobody_connects, "127.0.0.1", tasks)
            ports.begin()
            if state is AssignmentState.RUNNING:
                with pytest.raises(SwarmletError, match="leads to old already"):
                    ports.refuse_taken([new.spec])
            else:
                ports.refuse_taken([new.spec])
                cluster.put_workload(new)
                ports.begin()
                assert ports.names() == {"new": number}
            ports.stop()

    asyncio.run(run())


def test_replicas_with_the_published_number_go_to_other_machines() -> None:
    demand = demand_of(spec(**SAME))
    refusal = refuse(demand, HERE, facts_of(HERE, features=names(), here=True), Usage())
    assert refusal is not None
    assert refusal.reason.startswith("the cluster itself publishes port 8000 there")
    assert refuse(demand, AWAY, facts_of(AWAY, features=names()), Usage()) is None


def test_people_are_told_the_address_of_each_port_that_is_served() -> None:
    ports = (
        Port(publish=80), Port(publish=81), Port(port=82), Port(publish=53, protocol=PortProtocol.UDP),
        Port(publish=83, address="127.0.0.1"),
    )  # fmt: skip
    told = reached_at(ports, {81}, ["127.0.0.1", "fd00::1"], lambda port: "only here" if port.address else "")
    assert told == "[fd00::1]:80, [fd00::1]:53 (UDP), 127.0.0.1:83 (only here)"


async def test_a_client_that_is_gone_gives_up_its_place_at_a_program_that_hangs(monkeypatch) -> None:
    monkeypatch.setattr(published_sockets, "_LOOK_S", 0.01)
    monkeypatch.setattr("swarmlet.coordinator.port_proxy._WARN_OF_NODE_AT", 1)
    carried, left = asyncio.Event(), asyncio.Event()

    @contextlib.asynccontextmanager
    async def hanging(*_):
        try:
            carried.set()
            yield SimpleNamespace(carry=lambda *_: asyncio.Event().wait())
        finally:
            left.set()

    with socket.create_server(("127.0.0.1", 0)) as free:
        number = free.getsockname()[1]
    cluster, web = ClusterState(CLUSTER), workload("web", ports=(Port(publish=number),))
    cluster.load([HERE], [web], [assignment("web", node_uid=HERE.node_uid, state=AssignmentState.RUNNING)])
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        ports = PortProxy(cluster, hanging, "127.0.0.1", tasks)
        ports.begin()
        await asyncio.sleep(0)
        with socket.create_connection(("127.0.0.1", number)) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            await carried.wait()
            assert "here carries 1 connections" in ports.notes()[0]
        await left.wait()
        assert ports.notes() == []
        ports.stop()
