"""Services reach workloads of any origin and age, and restart none."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.coordinator.kube import empty_services
from swarmlet.model.network_spec import ServicePort
from swarmlet.model.workload import for_node
from tests.unit.coordinator.kube.writes.test_handlers import (
    _no_pause,  # noqa: F401 - a fixture
    join_engine,
    kube_api,
    of_container,
    thing,
    workload,
)

WEB = {"kind": "container", "name": "web", "mode": "service", "image": "nginx", "port": 8080}
IN_CONTAINER = {"runtimeClassName": None}


def service(name: str = "front", port: int = 80) -> dict[str, Any]:
    return thing(
        "Service", name, spec={"selector": {"app": "web"}, "ports": [{"port": port, "targetPort": 8080}]}
    )


@pytest.mark.parametrize("fields", [{}, {"together": {}}], ids=["spread", "together"])
async def test_a_workload_of_other_origin_has_a_service_until_that_is_deleted(tmp_path, fields) -> None:
    async with kube_api(tmp_path) as kube:
        await join_engine(kube)
        await kube.admin_api("deployments", {"app": "shop", "workloads": [WEB | fields]})
        before = kube.spec()
        assert (await kube.create(service(), service("other"))).warnings == ""
        await kube.ok("PUT", "Service/front", service(port=81))
        pod = kube.spec().pod
        assert {one.name: one.ports for one in pod.services} == {
            "front": (ServicePort(81, 8080),),
            "other": (ServicePort(80, 8080),),
        }
        assert (for_node(kube.spec()), pod.service_links) == (for_node(before), False)
        for name in ("front", "other"):
            await kube.ok("DELETE", f"Service/{name}")
        assert kube.spec() == before


async def test_a_service_of_a_workload_without_names_says_that_it_is_not_found(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.admin_api("deployments", {"app": "shop", "workloads": [WEB | {"names": []}]})
        assert "the name front does not resolve" in (await kube.create(service())).warnings


def listening(number: int, name: str = "http") -> dict[str, Any]:
    return workload(pod=IN_CONTAINER, ports=[{"name": name, "containerPort": number}])


def leading(label: str, target: int | str, name: str = "web") -> dict[str, Any]:
    spec = {"selector": {"app": label}, "ports": [{"port": 80, "targetPort": target}]}
    return thing("Service", name, spec=spec)


@pytest.mark.parametrize("order", [1, -1], ids=["service first", "pods first"])
@pytest.mark.parametrize(
    ("front", "words"),
    [
        (leading("web", "http"), ""),
        (leading("other", 8080, "other"), ""),
        (leading("wbe", 8080), "the pods of Deployment web do not have the labels app=wbe"),
        (leading("web", "htp"), "Deployment web has no port with this name"),
        (leading("web", 8081), "Deployment web declares port 8080, not 8081"),
    ],
)
async def test_the_later_of_a_service_and_its_pods_says_once_that_they_do_not_fit(
    tmp_path, order: int, front: dict[str, Any], words: str
) -> None:
    async with kube_api(tmp_path) as kube:
        first, second = [(await kube.create(item)).warnings for item in [front, listening(8080)][::order]]
        assert (first, bool(second), words in second) == ("", bool(words), True)
        assert (await kube.ok("PATCH", "Deployment/web", of_container(image="next"))).warnings == ""


async def test_a_service_without_pods_says_so_in_its_events_and_in_the_view_of_a_caller(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(leading("db", 5432, "db"), listening(8080))
        why = "the Service selects no pod: no pod has the labels app=db"
        events = (await kube.ok("GET", "Event")).body["items"]
        assert [(one["type"], one["message"]) for one in events if one["involvedObject"]["name"] == "db"] == [
            ("Warning", why)
        ]
        async with kube.far.request("GET", "/v1/workloads/web", kube.token) as answer:
            reaches = (await answer.json())["network"]["reaches"]
        assert [(one["workload"], one["why"]) for one in reaches] == [("db", why)]
        await kube.create(workload("db", pod=IN_CONTAINER))
        assert (await kube.ok("GET", "Service/db")).body["status"] == {"loadBalancer": {}}


async def test_a_service_without_pods_is_a_problem_while_its_namespace_has_others(
    tmp_path, monkeypatch
) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(leading("db", 5432, "db"))
        services = kube.far.services
        monkeypatch.setattr(empty_services, "_NEW_MS", 0)
        assert await empty_services.notes(services) == []
        await kube.create(listening(8080))
        (note,) = await empty_services.notes(services)
        assert (note.key, note.detail) == (
            "service:shop/db",
            "the Service selects no pod: no pod has the labels app=db",
        )
        await kube.create(workload("db", pod=IN_CONTAINER))
        assert await empty_services.notes(services) == []


async def test_each_change_of_a_pod_that_has_to_end_first_says_so_and_scaling_does_not(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        headless = thing("Service", "web", spec={"selector": {"app": "web"}, "clusterIP": "None"})
        await kube.create(listening(8080), headless)
        for image in ("two", "three"):
            changed = await kube.ok("PATCH", "Deployment/web", of_container(image=image))
            assert "an update stops each old pod before starting the new pod" in changed.warnings
        assert "old pod" not in (await kube.ok("PATCH", "Deployment/web", {"spec": {"replicas": 2}})).warnings
