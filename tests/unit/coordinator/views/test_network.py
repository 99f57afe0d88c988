"""What people are told about the names of a workload, and what a limited person is not."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.cli.admin.workloads.why import about_network
from swarmlet.coordinator.state.scoped_state import Section
from swarmlet.coordinator.views.network import network_view
from swarmlet.link.network_messages import Names, NetworkReport
from swarmlet.model.network_spec import Service, ServicePort
from swarmlet.model.people import Granted
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import NetworkView, ReachView
from swarmlet.model.workload import Kind
from tests.fakes.network import ANA, IN_LAB, LAB, Named, http, pod, service

#: She can run nothing, so names cross the border of her part.
VIEWER = replace(ANA, role=Granted.VIEWER, exec=False)
BORDER = "a restricted user has access to one of the two workloads, but not to the other"


def view(named: Named, key: str = "shop-web", scope: str = "") -> NetworkView:
    cluster = Section(named.cluster, scope) if scope else named.cluster
    return network_view(cluster, named.state, cluster.workloads[key])


def test_a_view_says_whom_a_workload_reaches_who_reaches_it_and_what_its_nodes_report() -> None:
    named = Named()
    named.run(service("shop/web", "/front"), "a", "b")
    named.run(service("shop/db", "sql"), "b", ports=(5432, 80))
    named.run(service("blog/store", "/db"), "c")
    for node, opened in (("a", (8080,)), ("b", ())):
        named.state.put_report(node, NetworkReport("shop-web", {}, opened, ("port 81 is taken",)))
    assert view(named) == NetworkView(
        (
            ReachView("db", ("db", "sql"), (80, 5432)),
            ReachView("store", ("db",), why="that name resolves to db"),
        ),
        {"blog": ("front",), "shop": ("web", "front")},
        {"a": (8080,)},
        ("on a, b: port 81 is taken",),
    )


@pytest.mark.parametrize(
    ("fields", "change", "why"),
    [
        (
            {},
            lambda named: named.change("shop-db.0.1", state=AssignmentState.PREPARING),
            "no replica is ready",
        ),
        ({}, lambda _: None, "that workload does not listen on $SWARM_PORT"),
        (
            {"kind": Kind.CONTAINER},
            lambda _: None,
            "that workload listens on no TCP port, or only on 127.0.0.1",
        ),
    ],
)
def test_a_name_without_a_port_says_why(fields, change, why) -> None:
    named = Named()
    named.run(service("shop/web"), "a")
    named.run(service("shop/db", **fields), "b", ports=())
    change(named)
    assert view(named).reaches == (ReachView("db", ("db",), why=why),)


@pytest.mark.parametrize("cause", Names)
def test_a_workload_whose_node_gives_it_no_names_is_not_said_to_reach_others(cause: Names) -> None:
    named = Named()
    named.run(service("shop/web"), "a")
    named.run(service("shop/db"), "b", ports=(5432,))
    named.state.put_report("a", NetworkReport("shop-web", names=cause))
    assert "this workload cannot reach db: service names do not work on a" in about_network(view(named))


@pytest.mark.parametrize(
    ("target", "ports", "why"),
    [
        (8080, (80,), ""),
        (81, (), "that workload listens on port 8080, 9090, not on 81"),
        (None, (), "that workload listens on port 8080, 9090, not on its  targetPort"),
    ],
)
def test_a_service_shows_its_own_ports_or_where_its_pods_listen_instead(target, ports, why) -> None:
    named = Named()
    named.run(pod("ops/probe", external={"mail": "example.com"}), "a")
    named.run(pod("shop/backend", http("api", target)), "b", ports=(8080, 9090))
    assert view(named, "ops-probe").reaches == (
        ReachView("mail", ("mail",), external="example.com"),
        ReachView("api.shop", ("api.shop",), ports, why),
    )
    assert view(named, "shop-backend").reached_by == {"ops": ("api.shop",), "shop": ("api",)}


@pytest.mark.parametrize(
    ("listening", "sentence", "is_problem"),
    [
        ((8080, 8443), "this workload reaches api at ports 80, 443", False),
        (
            (8080,),
            "this workload reaches api at port 80 only: that workload listens on port 8080, not on 8443",
            True,
        ),
        (
            (),
            "this workload cannot reach api: that workload listens on no TCP port, or only on 127.0.0.1",
            False,
        ),
    ],
)
def test_the_caller_and_the_pod_hear_of_one_wrong_port_among_several(listening, sentence, is_problem) -> None:
    named, api = Named(), Service("api", (ServicePort(80, 8080), ServicePort(443, 8443)))
    named.run(pod("shop/web"), "a")
    named.run(pod("shop/api", api), "b", ports=listening)
    assert sentence in about_network(view(named))
    problem = "the Service api currently refuses connections: that workload listens on port 8080, not on 8443"
    assert view(named, "shop-api").problems == (problem,) * is_problem


@pytest.mark.parametrize("person", [ANA, VIEWER], ids=["operator", "viewer"])
def test_a_limited_person_reads_of_no_service_of_a_hidden_namespace(person) -> None:
    named = Named([person])
    named.node("pi", labels={"room": "lab"})
    named.run(pod("shop/web", http("web"), **IN_LAB), "pi")
    named.run(pod("zorbl/api", http("zorbl"), external={"mail": "zorbl.example"}), "b")
    assert "zorbl" in repr(view(named))
    assert "zorbl" not in repr(view(named, scope=LAB))


def lab(person) -> Named:
    """Return a cluster in which everything that is hidden has ``zorbl`` in its name."""
    named = Named([person])
    named.node("pi", labels={"room": "lab"})
    named.run(service("shop/web", "/front", **IN_LAB), "pi", "zorbl-pi")
    named.run(service("shop/zorbl", "cache"), "zorbl-pi")
    named.run(service("shop/db", "cache", created_ms=1, **IN_LAB), "pi")
    named.run(service("zorbl/zorbl-api", "/zorbl-api"), "zorbl-pi")
    for node in ("pi", "zorbl-pi"):
        named.state.put_report(node, NetworkReport("shop-web", {}, (8080,), ("port 81 is taken",)))
    return named


@pytest.mark.parametrize("person", [ANA, VIEWER], ids=["operator", "viewer"])
def test_a_limited_person_reads_of_no_hidden_workload_application_or_node(person) -> None:
    assert view(lab(person), scope=LAB) == NetworkView(
        (
            ReachView("db", ("db",), (80,)),
            ReachView("db", ("cache",), why="that name resolves to another workload"),
        ),
        {"shop": ("web", "front")},
        {"pi": (8080,)},
        ("on pi: port 81 is taken",),
    )


def test_a_node_s_sentence_about_a_hidden_service_is_kept_from_a_limited_viewer() -> None:
    named = lab(VIEWER)
    said = "it began before there was $SWARM_SERVICE_ZORBL, and gets that at its next start"
    named.state.put_report("pi", NetworkReport("shop-web", problems=(said,)))
    assert f"on pi: {said}" in view(named).problems
    assert "zorbl" not in repr(view(named, scope=LAB)).lower()


def test_an_administrator_reads_which_names_end_at_the_border() -> None:
    assert [one.workload for one in view(lab(ANA)).reaches if one.why == BORDER] == ["zorbl", "zorbl-api"]
