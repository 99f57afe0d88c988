"""Ingresses change the domains of workloads and restart nothing, on a coordinator whose nodes are records."""

from __future__ import annotations

import itertools
import json
from typing import Any

import msgspec
import pytest

from swarmlet.coordinator.domains.ingress_paths import ingress_paths
from swarmlet.coordinator.kube.open_ingresses import list_open_ingresses
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.nodes import address_of
from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.coordinator.state.domains import with_closed
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import SetDashboardDomain
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.proxy_workload import proxy_deployment
from tests.unit.coordinator.kube.test_deploys import deploy, versions
from tests.unit.coordinator.kube.writes.test_handlers import (
    Kube,
    join_engine,
    kube_api,
    of_container,
    thing,
    until,
    workload,
)

HOST = "shop.example.com"
BACKEND = {"service": {"name": "front", "port": {"number": 80}}}
RULE = {"host": HOST, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]}}
INGRESS = thing("Ingress", "door", spec={"rules": [RULE], "tls": [{"secretName": "pem"}]})
SERVICE = thing("Service", "front", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]})
SECRET = thing("Secret", "pem", stringData={"tls.crt": "a", "tls.key": "b"})
SECURED = (Domain(HOST, certificate="shop.pem.tls.crt", key="shop.pem.tls.key"),)


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)


async def secrets(kube: Kube) -> list[str]:
    return sorted(record.name for record in await kube.far.parts.store.read(queries.secrets))


@pytest.mark.parametrize("last", range(4))
async def test_objects_come_and_go_in_any_order_without_a_restart(tmp_path, last: int) -> None:
    objects = [workload(), SERVICE, INGRESS, SECRET]
    async with kube_api(tmp_path) as kube:
        await kube.create(*itertools.islice(itertools.cycle(objects), last + 1, last + 5))
        assert (kube.spec().domains, versions(kube)) == (SECURED, {"web": 1})
        for target, again in (("Ingress/door", INGRESS), ("Service/front", SERVICE)):
            await kube.ok("DELETE", target)
            assert not kube.spec().domains
            await kube.create(again)
            assert kube.spec().domains == SECURED
        assert not (await kube.ok("DELETE", "Secret/pem")).warnings
        assert (kube.spec().domains, await secrets(kube)) == ((Domain(HOST),), [])
        assert versions(kube) == {"web": 1}


async def test_an_ingress_does_not_get_the_domain_of_the_dashboard(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.far.parts.store.apply(SetDashboardDomain(at_ms=1, actor="uid:0", name=HOST))
        await kube.create(workload(), SERVICE, SECRET)
        with pytest.raises(AssertionError, match="belongs to the dashboard"):
            await kube.create(INGRESS)
        assert not kube.spec().domains


async def test_a_certificate_stays_while_a_domain_has_it_and_goes_with_its_namespace(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(), SERVICE, INGRESS, SECRET)
        await kube.ok("PATCH", "Deployment/web", {"spec": {"paused": True}})
        assert f"as {HOST} still has it" in (await kube.ok("DELETE", "Secret/pem")).warnings
        assert len(await secrets(kube)) == 2
        await kube.create(SECRET)
        await kube.ok("DELETE", "Namespace/shop")
        assert await secrets(kube) == []


async def test_an_ingress_that_deploy_left_out_stays_so_until_it_is_deployed_again(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        assert await deploy(kube, workload(), SERVICE, INGRESS, without=("Ingress",)) == (200, "")
        shown = (await kube.ok("GET", "Ingress/door")).body
        assert "--without" in shown["metadata"]["annotations"]["swarmlet/has-no-effect"]
        await kube.ok("DELETE", "Deployment/web")
        await kube.create(workload())
        await kube.ok("PATCH", "Deployment/web", of_container(args=["true"]))
        assert not kube.spec().domains
        assert await deploy(kube, INGRESS) == (200, "")
        await kube.ok("GET", "Pod")
        assert kube.spec().domains == (Domain(HOST),)


async def test_an_ingress_shows_the_address_of_the_node_that_runs_the_proxy(tmp_path) -> None:
    async with kube_api(tmp_path, planning=True) as kube:
        assert (await kube.create(INGRESS)).body["status"] == {"loadBalancer": {}}
        await join_engine(kube)
        request = proxy_deployment(Proxy(), "pi", image="caddy")
        await kube.admin_api("deployments", json.loads(msgspec.json.encode(request)))
        cluster, row = kube.far.parts.cluster, kube.rows()["domains"]
        await until(lambda: cluster.replicas(row.workload_id).homes)
        (uid,) = cluster.nodes
        status = (await kube.ok("GET", "Ingress/door")).body["status"]
        assert status == {"loadBalancer": {"ingress": [{"ip": address_of(cluster.nodes[uid])}]}}


async def test_a_path_without_pods_is_closed_as_long_as_an_ingress_of_that_application_has_it(
    tmp_path,
) -> None:
    async def closed() -> dict[str, bool]:
        services = kube.far.services
        sites = with_closed(services.network.directory.sites, await ingress_paths(services))
        return {site.domain.path: site.is_closed for site in sites}

    path = {
        "path": "/admin",
        "pathType": "Prefix",
        "backend": {"service": {"name": "back", "port": {"number": 80}}},
    }
    guard = thing("Ingress", "guard", spec={"rules": [{"host": HOST, "http": {"paths": [path]}}]})
    back = thing("Service", "back", spec={"selector": {"app": "admin"}, "ports": [{"port": 80}]})
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(), SERVICE, INGRESS, guard)
        assert await closed() == {"/": False, "/admin": True}
        assert (
            len(with_closed(kube.far.services.network.directory.sites, [("blog", Domain(HOST, "/a"))])) == 1
        )
        await kube.create(back, workload("admin"))
        assert await closed() == {"/": False, "/admin": False}
        await kube.ok("DELETE", "Deployment/admin")
        assert await closed() == {"/": False, "/admin": True}
        await kube.ok("DELETE", "Ingress/guard")
        assert await closed() == {"/": False}


async def test_a_domain_of_another_application_is_refused(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        other = {"name": "other", "kind": "process", "command": ["true"], "mode": "service"}
        await kube.admin_api(
            "deployments", {"app": "a", "workloads": [other | {"domains": [{"name": HOST}]}]}
        )
        await kube.create(workload(), SERVICE)
        answer = await kube.send("POST", "Ingress", INGRESS)
        assert (answer.status, "belongs to the app a" in answer.body["message"]) == (422, True)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"apiVersion": "extensions/v1beta1"}, "write networking.k8s.io/v1"),
        ({"spec": {"rules": {"host": HOST}}}, "spec.rules: must be a list"),
        ({"spec": {"defaultBackend": {"service": {"name": "a", "port": 80}}}}, "must be a mapping"),
        ({"spec": {"defaultBackend": {"service": {"port": {"number": "80"}}}}}, "without quotes"),
    ],
)
async def test_an_ingress_that_clients_could_not_read_is_refused(
    tmp_path, changes: dict[str, Any], words: str
) -> None:
    async with kube_api(tmp_path) as kube:
        answer = await kube.send("POST", "Ingress", INGRESS | changes)
        assert (answer.status, words in answer.body["message"]) == (422, True), answer.body


def test_a_stored_ingress_of_a_private_class_is_a_problem_while_its_host_is_open() -> None:
    inner = thing("Ingress", "inner", spec={"rules": [RULE], "ingressClassName": "internal"})
    records = {key_of(one): Record(manifest=one, created_ms=0) for one in (INGRESS, inner, SERVICE)}
    (note,) = list_open_ingresses(records, {HOST})
    assert f"Ingress inner admits clients from the internet at {HOST}" in str(note)
    assert "the class internal may admit only some clients" in str(note)
    assert not list(list_open_ingresses(records, {"other.example.com"}))
