"""Deployments and what steers a workload, through the API of a coordinator without a network."""

from __future__ import annotations

import hashlib
from typing import Any

import pytest

from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.model.states import AssignmentState
from tests.fakes.records import profile
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.scheduling.test_colocation import cluster, service

WEB = {"name": "web", "kind": "process", "command": ["serve"], "mode": "service", "replicas": 2}
JOB = {"name": "job", "kind": "process", "command": ["count"], "mode": "batch", "replicas": 3}


async def deploy(client, *workloads: dict[str, Any], **more: Any) -> dict[str, dict[str, Any]]:
    status, answer = await client.ask(
        "POST", "/v1/deployments", {"app": "shop", "workloads": workloads, **more}
    )
    assert status == 200, answer
    return {one["name"]: one for one in answer["items"]}


async def shown(client, name: str) -> dict[str, Any]:
    return (await client.ask("GET", f"/v1/workloads/{name}"))[1]


async def run_all(client, name: str) -> None:
    """Let every replica that was placed run."""
    for one in (await shown(client, name))["assignments"]:
        if one["state"] == "assigned":
            await client.parts.observe(one["assignment_id"], AssignmentState.RUNNING)


async def placed(client, name: str, many: int) -> None:
    def there() -> bool:
        row = next((one for one in client.parts.cluster.workloads.values() if one.spec.name == name), None)
        return row is not None and len(client.parts.cluster.latest(row.workload_id)) == many

    await client.parts.until(there)


async def test_an_external_volume_needs_its_node_if_there_are_several(tmp_path) -> None:
    mounts = {"host": {"volumes": [{"name": "photos", "path": "/photos"}], "confined": True}}
    web = {"name": "web", "kind": "container", "image": "web", "mode": "service", "container": mounts}
    async with api(tmp_path) as client:
        for name in ("pi", "server"):
            await client.parts.join(name, profile=profile(name, engine="docker"), capabilities=("docker",))
        request = {"app": "shop", "workloads": [web], "privileged": True}
        status, answer = await client.ask("POST", "/v1/deployments", request)
        assert (status >= 400, "photos, and could start on any of pi, server" in str(answer)) == (
            True,
            True,
        ), answer
        assert await deploy(client, web | {"constraints": ["name==pi"]}, privileged=True)


async def test_a_deployment_names_what_it_does_and_does_the_same_only_once(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        assert {name: one["change"] for name, one in (await deploy(client, WEB, JOB)).items()} == {
            "web": "create",
            "job": "create",
        }
        await placed(client, "web", 2)
        again = await deploy(client, WEB, JOB)
        assert {one["change"] for one in again.values()} == {"unchanged"}
        more = await deploy(client, {**WEB, "replicas": 3}, {**JOB, "command": ["count", "2"]})
        assert (more["web"]["change"], more["web"]["detail"]) == ("scale", "replicas 2 to 3")
        assert (more["job"]["change"], more["job"]["detail"]) == ("replace", "command")
        other = await deploy(client, {**WEB, "replicas": 3, "env": {"LEVEL": "hidden"}})
        assert (other["web"]["change"], other["web"]["detail"]) == ("update", "env LEVEL")
        assert other["job"]["change"] == "gone"
        assert (await shown(client, "web"))["version"] == 2


async def test_what_failed_is_tried_again_by_the_same_file(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        job = {"name": "job", "kind": "process", "command": ["count"], "restart": "never"}
        await deploy(client, job)
        await placed(client, "job", 1)
        [replica] = (await shown(client, "job"))["assignments"]
        await client.parts.observe(replica["assignment_id"], AssignmentState.FAILED)
        again = await deploy(client, job)
        assert (again["job"]["change"], again["job"]["detail"]) == ("create", "the previous run failed")


async def test_a_finished_task_that_was_changed_is_said_to_run_again(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        job = {"name": "job", "kind": "process", "command": ["count"], "restart": "never"}
        await deploy(client, job)
        await placed(client, "job", 1)
        [replica] = (await shown(client, "job"))["assignments"]
        await client.parts.observe(replica["assignment_id"], AssignmentState.SUCCEEDED)
        again = await deploy(client, job | {"command": ["count", "more"]})
        assert (again["job"]["change"], again["job"]["detail"]) == ("create", "command; runs again")


async def test_what_is_gone_from_the_file_ends_only_when_that_is_asked(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await client.ask("POST", "/v1/workloads", {"kind": "process", "name": "mine", "command": ["x"]})
        await deploy(client, WEB, JOB)
        assert (await deploy(client, JOB))["web"]["change"] == "gone"
        assert (await shown(client, "web"))["state"] != "stopped"
        assert (await deploy(client, JOB, prune=True))["web"]["change"] == "remove"
        assert (await shown(client, "web"))["state"] in {"stopping", "stopped"}
        assert (await shown(client, "mine"))["state"] not in {"stopping", "stopped"}  # of no application


async def test_a_dry_run_says_where_replicas_would_go_and_changes_nothing(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await client.parts.join("pi-2")
        found = await deploy(
            client, WEB, {**WEB, "name": "lamp", "constraints": ["zone==garden"]}, dry_run=True
        )
        assert found["web"]["nodes"] == {"pi": 1, "pi-2": 1}
        assert found["lamp"]["nodes"] == {}
        assert "zone" in found["lamp"]["reason"]
        assert (await client.ask("GET", "/v1/workloads"))[1]["items"] == []


@pytest.mark.parametrize(
    ("asked", "words"),
    [
        ({"mode": "daemon", "replicas": 3}, "one replica on every matching node"),
        ({"mode": "singleton", "replicas": 2}, "one replica"),
        ({"mode": "service", "retries": 2}, "retries applies only to tasks"),
        ({"mode": "singleton", "restart": "never"}, "always restarted"),
        ({"health": {"http": "/", "tcp": True}}, "http and tcp"),
        ({"health": {}}, "but uses nothing"),
        ({"update": {"order": "stop-first", "max_unavailable": 0}}, "no update could ever proceed"),
        ({"user": "1000"}, "user applies only to containers"),
        ({"name": ""}, "has no name"),
    ],
)
async def test_what_cannot_be_is_refused_with_its_workload_and_nothing_is_deployed(
    tmp_path, asked, words
) -> None:
    async with api(tmp_path) as client:
        body = {"workloads": [JOB, {**WEB, "replicas": 1, **asked}]}
        status, answer = await client.ask("POST", "/v1/deployments", body)
        assert status == 400
        assert words in answer["error"]["what"]
        assert (await client.ask("GET", "/v1/workloads"))[1]["items"] == []


async def test_two_applications_have_workloads_of_the_same_name(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await deploy(client, WEB)
        assert (await shown(client, "web"))["name"] == "web"
        _, answer = await client.ask("POST", "/v1/deployments", {"app": "blog", "workloads": [WEB]})
        assert [one["name"] for one in answer["items"]] == ["blog/web"]
        names = [one["name"] for one in (await client.ask("GET", "/v1/workloads"))[1]["items"]]
        assert sorted(names) == ["blog/web", "shop/web"]
        assert await client.error("GET", "/v1/workloads/web") == (400, "SWL-606")
        assert (await shown(client, "blog%2Fweb"))["name"] == "blog/web"
        # Nodes find volumes by this name: it is never the same.
        assert {row.spec.name for row in client.parts.cluster.workloads.values()} == {"web", "blog-web"}
        # Each goes on under its own name, and alone it is clear again.
        again = await deploy(client, {**WEB, "command": ["serve", "2"]})
        assert again["shop/web"]["change"] == "update"
        await client.ask("POST", "/v1/workloads/blog%2Fweb/stop")
        assert (await shown(client, "web"))["name"] == "web"


async def test_a_name_that_is_taken_during_the_plan_is_chosen_anew(tmp_path, monkeypatch) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")

        async def overtaken(*_: object) -> None:
            monkeypatch.undo()
            await deploy(client, WEB, app="blog")

        monkeypatch.setattr("swarmlet.coordinator.control.deployments.deploy.refuse_missing", overtaken)
        assert (await deploy(client, WEB))["shop/web"]["change"] == "create"


def test_a_service_without_replicas_is_not_said_to_keep_running() -> None:
    state = cluster(workloads=[service("seed", replicas=0)])
    assert differences(state, "shop", [], prune=False) == ()
    assert [diff.change for diff in differences(state, "shop", [], prune=True)] == ["remove"]


async def test_a_name_without_an_application_is_not_taken(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await deploy(client, WEB)
        assert await client.error("POST", "/v1/deployments", {"workloads": [WEB]}) == (400, "SWL-505")
        assert (await shown(client, "web"))["version"] == 1


async def test_a_service_is_scaled_restarted_paused_and_taken_back(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await deploy(client, WEB)
        await placed(client, "web", 2)
        await run_all(client, "web")
        status, answer = await client.ask("POST", "/v1/workloads/web/scale", {"replicas": 4})
        assert (status, answer["wanted"]) == (200, 4)
        await placed(client, "web", 4)
        await run_all(client, "web")
        _, answer = await client.ask("POST", "/v1/workloads/web/restart")
        assert (answer["version"], answer["wanted"], answer["update"]["phase"]) == (2, 4, "rolling")
        _, answer = await client.ask("POST", "/v1/workloads/web/update", {"action": "pause"})
        assert answer["update"]["phase"] == "paused"
        _, answer = await client.ask("POST", "/v1/workloads/web/update", {"action": "resume"})
        assert answer["update"]["phase"] == "rolling"
        _, answer = await client.ask("POST", "/v1/workloads/web/update", {"action": "revert"})
        assert (answer["version"], answer["update"]["phase"]) == (1, "reverting")
        assert await client.error("POST", "/v1/workloads/web/update", {"action": "resume"}) == (
            400,
            "SWL-608",
        )


async def test_a_replica_goes_where_it_is_sent_if_that_node_can_take_it(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await deploy(client, {**WEB, "replicas": 1, "constraints": ["name!=other"]})
        await placed(client, "web", 1)
        await run_all(client, "web")
        await client.parts.join("next")
        await client.parts.join("other")
        status, answer = await client.ask("POST", "/v1/workloads/web/migrate", {"node": "other"})
        assert status == 400
        assert "other cannot run shop/web" in answer["error"]["what"]
        assert (await client.ask("POST", "/v1/workloads/web/migrate", {"node": "next"}))[0] == 200
        await placed(client, "web", 2)
        new = next(one for one in (await shown(client, "web"))["assignments"] if one["replica"] == 1)
        assert new["node"] == "next"


async def test_what_runs_to_its_end_cannot_be_exchanged(tmp_path) -> None:
    async with api(tmp_path) as client:
        await deploy(client, JOB)
        for path, body in (("scale", {"replicas": 2}), ("restart", None), ("migrate", {"node": "pi"})):
            assert await client.error("POST", f"/v1/workloads/job/{path}", body) == (400, "SWL-608")


async def test_the_audit_log_says_what_was_deployed_and_no_value_of_an_environment(tmp_path) -> None:
    async with api(tmp_path) as client:
        await deploy(client, {**WEB, "env": {"PASSWORD": "hunter2"}}, JOB)
        await client.ask("POST", "/v1/workloads/web/scale", {"replicas": 3})
        _, answer = await client.ask("GET", "/v1/audit")
        steered, deployed = answer["items"][:2]
        assert (deployed["action"], deployed["subject"]) == ("deploy", "shop")
        assert "submit=web job" in deployed["detail"]
        assert "count 3" in steered["detail"]
        assert steered["called"] == "shop/web" != steered["subject"]
        assert "hunter2" not in str(answer)


async def test_a_file_that_nobody_brought_is_refused_by_its_path_and_taken_once_it_is_there(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        content = b"print()"
        digest = hashlib.sha256(content).hexdigest()
        file = {"path": "app/sensor.py", "digest": digest, "size": len(content)}
        body = {"app": "shop", "workloads": [{**WEB, "files": [file]}]}
        for path, asked in (("/v1/deployments", body), ("/v1/workloads", {**WEB, "files": [file]})):
            status, answer = await client.ask("POST", path, asked)
            assert (status, answer["error"]["code"]) == (400, "SWL-608")
            assert "web: app/sensor.py was not uploaded" in answer["error"]["what"]
        await deploy(client, {**WEB, "files": [file]}, dry_run=True)  # it comes only if that is well
        await client.ask("PUT", f"/v1/content/{digest}?size={len(content)}", raw=content)
        assert (await deploy(client, {**WEB, "files": [file]}))["web"]["change"] == "create"
        wrong = {**WEB, "files": [{**file, "size": 9}]}
        _, answer = await client.ask("POST", "/v1/deployments", {"app": "shop", "workloads": [wrong]})
        assert "app/sensor.py has 7 bytes, not 9" in answer["error"]["what"]


async def test_what_does_not_concern_nodes_changes_without_a_new_version(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await deploy(client, {**WEB, "env": {"LEVEL": "1"}}, JOB)
        await placed(client, "web", 2)
        await run_all(client, "web")
        names = set(client.parts.cluster.assignments)
        quiet = {"priority": 7, "update": {"canary": 1}}
        asked = {**WEB, "env": {"LEVEL": "1"}, "replicas": 3, **quiet}, {**JOB, "priority": 9}
        found = await deploy(client, *asked)
        assert (found["web"]["change"], found["job"]["change"]) == ("scale", "adjust")
        assert found["web"]["detail"] == "priority 0 to 7, update, replicas 2 to 3"
        await placed(client, "web", 3)
        web = await shown(client, "web")
        assert (web["version"], web["wanted"], web["spec"]["priority"]) == (1, 3, 7)
        assert web["spec"]["env"] == {"LEVEL": "1"}
        assert names < set(client.parts.cluster.assignments)
        assert not any(one.stop for one in client.parts.cluster.assignments.values())
        assert {one["change"] for one in (await deploy(client, *asked)).values()} == {"unchanged"}
        _, answer = await client.ask("GET", "/v1/audit")
        assert any("adjust=web job" in one["detail"] for one in answer["items"])


async def test_a_workload_on_every_node_names_the_nodes_that_do_not_fit_and_why(tmp_path) -> None:
    everywhere = {**WEB, "mode": "daemon", "replicas": 1}
    async with api(tmp_path) as client:
        for name in ("pi", "nas", "box"):
            await client.parts.join(name)
        nowhere = {**everywhere, "name": "camera", "constraints": ["room==hall"]}
        await deploy(client, {**everywhere, "constraints": ["name!=nas"]}, nowhere)
        await placed(client, "web", 2)
        assert (
            "These nodes do not fit: nas: the constraint name!=nas"
            in (await shown(client, "web"))["placement_note"]
        )
        camera = await shown(client, "camera")
        assert camera["reason"].startswith("box, nas, pi: the constraint room==hall")
        assert "room=hall" in camera["remedy"]
