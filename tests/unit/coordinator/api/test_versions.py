"""Kept versions, the file of a workload, and who changed what, through the API."""

from __future__ import annotations

import re
from functools import partial
from typing import get_args

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import changed_fields
from swarmlet.coordinator.control.deployments.store_command import steer_of
from swarmlet.coordinator.mesh import work_events
from swarmlet.coordinator.mesh.node_events import Happenings
from swarmlet.coordinator.store import version_history
from swarmlet.coordinator.store.audit import FREQUENT
from swarmlet.coordinator.store.commands import AnyCommand, Prune, RemovePrincipal
from swarmlet.coordinator.store.pasted_files import pasted
from swarmlet.coordinator.store.work_commands import Steer, SteerWorkload
from swarmlet.coordinator.views import sentences
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.people import Granted
from swarmlet.model.rollout import Phase
from swarmlet.model.states import AssignmentState
from tests.unit.coordinator.api.test_api import Client, api
from tests.unit.coordinator.api.test_https_port import outside
from tests.unit.coordinator.api.test_problems import SERVICE, replicas, summaries

WEB = {**SERVICE, "name": "web"}


async def deploy(client: Client, **fields) -> str:
    status, made = await client.ask("POST", "/v1/deployments", {"app": "shop", "workloads": [WEB | fields]})
    assert status == 200, made
    return made["items"][0]["workload_id"]


async def settle(client: Client) -> None:
    """End all updates well, as a scheduler and its nodes would."""
    for row in [row for row in client.parts.cluster.workloads.values() if row.changing and not row.stopping]:
        steer = steer_of(row, replace(row.rollout, phase=Phase.SETTLED, good=None))
        await client.parts.apply(SteerWorkload, steer=steer)


async def versions(client: Client) -> list[dict]:
    return (await client.ask("GET", "/v1/workloads/web/versions"))[1]["items"]


async def said(client: Client, query: str = "people=true") -> list[str]:
    items = (await client.ask("GET", f"/v1/audit?{query}"))[1]["items"]
    return [
        re.sub(r"^(the local user )?\S+ ", "", one["sentence"]) for one in items if one["actor"] != "test"
    ]


async def test_an_earlier_version_comes_back_whole_with_todays_replicas(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        workload_id = await deploy(client, env={"WORD": "first-secret"})
        await deploy(client, env={"WORD": "second-secret"}, replicas=3)
        await client.ask("POST", "/v1/workloads/web/restart", {})
        assert (await client.ask("POST", "/v1/workloads/web/rollback", {"version": 1}))[0] == 200
        listed = await versions(client)
        assert [(one["version"], one["changes"], one["is_current"]) for one in listed] == [
            (4, ["env WORD"], True), (3, [], False), (2, ["env WORD"], False), (1, None, False),
        ]  # fmt: skip
        assert "secret" not in str(listed) + str(await said(client))
        assert (await said(client))[0] == "rolled web back to version 1."
        cluster = client.parts.cluster
        assert cluster.whole_spec(workload_id).env == {"WORD": "first-secret"}
        assert cluster.workloads[workload_id].wanted == 3


async def test_changes_are_not_listed_against_a_version_that_was_held_up_and_never_ran(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await deploy(client, env={"WORD": "first"})
        workload_id = await deploy(client, env={"WORD": "first", "TYPO": "1"})
        rollout = client.parts.cluster.workloads[workload_id].rollout
        held = replace(rollout, revision=rollout.revision + 1, why="the image cannot be pulled")
        await client.parts.apply(SteerWorkload, steer=Steer(workload_id, 2, held))
        await deploy(client, env={"WORD": "third"})
        assert [one["changes"] for one in await versions(client)] == [["env WORD"], ["env TYPO"], None]


async def test_a_daemon_that_was_started_without_a_node_runs_when_one_joins(tmp_path) -> None:
    async with api(tmp_path) as client:
        await deploy(client, mode="daemon")
        await client.ask("POST", "/v1/workloads/web/stop", {})
        _, started = await client.ask("POST", "/v1/applications/shop/start", {})
        await client.parts.join("pi")
        assert len(await replicas(client, started["items"][0]["workload_id"])) == 1


ROLLBACKS = [("rollback", {"version": 1}), ("update", {"action": "revert"})]
SETTINGS = {
    "domains": [{"name": "shop.example.org"}],
    "backup": {"schedule": "0 4 * * *", "folder": "backups"},
}
DATA = {"volumes": [{"name": "data", "path": "data"}]}


@pytest.mark.parametrize(("way", "body"), ROLLBACKS)
async def test_the_history_outlasts_a_stop_and_a_start(tmp_path, way: str, body: dict) -> None:
    async with api(tmp_path, planning=False) as client:
        await deploy(client, env={"WORD": "first"})
        workload_id, before = await deploy(client, env={"WORD": "second"}), await versions(client)
        await settle(client)
        for _ in range(2):
            await client.ask("POST", "/v1/workloads/web/stop", {})
            _, started = await client.ask("POST", "/v1/applications/shop/start", {})
            await client.parts.apply(Prune, workloads=(workload_id,))
            workload_id = started["items"][0]["workload_id"]
            assert await versions(client) == before
        assert (await client.ask("POST", f"/v1/workloads/web/{way}", body))[0] == 200
        assert client.parts.cluster.whole_spec(workload_id).env == {"WORD": "first"}


@pytest.mark.parametrize(("way", "body"), ROLLBACKS)
async def test_a_rollback_keeps_settings_that_made_no_version(tmp_path, way: str, body: dict) -> None:
    async with api(tmp_path, planning=False) as client:
        workload_id = await deploy(client, env={"WORD": "first"}, **DATA)
        await deploy(client, env={"WORD": "second"}, **DATA)
        await deploy(client, env={"WORD": "second"}, **DATA, **SETTINGS)
        assert (await client.ask("POST", f"/v1/workloads/web/{way}", body))[0] == 200
        spec = client.parts.cluster.whole_spec(workload_id)
        assert (spec.env["WORD"], spec.backup.folder, len(spec.domains)) == ("first", "backups", 1)


async def test_an_earlier_version_gets_todays_domains_and_schedule(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        workload_id = await deploy(client, env={"WORD": "first"}, domains=[{"name": "old.local"}], **DATA)
        await deploy(client, env={"WORD": "second"}, **SETTINGS, **DATA)
        await client.ask("POST", "/v1/workloads/web/rollback", {"version": 1})
        spec = client.parts.cluster.whole_spec(workload_id)
        assert (spec.env["WORD"], spec.backup.schedule) == ("first", "0 4 * * *")
        assert [one.name for one in spec.domains] == ["shop.example.org"]


async def test_domains_and_schedules_are_deployed_without_the_rest_of_their_file(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        workload_id, cluster = await deploy(client, env={"WORD": "first"}, **DATA), client.parts.cluster
        newer = {"app": "shop", "workloads": [WEB | DATA | SETTINGS | {"constraints": ["name==lost"]}]}
        before = cluster.whole_spec(workload_id)
        _, tried = await client.ask("POST", "/v1/deployments/domains", newer | {"dry_run": True})
        assert (tried["items"][0]["change"], cluster.whole_spec(workload_id)) == ("adjust", before)
        added = "domains (adds shop.example.org)"
        scheduled = "backup (0 4 * * *, keeping 7 in backups; before: no schedule)"
        for part, fields in (("domains", {added}), ("schedule", {added, scheduled})):
            assert (await client.ask("POST", f"/v1/deployments/{part}", newer))[0] == 200
            assert {*changed_fields(before, cluster.whole_spec(workload_id))} == fields
        assert (await client.ask("POST", "/v1/deployments", {"app": "shop", "workloads": [WEB]}))[0] == 200
        assert cluster.whole_spec(workload_id).backup.schedule, "a file without a schedule leaves this one"
        await client.ask("POST", "/v1/workloads/web/stop", {})
        for app, why in (("shop", "web is stopped"), ("other", "none of these services is deployed")):
            _, refused = await client.ask(
                "POST", "/v1/deployments/schedule", {"app": app, "workloads": [WEB]}
            )
            assert why in refused["error"]["what"]


async def test_ten_versions_are_kept(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        for number in range(14):
            await deploy(client, command=["sleep", str(number)])
        await client.parts.apply(Prune)
        assert [one["version"] for one in await versions(client)] == [
            *range(14, 14 - version_history.MOST, -1)
        ]
        _, refused = await client.ask("POST", "/v1/workloads/web/rollback", {"version": 2})
        assert "version 2 of web is not in the update history" in refused["error"]["what"]
        assert (await client.ask("POST", "/v1/workloads/web/rollback", {"version": 5}))[0] == 200


@pytest.mark.parametrize("setting", [{}, {"priority": 3}, {"replicas": 2}], ids=str)
async def test_a_failed_update_is_in_the_versions_the_sentences_and_the_events(tmp_path, setting) -> None:
    async with api(tmp_path) as client:
        parts, events = client.parts, Happenings(0)
        parts.state_writer.on_changed(partial(work_events.follow, events, parts.cluster))
        await parts.join("pi")
        workload_id = await deploy(client)
        (first,) = await replicas(client, workload_id)
        for restarts in (1, 2):
            await parts.observe(
                first,
                AssignmentState.PREPARING,
                restarts=restarts,
                reason="exit code 9",
                cause=Cause(CauseKind.EXITED),
            )
            await parts.observe(first, AssignmentState.RUNNING, restarts=restarts)
        await deploy(client, priority=5, command=["false"])
        (second,) = await replicas(client, workload_id, version=2)
        await parts.observe(second, AssignmentState.FAILED, reason="exit code 1", exit_code=1)
        await parts.until(lambda: parts.cluster.workloads[workload_id].version == 1)
        failed, good = await versions(client)
        assert "exit code 1" in failed["failure"]
        assert good["is_current"]
        update, new = await said(client, f"about={workload_id}")
        assert re.match(
            r"deployed shop: web changes command, priority 0 to 5\. \d+ s later the update fail", update
        )
        assert new == "deployed shop: web is new."
        told = [one.what for one in events.after(0, 99, with_work=True, about=workload_id)]
        assert told == ["deployed", "restarted", "deployed", "failed", "update-failed"]
        assert events.after(0, 99) == ()
        await parts.until(lambda: not parts.cluster.workloads[workload_id].rollout.active)
        assert await summaries(client) == ["The update of shop/web failed", "shop/web keeps restarting"]
        await deploy(client, **setting)
        assert await summaries(client) == ["shop/web keeps restarting"]  # the first version has just done so
        assert (await versions(client))[0] == failed
        assert parts.cluster.workloads[workload_id].wanted == setting.get("replicas", 1)


async def test_what_people_do_to_work_and_devices_has_words(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await client.parts.join("pi")
        await deploy(client)
        steps = (
            ("POST", "workloads/web/scale", {"replicas": 2}, "scaled web to 2 replicas."),
            ("POST", "workloads/web/restart", {}, "restarted web."),
            ("POST", "workloads/web/update", {"action": "pause"}, "paused the update of web."),
            ("POST", "workloads/web/update", {"action": "revert"}, "rolled back web."),
            ("POST", "workloads/web/stop", {}, "stopped web."),
            ("PATCH", "nodes/pi/labels", {"labels": {"a": "b", "c": None}}, "labelled pi a=b, c-."),
            ("POST", "nodes/pi/availability", {"availability": "cordoned"}, "kept new workloads off pi."),
            ("PUT", "secrets/key", {"value": "eA=="}, "set the secret key."),
        )
        for method, path, body, words in steps:
            assert (await client.ask(method, f"/v1/{path}", body))[0] == 200
            assert (await said(client))[0] == words


def test_each_command_of_users_has_words() -> None:
    by_itself = [
        "renew-intermediate",
        "renew-certificate",
        "confirm-certificate",
        "recover-node",
        "recall-removals",
        "suspect-clone",
        "found-api-authority",
        "step-node-update",
        "change-devices",
    ]
    tags = {kind.__struct_config__.tag for kind in get_args(AnyCommand)}
    assert tags - {*sentences._WORDS, *sentences._OWN, *FREQUENT, *by_itself} == {
        "deploy",
        "admit-node",
        "refuse-join",
    }


@pytest.mark.parametrize(
    "fields",
    [
        {"kind": "container", "image": "nginx:1.27", "command": [], "ports": [{"port": 80, "publish": 8081}]},
        {"port": 8000, "ports": [{"port": 8000, "publish": 8081, "from": ["192.0.2.0/24"]}]},
        {"env": {"A": "yes", "B": "01", "C": "$HOME ${X}\n"}, "resources": {"cpu": 0.5, "memory_mb": 64}},
        {
            "health": {"http": "/up", "every_s": 2.5},
            "port": 8000,
            "constraints": ["room==lab"],
            "replicas": 2,
        },
        {"mode": "cron", "restart": None, "schedule": "0 3 * * *", "timezone": "Europe/Berlin"},
        {"mode": None, "restart": None},
        {"mode": "daemon", "volumes": [{"name": "data", "path": "data"}]},
    ],
)
async def test_the_file_of_a_workload_deploys_it_unchanged(tmp_path, fields) -> None:
    async with api(tmp_path, planning=False) as client:
        # A container of an app may come from a Compose file, and so gets no generated file.
        app = "" if "image" in fields else "shop"
        await client.ask("POST", "/v1/deployments", {"app": app, "workloads": [WEB | fields]})
        status, file = await client.ask("GET", "/v1/workloads/web/file")
        assert status == 200, file
        _, translated = await client.ask("POST", "/v1/deployments/translation", {"text": file["text"]})
        _, plan = await client.ask("POST", "/v1/deployments", translated["request"] | {"dry_run": True})
        assert plan["items"][0]["change"] in {"unchanged", "adjust" if fields.get("mode", "") is None else ""}


async def test_a_pasted_text_is_sealed_for_its_author_and_administrators_and_goes_with_its_work(
    tmp_path,
) -> None:
    async with outside(tmp_path) as far:
        ana, bob, root = [
            await far.token(*who)
            for who in (("ana", Granted.OPERATOR), ("bob", Granted.OPERATOR), ("eve", Granted.ADMIN))
        ]

        async def ask(method: str, path: str, token: str, body=None) -> str:
            async with far.request(method, f"/v1/{path}", token, body) as answer:
                return await answer.text()

        await ask("POST", "workloads", ana, WEB | {"env": {"KEY": "hunter2"}})
        await ask("PUT", "workloads/web/file", ana, {"text": "KEY: hunter2"})
        assert ["hunter2" in await ask("GET", "workloads/web/file", who) for who in (ana, bob, root)] == [
            1,
            0,
            1,
        ]
        assert "ana pasted the file" in await ask("PUT", "workloads/web/file", bob, {"text": ""})
        await far.parts.apply(RemovePrincipal, name="ana")
        ana = await far.token("ana", Granted.OPERATOR)
        assert ["hunter2" in await ask("GET", "workloads/web/file", who) for who in (ana, root)] == [0, 1]
        assert not any(b"hunter2" in path.read_bytes() for path in tmp_path.rglob("cluster.db*"))
        await far.parts.apply(Prune)
        assert await far.parts.store.read(pasted, "/web")
        await ask("POST", "workloads/web/stop", ana, {})
        await far.parts.apply(Prune, workloads=tuple(far.parts.cluster.workloads))
        assert await far.parts.store.read(pasted, "/web") is None
