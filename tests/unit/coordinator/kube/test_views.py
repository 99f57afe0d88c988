"""Pods, claims and troubles as kubectl shows them, on a coordinator whose nodes are records."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.kube.tables import table
from swarmlet.errors import error
from swarmlet.model.causes import Cause, CauseKind, of_error
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState
from swarmlet.model.steps import title_of
from swarmlet.model.volumes import Kept
from swarmlet.workloads.exit_reasons import Exit, describe
from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.kube.test_reads import APPS, PODS, Api, served
from tests.unit.coordinator.kube.writes.test_handlers import Kube, kube_api, thing, workload

MISSING = error("SWL-502", image="shop:2", detail="no such host")
NO_IMAGE = str(MISSING)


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
            await api.far.parts.observe(
                name, AssignmentState.PREPARING, reason=NO_IMAGE, cause=of_error(MISSING)
            )
            assert "Warning" not in first.headers
            assert "ErrImagePull" in await first.text()
        async with api.far.request("GET", path, api.token) as second:
            assert NO_IMAGE in second.headers["Warning"]
        await assert_warns_of_the_image(api, "ErrImagePull")


async def test_old_pods_say_that_the_image_of_their_update_cannot_be_pulled(tmp_path, monkeypatch) -> None:
    async def no_plan() -> tuple[None, bool]:
        stopped.set()
        return None, False

    stopped = asyncio.Event()
    async with served(tmp_path) as api:
        await api.deploy({"name": "web"})
        await api.report(1)
        monkeypatch.setattr(api.far.parts.planning, "_plan_once", no_plan)
        api.far.parts.planning.wake()
        await stopped.wait()
        cluster = api.far.parts.cluster
        (row,) = cluster.workloads.values()
        rollout = replace(row.rollout, phase=Phase.ROLLING, obstacle=Obstacle.TROUBLE, why=f"pi: {NO_IMAGE}")
        cluster.put_workload(replace(row, rollout=rollout))
        await assert_warns_of_the_image(api, "Running,ErrImagePull")


async def test_a_pod_has_defaults_times_and_both_probes_and_its_template_stays(tmp_path) -> None:
    probes = {"livenessProbe": {"httpGet": {"port": 8080}}, "readinessProbe": {"tcpSocket": {"port": 8080}}}
    steps = {"initContainers": [{"name": "init", "image": "unused", "args": ["true"]}]}
    web = workload(pod=steps, ports=[{"containerPort": 8080}], **probes)
    async with served(tmp_path) as api:
        kube = Kube(api.far, api.token)
        await kube.create(web)
        await api.report(1)
        pod = (await kube.ok("GET", "Pod/web-0")).body
        web["spec"]["template"]["spec"]["containers"][0]["ports"][0]["protocol"] = "TCP"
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
    assert container["readinessProbe"]["tcpSocket"] == {"port": 8080}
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


async def test_a_suspended_cronjob_keeps_the_time_of_its_last_run(tmp_path) -> None:
    async with served(tmp_path) as api:
        template = workload("tick", pod={"restartPolicy": "Never"})["spec"]
        kube, parts = Kube(api.far, api.token), api.far.parts
        await kube.create(
            thing("CronJob", "tick", spec={"schedule": "* * * * *", "jobTemplate": {"spec": template}})
        )
        await api.report(1, AssignmentState.PREPARING)
        (name,) = parts.cluster.assignments
        await parts.observe(name, AssignmentState.PREPARING, runs=(Ran(due=60, ended_ms=61_000),))
        await kube.ok("PATCH", "CronJob/tick", {"spec": {"suspend": True}})
        await parts.until(lambda: parts.cluster.assignments[name].stop)
        await parts.observe(name, AssignmentState.STOPPED)
        status = (await kube.ok("GET", "CronJob/tick/status")).body["status"]
        assert status["lastScheduleTime"] == "1970-01-01T00:01:00Z"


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


async def test_a_pod_shows_the_init_container_that_runs_or_fails_and_how_its_program_ended(tmp_path) -> None:
    inits = [{"name": name, "image": "unused", "args": ["true"]} for name in ("one", "two")]
    async with served(tmp_path) as api:
        kube = Kube(api.far, api.token)
        await kube.create(workload(pod={"initContainers": inits}))
        await api.report(1, AssignmentState.PREPARING)
        (name,) = api.far.parts.cluster.assignments

        async def shown(reason: str, state=AssignmentState.PREPARING, **more: Any) -> tuple[str, Any]:
            await api.far.parts.observe(name, state, reason=reason, **more)
            row = await cells(api, "/api/v1/namespaces/shop/pods/web-0")
            return f"{row['Status']} {row['Restarts']}", (await kube.ok("GET", "Pod/web-0/status")).body[
                "status"
            ]

        first, second = (title_of(kube.spec(), number) for number in (1, 2))
        row, status = await shown(f"{first} runs", cause=Cause(CauseKind.STEP_RUNS, step=1))
        assert (row, list(status["initContainerStatuses"][0]["state"])) == ("Init:0/2 0", ["running"])
        assert (await shown(f"{second} runs", cause=Cause(CauseKind.STEP_RUNS, step=2)))[0] == "Init:1/2 0"
        row, status = await shown(
            f"{second} failed: exit code 7; starts again in 2 s",
            exit_code=7,
            restarts=1,
            cause=Cause(CauseKind.EXITED, step=2, retry_s=2),
        )
        one, two = status["initContainerStatuses"]
        assert (row, status["phase"]) == ("Init:CrashLoopBackOff 1", "Pending")
        assert (status["conditions"][0]["type"], status["conditions"][0]["status"]) == (
            "Initialized",
            "False",
        )
        assert (one["state"]["terminated"]["exitCode"], two["lastState"]["terminated"]["exitCode"]) == (0, 7)
        killed = describe(Exit(signal=9, out_of_memory=True))
        row, status = await shown(
            f"{killed}; starts again in 2 s",
            exit_code=137,
            restarts=2,
            cause=Cause(CauseKind.OUT_OF_MEMORY, retry_s=2),
        )
        last = status["containerStatuses"][0]["lastState"]["terminated"]
        assert (row, last["exitCode"], last["reason"]) == ("CrashLoopBackOff 2", 137, "OOMKilled")
        row, _ = await shown(
            f"{first} failed: exit code 1",
            AssignmentState.FAILED,
            exit_code=1,
            restarts=2,
            cause=Cause(CauseKind.EXITED, step=1),
        )
        assert row == "Init:Error 2"


async def test_data_on_two_nodes_keeps_a_statefulset_alone_spread_and_all_say_so(tmp_path) -> None:
    in_container = {"runtimeClassName": None}
    db = workload("db", "StatefulSet", in_container, volumeMounts=[{"name": "data", "mountPath": "/data"}])
    db["spec"] |= {"replicas": 2, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    db_name, web_name = (
        thing("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}], "clusterIP": "None"})
        for name in ("db", "web")
    )
    async with kube_api(tmp_path) as kube:
        cluster = kube.far.parts.cluster
        await kube.far.parts.join("first")
        await kube.create(db)
        await kube.send("GET", "Pod")  # a list of pods waits for new workloads
        for number, name in enumerate(("a", "b")):
            uid = await kube.far.parts.join(
                name, profile=profile(name, engine="docker"), capabilities=("docker",)
            )
            cluster.put_agent(uid, AGENT)
            node = cluster.nodes[uid]
            volumes = (Kept(kube.spec("db").name, number, "data"),)
            cluster.put_node(replace(node, profile=replace(node.profile, volumes=volumes)))
        assert "migrate" not in json.dumps((await kube.ok("GET", "StatefulSet/db")).body)
        warned = (await kube.create(db_name)).warnings
        why = (await kube.ok("GET", "StatefulSet/db")).body["status"]["message"]
        for said in (warned, why):
            assert "db cannot run together on one node, because their data is on a" in said
            assert "stratoswarm migrate shop/db --replica" in said
        assert "cannot run together" not in (await kube.create(workload(pod=in_container), web_name)).warnings
        await kube.send("GET", "Pod")
        assert (kube.spec("db").together, "web.shop.svc" in kube.spec().together.names) == (UNSET, True)
