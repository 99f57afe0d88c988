"""Gets, lists and watches at the port for other machines, with a real store and scheduler."""

from __future__ import annotations

import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any, NamedTuple

import pytest

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.kube import journal, metrics
from swarmlet.coordinator.kube.protocol.resources import OBJECTS, RESOURCES
from swarmlet.coordinator.kube.redaction import shown
from swarmlet.coordinator.kube.routes import ROUTES
from swarmlet.coordinator.store.commands import LabelNode
from swarmlet.manifests.kubernetes.names import LAST_APPLIED
from swarmlet.manifests.kubernetes.tables import KINDS
from swarmlet.model.people import Granted
from swarmlet.model.states import AssignmentState
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_https_port import Outside, outside
from tests.unit.coordinator.control.access.test_scopes import lab

PODS = "/api/v1/namespaces/default/pods"
APPS = "/apis/apps/v1/namespaces/default"
SERVICE = {"kind": "process", "command": ["sleep", "9"], "mode": "service", "update": {"healthy_for_s": 0}}


class Api(NamedTuple):
    far: Outside
    token: str

    async def get(self, path: str, token: str = "", status: int = 200) -> Any:
        async with self.far.request("GET", f"/k8s{path}", token or self.token) as answer:
            assert answer.status == status, await answer.text()
            return await answer.json()

    async def names(self, path: str) -> list[str]:
        return [item["metadata"]["name"] for item in (await self.get(path))["items"]]

    async def deploy(self, *workloads: dict[str, Any], app: str = "default") -> None:
        body = {"app": app, "workloads": [SERVICE | workload for workload in workloads]}
        async with self.far.request("POST", "/v1/deployments", self.token, body) as answer:
            assert answer.status == 200, await answer.text()

    async def report(self, count: int, state: AssignmentState = AssignmentState.RUNNING) -> None:
        """Wait for ``count`` new assignments, and report a state of each."""
        parts = self.far.parts

        def new() -> list[str]:
            return [name for name, record in parts.cluster.assignments.items() if record.sequence == 0]

        await parts.until(lambda: len(new()) == count)
        for name in new():
            await parts.observe(name, state)

    @contextlib.asynccontextmanager
    async def watch(self, path: str) -> AsyncIterator[Any]:
        """Yield a function that returns the next event."""
        async with self.far.request("GET", f"/k8s{path}&watch=true", self.token) as answer:

            async def following() -> tuple[str, Any]:
                event = json.loads(await answer.content.readline())
                return event["type"], event["object"]

            yield following


@contextlib.asynccontextmanager
async def served(tmp_path) -> AsyncIterator[Api]:
    async with outside(tmp_path, planning=True) as far:
        far.parts.cluster.put_agent(await far.parts.join("pi"), AGENT)
        yield Api(far, await far.token("root", Granted.ADMIN))


def path_of(resource, namespace: str = "") -> str:
    inside = f"/namespaces/{namespace}" if namespace and resource.is_namespaced else ""
    return f"/{'apis' if resource.group else 'api'}/{resource.api_version}{inside}/{resource.plural}"


def test_each_kind_of_the_mapping_can_be_applied() -> None:
    assert {(kind, row.group) for kind, row in KINDS.items()} <= {(kind.kind, kind.group) for kind in OBJECTS}


async def test_each_row_refuses_strangers_and_lower_roles_with_what_to_do(tmp_path) -> None:
    methods = {"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE", "get": "GET"}
    async with served(tmp_path) as api:
        tokens = {role: await api.far.token(role.value, role) for role in Granted}
        for route in ROUTES:
            resource, verb = next(filter(route.has, RESOURCES)), route.verbs.split()[0]
            is_named = verb in methods and (verb != "create" or route.subresource)
            path = path_of(resource, "default") + (f"/x/{route.subresource}" if is_named else "")
            path += "?watch=true" if verb == "watch" else ""
            lower = [token for role, token in tokens.items() if Role[role.name] < route.role or route.exec]
            for token in (None, *lower):
                method = methods.get(verb, "DELETE" if verb == "deletecollection" else "GET")
                async with api.far.request(method, f"/k8s{path}", token) as answer:
                    status = await answer.json()
                assert (status["kind"], status["code"]) == ("Status", 403 if token else 401), route
                assert ("users grant" if token else "stratoswarm kubeconfig") in status["message"]


async def test_only_administrators_see_the_values_of_an_environment(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy(
            {"name": "web", "env": {"KEY": "tea"}}, {"name": "all", "mode": "daemon", "env": {"KEY": "tea"}}
        )
        await api.report(2)
        operator = await api.far.token("olga", Granted.OPERATOR)
        for path in (
            PODS,
            *(f"{APPS}/{kind}" for kind in ("deployments", "replicasets", "controllerrevisions")),
        ):
            assert '"tea"' in json.dumps(await api.get(path))
            text = json.dumps(await api.get(path, operator))
            assert "KEY" in text
            assert '"tea"' not in text


def test_what_was_applied_last_hides_the_same_values() -> None:
    pod = {"kind": "Pod", "spec": {"initContainers": [{"env": [{"name": "KEY", "value": "tea"}]}]}}
    settings = {"kind": "ConfigMap", "data": {"KEY": "tea"}}
    for whole, least in ((pod, Role.ADMIN), (settings, Role.OPERATOR)):
        for text in (json.dumps(whole), "tea{"):
            applied = {**whole, "metadata": {"annotations": {LAST_APPLIED: text}}}
            assert "tea" in json.dumps(shown(applied, least))
            assert "tea" not in json.dumps(shown(applied, Role(least - 1)))


async def test_people_of_a_part_see_nothing_else(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(metrics, "WINDOW_S", 0)
    async with lab(tmp_path) as room:
        seen = ""
        for resource in RESOURCES:
            status, text = await room.say("GET", f"/k8s{path_of(resource)}")
            assert status in {200, 405} or (status, resource.kind) == (403, "Secret"), text
            seen += text
        room.assert_silent(seen)
        assert all(name in seen for name in ("lab-pi", "served-0", "waiting-0"))


async def test_an_application_is_a_namespace_and_lists_come_in_pages(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "web", "replicas": 3})
        await api.deploy({"name": "web"}, app="shop")
        assert await api.names("/api/v1/namespaces") == ["default", "shop"]
        assert await api.names("/api/v1/namespaces/shop/pods") == ["web-0"]
        first = await api.get("/api/v1/pods?limit=3")
        rest = await api.get(f"/api/v1/pods?limit=3&continue={first['metadata']['continue']}")
        assert [item["metadata"]["namespace"] for item in first["items"]] == ["default"] * 3
        assert [item["metadata"]["namespace"] for item in rest["items"]] == ["shop"]
        assert rest["metadata"] == {"resourceVersion": first["metadata"]["resourceVersion"]}
        assert "list again" in (await api.get("/api/v1/pods?continue=x", status=400))["message"]


async def test_a_pod_says_why_it_waits_and_keeps_its_id_when_it_gets_a_node(tmp_path) -> None:
    async with served(tmp_path) as api:
        parts = api.far.parts
        await api.deploy({"name": "web", "constraints": ["label.room==lab"]})
        await parts.until(lambda: list(parts.cluster.waiting))
        waiting = await api.get(f"{PODS}/web-0")
        assert "room" in waiting["status"]["message"]
        await parts.apply(LabelNode, node_uid=next(iter(parts.cluster.nodes)), labels={"room": "lab"})
        await api.report(1)
        running = await api.get(f"{PODS}/web-0")
        assert (running["status"]["phase"], running["spec"]["nodeName"]) == ("Running", "pi")
        assert running["metadata"]["uid"] == waiting["metadata"]["uid"]


async def test_a_batch_has_pods_only_for_tasks_whose_turn_has_come(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "sum", "mode": "batch", "replicas": 500, "parallel": 1, "update": {}})
        await api.report(1)
        assert await api.names(PODS) == ["sum-0"]


async def test_an_update_is_unfinished_until_the_new_version_runs(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "web"})
        await api.report(1)
        await api.deploy({"name": "web", "command": ["sleep", "8"]})
        status = (await api.get(f"{APPS}/deployments/web"))["status"]
        assert status["updatedReplicas"] < 1 or status["replicas"] > status["updatedReplicas"]
        sets = (await api.get(f"{APPS}/replicasets"))["items"]
        commands = {
            item["metadata"]["name"]: item["spec"]["template"]["spec"]["containers"][0]["args"]
            for item in sets
        }
        assert commands == {"web-v1": ["sleep", "9"], "web-v2": ["sleep", "8"]}


async def test_a_probe_by_grpc_names_a_service_as_kubectl_expects(tmp_path) -> None:
    async with served(tmp_path) as api:
        await api.deploy({"name": "web", "port": 9000, "health": {"grpc": True}})
        (container,) = (await api.get(f"{PODS}/web-0"))["spec"]["containers"]
        assert container["livenessProbe"]["grpc"] == {"port": 9000, "service": ""}


async def test_a_watch_goes_on_from_a_list_and_follows_its_selector(tmp_path) -> None:
    async with served(tmp_path) as api:
        parts = api.far.parts
        version = (await api.get("/api/v1/nodes"))["metadata"]["resourceVersion"]
        await parts.apply(LabelNode, node_uid=await parts.join("other"), labels={"room": "lab"})
        async with api.watch(f"/api/v1/nodes?labelSelector=room&resourceVersion={version}") as following:
            events = [await following()]
            for room in ("hall", None):
                await parts.apply(LabelNode, node_uid=events[0][1]["metadata"]["uid"], labels={"room": room})
                events.append(await following())
        assert [event for event, _ in events] == ["ADDED", "MODIFIED", "DELETED"]
        versions = [int(version), *(int(node["metadata"]["resourceVersion"]) for _, node in events)]
        assert versions == sorted(set(versions))


async def test_the_first_events_end_with_a_bookmark_and_a_stop_ends_the_watch(tmp_path) -> None:
    async with served(tmp_path) as api, api.watch("/api/v1/nodes?sendInitialEvents=true") as following:
        assert (await following())[0] == "ADDED"
        event, mark = await following()
        assert (event, mark["metadata"]["annotations"]) == ("BOOKMARK", {"k8s.io/initial-events-end": "true"})
        api.far.services.stopping.set()
        with pytest.raises(json.JSONDecodeError):
            await following()


async def test_a_watch_that_is_behind_or_from_another_coordinator_has_expired(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(journal, "MOST_CHANGES", 2)
    async with served(tmp_path) as api:
        behind = int((await api.get(PODS))["metadata"]["resourceVersion"])
        await api.deploy({"name": "web", "replicas": 3})
        for version in (behind, behind - 10**6, behind + 10**6):
            async with api.watch(f"{PODS}?resourceVersion={version}") as following:
                event, status = await following()
            assert (event, status["code"], status["reason"]) == ("ERROR", 410, "Expired")
