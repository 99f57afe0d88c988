"""A limited person neither takes nor sees the domain of a workload that is hidden from her."""

from __future__ import annotations

from typing import Any

from swarmlet.model.people import Granted
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.states import AssignmentState
from tests.fakes.records import AGENT
from tests.unit.coordinator.control.access.test_scopes import SERVICE, WORD, Lab, lab

HOST = "shop.example.com"
HERS = SERVICE | {"name": "hers", "constraints": ["label.room==lab"], "restart": "never"}
HIDDEN = SERVICE | {"name": f"{WORD}-web"}


async def deploy(room: Lab, token: str, app: str, *workloads: dict[str, Any]) -> str:
    status, text = await room.say("POST", "/v1/deployments", {"app": app, "workloads": workloads}, token)
    assert status == 200, text
    return text


def hers(room: Lab) -> WorkloadRecord:
    return next(row for row in room.far.parts.cluster.workloads.values() if row.spec.own_name == "hers")


async def test_her_labels_are_left_out_with_the_same_words_whether_or_not_their_name_is_taken(
    tmp_path,
) -> None:
    async with lab(tmp_path) as room:
        admin = await room.far.token("root2", Granted.ADMIN)
        await deploy(room, admin, WORD, HIDDEN | {"domains": [{"name": HOST}]})
        for host in (HOST, "free.example.com"):
            text = await deploy(
                room, room.token, "own", HERS | {"domains": [{"name": host, "implied": True}]}
            )
            assert f'"warnings":["{host} is ignored: restricted users cannot assign domains"]' in text
            assert not hers(room).spec.domains


async def test_she_sees_the_domain_of_her_workload_and_nothing_of_those_who_share_it(tmp_path) -> None:
    async with lab(tmp_path) as room:
        admin, shared = await room.far.token("root2", Granted.ADMIN), {"name": HOST}
        other = HIDDEN | {"domains": [shared, shared | {"path": f"/{WORD}"}]}
        await deploy(room, admin, "shop", HERS | {"domains": [shared]}, other)
        _, text = await room.say("GET", "/v1/workloads/hers")
        assert (
            f'"https://{HOST}","workloads":[],"state":"failed","why":"ask an administrator for the reason"'
        ) in text
        room.assert_silent(text)


async def test_her_failed_workload_does_not_come_back_to_a_path_that_a_hidden_one_has_now(tmp_path) -> None:
    async with lab(tmp_path) as room:
        admin, parts = await room.far.token("root2", Granted.ADMIN), room.far.parts
        for node_uid in [*parts.cluster.nodes]:
            parts.cluster.put_agent(node_uid, AGENT)
        await deploy(room, admin, "shop", HERS | {"domains": [{"name": HOST}]})
        await parts.until(lambda: parts.cluster.latest(hers(room).workload_id))
        await parts.observe(
            parts.cluster.latest(hers(room).workload_id)[0].assignment_id, AssignmentState.FAILED
        )
        await deploy(room, admin, "shop", HIDDEN | {"domains": [{"name": HOST}]})
        for action, body in (("restart", {}), ("scale", {"replicas": 2})):
            status, text = await room.say("POST", f"/v1/workloads/hers/{action}", body)
            assert (status, f"would reclaim the domain {HOST}, and" in text) == (400, True), text
            room.assert_silent(text)


async def test_only_an_administrator_reverts_her_workload_to_a_domain_that_it_has_lost(tmp_path) -> None:
    async with lab(tmp_path) as room:
        admin = await room.far.token("root2", Granted.ADMIN)
        await deploy(room, admin, "shop", HERS | {"domains": [{"name": HOST}]})
        await deploy(room, admin, "shop", HERS | {"command": ["second"]})
        revert = "POST", "/v1/workloads/hers/update", {"action": "revert"}
        assert [(await room.say(*revert, token))[0] for token in (room.token, admin)] == [400, 200]
