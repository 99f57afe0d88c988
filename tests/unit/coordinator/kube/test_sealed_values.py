"""Markers in sealed values reach nodes and administrators, and nobody and nothing else."""

from __future__ import annotations

import base64
import hashlib
import json
import logging
import os
import re
from typing import Any

import pytest

from swarmlet.coordinator.api.routes import ROUTES
from swarmlet.coordinator.api.topics import TOPICS
from swarmlet.coordinator.kube.protocol.resources import OBJECTS
from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.coordinator.nodes.reports import without_sealed
from swarmlet.coordinator.store.commands import LabelNode
from swarmlet.coordinator.store.work_commands import PushImage, ReportObserved
from swarmlet.manifests.kubernetes.names import HELM_RELEASE, LAST_APPLIED
from swarmlet.model.people import Granted
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation
from tests.fakes.records import AGENT
from tests.unit.coordinator.kube.writes.test_handlers import Kube, kube_api, of_container, thing, workload

MARK = "m4rker"
LAB = {"nodeSelector": {"room": "lab"}}
SEALED = base64.b64encode(b"(sealed)").decode()


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)


def _encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _env(**values: str) -> list[dict[str, str]]:
    return [{"name": name, "value": value} for name, value in values.items()]


def _copying() -> dict[str, Any]:
    """Return a Deployment that copies its variables wherever a manifest can."""
    step = {"name": "first", "image": "x", "args": ["echo", "$(STEP)"], "env": _env(STEP=f"{MARK}-step")}
    manifest = workload(
        pod=LAB | {"initContainers": [step]},
        command=["$(PROGRAM)"],
        args=["--password=$(PASS)", "$(URL)", f"-p{MARK}-pass", "plain"],
        env=_env(PROGRAM=f"/bin/{MARK}", PASS=f"{MARK}-pass", URL="db://u:$(PASS)@host"),
        livenessProbe={"exec": {"command": ["ping", f"{MARK}-pass"]}},
        readinessProbe={"httpGet": {"port": 80, "path": f"/?token={MARK}-pass"}},
    )
    manifest["metadata"]["annotations"] = {LAST_APPLIED: json.dumps(manifest)}
    return manifest


#: The same for a deploy file or a Compose file, whose command has put the values in already.
COPYING = {
    "name": "db", "kind": "container", "mode": "service", "image": "db", "constraints": ["label.room==lab"],
    "env": {"PASS": f"{MARK}-db"}, "command": [f"--password={MARK}-db"],
    "container": {"entrypoint": ["run", f"{MARK}-db"]}, "health": {"command": ["ping", f"-p{MARK}-db"]},
    "volumes": [{"name": "data", "path": "/data"}], "backup": {"command": ["dump", f"{MARK}-db"]},
}  # fmt: skip


async def _answers(kube: Kube) -> str:
    """Return all that somebody is told by every route that reads, every topic and every kind of object."""
    texts, far = [], kube.far
    reads = [route.path for route in ROUTES if route.method == "GET"]
    paths = {
        re.sub(r"\{\w+\}", name, path)
        for path in reads
        if not path.endswith(("/stream", "/lines", "/logs", "/port"))
        for name in (("pi",) if path.startswith("/v1/nodes") else ("web", "db", "once", "shop"))
    }
    paths |= {"/v1/workloads?all=true", "/v1/workloads?all=true&view=brief", "/v1/audit?all=true"}
    for resource in OBJECTS:
        start = f"/k8s/apis/{resource.api_version}" if resource.group else "/k8s/api/v1"
        paths.add(f"{start}/{resource.plural}")
    for path in sorted(paths):
        for accepted in ("application/json", "application/json;as=Table")[: 1 + path.startswith("/k8s")]:
            async with far.request("GET", path, kube.token, Accept=accepted) as answer:
                texts.append(f"{answer.headers} {await answer.text()}")
    for name in ("web", "db"):  # the answers to changes
        texts.append(
            repr(await kube.send("PATCH", f"Deployment/{name}?dryRun=All", {"spec": {"replicas": 2}}))
        )
        async with far.request("POST", f"/v1/workloads/{name}/scale", kube.token, {"replicas": 1}) as answer:
            texts.append(await answer.text())
    for topic in TOPICS:
        watched = f"{topic}:{'pi' if topic == 'node' else 'web'}" if TOPICS[topic].has_ref else topic
        async with far.request("GET", f"/v1/stream?watch={watched}", kube.token) as answer:
            texts.append((await answer.content.readuntil(b"}\n") if answer.ok else b"").decode())
    return "\n".join(texts)


@pytest.mark.core
async def test_markers_are_in_no_answer_to_others_in_no_file_and_in_no_log(tmp_path, caplog) -> None:
    caplog.set_level(logging.DEBUG, "swarmlet")
    async with kube_api(tmp_path, planning=True) as kube:
        parts = kube.far.parts
        node = await parts.join("pi")
        parts.cluster.put_agent(node, AGENT)
        await parts.apply(LabelNode, node_uid=node, labels={"room": "lab"})
        await kube.create(thing("Secret", "pw", stringData={"key": f"{MARK}-secret"}), _copying())
        await kube.admin_api("deployments", {"app": "shop", "workloads": [COPYING]})
        once = {"name": "once", "kind": "process", "command": [f"{MARK}-once"], "env": {"A": f"{MARK}-once"}}
        await kube.admin_api("workloads", once)
        # Other ways to a new record: a restart, a part that nodes do not get, an edit.
        await kube.admin_api("workloads/db/restart", {})
        changed = COPYING | {"backup": {"command": ["dump", "--all", f"{MARK}-db"]}}
        await kube.admin_api("deployments", {"app": "shop", "workloads": [changed]})
        await kube.ok("PATCH", "Deployment/db", of_container("db", env=_env(MORE="1")))
        once_id = kube.rows()["once"].workload_id
        await parts.until(lambda: parts.cluster.latest(once_id))
        record = parts.cluster.latest(once_id)[0]
        reason = f"SWL-501 the command {MARK}-once is missing, and {MARK}-..."
        seen = Observation(record.assignment_id, record.epoch, 1, AssignmentState.FAILED, 1, reason)
        await parts.apply(ReportObserved, node_uid=node, observations=(without_sealed(parts.cluster, seen),))

        assert parts.cluster.sent_spec(record).command == (f"{MARK}-once",)
        password = f"{MARK}-pass"
        words = f"/bin/{MARK}", f"--password={password}", f"db://u:{password}@host", f"-p{password}", "plain"
        assert kube.spec().command == words
        assert kube.spec("db").backup.command == ("dump", "--all", f"{MARK}-db")
        everything = await _answers(kube)
        assert all(word in everything for word in (*words, _encoded(f"{MARK}-secret")))
        people = [(role, {}) for role in Granted if role is not Granted.ADMIN]
        people += [(Granted.OPERATOR, {"exec": True}), (Granted.OPERATOR, {"scope": "room=lab"})]
        for number, (role, rights) in enumerate(people):
            told = await _answers(await kube.user(f"user{number}", role, **rights))
            assert role is Granted.SCRAPER or '"(sealed)","(sealed)","(sealed)","plain"' in told
            assert not re.findall(rf".{{0,80}}(?:{MARK}|{_encoded(MARK)}|u0000)", told), (role, rights)
        files = [path for path in tmp_path.rglob("*") if path.is_file()]
        assert any(b"plain" in path.read_bytes() for path in files)
        assert [path.name for path in files if MARK.encode() in path.read_bytes()] == []
    assert MARK not in repr([vars(entry) for entry in caplog.records])


# ---- operators who may not exec

SCRIPT = {"volumes": [{"name": "bin", "configMap": {"name": "script"}}]}
EXPOSING = [
    of_container(args=["sh", "-c", "echo $PASS"]),
    of_container(args=["$(PASS)"]),
    of_container(command=["env"]),
    of_container(image="other"),
    of_container(livenessProbe={"exec": {"command": ["env"]}}),
    of_container(env=_env(GREETING="$(PASS)")),
    of_container(env=_env(BASH_ENV="/tmp/x")),
    of_container(env=_env(TASK="env")),
    of_container(env=[{"name": "PASS", "$patch": "delete"}]),
    of_container(env=[{"name": "PASS", "$patch": "delete"}, *_env(COVER=f"-p{MARK[:4]}")]),
    {"spec": {"template": {"spec": {"initContainers": [{"name": "first", "image": "x", "args": ["env"]}]}}}},
    {"spec": {"paused": True} | of_container(args=["env"])["spec"]},
    [{"op": "replace", "path": "/spec/template/spec/containers/0/args/0", "value": "env"}],
]
HARMLESS = [
    {"spec": {"replicas": 2}},
    of_container(env=_env(COLOUR="red")),
    of_container(resources={"limits": {"memory": "100M"}}),
    {"spec": {"template": {"metadata": {"annotations": {"restartedAt": "now"}}}}},
    [{"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}],
]


@pytest.mark.parametrize("origin", ["kubectl", "deploy"])
async def test_sealed_values_stay_only_while_what_runs_stays_the_same(tmp_path, origin) -> None:
    async with kube_api(tmp_path) as kube:
        command, env = ["sh", "-c", "$TASK", f"-p{MARK}"], {"PASS": MARK, "TASK": "sleep 9"}
        if origin == "kubectl":
            await kube.create(workload(args=command, env=_env(**env)))
        else:
            service = {"name": "web", "kind": "process", "mode": "service", "command": command, "env": env}
            await kube.admin_api("deployments", {"app": "shop", "workloads": [service]})
        otto = await kube.user("otto", Granted.OPERATOR)
        for patch in EXPOSING:
            answer = await otto.send("PATCH", "Deployment/web", patch)
            assert (answer.status, "SWL-719" in answer.body["message"]) == (403, True), (patch, answer)
        for patch in HARMLESS:
            assert MARK not in repr(await otto.ok("PATCH", "Deployment/web", patch))
        await otto.ok("PUT", "Deployment/web", (await otto.ok("GET", "Deployment/web")).body)
        assert (kube.spec().command, kube.spec().env) == (tuple(command), env | {"COLOUR": "red"})
        eve = await kube.user("eve", Granted.OPERATOR, exec=True)
        await eve.ok("PATCH", "Deployment/web", of_container(args=["env", "(sealed)"]))
        assert kube.spec().command == ("env", f"-p{MARK}")
        # Whoever brings all values keeps none.
        await otto.ok("PUT", "Deployment/web", workload(args=["id"], env=_env(PASS="another")))


async def test_a_script_in_a_configmap_is_changed_only_by_who_knows_the_values(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        web = workload(pod=SCRIPT, env=_env(PASS=MARK), volumeMounts=[{"name": "bin", "mountPath": "bin"}])
        await kube.create(thing("ConfigMap", "script", data={"run": "sleep 9"}), web)
        otto, change = await kube.user("otto", Granted.OPERATOR), {"data": {"run": "env"}}
        assert (await otto.send("PATCH", "ConfigMap/script", change)).status == 403
        objects = {"objects": [thing("ConfigMap", "script", **change)]}
        objects |= {"deployment": {"app": "shop", "workloads": []}}
        assert await kube.far.ask("POST", "/v1/namespaces/shop/objects", otto.token, objects) == (
            403,
            "SWL-719",
        )
        await otto.ok("PUT", "Deployment/web", web)
        await otto.ok("PATCH", "ConfigMap/script", change)
        await otto.ok("PATCH", "Deployment/web", of_container(args=["id"]))
        await kube.ok("PATCH", "Deployment/web", of_container(env=_env(PASS="new")))
        assert (await otto.send("PATCH", "Deployment/web", of_container(args=["env"]))).status == 403


async def test_an_image_that_was_pushed_anew_is_another_program(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.admin_api("deployments", {"app": "shop", "workloads": [COPYING]})
        digest = hashlib.sha256(b"x").hexdigest()
        kube.far.services.content.add(digest, 0, 1, [b"x"])
        await kube.far.parts.apply(
            PushImage, name="db", digest=digest, size=1, platforms=(), content={digest: 1}
        )
        patch = of_container("db", env=_env(COLOUR="red"))
        answer = await (await kube.user("otto", Granted.OPERATOR)).send("PATCH", "Deployment/db", patch)
        assert (answer.status, "pushed again" in answer.body["message"]) == (403, True)
        await kube.ok("PATCH", "Deployment/db", patch)
        assert kube.spec("db").pushed.digest == digest


# ---- Secrets


async def _reads(kube: Kube) -> list[str]:
    async with kube.far.request("GET", "/v1/audit", kube.token) as answer:
        items = (await answer.json())["items"]
    return [f"{item['actor']} {item['subject']}" for item in items if item["action"] == "read-secrets"]


async def test_an_administrator_reads_back_what_was_written_through_this_api(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        data = {"key": _encoded(MARK), "empty": ""}
        assert (await kube.create(thing("Secret", "pw", data=data))).body["data"] == data
        async with kube.far.request("GET", "/k8s/api/v1/secrets", kube.token, Accept="as=Table") as table:
            assert data["key"] not in await table.text()
        assert await _reads(kube) == []
        answer = await kube.ok("GET", "Secret/pw")
        assert (answer.body["data"], answer.warnings, "changes" in answer.body) == (data, "", False)
        assert [item["data"] for item in (await kube.ok("GET", "Secret")).body["items"]] == [data]
        assert await _reads(kube) == ["robot:root shop/pw"] * 2
        async with kube.far.request("GET", "/k8s/api/v1/secrets?watch=true", kube.token) as watch:
            assert json.loads(await watch.content.readline())["object"]["data"] == data
            await kube.ok("PATCH", "Secret/pw", {"stringData": {"key": "other"}})
            assert json.loads(await watch.content.readline())["object"]["data"]["key"] == _encoded("other")
        for role in (Granted.VIEWER, Granted.OPERATOR):
            assert (await (await kube.user(role, role, exec=True)).send("GET", "Secret/pw")).status == 403

        # A release of Helm is larger than a secret of the cluster may be.
        release = {"release": base64.b64encode(os.urandom(200_000)).decode()}
        await kube.create(thing("Secret", "sh.helm.release.v1.x.v1", type=HELM_RELEASE, data=release))
        await kube.ok("PATCH", "Secret/sh.helm.release.v1.x.v1", {"metadata": {"labels": {"a": "b"}}})
        assert (await kube.ok("GET", "Secret/sh.helm.release.v1.x.v1")).body["data"] == release


async def test_a_value_that_is_never_shown_is_never_empty_and_never_lost(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await kube.create(thing("Secret", "pw", stringData={"key": "first"}))
        value = {"value": _encoded(MARK)}
        assert await kube.far.ask("PUT", "/v1/secrets/shop.pw.key", kube.token, value) == (200, "")
        answer = await kube.ok("GET", "Secret/pw")
        assert (answer.body["data"], "key of Secret pw" in answer.warnings) == ({"key": SEALED}, True)
        assert "never shown" in (await kube.ok("GET", "Secret")).warnings
        await kube.ok("PUT", "Secret/pw", answer.body)
        await kube.ok("PUT", "Secret/pw", thing("Secret", "pw", data={"key": SEALED}))
        assert (
            "its previous value is kept"
            in (await kube.ok("PATCH", "Secret/pw", {"data": {"key": ""}})).warnings
        )
        assert (await kube.ok("GET", "Secret/pw")).body["data"] == {"key": SEALED}
        async with kube.far.request(
            "PUT", "/v1/secrets/shop.pw.key", kube.token, value | {"dry_run": True}
        ) as same:
            assert (await same.json())["is_same"]
        copies = (
            ("POST", "Secret", thing("Secret", "copy", data={"key": SEALED})),
            ("PATCH", "Secret/pw", {"stringData": {"url": "db://u:(sealed)@host"}}),
            ("PATCH", "Secret/pw", [{"op": "copy", "from": "/data/key", "path": "/data/copy"}]),
        )
        assert [(await kube.send(*request)).status for request in copies] == [422] * 3
        assert await _reads(kube) == []
