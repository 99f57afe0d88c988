"""Pods, claims and troubles as kubectl shows them, on a coordinator whose nodes are records."""

from __future__ import annotations

import json
from typing import Any

from msgspec.structs import replace

from swarmlet.coordinator.api.kube.tables import table
from swarmlet.errors import error
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import AssignmentState
from tests.unit.coordinator.api.kube.test_reading import APPS, PODS, Api, served
from tests.unit.coordinator.api.kube.test_writing import Kube, thing, workload

NO_IMAGE = str(error("SWL-502", image="shop:2", detail="no such host"))


async def cells(api: Api, path: str) -> dict[str, Any]:
    view = await api.get(path)
    shown = table(view["kind"], [view], 0)
    names = (column["name"] for column in shown["columnDefinitions"])
    return dict(zip(names, shown["rows"][0]["cells"], strict=True))


async def assert_warns_of_the_image(api: Api, status: str) -> None:
    pod = await cells(api, f"{PODS}/web-0")
    assert (pod["Status"], NO_IMAGE in pod["Why"]) == (status, True)
    assert (await cells(api, f"{APPS}/deployments/web"))["Why"].count(NO_IMAGE) == 1
    condition = (await api.get(f"{APPS}/deployments/web"))["status"]["conditions"][-1]
    assert (condition["type"], condition["reason"]) == ("ReplicaFailure", "ErrImagePull")
    events = [item for item in (await api.get("/api/v1/events"))["items"] if NO_IMAGE in item["message"]]
    assert {(item["involvedObject"]["kind"], item["type"], item["reason"]) for item in events} == {
        (kind, "Warning", "ErrImagePull") for kind in ("Pod", "Deployment")
    }


async def test_a_new_pod_says_that_its_image_cannot_be_pulled_and_the_next_watch_warns(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "web"})
        await api.report(1, AssignmentState.PREPARING)
        path = f"/k8s{APPS}/deployments?watch=true&allowWatchBookmarks=true&fieldSelector=metadata.name=web"
        async with api.far.request("GET", path, api.token) as first:
            (name,) = api.far.parts.cluster.assignments
            await api.far.parts.observe(name, AssignmentState.PREPARING, reason=NO_IMAGE)
            assert "Warning" not in first.headers
            assert "ErrImagePull" in await first.text()
        async with api.far.request("GET", path, api.token) as second:
            assert NO_IMAGE in second.headers["Warning"]
        await assert_warns_of_the_image(api, "ErrImagePull")


async def test_old_pods_say_that_the_image_of_their_update_cannot_be_pulled(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "web"})
        await api.report(1)
        cluster = api.far.parts.cluster
        (row,) = cluster.workloads.values()
        rollout = replace(row.rollout, phase=Phase.ROLLING, obstacle=Obstacle.TROUBLE, why=f"pi: {NO_IMAGE}")
        cluster.workloads[row.workload_id] = replace(row, rollout=rollout)  # unseen by the scheduler
        await assert_warns_of_the_image(api, "Running,ErrImagePull")


async def test_a_pod_has_defaults_times_and_only_probes_that_run_and_its_template_stays(tmp_path) -> None:
    probes = {"livenessProbe": {"httpGet": {"port": 8080}}, "readinessProbe": {"tcpSocket": {"port": 8080}}}
    steps = {"initContainers": [{"name": "init", "image": "unused", "args": ["true"]}]}
    web = workload(pod=steps, ports=[{"containerPort": 8080}], **probes)
    async with served(tmp_path) as api:
        kube = Kube(api.far, api.token)
        await kube.create(web)
        await api.report(1)
        pod = (await kube.ok("GET", "Pod/web-0")).body
        assert (await kube.ok("GET", "Deployment/web")).body["spec"]["template"] == web["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    assert container["ports"] == [{"containerPort": 8080, "protocol": "TCP"}]
    assert container["livenessProbe"] == {
        "httpGet": {"port": 8080, "path": "/", "scheme": "HTTP"},
        "timeoutSeconds": 1,
        "periodSeconds": 10,
        "successThreshold": 1,
        "failureThreshold": 3,
    }
    assert "readinessProbe" not in container
    step = pod["status"]["initContainerStatuses"][0]["state"]["terminated"]
    assert pod["metadata"]["creationTimestamp"] == step["startedAt"] <= step["finishedAt"]


async def test_the_runs_of_a_schedule_are_no_restarts(tmp_path) -> None:
    async with served(tmp_path) as api:
        template = workload("tick", pod={"restartPolicy": "Never"})["spec"]
        kube = Kube(api.far, api.token)
        await kube.create(
            thing("CronJob", "tick", spec={"schedule": "* * * * *", "jobTemplate": {"spec": template}})
        )
        await api.report(1, AssignmentState.PREPARING)
        (name,) = api.far.parts.cluster.assignments
        await api.far.parts.observe(name, AssignmentState.PREPARING, restarts=3)
        assert (await cells(api, "/api/v1/namespaces/shop/pods/tick-0"))["Restarts"] == 0


async def test_a_statefulset_has_claims_while_its_data_stays_and_a_deletion_names_the_command(
    tmp_path,
) -> None:
    db = workload("db", "StatefulSet", volumeMounts=[{"name": "data", "mountPath": "/data"}])
    claim = {"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "100Mi"}}}}
    db["spec"] |= {"replicas": 2, "volumeClaimTemplates": [claim]}
    claims = "/api/v1/namespaces/shop/persistentvolumeclaims"
    async with served(tmp_path) as api:
        kube, cluster = Kube(api.far, api.token), api.far.parts.cluster
        await kube.create(db)
        await kube.send("GET", "Pod")  # a list of pods waits for new workloads
        (node,) = cluster.nodes.values()
        volumes = (Kept(kube.spec("db").name, 0, "data"),)
        cluster.put_node(replace(node, profile=replace(node.profile, volumes=volumes)))
        assert await api.names(f"{claims}?labelSelector=app=db") == ["data-db-0", "data-db-1"]
        first, second = [await cells(api, f"{claims}/data-db-{number}") for number in (0, 1)]
        assert (first["Status"], first["Capacity"], second["Status"]) == ("Bound", "100Mi", "Pending")
        await kube.ok("DELETE", "StatefulSet/db")
        assert await api.names(claims) == ["data-db-0"]
        refusal = await kube.send("DELETE", "PersistentVolumeClaim/data-db-0")
        assert refusal.status == 405
        assert "stratoswarm volume rm shop/db/data --replica 0" in json.dumps(refusal.body)
