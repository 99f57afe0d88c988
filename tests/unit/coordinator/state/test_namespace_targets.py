"""Which names the pods of a namespace get, and which namespaces find them."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.state.namespace_targets import MOST_NAMED_REPLICAS, namespace_targets
from swarmlet.coordinator.state.service_directory import MOST_TARGETS, ServiceDirectory
from swarmlet.coordinator.state.targets import Target
from swarmlet.manifests.kubernetes.names import cluster_ip, host_names
from swarmlet.model.spec import ContainerOptions, Mode, Together
from swarmlet.model.workload import OnPartition
from tests.fakes.network import IN_LAB, LAB, http, pod, service

HEADLESS = http("db", cluster_ip="None")
NUMBERED = {"container": ContainerOptions(numbered=True), "replicas": 2}
PROBE = pod("ops/probe")


def found(directory: ServiceDirectory, caller=PROBE) -> dict[str, Target]:
    """Return the targets of a workload by their shortest names, without the workload itself."""
    targets = directory.found_by(caller).values()
    return {target.names[0]: target for target in targets if target.service != caller.spec.name}


def test_a_service_leads_to_each_of_its_pods_at_the_port_of_that_pod() -> None:
    rows = [
        pod("shop/a", http("api")),
        pod("shop/job", http("api", None), mode=Mode.BATCH),
        pod("shop/old", http("api"), stopping=True),
        service("shop/other"),
    ]
    (api,) = namespace_targets("shop", rows)
    assert [(one.row.workload_id, one.ports) for one in api.backends] == [
        ("shop-a", {80: 8080}),
        ("shop-job", {80: 0}),
    ]
    assert api.names == ("api", "api.shop", "api.shop.svc", "api.shop.svc.cluster.local")
    assert (api.port, api.cluster_ip) == (80, cluster_ip("api", "shop"))
    assert api.variables == {"API_SERVICE_HOST": "", "API_SERVICE_PORT": "80", "API_SERVICE_PORT_WEB": "80"}


def test_a_task_does_not_bring_back_what_its_services_were_when_it_began() -> None:
    job = pod("shop/job", http("api", cluster_ip="10.96.0.1"), external={"mail": "old"}, mode=Mode.BATCH)
    web = pod("shop/web", http("api", cluster_ip="10.96.0.2"), external={"mail": "new"})
    api, mail = namespace_targets("shop", [web, job])
    assert (api.cluster_ip, mail.external) == ("10.96.0.2", "new")


@pytest.mark.parametrize(
    ("given", "fields", "names"),
    [
        (HEADLESS, NUMBERED, ["db-0.db", "db-1.db"]),
        (http("db"), NUMBERED, []),
        (http("db"), NUMBERED | {"on_partition": OnPartition.STOP}, ["db-0.db", "db-1.db"]),
        (HEADLESS, {"container": ContainerOptions(hostname="Main"), "replicas": 2}, ["main.db"]),
        (HEADLESS, NUMBERED | {"mode": Mode.DAEMON}, []),
        (HEADLESS, NUMBERED | {"replicas": 0}, []),
        (HEADLESS, NUMBERED | {"replicas": 99}, [f"db-{number}.db" for number in range(MOST_NAMED_REPLICAS)]),
        (HEADLESS, {}, []),
    ],
    ids=["headless", "plain", "StatefulSet", "host name", "daemon", "idle", "many", "process"],
)
def test_replicas_have_names_behind_a_headless_service_and_in_a_stateful_set(given, fields, names) -> None:
    _, *replicas = namespace_targets("shop", [pod("shop/db", given, **fields)])
    assert [target.names[0] for target in replicas] == names
    assert all(target.backends[0].unready for target in replicas)


@pytest.mark.parametrize(
    ("given", "is_of_engine"), [(HEADLESS, True), (http("db", udp=True), True), (http("db"), False)]
)
def test_the_engine_keeps_only_the_names_that_are_headless_or_have_udp(given, is_of_engine) -> None:
    row = pod("shop/db", given, together=Together(host_names("db", "shop")))
    (target,) = namespace_targets("shop", [row])
    assert target.of_engine == target.names * is_of_engine
    assert bool(target.cluster_ip) == bool(target.backends[0].ports) != given.is_headless


# ---- between namespaces


def test_namespaces_find_each_other_s_services_at_their_ports_and_no_other_application_does() -> None:
    api, blog = pod("shop/backend", http("api")), service("blog/app")
    directory = ServiceDirectory([PROBE, api, blog, service("blog/db")])
    (outside,) = found(directory).values()
    assert outside.names == ("api.shop", "api.shop.svc", "api.shop.svc.cluster.local")
    assert (outside.is_declared_only, outside.variables) == (True, {})
    assert not found(directory, api)["api"].is_declared_only
    assert (found(directory, blog).keys(), directory.callers["shop-backend"]) == ({"db"}, {"shop", "ops"})


@pytest.mark.parametrize(("of_caller", "of_target"), [({}, {}), (IN_LAB, IN_LAB), (IN_LAB, {}), ({}, IN_LAB)])
def test_no_name_of_a_namespace_crosses_the_border_either_way(of_caller, of_target) -> None:
    caller = pod("ops/probe", external={"way": "api.shop"}, **of_caller)
    directory = ServiceDirectory([caller, pod("shop/api", http("api"), **of_target)], {LAB})
    assert ("shop-api" in directory.reached_by(caller)) == (of_caller == of_target)
    assert len(directory.reach_of("ops").missed) == (of_caller != of_target)


def test_a_service_with_one_hidden_pod_is_barred_to_a_pod_that_she_may_enter() -> None:
    mine, theirs = pod("shop/mine", http("api"), **IN_LAB), pod("shop/theirs", http("api"))
    hers = pod("ops/probe", **IN_LAB)
    directory = ServiceDirectory([mine, theirs, hers, other := pod("wiki/app")], {LAB})
    assert "api.shop.svc" in directory.barred(mine)
    assert [directory.reached_by(row) for row in (hers, other)] == [set(), set()]


def test_a_full_network_keeps_its_own_services_and_then_the_oldest_of_others() -> None:
    others = [pod(f"n{age}/web", http("web"), created_ms=age) for age in range(MOST_TARGETS + 5)]
    reach = ServiceDirectory([*others, pod("ops/own", http("own"), created_ms=999)]).reach_of("ops")
    oldest = [f"web.n{age}.svc" for age in range(MOST_TARGETS + 5)]
    assert [*reach.targets] == ["own.ops.svc", *oldest[: MOST_TARGETS - 1]]
    assert [target.service for target in reach.surplus] == oldest[MOST_TARGETS - 1 :]


def test_an_external_name_is_a_further_name_of_a_service_or_leads_out_of_the_cluster() -> None:
    caller = pod("ops/probe", external={"way": "api.shop.svc.cluster.local", "mail": "Example.com"})
    targets = found(ServiceDirectory([caller, pod("shop/api", http("api"))]), caller)
    assert {name: (one.workload_ids, one.external) for name, one in targets.items()} == {
        "way": (("shop-api",), ""),
        "mail": ((), "example.com"),
    }


def test_an_address_that_two_services_chose_leads_to_the_own_one_and_else_to_the_older() -> None:
    old, new = (
        pod(f"{name}/db", http("db", cluster_ip="10.96.0.9"), created_ms=age)
        for age, name in enumerate(("shop", "blog"))
    )
    directory = ServiceDirectory([PROBE, old, new])
    for caller, holder in ((PROBE, "db.shop"), (new, "db")):
        targets = found(directory, caller)
        assert ([name for name in targets if targets[name].cluster_ip], len(targets)) == ([holder], 2)


def test_an_external_name_leads_to_a_service_for_which_the_network_has_no_room_otherwise() -> None:
    others = [pod(f"n{age}/web", http("web"), created_ms=age) for age in range(500)]
    caller = pod("ops/probe", external={"way": "web.n499.svc.cluster.local"})
    assert found(ServiceDirectory([*others, caller]), caller)["way"].workload_ids == ("n499-web",)


def test_a_chain_of_external_names_leads_to_its_end_through_other_namespaces() -> None:
    ways = {"a": "b.ops.svc.cluster.local", "b": "way.shop.svc.cluster.local", "out": "post.shop.svc"}
    caller = pod("ops/probe", http("api"), external=ways)
    shop = pod("shop/api", http("api"), external={"way": "api", "post": "mail", "mail": "example.com"})
    targets = ServiceDirectory([caller, shop]).found_by(caller).values()
    ends = {name: (one.workload_ids, one.external) for one in targets for name in one.names}
    assert ends["a"] == ends["b"] == ends["way.shop"] == (("shop-api",), "")
    assert ends["out"] == ends["post.shop"] == ((), "example.com")


def test_a_chain_leads_to_a_service_for_which_the_network_has_no_room_otherwise() -> None:
    others = [pod(f"n{age}/web", http("web"), created_ms=age) for age in range(500)]
    between = pod("late/web", external={"hop": "web.n499.svc.cluster.local"}, created_ms=500)
    caller = pod("ops/probe", external={"way": "hop.late.svc.cluster.local"})
    assert found(ServiceDirectory([*others, between, caller]), caller)["way"].workload_ids == ("n499-web",)


def test_external_names_in_a_loop_lead_to_no_pod_and_one_may_name_a_host_like_itself() -> None:
    caller = pod("ops/probe", external={"a": "b", "b": "a.ops.svc", "into": "a", "nas": "nas", "disk": "nas"})
    targets = found(ServiceDirectory([caller]), caller)
    assert {name: (one.workload_ids, one.external) for name, one in targets.items()} == {
        "a": ((), "b.ops.svc.cluster.local"),
        "b": ((), "a.ops.svc"),
        "into": ((), "a.ops.svc.cluster.local"),
        "nas": ((), "nas"),
    }
    assert "disk" in targets["nas"].names
    other = pod("shop/web")
    assert [*found(ServiceDirectory([caller, other]), other)] == ["nas.ops"]
