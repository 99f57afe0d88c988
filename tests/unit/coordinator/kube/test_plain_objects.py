"""What Services, ConfigMaps and their like show, and which changes they take."""

from __future__ import annotations

from ipaddress import ip_address, ip_network
from typing import Any

import pytest

from swarmlet.model.network_spec import CLUSTER_IPS
from tests.fakes.ports import free_port
from tests.unit.coordinator.kube.writes.test_handlers import (
    _no_pause,  # noqa: F401 - a fixture
    kube_api,
    thing,
    workload,
)


def service(name: str, kind: str, port: int = 80) -> dict[str, Any]:
    return thing("Service", name, spec={"type": kind, "selector": {"app": name}, "ports": [{"port": port}]})


async def test_a_service_keeps_its_address_and_shows_the_port_that_was_chosen(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        first = (await kube.create(workload(), service("web", "ClusterIP"))).body["spec"]
        assert ip_address(first["clusterIP"]) in ip_network(CLUSTER_IPS)
        later = (await kube.ok("PUT", "Service/web", service("web", "NodePort"))).body["spec"]
        assert later["clusterIPs"] == [first["clusterIP"]]
        assert later["ports"][0]["nodePort"] == kube.spec().ports[0].publish


async def test_a_service_that_is_created_anew_has_its_address_again_or_one_that_it_may_choose(
    tmp_path,
) -> None:
    async def address(name: str, chosen: str | None = None) -> str:
        manifest = service(name, "ClusterIP")
        manifest["spec"] |= {"clusterIP": chosen} if chosen else {}
        shown = (await kube.create(manifest)).body["spec"]["clusterIP"]
        await kube.ok("DELETE", f"Service/{name}")
        return shown

    async with kube_api(tmp_path) as kube:
        assert await address("web") == await address("web", "192.0.2.1") != await address("db")
        assert [await address("web", chosen) for chosen in ("10.43.0.9", "None")] == ["10.43.0.9", "None"]


async def test_a_second_load_balancer_for_a_port_is_pending_and_its_pods_run(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        port = free_port()
        await kube.create(workload(), service("web", "LoadBalancer", port))
        second = await kube.create(service("api", "LoadBalancer", port))
        assert "is pending, because Service web already uses" in second.warnings
        await kube.create(workload("api"))
        assert [len(kube.spec(name).ports) for name in ("web", "api")] == [1, 0]
        assert (
            "is already used by Deployment web"
            in (await kube.ok("GET", "Service/api")).body["status"]["message"]
        )
        await kube.ok("DELETE", "Service/web")
        await kube.ok("DELETE", "Service/api")
        assert "message" not in (await kube.create(service("api", "LoadBalancer", port))).body["status"]
        assert kube.spec("api").ports[0].publish == port


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
async def test_an_immutable_object_takes_labels_and_no_other_values(tmp_path, kind: str) -> None:
    async with kube_api(tmp_path) as kube:
        fixed = thing(kind, "fixed", immutable=True, data={"a": "b25l"})
        await kube.create(fixed)
        for patch in ({"data": {"a": "dHdv"}}, {"data": {"a": None}}, {"immutable": False}):
            assert "is immutable" in (await kube.send("PATCH", f"{kind}/fixed", patch)).body["message"]
        await kube.ok("PUT", f"{kind}/fixed", fixed)
        labelled = await kube.ok("PATCH", f"{kind}/fixed", {"metadata": {"labels": {"a": "b"}}})
        assert labelled.body["data"] == fixed["data"]


async def test_an_object_without_effect_says_so_whenever_it_is_read(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        closed = await kube.send(
            "POST", "NetworkPolicy", thing("NetworkPolicy", "closed", spec={"podSelector": {}})
        )
        assert "network policies are not enforced" in closed.body["message"]
        await kube.create(thing("NetworkPolicy", "open", spec={"podSelector": {}, "ingress": [{}]}))
        shown = (await kube.ok("GET", "NetworkPolicy/open")).body["metadata"]["annotations"]
        assert "reach the Services of all namespaces" in shown["swarmlet/has-no-effect"]


async def test_a_pod_shows_the_security_context_that_kubectl_debug_reads(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(), thing("Pod", "alone", spec=workload()["spec"]["template"]["spec"]))
        pods = (await kube.ok("GET", "Pod")).body["items"]
        assert [pod["spec"]["securityContext"] for pod in pods] == [{}, {}]
        before = kube.spec("alone")
        await kube.ok("PUT", "Pod/alone", (await kube.ok("GET", "Pod/alone")).body)
        assert kube.spec("alone") == before
