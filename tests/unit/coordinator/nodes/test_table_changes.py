"""Nodes get only the changes of their tables: those add up to the whole, and other apps cost nothing."""

from __future__ import annotations

from collections import Counter
from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.nodes.network_tables import NetworkTables
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.store.results import Result
from swarmlet.link import network_messages as net
from swarmlet.model.membership import NodeState
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode, Port
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Kind, RestartPolicy
from tests.fakes.counting import count_lines
from tests.fakes.network import ANA, IN_LAB, Named, http, pod, service

NODES = ("a", "b", "c")
BOX: dict[str, Any] = {"kind": Kind.CONTAINER, "image": "box"}


class Connection:
    """A member's connection, with the rows that it was sent."""

    def __init__(self, node_uid: str) -> None:
        self.node_uid, self.has_room = node_uid, True
        self.rows: dict[str, net.Row] = {}

    def send(self, message: net.NetworkRows) -> bool:
        if self.has_room:
            self.rows = {key: row for key, row in (self.rows | message.rows).items() if row is not None}
        return self.has_room


class Connected(Named):
    """A cluster whose three nodes get their tables."""

    def __init__(self) -> None:
        super().__init__()
        self.peers: dict[str, Any] = {name: Connection(name) for name in NODES}
        self.tables = NetworkTables(self.peers, self.cluster)
        self.state = self.tables.state
        for name in NODES:
            self.node(name, capabilities=("ports",))

    def send_all(self) -> None:
        for peer in self.peers.values():
            self.tables.send(peer)

    def remove(self, workload_id: str) -> None:
        for record in self.cluster.of_workload(workload_id):
            self.change(record.assignment_id, state=AssignmentState.STOPPED)
            self.cluster.drop_assignment(record.assignment_id)
        self.cluster.drop_workload(workload_id)
        self.state.follow(Result(gone_workloads=(workload_id,)))

    def make_table_anew(self, name: str) -> dict[str, net.Row]:
        """Return the table that a new coordinator makes from the same reports."""
        fresh = NetworkState(self.cluster)
        for workload_id in self.cluster.workloads:
            for node_uid, report in self.state.reports_of(workload_id).items():
                fresh.put_report(node_uid, report)
        fresh._addresses = self.state._addresses
        fresh._neighbours = {uid: {*others} for uid, others in self.state._neighbours.items()}
        return {key: row for rows in fresh.take_changes(name).sections.values() for key, row in rows.items()}


# ---- costs


def deploy(cluster: Connected, app: str) -> None:
    """Run an app with a published port, a network of its own, and a volume on the node ``a``."""
    published = (Port(port=80, publish=10_000 + len(cluster.cluster.workloads)),)
    rows = (
        service(f"{app}/web", ports=published, **BOX),
        service(f"{app}/db", f"{app}/sql"),
        service(f"{app}/x"),
    )
    for row, name in zip(rows, NODES, strict=True):
        cluster.run(row, name)
        cluster.send_all()
    profile = replace(cluster.cluster.nodes["a"].profile, volumes=(Kept(f"{app}-web", 0, "data", 1, 1),))
    cluster.node("a", capabilities=("ports",), profile=profile)
    cluster.send_all()


def count_life_of_app(others: int) -> Counter[str]:
    cluster = Connected()
    for number in range(others):
        deploy(cluster, f"app{number}")
    with count_lines() as counts:
        deploy(cluster, "shop")
        assert {"shop-web", "shop/shop-db"} <= cluster.peers["a"].rows.keys()
        cluster.remove("shop-db")
        cluster.send_all()
    assert "shop/shop-db" not in cluster.peers["a"].rows
    return counts


def test_the_names_of_an_app_take_as_much_work_among_many_apps_as_among_few() -> None:
    assert count_life_of_app(200) == count_life_of_app(10)


# ---- any changes

WEB = (Domain("shop.example.com"),)
#: Workloads that reach each other in every way; those with one id are versions of one workload.
ROWS: list[WorkloadRecord] = [
    service("shop/web"),
    service("shop/web", "proxy/web", domains=WEB),
    service("shop/web", **IN_LAB),
    service("shop/web", names=(), ports=(Port(port=80, publish=8080),), **BOX),
    service("shop/db", "/db", restart=RestartPolicy.ON_FAILURE),
    service("shop/db", ports=(Port(port=80, publish=443),), **BOX),
    service("shop/job", mode=Mode.BATCH),
    service("blog/app", "proxy/app"),
    service("blog/app", port=8080),
    service("blog/db", "proxy/web", domains=WEB),
    service("edge/broker", mode=Mode.DAEMON, constraints=("label.room==lab",)),
    service("edge/reader", mode=Mode.DAEMON),
    service("gate/proxy", proxy=Proxy()),
    pod("ops/api", http("api")),
    pod("ops/api", http("api", unready=True), external={"way": "db.dev.svc.cluster.local"}),
    pod("dev/db", http("db")),
    pod("dev/db"),
]
IDS = sorted({row.workload_id for row in ROWS})
NODE, ID = st.sampled_from(NODES), st.sampled_from(IDS)
STEPS = st.one_of(
    *[st.tuples(st.just("run"), st.sampled_from(ROWS), st.lists(NODE, min_size=1, max_size=2))] * 3,
    st.tuples(st.just("run"), st.sampled_from(ROWS), st.just(NODES)),
    st.tuples(st.just("change"), ID, st.sampled_from([AssignmentState.FAILED, AssignmentState.RUNNING])),
    st.tuples(st.sampled_from(["stop", "remove"]), ID),
    st.tuples(st.just("report"), ID, NODE),
    st.tuples(st.just("node"), NODE, st.sampled_from([NodeState.READY, NodeState.DOWN]), st.booleans()),
    st.tuples(st.sampled_from(["people", "dashboard"]), st.booleans()),
    st.tuples(st.just("meet"), NODE, NODE),
    st.tuples(st.sampled_from(["congest", "reconnect"]), NODE),
)


def take_step(one: Connected, step: tuple) -> None:
    cluster = one.cluster
    match step:
        case "run", row, nodes:
            homes = [record.node_uid for record in cluster.of_workload(row.workload_id)]
            one.run(replace(row, created_ms=IDS.index(row.workload_id)), *homes or nodes)
        case "change", key, state if key in cluster.workloads:
            one.change(f"{key}.0.1", state=state)
        case "stop", key if key in cluster.workloads:
            cluster.put_workload(replace(cluster.workloads[key], stopping=True))
            one.state.follow(Result(workloads=(key,)))
        case "remove", key:
            one.remove(key)
        case "report", key, name:
            one.state.put_report(name, net.NetworkReport(key, {f"{key}.0.1": (81,)}))
        case "node", name, state, is_lab:
            one.node(name, state=state, capabilities=("ports",) * is_lab, labels={"room": "lab" * is_lab})
        case "people", has_ana:
            cluster.people.put([ANA] * has_ana)
            one.state.follow(Result(people=True))
        case "dashboard", has_domain:
            cluster.cluster = replace(cluster.cluster, dashboard=WEB[0].name * has_domain)
            one.state.follow(Result())
        case "meet", name, other:
            one.state.put_hello(name, net.NetworkHello(port=7947))
            one.state.introduce(name, other)
        case "congest", name:
            one.peers[name].has_room = False
        case "reconnect", name:
            older, one.peers[name] = one.peers[name], Connection(name)
            one.tables.send(older)
            one.tables.closed(older)


@given(st.lists(st.lists(STEPS, min_size=1, max_size=4), min_size=4, max_size=12))
def test_the_changes_that_a_node_gets_add_up_to_the_table_of_a_new_coordinator(rounds) -> None:
    cluster = Connected()
    for steps in rounds:
        for step in steps:
            take_step(cluster, step)
        cluster.send_all()
        for name, peer in cluster.peers.items():
            assert not peer.has_room or peer.rows == cluster.make_table_anew(name)
            peer.has_room = True
    for key in IDS:
        cluster.remove(key)
    cluster.send_all()
    assert [peer.rows for peer in cluster.peers.values()] == [{}] * 3
    assert ({*cluster.state.nodes()}, cluster.state.directory.callers) == (set(), {})
