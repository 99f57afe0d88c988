"""The records that ``stratoswarm deploy`` stores, on a coordinator whose nodes are records."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.coordinator.store import objects
from swarmlet.manifests.kubernetes.convert import Options, convert_all, deployment
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.people import Granted
from tests.unit.coordinator.kube.writes.test_handlers import (
    Kube,
    folder,
    from_key,
    join_engine,
    kube_api,
    of_container,
    thing,
    until,
    workload,
)

PATH = "/v1/namespaces/shop/objects"
PAGE = thing("ConfigMap", "page", data={"colour": "red"})


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)


async def deploy(
    kube: Kube, *manifests: dict[str, Any], prune: bool = False, **flags: Any
) -> tuple[int, str]:
    options = Options(together=False if flags.get("spread") else None, without=flags.get("without", ()))
    results = convert_all({key_of(item, "shop"): item for item in manifests}, options).values()
    workloads = replace(deployment("shop", (item for item in results if not item.is_idle)), prune=prune)
    request = ObjectsRequest(objects=manifests, deployment=workloads, **flags)
    return await kube.far.ask("POST", PATH, kube.token, json.loads(msgspec.json.encode(request)))


async def names(kube: Kube, kind: str) -> list[str]:
    return [item["metadata"]["name"] for item in (await kube.ok("GET", kind)).body["items"]]


def versions(kube: Kube) -> dict[str, int]:
    return {name: row.version for name, row in kube.rows().items()}


async def test_kubectl_goes_on_from_what_was_deployed_and_its_options_hold(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await join_engine(kube)
        bold = workload("bold", pod={"runtimeClassName": None, "hostPID": True})
        files = [*folder(), bold, thing("Ingress", "web")]
        assert await deploy(kube, *files, spread=True, without=("hostPID", "Ingress")) == (200, "")
        assert [await names(kube, kind) for kind in ("Service", "Deployment", "Ingress")] == [
            ["db", "web"],
            ["bold", "web"],
            ["web"],
        ]
        head = await kube.head()
        await deploy(kube, *files, spread=True, without=("hostPID", "Ingress"))
        assert await kube.head() == head
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "blue"}})
        await kube.ok("PATCH", "Deployment/bold", of_container("bold", image="other"))
        assert versions(kube) == {"bold": 2, "db": 1, "duo": 1, "duo-side": 1, "web": 2}
        assert (kube.spec().env["COLOUR"], bool(kube.spec().together)) == ("blue", False)


async def test_values_get_the_types_that_clients_can_read(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        web = workload(env=[{"name": "PORT", "value": 80}], args=["sleep", 9], tty="no")
        web["spec"]["replicas"] = "2"
        assert await deploy(kube, web, thing("ConfigMap", "page", data={"on": True, "none": None})) == (
            200,
            "",
        )
        spec = (await kube.ok("GET", "Deployment/web")).body["spec"]
        (container,) = spec["template"]["spec"]["containers"]
        assert (spec["replicas"], container["env"][0]["value"], container["tty"]) == (2, "80", False)
        assert (await kube.ok("GET", "ConfigMap/page")).body["data"] == {"on": "true", "none": ""}


async def test_workloads_of_other_files_follow_and_an_idle_object_starts_by_scaling(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(PAGE, workload(env=from_key("configMap", "page")))
        idle = workload("idle", env=from_key("configMap", "page"))
        idle["spec"]["replicas"] = 0
        assert await deploy(kube, idle, PAGE | {"data": {"colour": "blue"}}) == (200, "")
        await until(lambda: kube.spec().env["COLOUR"] == "blue")
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "green"}})
        assert versions(kube) == {"web": 3}
        await kube.ok("PATCH", "Deployment/idle/scale", {"spec": {"replicas": 2}})
        assert kube.rows()["idle"].wanted == 2


async def test_pruning_leaves_secrets_claims_and_what_kubectl_created(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(thing("ConfigMap", "own"), workload("waits", env=from_key("configMap", "none")))
        lasting = [thing("Secret", "pw", data={"a": ""}), thing("PersistentVolumeClaim", "data")]
        await deploy(kube, workload(), workload("old"), PAGE, *lasting)
        await deploy(kube, workload(), prune=True)
        kinds = ("Deployment", "ConfigMap", "Secret", "PersistentVolumeClaim")
        assert [await names(kube, kind) for kind in kinds] == [["web"], ["own"], ["pw"], ["data"]]
        operator = await kube.user("olga", Granted.OPERATOR)
        async with kube.far.request("GET", PATH, operator.token) as answer:
            assert {item["kind"] for item in (await answer.json())["items"]} == {kinds[1], kinds[3]}


async def test_objects_that_are_refused_leave_no_workload(tmp_path, monkeypatch) -> None:
    async with kube_api(tmp_path) as kube:
        bad = thing("ConfigMap", "page", data={"a b": "c"})
        assert (await deploy(kube, workload(), bad), kube.rows()) == ((400, "SWL-608"), {})
        monkeypatch.setattr(objects, "MOST_OBJECTS", 1)
        assert (await deploy(kube, workload(), PAGE), kube.rows()) == ((400, "SWL-547"), {})
