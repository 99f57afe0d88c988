"""The table of each node: routes, ports and neighbours, and what the coordinator believes of reports."""

from __future__ import annotations

from collections import Counter
from itertools import product

import pytest

from swarmlet.coordinator.store.results import Result
from swarmlet.link import network_messages as net
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import ContainerOptions, Mode, Port, PortProtocol
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import MOST_PORTS, Kind, OneOff, RestartPolicy
from tests.fakes.network import ANA, IN_LAB, Named, http, pod, service
from tests.fakes.records import workload

DB = "shop-db.0.1"


def shop(*people, **of_web) -> Named:
    """Return a cluster with ``shop/web`` on the node ``a`` and ``shop/db`` on ``b``."""
    named = Named(people)
    named.run(service("shop/web", **of_web), "a")
    named.run(service("shop/db", "sql", port=5432), "b", ports=(5432,))
    return named


def rows(named: Named, node: str, kind: type) -> list:
    return [row for row in named.table_of(node).values() if isinstance(row, kind)]


def test_a_node_gets_its_members_and_their_routes_with_the_replicas_elsewhere() -> None:
    named = shop()
    named.run(service("blog/alone"), "a", "c")
    db = net.Backend("shop-db", (net.Endpoint(DB, "b", (5432,)),))
    assert named.table_of("a") == {
        "shop-web": net.Member("shop-web", "shop", serves=True),
        "shop/shop-web": net.Route("shop", "shop-web", (net.Backend("shop-web"),), ("web",), port=80),
        "shop/shop-db": net.Route("shop", "shop-db", (db,), ("db", "sql"), (), 5432, (5432,)),
    }
    assert named.table_of("c") == {}


@pytest.mark.parametrize(
    ("change", "stays"),
    [
        (lambda named: named.node("b", state=NodeState.SUSPECT), True),
        (lambda named: named.node("b", state=NodeState.DOWN), False),
        (lambda named: named.node("b", state=NodeState.REVOKED), False),
        (lambda named: named.change(DB, stop=True), False),
        (lambda named: named.change(DB, state=AssignmentState.PREPARING), False),
        (lambda named: named.state.put_report("b", net.NetworkReport("shop-db")), False),
    ],
    ids=["suspect", "down", "removed", "stopping", "preparing", "not ready"],
)
def test_a_route_loses_a_replica_that_takes_no_connections(change, stays) -> None:
    named = shop()
    before, version = named.table_of("a")["shop/shop-db"].backends[0].endpoints, named.state.version
    change(named)
    assert named.table_of("a")["shop/shop-db"].backends[0].endpoints == (before if stays else ())
    assert named.state.version > version


def test_the_ports_of_a_replica_are_unknown_until_its_node_has_reported() -> None:
    named = shop()
    named.run(service("shop/new"), "b", ports=())
    assert named.table_of("a")["shop/shop-new"].backends[0].endpoints == (
        net.Endpoint("shop-new.0.1", "b", None),
    )


def test_of_many_replicas_each_node_gets_sixteen_and_all_are_used() -> None:
    named, nodes = Named(), [f"n{number}" for number in range(40)]
    named.run(service("shop/web"), *nodes)
    named.run(service("shop/db"), *nodes)
    used = Counter[str]()
    for name in nodes:
        elsewhere = {one.node_uid for one in named.table_of(name)["shop/shop-db"].backends[0].endpoints}
        assert (len(elsewhere), name in elsewhere) == (16, False)
        used.update(elsewhere)
    assert used.keys() == set(nodes)


def test_a_failed_service_keeps_its_route_in_its_application_alone_until_it_runs_again() -> None:
    named = shop()
    named.run(service("shop/pay", "/pay", restart=RestartPolicy.ON_FAILURE), "b")
    named.run(service("blog/app"), "c")
    named.change("shop-pay.0.1", state=AssignmentState.FAILED)
    assert named.table_of("a")["shop/shop-pay"] == net.Route(
        "shop", "shop-pay", (net.Backend("shop-pay"),), ("pay",), port=80
    )
    assert (named.table_of("c"), named.state.reports_of("shop-pay")) == ({}, {})
    named.change("shop-pay.0.1", state=AssignmentState.RUNNING)
    assert [route.names for route in rows(named, "c", net.Route)] == [("pay",)]


def test_a_task_that_has_ended_and_a_workload_that_is_gone_need_no_table() -> None:
    named = Named()
    named.run(service("shop/db"), "b")
    named.run(service("shop/job", mode=Mode.BATCH), "a")
    assert rows(named, "a", net.Member) == [net.Member("shop-job", "shop")]
    named.change("shop-job.0.1", state=AssignmentState.SUCCEEDED)
    assert (named.table_of("a"), named.table_of("b"), {*named.state.nodes()}) == ({}, {}, {"b"})
    named.cluster.drop_workload("shop-db")
    assert named.state.follow(Result(gone_workloads=("shop-db",)))
    assert ({*named.state.nodes()}, named.state.reports_of("shop-db")) == (set(), {})
    assert not named.node("b", state=NodeState.DOWN)


# ---- Services of Kubernetes


def endpoints(named: Named, key: str) -> list[list[str]]:
    backends = named.table_of("a")[key].backends
    return [sorted(endpoint.assignment_id for endpoint in backend.endpoints) for backend in backends]


def test_a_replica_that_is_not_ready_is_only_in_the_routes_that_ask_for_it() -> None:
    named, services = Named(), (http("db", cluster_ip="None"), http("all", unready=True))
    named.run(pod("shop/web"), "a")
    named.run(pod("shop/db", *services, container=ContainerOptions(numbered=True)), "b", "b")
    ready, unready = "shop-db.0.1", "shop-db.1.1"
    named.state.put_report("b", net.NetworkReport("shop-db", {ready: (80,)}, unready={unready: (80,)}))
    assert endpoints(named, "shop/db.shop.svc") == endpoints(named, "shop/shop-db.0") == [[ready]]
    assert endpoints(named, "shop/all.shop.svc") == [[ready, unready]]
    assert endpoints(named, "shop/shop-db.1") == [[unready]]
    member = net.Member("shop-db", "shop", serves=True, unready=True, service_links=True)
    assert rows(named, "b", net.Member) == [member]


def test_the_workloads_of_a_service_share_the_room_of_its_route_and_a_small_one_gets_some() -> None:
    named = Named()
    named.run(pod("shop/web"), "a")
    named.run(pod("shop/api", http("api")), *(f"n{number}" for number in range(40)))
    named.run(pod("shop/canary", http("api", 81), created_ms=9), "b")
    assert [*map(len, endpoints(named, "shop/api.shop.svc"))] == [15, 1]
    backends = named.table_of("a")["shop/api.shop.svc"].backends
    assert [backend.ports for backend in backends] == [((80, 8080),), ((80, 81),)]


def test_of_too_many_workloads_a_route_keeps_those_of_its_node_and_an_external_one_has_none() -> None:
    named = Named()
    for number in range(net.MOST_BACKENDS):
        named.run(pod(f"shop/api{number}", http("api")), "b")
    named.run(pod("shop/here", http("api"), external={"mail": "example.com"}, created_ms=9), "a")
    table = named.table_of("a")
    ids = [backend.workload_id for backend in table["shop/api.shop.svc"].backends]
    assert (len(ids), "shop-here" in ids) == (net.MOST_BACKENDS, True)
    assert (table["shop/mail.shop.svc"].backends, table["shop/mail.shop.svc"].external) == ((), "example.com")


# ---- who may connect


def test_a_node_may_connect_only_for_its_own_application_to_what_that_finds_elsewhere() -> None:
    named = shop()
    named.run(service("blog/app"), "c")
    named.run(service("blog/api", "/api"), "d")
    named.node("idle")
    every = product(
        [*named.cluster.nodes, "unknown"], ["shop", "blog", "", "x"], named.cluster.assignments.values()
    )
    allowed = {
        (node, app, one.workload_id) for node, app, one in every if named.state.may_connect(node, app, one)
    }
    assert allowed == {
        ("a", "shop", "shop-db"), ("a", "shop", "blog-api"), ("b", "shop", "shop-web"),
        ("b", "shop", "blog-api"), ("c", "blog", "blog-api"), ("d", "blog", "blog-app"),
    }  # fmt: skip
    named.change("shop-web.0.1", state=AssignmentState.STOPPED)
    assert not named.state.may_connect("a", "shop", named.cluster.assignments[DB])


def test_a_node_with_only_barred_callers_has_no_route_and_may_not_connect() -> None:
    named = shop(ANA, **IN_LAB)
    state, db = named.state, named.cluster.assignments[DB]
    assert rows(named, "a", net.Member) == [net.Member("shop-web", "shop", serves=True, barred=("shop-db",))]
    assert ("shop/shop-db" in named.table_of("a"), state.may_connect("a", "shop", db)) == (False, False)
    assert state.may_connect("b", "shop", named.cluster.assignments["shop-web.0.1"])
    named.run(service("shop/admin"), "a")
    assert ("shop/shop-db" in named.table_of("a"), state.may_connect("a", "shop", db)) == (True, True)
    assert [one.barred for one in rows(named, "a", net.Member)] == [(), ("shop-admin", "shop-db")]


def test_the_border_comes_and_goes_with_the_limited_person() -> None:
    named = shop(**IN_LAB)
    for people in ((), (ANA,), ()):
        named.cluster.people.put(people)
        assert named.state.follow(Result(people=True))
        assert named.state.may_connect("a", "shop", named.cluster.assignments[DB]) == (not people)


# ---- ports

PUBLISHED = Port(port=80, publish=8080)


@pytest.mark.parametrize(
    ("node", "fields", "expected"),
    [
        ({}, {}, {"w:8080": PUBLISHED}),
        ({"capabilities": ()}, {}, {}),
        ({"is_silent": True}, {}, {}),
        ({"seen": "127.0.0.1"}, {}, {}),
        ({}, {"stopping": True}, {}),
        ({}, {"ports": (Port(port=80),)}, {}),
        ({}, {"ports": (Port(port=80, publish=8080, mdns="shop", host=81),)}, {"w:8080": PUBLISHED}),
        ({}, {"ports": (Port(port=80, publish=8080, host=8080),)}, {}),
        ({}, {"ports": (Port(port=80, publish=8080, address="192.0.2.9"),)}, {}),
        ({}, {"ports": (local := Port(port=80, publish=8080, address="127.0.0.1"),)}, {"w:8080": local}),
        ({}, {"ports": (udp := Port(port=53, publish=53, protocol=PortProtocol.UDP),)}, {"w:53/udp": udp}),
        ({}, {"kind": Kind.PROCESS, "port": 80}, {"w:8080": Port(publish=8080)}),
        ({}, {"kind": Kind.PROCESS, "port": 8080}, {}),
    ],
)
def test_a_node_opens_a_published_port_if_its_owner_allows_it_and_nothing_else_has_it(
    node, fields, expected
) -> None:
    named = Named(is_here=lambda _boot, seen: seen == "127.0.0.1")
    named.node("a", capabilities=node.get("capabilities", ("ports",)), seen=node.get("seen", "192.0.2.1"))
    if "is_silent" in node:
        del named.cluster.agents["a"]
    named.run(workload("w", **{"kind": Kind.CONTAINER, "image": "web", "ports": (PUBLISHED,)} | fields), "a")
    assert named.table_of("a") == {key: net.NodePort("w", port) for key, port in expected.items()}


# ---- neighbours


def neighbours(*people, **of_web) -> Named:
    named = shop(*people, **of_web)
    named.state.put_hello("b", net.NetworkHello(port=7947, hosts=("10.0.0.2",)))
    assert named.state.introduce("a", "b")
    return named


def test_two_nodes_are_introduced_once_and_only_if_one_listens() -> None:
    assert not shop().state.introduce("a", "b")
    named = neighbours()
    assert not named.state.introduce("b", "a")
    named.node("b", serial="00AB", next_serial="0c")
    addresses = ("10.0.0.2:7947", "192.0.2.1:7947")
    assert rows(named, "a", net.Neighbour) == [net.Neighbour("b", ("ab", "c"), addresses, ("shop-web",))]
    assert rows(named, "b", net.Neighbour) == [net.Neighbour("a", ("1",), (), ("shop-db",))]


def test_a_neighbour_with_only_barred_callers_may_reach_nothing() -> None:
    assert rows(neighbours(ANA, **IN_LAB), "b", net.Neighbour) == [net.Neighbour("a", ("1",))]


def test_a_removed_node_and_one_without_common_work_are_no_neighbours_any_more() -> None:
    named = neighbours()
    assert named.node("a", state=NodeState.REVOKED)
    assert rows(named, "b", net.Neighbour) == []
    named = neighbours()
    named.change("shop-web.0.1", state=AssignmentState.STOPPED)
    assert rows(named, "b", net.Neighbour) == rows(named, "a", net.Neighbour) == []


def test_of_the_neighbours_that_a_node_names_it_keeps_those_with_common_work() -> None:
    named = shop()
    named.run(service("blog/app"), "c")
    named.state.put_hello("a", net.NetworkHello(("a", "b", "c", "unknown")))
    assert [row.node_uid for row in rows(named, "a", net.Neighbour)] == ["b"]


def test_a_node_has_no_more_neighbours_than_the_limit() -> None:
    named = shop()
    named.state.put_hello("b", net.NetworkHello(port=7947))
    assert sum(named.state.introduce(f"n{number}", "b") for number in range(300)) == 256


@pytest.mark.parametrize(
    ("port", "hosts", "addresses"),
    [
        (0, ["10.0.0.2"], []),
        (65536, ["10.0.0.2"], []),
        (1, ["::ffff:127.0.0.1", "169.254.0.9", "::"], ["192.0.2.1:1"]),
        (1, ["pi.example", "fd00::2", "192.0.2.1"], ["[fd00::2]:1", "192.0.2.1:1"]),
        (
            1,
            [f"10.0.0.{last}" for last in range(9)],
            ["10.0.0.0:1", "10.0.0.1:1", "10.0.0.2:1", "192.0.2.1:1"],
        ),
        pytest.param(1, ["fd00::2%" + "x" * 65_000], ["192.0.2.1:1"], id="too long for a neighbour's row"),
    ],
)
def test_others_hear_of_at_most_four_proper_addresses_of_a_node(port, hosts, addresses) -> None:
    named = neighbours()
    named.state.put_hello("b", net.NetworkHello(("a",), port, tuple(hosts)))
    assert [address[:80] for address in named.table_of("a")["b"].addresses] == addresses


# ---- reports


def test_a_report_counts_only_for_the_replicas_of_its_own_node() -> None:
    named = shop()
    named.run(service("shop/db"), "b", "c", ports=(5432,))
    for node, key in (("a", "shop-db"), ("c", "shop-db"), ("b", "unknown")):
        named.state.put_report(node, net.NetworkReport(key, {DB: (22,)}))
    assert (named.state.reports_of("shop-db").keys(), named.state.reports_of("unknown")) == ({"b", "c"}, {})
    assert named.state.ports_of(named.cluster.assignments[DB]) == (5432,)


def test_a_report_is_cut_to_its_limits() -> None:
    named, ports = shop(), (0, -1, 65536, *range(1, 1000))
    ready = {f"replica-{number}": ports for number in range(99)}
    named.state.put_report("b", net.NetworkReport("shop-db", ready, ports, ("\x1b[2J\n" + "x" * 999,) * 99))
    kept = named.state.reports_of("shop-db")["b"]
    assert {*kept.ready.values(), kept.opened} == {tuple(range(1, MOST_PORTS - 2))}
    assert (len(kept.ready), len(kept.problems), len(kept.problems[0])) == (16, 8, 400)
    assert kept.problems[0].isprintable()


def test_a_task_on_one_node_outdates_no_other_table_once_its_like_has_run() -> None:
    named = shop()
    named.run(service("shop/agent", mode=Mode.DAEMON), "a", "b", "c")

    def run_task(node: str) -> None:
        like = OneOff("shop-agent", "shop", node_uid=node)
        named.run(workload(f"task-{node}", one_off=like, constraints=(f"id=={node}",)), node, ports=())

    run_task("a")
    named.table_of("a")
    version = named.state.version
    run_task("c")
    assert (named.state.version, "shop" in named.state.take_changes("a").sections) == (version, False)
    assert {"task-c", "shop/shop-db"} <= named.table_of("c").keys()
