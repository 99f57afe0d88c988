"""Changes by the API of Kubernetes, on a coordinator whose nodes are records."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, NamedTuple

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.coordinator import pending_objects
from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.coordinator.store import objects, queries
from swarmlet.manifests.kubernetes.convert import convert_all, deployment
from swarmlet.manifests.kubernetes.names import LAST_APPLIED, key_of
from swarmlet.model.membership import Availability
from swarmlet.model.people import Granted
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec
from tests.fakes.ports import free_port
from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.api.test_https_port import Outside, outside

TYPES = {dict: "application/strategic-merge-patch+json", list: "application/json-patch+json"}
CANARY = "canary-of-kubectl"


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)


def thing(kind: str, name: str, **fields: Any) -> dict[str, Any]:
    return {"apiVersion": BY_KIND[kind].api_version, "kind": kind, "metadata": {"name": name}, **fields}


def workload(name: str = "web", kind: str = "Deployment", pod: Any = (), **container: Any) -> dict[str, Any]:
    containers = [{"name": name, "image": "unused", "args": ["sleep", "9"], **container}]
    spec = {"runtimeClassName": "swarmlet-process", "containers": containers, **dict(pod)}
    return thing(kind, name, spec={"template": {"metadata": {"labels": {"app": name}}, "spec": spec}})


def of_container(name: str = "web", **fields: Any) -> dict[str, Any]:
    return {"spec": {"template": {"spec": {"containers": [{"name": name, **fields}]}}}}


def from_key(kind: str, name: str) -> list[dict[str, Any]]:
    return [{"name": "COLOUR", "valueFrom": {f"{kind}KeyRef": {"name": name, "key": "colour"}}}]


def claiming(name: str, kind: str = "Deployment") -> dict[str, Any]:
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    return workload(name, kind, {"volumes": volumes}, volumeMounts=[{"name": "data", "mountPath": "/data"}])


class Answer(NamedTuple):
    status: int
    body: Any
    warnings: str


class Kube(NamedTuple):
    """Sends requests about the namespace ``shop`` with one token."""

    far: Outside
    token: str

    async def send(self, method: str, target: str, body: Any = None, media: str = "") -> Answer:
        kind, _, rest = target.partition("/")
        resource = BY_KIND[kind]
        start = f"/k8s/apis/{resource.api_version}" if resource.group else "/k8s/api/v1"
        path = f"{start}{'/namespaces/shop' * resource.is_namespaced}/{resource.plural}/{rest}"
        headers = {"Content-Type": media or (TYPES[type(body)] if method == "PATCH" else "application/json")}
        async with self.far.request(method, path, self.token, body, **headers) as answer:
            return Answer(answer.status, await answer.json(), " ".join(answer.headers.getall("Warning", ())))

    async def ok(self, *request: Any) -> Answer:
        answer = await self.send(*request)
        assert answer.status < 300, answer.body
        if not delayed_start.QUIET_S:
            await self.send("GET", "Pod")  # a list of pods waits for new workloads
        return answer

    async def create(self, *manifests: dict[str, Any]) -> Answer:
        return [await self.ok("POST", manifest["kind"], manifest) for manifest in manifests][-1]

    async def user(self, name: str, role: Granted, **given: Any) -> Kube:
        return Kube(self.far, await self.far.token(name, role, **given))

    async def admin_api(self, path: str, body: object) -> None:
        assert await self.far.ask("POST", f"/v1/{path}", self.token, body) == (200, "")

    def rows(self) -> dict[str, WorkloadRecord]:
        rows = self.far.parts.cluster.workloads.values()
        return {row.spec.own_name: row for row in rows if not row.stopping}

    def spec(self, name: str = "web") -> WorkloadSpec:
        return self.far.parts.cluster.whole_spec(self.rows()[name].workload_id)

    async def head(self) -> int:
        return (await self.far.parts.store.read(queries.head)).seq


@contextlib.asynccontextmanager
async def kube_api(tmp_path, *, planning: bool = False) -> AsyncIterator[Kube]:
    async with outside(tmp_path, planning=planning) as far:
        yield Kube(far, await far.token("root", Granted.ADMIN))


@contextlib.asynccontextmanager
async def running(loop: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(loop)
        yield
        task.cancel()


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.01)


async def test_a_workload_that_waits_for_a_secret_starts_when_stratoswarm_sets_it(tmp_path) -> None:
    async with kube_api(tmp_path) as kube, running(pending_objects.run(kube.far.services)):
        assert "shop.pw.colour" in (await kube.create(workload(env=from_key("secret", "pw")))).warnings
        value = {"value": base64.b64encode(b"red").decode()}
        assert await kube.far.ask("PUT", "/v1/secrets/shop.pw.colour", kube.token, value) == (200, "")
        await until(kube.rows)
        assert [secret.name for secret in kube.spec().secrets] == ["shop.pw.colour"]


async def test_a_workload_waits_for_its_configmap_starts_with_it_and_follows_it(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        made = await kube.create(workload(env=from_key("configMap", "page")))
        assert "waits for ConfigMap page" in made.warnings
        assert kube.rows() == {}
    async with outside(tmp_path) as far:  # the record outlasts the coordinator
        kube = Kube(far, await far.token("again", Granted.ADMIN))
        await kube.create(thing("ConfigMap", "page", data={"colour": "red"}))
        assert kube.spec().env["COLOUR"] == "red"
        await kube.admin_api("workloads/web/scale", {"replicas": 3})
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"other": "unused"}})
        assert kube.rows()["web"].version == 1
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "blue"}})
        assert (kube.spec().env["COLOUR"], kube.rows()["web"].wanted) == ("blue", 3)
        assert "Deployment web is left unchanged" in (await kube.ok("DELETE", "ConfigMap/page")).warnings
        assert kube.rows()["web"].version == 2


async def test_the_values_of_a_secret_become_secrets_of_the_cluster_and_nothing_else(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(env=from_key("secret", "pw")))
        secret = thing("Secret", "pw", stringData={"colour": CANARY, "spare": "x"})
        secret["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(secret)}
        shown = [await kube.create(secret), await kube.ok("GET", "Secret/pw")]
        first = kube.spec().secrets
        await kube.far.ask("POST", "/v1/cluster/key", kube.token, {})
        await kube.ok("PATCH", "Secret/pw", {"metadata": {"labels": {"a": "b"}}, "data": {"spare": None}})
        assert kube.spec().secrets == first
        await kube.ok("PATCH", "Secret/pw", {"data": {"colour": base64.b64encode(b"other").decode()}})
        assert (kube.rows()["web"].version, kube.spec().secrets == first) == (2, False)
        assert {item.name for item in await kube.far.parts.store.read(queries.secrets)} == {"shop.pw.colour"}
        assert CANARY not in repr(shown)
        assert not any(CANARY.encode() in path.read_bytes() for path in tmp_path.glob("cluster.db*"))
        assert "stratoswarm secret rm shop.pw.colour" in (await kube.ok("DELETE", "Secret/pw")).warnings


async def test_a_refused_object_and_a_dry_run_change_nothing(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(), workload("other"))
        port = {"type": "LoadBalancer", "ports": [{"port": 18080}]}
        await kube.ok(
            "POST", "Service/?dryRun=All", thing("Service", "a", spec=port | {"selector": {"app": "web"}})
        )
        head = await kube.head()
        bad = await kube.send("POST", "Deployment", workload("bad", pod={"hostPID": True, "hostIPC": True}))
        assert (bad.status, len(bad.body["details"]["causes"])) == (422, 2)
        assert "spec.template.spec.hostPID" in bad.body["message"]
        for target, body, status in (
            ("Deployment", workload(), 409),
            ("StatefulSet", workload(kind="StatefulSet"), 422),
            ("Ingress", thing("Ingress", "web"), 422),
            ("ConfigMap", thing("ConfigMap", "a", data={"number": 1}), 422),
            ("Deployment", workload("a", env=[{"name": "PORT", "value": 80}]), 422),
            ("Deployment", workload("a", resources={"requests": {"memory": "1 GB"}}), 422),
            ("ConfigMap", thing("Secret", "a"), 400),
            ("ConfigMap", [], 400),
        ):
            assert (await kube.send("POST", target, body)).status == status, body
        tried = await kube.ok("PATCH", "Deployment/web?dryRun=All", of_container(args=["true"]))
        assert tried.body["spec"]["template"]["spec"]["containers"][0]["args"] == ["true"]
        await kube.ok("DELETE", "Deployment/web", {"dryRun": ["All"]})
        assert await kube.head() == head


async def test_a_command_that_the_store_refuses_leaves_no_workload(tmp_path, monkeypatch) -> None:
    async with kube_api(tmp_path) as kube:
        monkeypatch.setattr(objects, "MOST_OBJECTS", 0)
        refusal = await kube.send("POST", "Deployment", workload())
        assert ("SWL-547" in refusal.body["message"], kube.rows()) == (True, {})


async def test_an_edit_of_an_earlier_form_is_a_conflict_and_changes_at_once_all_count(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload())
        earlier = (await kube.ok("GET", "Deployment/web")).body
        await kube.ok("PUT", "Deployment/web", earlier)
        assert kube.rows()["web"].version == 1
        variables = [{"name": f"V{number}", "value": "x"} for number in range(4)]
        await asyncio.gather(
            *(kube.ok("PATCH", "Deployment/web", of_container(env=[item])) for item in variables)
        )
        assert len(kube.spec().env) == len(variables)
        stale = await kube.send("PUT", "Deployment/web", earlier)
        assert (stale.status, stale.body["reason"]) == (409, "Conflict")


async def test_scaling_goes_to_zero_and_back_without_a_new_version(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        idle = workload()
        idle["spec"]["replicas"] = 0
        await kube.create(idle)
        for replicas in (0, 2, 0, 1):
            await kube.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": replicas}})
            assert (kube.rows()["web"].wanted, kube.rows()["web"].version) == (replicas, 1)
        assert (await kube.send("PATCH", "Deployment/web/scale", {"spec": {"replicas": -1}})).status == 422


async def test_the_object_follows_what_stratoswarm_does_to_its_workload(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(
            workload(env=from_key("configMap", "page")), thing("ConfigMap", "page", data={"colour": "a"})
        )
        await kube.admin_api("workloads/web/scale", {"replicas": 3})
        await kube.ok("PATCH", "Deployment/web", {"metadata": {"labels": {"team": "a"}}})
        assert (kube.rows()["web"].wanted, kube.rows()["web"].version) == (3, 1)
        other = {"kind": "process", "name": "web", "mode": "service", "command": ["sleep", "7"]}
        await kube.admin_api("deployments", {"app": "shop", "workloads": [other]})
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "b"}})
        shown = (await kube.ok("GET", "Deployment/web")).body
        assert kube.spec().command == ("sleep", "7")
        assert ('"7"' in json.dumps(shown), shown["metadata"]["labels"]["team"]) == (True, "a")
        await kube.admin_api("workloads/web/stop", {})
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "c"}})
        assert ((await kube.send("GET", "Deployment/web")).status, kube.rows()) == (404, {})
        await kube.create(workload())
        assert kube.spec().command == ("sleep", "9")


def applied(manifest: dict[str, Any]) -> dict[str, Any]:
    return manifest | {
        "metadata": manifest["metadata"] | {"annotations": {LAST_APPLIED: json.dumps(manifest)}}
    }


def folder() -> list[dict[str, Any]]:
    """Return workloads, and after them the objects that change them."""
    containers = [
        {"name": name, "image": "busybox", "volumeMounts": [{"name": "l", "mountPath": "/l"}]}
        for name in ("app", "side")
    ]
    manifests = [
        workload("db", "StatefulSet", {"runtimeClassName": None}),
        thing("Pod", "duo", spec={"containers": containers, "volumes": [{"name": "l", "emptyDir": {}}]}),
        workload(pod={"runtimeClassName": None}, env=from_key("configMap", "page")),
        thing("ConfigMap", "page", data={"colour": "red"}),
        *(
            thing("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]})
            for name in ("db", "web")
        ),
    ]
    return list(map(applied, manifests))


async def join_engine(kube: Kube) -> None:
    given = {"profile": profile("pi", engine="docker"), "capabilities": ("docker",)}
    node = await kube.far.parts.join("pi", **given)
    kube.far.parts.cluster.put_agent(node, AGENT)


async def end_pause(kube: Kube, monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)
    kube.far.services.stopping.set()
    await kube.send("GET", "Pod")


@pytest.mark.parametrize("is_killed", [False, True])
async def test_new_workloads_start_once_with_all_objects_of_their_folder(
    tmp_path, monkeypatch, is_killed: bool
) -> None:
    def check() -> None:
        versions = {name: row.version for name, row in kube.rows().items()}
        assert versions == {"db": 1, "duo": 1, "duo-side": 1, "web": 1}
        assert [service.name for service in kube.spec("db").pod.services] == ["db"]

    monkeypatch.setattr(delayed_start, "QUIET_S", 3600)
    monkeypatch.setattr(delayed_start, "_MOST_S", 3600)
    async with kube_api(tmp_path) as kube:
        await join_engine(kube)
        await kube.create(*folder())
        assert kube.rows() == {}
        assert "starts in a moment" in (await kube.ok("GET", "StatefulSet/db")).body["status"]["message"]
        if is_killed:
            monkeypatch.setattr(kube.far.services.stopping, "set", lambda: None)
        else:
            await end_pause(kube, monkeypatch)
            check()
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)
    async with outside(tmp_path) as far:
        kube = Kube(far, await far.token("again", Granted.OPERATOR))
        far.parts.cluster.put_agent(*far.parts.cluster.nodes, AGENT)
        async with running(pending_objects.run(far.services)):
            await until(kube.rows)
        check()
        assert "the data of duo/l stays" in (await kube.ok("DELETE", "Pod/duo")).warnings


async def test_a_new_workload_whose_name_was_taken_says_so_and_blocks_no_other(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 3600)
    async with kube_api(tmp_path) as kube:
        await kube.create(workload("first"), workload(kind="StatefulSet"), workload("zulu"))
        other = {"kind": "process", "name": "web", "mode": "service", "command": ["sleep", "7"]}
        await kube.admin_api("deployments", {"app": "shop", "workloads": [other]})
        await end_pause(kube, monkeypatch)
        assert "which is in use" in (await kube.ok("GET", "StatefulSet/web")).body["status"]["message"]
        assert kube.spec().command == ("sleep", "7")
        await kube.create(thing("ConfigMap", "page"))
        assert kube.rows().keys() == {"first", "web", "zulu"}


async def test_apply_takes_over_what_deploy_made_of_the_same_files_and_restarts_nothing(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 3600)
    monkeypatch.setattr(delayed_start, "_MOST_S", 3600)
    async with kube_api(tmp_path) as kube:
        await join_engine(kube)
        manifests = {key_of(item, "shop"): item for item in folder()}
        request = deployment("shop", convert_all(manifests).values())
        await kube.admin_api("deployments", json.loads(msgspec.json.encode(request)))
        before = {name: (row.workload_id, 1, 1) for name, row in kube.rows().items()}
        await kube.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": 3}})
        db, duo, web, *others = folder()
        assert (await kube.send("POST", "Pod", duo | {"metadata": {"name": "duo"}})).status == 409
        await kube.ok("PUT", "StatefulSet/db", db)
        await kube.create(duo)
        assert "waits for ConfigMap" in (await kube.ok("PUT", "Deployment/web", web)).warnings
        assert kube.rows()["web"].wanted == 1
        await kube.create(*others)
        await end_pause(kube, monkeypatch)
        assert {
            name: (row.workload_id, row.version, row.wanted) for name, row in kube.rows().items()
        } == before
        assert "message" not in (await kube.ok("GET", "Deployment/web")).body["status"]
        assert [(await kube.send("GET", f"{kind}/duo")).status for kind in ("Pod", "Deployment")] == [
            200,
            404,
        ]


async def test_an_undo_of_an_unfinished_update_is_a_revert_and_repeats_no_warning(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        first = workload(pod={"schedulerName": "a"}, env=[{"name": "A", "value": "b"}])
        assert "schedulerName" in (await kube.create(first)).warnings
        before = kube.spec()
        changed = await kube.ok(
            "PATCH", "Deployment/web", of_container(args=["false"], lifecycle={"stopSignal": "SIGINT"})
        )
        assert ("schedulerName" in changed.warnings, "lifecycle" in changed.warnings) == (False, True)
        assert (await kube.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": 2}})).warnings == ""
        undo = [{"op": "replace", "path": "/spec/template", "value": first["spec"]["template"]}]
        assert (await kube.ok("PATCH", "Deployment/web", undo)).warnings == ""
        assert (kube.rows()["web"].version, kube.rows()["web"].wanted, kube.spec()) == (1, 2, before)
        shown = (await kube.ok("GET", "Deployment/web")).body
        assert shown["spec"]["template"]["spec"]["schedulerName"] == "a"  # the manifest still counts


async def test_a_second_undo_finds_the_version_that_ran_and_not_the_one_that_was_undone(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(first := workload())
        undo = [{"op": "replace", "path": "/spec/template", "value": first["spec"]["template"]}]
        for bad in (2, 3, 4, 5, 6, 7):
            await kube.ok("PATCH", "Deployment/web", of_container(args=["exit", str(bad)]))
            sets = (await kube.ok("GET", "ReplicaSet")).body["items"]
            words = {
                one["metadata"]["name"]: one["spec"]["template"]["spec"]["containers"][0]["args"]
                for one in sets
            }
            assert words == {"web-v1": ["sleep", "9"], f"web-v{bad}": ["exit", str(bad)]}
            await kube.ok("PATCH", "Deployment/web", undo)


RICH = {
    "kind": "container", "name": "web", "mode": "service", "image": "nginx:1", "replicas": 2, "priority": 7,
    "env": {"KEPT": CANARY, "GONE": "x"}, "stop_signal": "QUIT", "scratch": ["/run"], "secrets": ["key"],
    "constraints": ["arch!=armv7"], "logs": {"keep_s": 600}, "update": {"canary": 1}, "port": 80,
    "volumes": [{"name": "data", "path": "/data"}], "resources": {"memory_mb": 64},
    "health": {"tcp": True}, "together": {"names": ["www"]}, "secret_env": {"KEY": "key"},
    "before": [{"name": "first", "command": ["true"], "env": {"STEP": CANARY}}],
    "container": {"entrypoint": ["/start"], "hostname": "shop"},
}  # fmt: skip


async def test_an_edit_of_a_workload_of_other_origin_changes_only_what_it_names(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.far.ask("PUT", "/v1/secrets/key", kube.token, {"value": "eA=="})
        node = await kube.far.parts.join(
            "pi", profile=profile("pi", engine="docker"), capabilities=("docker",)
        )
        kube.far.parts.cluster.put_agent(node, AGENT)
        helper = {"kind": "container", "name": "helper", "mode": "service", "image": "busybox"}
        shared = {
            "volumes": [{"name": "data", "path": "/data", "of": "web"}],
            "together": {"after": {"web": "healthy"}},
        }
        await kube.admin_api("deployments", {"app": "shop", "workloads": [RICH, helper | shared]})
        before, otto = kube.spec(), await kube.user("otto", Granted.OPERATOR, exec=True)
        await otto.ok("PATCH", "Deployment/web", of_container(image="nginx:2"))
        assert kube.spec() == replace(before, image="nginx:2")
        shown = (await otto.ok("GET", "Deployment/web")).body
        (container,) = shown["spec"]["template"]["spec"]["containers"]
        container["env"] = [
            *(item for item in container["env"] if item["name"] != "GONE"),
            {"name": "N", "value": "1"},
        ]
        container["resources"]["limits"]["cpu"] = "2"
        assert CANARY not in repr(await otto.ok("PUT", "Deployment/web", shown))
        resources = replace(before.resources, cpu=2.0)
        assert kube.spec() == replace(
            before, image="nginx:2", env={"KEPT": CANARY, "N": "1"}, resources=resources
        )
        await otto.ok("PATCH", "Deployment/helper", of_container("helper", image="alpine"))
        await otto.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": 1}})
        assert [(row.version, row.wanted) for row in map(kube.rows().get, ("web", "helper"))] == [
            (3, 1),
            (2, 1),
        ]


async def test_a_container_that_leaves_a_pod_stops_and_a_suspended_schedule_rests(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        node = await kube.far.parts.join(
            "pi", profile=profile("pi", engine="docker"), capabilities=("docker",)
        )
        kube.far.parts.cluster.put_agent(node, AGENT)
        pod = workload(pod={"runtimeClassName": None})
        job = {"schedule": "@daily", "jobTemplate": {"spec": workload("nightly")["spec"]}}
        await kube.create(pod, thing("CronJob", "nightly", spec=job))
        await kube.ok("PATCH", "Deployment/web", of_container("side", image="busybox"))
        assert kube.spec("web-side").sidecar_of == "web"
        for replicas in (2, 1):
            await kube.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": replicas}})
            assert kube.rows()["web"].wanted == replicas
        await kube.ok("PATCH", "Deployment/web", of_container("side", **{"$patch": "delete"}))
        for is_suspended in (True, False):
            await kube.ok("PATCH", "CronJob/nightly", {"spec": {"suspend": is_suspended}})
            assert {name: row.wanted for name, row in kube.rows().items()} == {
                "web": 1,
                "nightly": not is_suspended,
            }


async def test_an_operator_keeps_values_that_are_hidden_and_cannot_copy_them(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload(env=[{"name": "KEY", "value": CANARY}]))
        otto = await kube.user("otto", Granted.OPERATOR)
        path = "/spec/template/spec/containers/0"
        copied = [{"op": "copy", "from": f"{path}/env/0/value", "path": f"{path}/args/1"}]
        answer = await otto.send("PATCH", "Deployment/web", copied)
        assert (answer.status, CANARY in repr(answer)) == (422, False)
        assert kube.spec().env == {"KEY": CANARY}
        assert (await otto.send("POST", "Secret", thing("Secret", "pw"))).status == 403
        viewer = await kube.user("vera", Granted.VIEWER)
        assert (await viewer.send("DELETE", "Deployment/web")).status == 403


async def test_a_user_of_a_part_changes_its_workloads_and_stores_no_objects(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload("theirs"), workload(pod={"nodeSelector": {"room": "lab"}}))
        ana = await kube.user("ana", Granted.OPERATOR, scope="room=lab")
        await ana.ok("PATCH", "Deployment/web/scale", {"spec": {"replicas": 2}})
        await ana.ok("PATCH", "Deployment/web", of_container(env=[{"name": "A", "value": "b"}]))
        assert (kube.rows()["web"].wanted, kube.spec().env) == (2, {"A": "b"})
        assert (await ana.send("DELETE", "Deployment/theirs")).status == 404
        assert (await ana.send("POST", "Deployment", workload("new"))).status == 403
        assert (await ana.send("PUT", "Deployment/web", workload())).status == 403
        assert (await ana.send("PATCH", "Deployment/web", {"metadata": {"labels": {"a": "b"}}})).status == 422
        await ana.ok("DELETE", "Deployment/web")
        assert kube.rows().keys() == {"theirs"}


async def test_a_job_runs_once_whatever_changes_around_it_and_no_data_goes_in_silence(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        job, web = claiming("fill", "Job"), claiming("web")
        for manifest in (job, web):
            del manifest["spec"]["template"]["spec"]["runtimeClassName"]
        job["spec"]["template"]["spec"]["containers"][0]["env"] = from_key("configMap", "page")
        claim = thing("PersistentVolumeClaim", "data", spec={})
        await kube.create(claim, thing("ConfigMap", "page", data={"colour": "a"}), job)
        first = kube.rows()["fill"]
        await kube.create(web)
        await kube.ok("PATCH", "ConfigMap/page", {"data": {"colour": "b"}})
        await kube.ok("PATCH", "Job/fill", {"metadata": {"labels": {"a": "b"}}})
        assert (kube.rows()["fill"], kube.spec().volumes[0].of) == (first, "fill")
        for target in ("Job/fill", "PersistentVolumeClaim/data", "Namespace/shop"):
            assert "stays on its node" in (await kube.ok("DELETE", target)).warnings
        assert (kube.rows(), await kube.far.parts.store.read(objects.objects)) == ({}, [])


@pytest.mark.parametrize("is_applied", [True, False])
async def test_a_service_publishes_a_port_and_a_node_port_that_is_taken_is_refused(
    tmp_path, is_applied: bool
) -> None:
    def service(name: str) -> dict[str, Any]:
        spec = {
            "type": "LoadBalancer",
            "selector": {"app": name},
            "ports": [{"port": port, "targetPort": 80}],
        }
        return thing("Service", name, spec=spec)

    port = free_port()
    async with kube_api(tmp_path) as kube:
        kube.far.parts.state_writer.on_changed(kube.far.services.publishing.changed)
        if is_applied:
            await kube.create(workload())
        else:
            web = {"kind": "container", "name": "web", "mode": "service", "image": "nginx", "port": 80}
            await kube.admin_api("deployments", {"app": "shop", "workloads": [web]})
        before = kube.spec()
        assert (await kube.create(workload("other"), service("web"))).warnings == ""
        assert [entry.publish for entry in kube.spec().ports] == [port]
        taken = service("other")
        taken["spec"] |= {"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]}
        assert "SWL-530" in (await kube.send("POST", "Service", taken)).body["message"]
        assert (await kube.send("GET", "Service/other")).status == 404
        await kube.ok("DELETE", "Service/web")
        assert kube.spec() == before


@pytest.mark.parametrize("has_data", [False, True])
async def test_an_eviction_moves_a_replica_unless_its_data_would_stay_behind(
    tmp_path, has_data: bool
) -> None:
    async with kube_api(tmp_path, planning=True) as kube:
        parts = kube.far.parts
        uid = await parts.join("n1")
        parts.cluster.put_agent(uid, AGENT)
        await kube.create(
            thing("PersistentVolumeClaim", "data", spec={}), claiming("web") if has_data else workload()
        )
        await parts.until(lambda: parts.cluster.assignments)
        (first,) = parts.cluster.assignments
        await parts.observe(first, AssignmentState.RUNNING)
        await kube.ok(
            "PATCH", "Node/n1", {"spec": {"unschedulable": True}, "metadata": {"labels": {"a": "b"}}}
        )
        node = parts.cluster.nodes[uid]
        assert (node.availability, node.labels) == (Availability.CORDONED, {"a": "b"})
        answer = await kube.send("POST", "Pod/web-0/eviction", {})
        assert parts.cluster.assignments[first].stop is not has_data
        assert ("SWL-593" in repr(answer.body)) is has_data
        assert (await kube.send("PATCH", "Node/n1", {"spec": {"taints": [{"key": "a"}]}})).status == 422


async def test_changes_of_a_paused_deployment_wait_until_it_is_resumed_and_scaling_does_not(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(workload())
        assert not (await kube.ok("PATCH", "Deployment/web", {"spec": {"paused": True}})).warnings
        changed = await kube.ok("PATCH", "Deployment/web", of_container(env=[{"name": "A", "value": "b"}]))
        assert "changes are not applied until you run  kubectl rollout resume deploy/web" in changed.warnings
        await kube.ok("PATCH", "Deployment/web", {"spec": {"replicas": 2}})
        assert (kube.spec().env, kube.rows()["web"].wanted) == ({}, 2)
        await kube.ok("PATCH", "Deployment/web", {"spec": {"paused": None}})
        assert (kube.spec().env, kube.rows()["web"].wanted) == ({"A": "b"}, 2)


async def test_a_chart_that_was_not_rendered_is_refused_and_a_file_may_be_a_template(tmp_path) -> None:
    page = thing("ConfigMap", "page", data={"page": "{{ .Values.title }}\n"})
    page["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(page)}
    async with kube_api(tmp_path) as kube:
        refusal = await kube.send("POST", "Deployment", workload(image="{{ .Values.image }}"))
        assert (
            "containers[0].image: this is a Helm chart template, which must be rendered first:"
            in refusal.body["message"]
        )
        await kube.create(page)
        assert kube.rows() == {}
