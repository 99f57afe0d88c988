"""People who may use the nodes with one label: what they are told has no word of the rest."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncIterator
from typing import Any, NamedTuple

import aiohttp
import pytest
from msgspec.structs import replace

from swarmlet.coordinator.api.routes import ROUTES, Route
from swarmlet.coordinator.api.topics import TOPICS
from swarmlet.coordinator.store.commands import Grant, LabelNode
from swarmlet.coordinator.store.work_commands import PushImage, SetSecret
from swarmlet.model.people import Granted
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import Goal
from swarmlet.model.volumes import Kept
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_api import WORK
from tests.unit.coordinator.api.test_https_port import Outside, outside

#: Everything that is not Ana's has this word in it.
WORD = "zorbl"
SCOPE = "room=lab"
#: The routes for people with a scope, written down a second time. A new one is closed until it stands here.
OPEN = {
    ("GET", "/v1/cluster"),
    ("GET", "/v1/problems"),
    ("GET", "/v1/me"),
    ("GET", "/v1/openapi.json"),
    ("GET", "/v1/folders"),
    ("GET", "/v1/nodes"),
    ("GET", "/v1/nodes/{ref}"),
    ("GET", "/v1/nodes/{ref}/history"),
    ("GET", "/v1/nodes/{ref}/values"),
    ("PATCH", "/v1/nodes/{ref}/variables"),
    ("GET", "/v1/fleets/{name}"),
    ("GET", "/v1/workloads"),
    ("POST", "/v1/workloads"),
    ("GET", "/v1/workloads/{ref}"),
    ("GET", "/v1/workloads/{ref}/logs"),
    ("GET", "/v1/workloads/{ref}/lines"),
    ("GET", "/v1/workloads/{ref}/port"),
    ("GET", "/v1/workloads/{ref}/worker"),
    ("POST", "/v1/workloads/{ref}/renew"),
    ("GET", "/v1/workloads/{ref}/usage"),
    ("GET", "/v1/workloads/{ref}/history"),
    ("GET", "/v1/workloads/{ref}/versions"),
    ("POST", "/v1/workloads/{ref}/rollback"),
    ("GET", "/v1/workloads/{ref}/file"),
    ("GET", "/v1/workloads/{ref}/shell"),
    ("POST", "/v1/workloads/{ref}/exec"),
    ("POST", "/v1/workloads/{ref}/files"),
    ("POST", "/v1/workloads/{ref}/one-off"),
    ("POST", "/v1/workloads/{ref}/attach"),
    ("POST", "/v1/workloads/{ref}/scale"),
    ("POST", "/v1/workloads/{ref}/restart"),
    ("POST", "/v1/workloads/{ref}/update"),
    ("POST", "/v1/workloads/{ref}/migrate"),
    ("POST", "/v1/workloads/{ref}/trigger"),
    ("POST", "/v1/workloads/{ref}/retry"),
    ("POST", "/v1/workloads/{ref}/outputs"),
    ("POST", "/v1/workloads/{ref}/stop"),
    ("POST", "/v1/workloads/dry-run"),
    ("POST", "/v1/deployments"),
    ("POST", "/v1/applications/{name}/start"),
    ("POST", "/v1/applications/{name}/stop"),
    ("GET", "/v1/applications/{name}/revisions"),
    ("POST", "/v1/applications/{name}/rollback"),
    ("DELETE", "/v1/applications/{name}"),
    ("POST", "/v1/applications/{name}/restart"),
    ("POST", "/v1/deployments/images"),
    ("POST", "/v1/deployments/translation"),
    ("POST", "/v1/deployments/edit"),
    ("POST", "/v1/interpreters"),
    ("GET", "/v1/stream"),
    ("GET", "/v1/usage"),
    ("GET", "/v1/content/{digest}"),
    ("PUT", "/v1/content/{digest}"),
}
SERVICE = WORK | {"mode": "service"}
#: A body that each route takes.
BODIES: dict[str, Any] = {
    "/v1/workloads": WORK | {"name": "tried"},
    "/v1/workloads/dry-run": WORK,
    "/v1/nodes/{ref}/variables": {"variables": {"STORE": "1"}},
    "/v1/interpreters": WORK,
    "/v1/deployments": {"app": "shop", "workloads": [WORK | {"name": "tried"}], "dry_run": True},
    "/v1/deployments/images": {"app": "shop", "workloads": [WORK | {"name": "tried"}]},
    "/v1/workloads/{ref}/exec": {"command": ["true"]},
    "/v1/workloads/{ref}/files": {"path": "/"},
    "/v1/workloads/{ref}/outputs": {"path": "model.pt"},
    "/v1/workloads/{ref}/one-off": {},
    "/v1/workloads/{ref}/attach": {},
    "/v1/workloads/{ref}/rollback": {"version": 1},
    "/v1/workloads/{ref}/scale": {"replicas": 2},
    "/v1/workloads/{ref}/update": {"action": "revert"},
    "/v1/workloads/{ref}/migrate": {"node": "lab-pi"},
}


class Lab(NamedTuple):
    """A cluster of which Ana may use one room."""

    far: Outside
    token: str
    #: What stands for the rest, beside the word.
    secrets: tuple[str, ...]

    async def say(
        self, method: str, path: str, body: Any = None, token: str | None = None
    ) -> tuple[int, str]:
        """Ask, and return the status and the whole answer, its head too."""
        async with self.far.request(method, path, token or self.token, body) as answer:
            return answer.status, f"{dict(answer.headers)} {await answer.text()}"

    def assert_silent(self, text: str) -> None:
        for secret in (WORD, *self.secrets):
            assert secret not in text, text


async def _run(far: Outside, token: str, **given: Any) -> str:
    async with far.request("POST", "/v1/workloads", token, WORK | given) as made:
        assert made.status == 200, await made.text()
        return str((await made.json())["workload_id"])


@contextlib.asynccontextmanager
async def lab(tmp_path) -> AsyncIterator[Lab]:
    async with outside(tmp_path, planning=True) as far:
        parts = far.parts
        mine, other = await parts.join("lab-pi"), await parts.join(f"{WORD}-pi")
        await parts.apply(LabelNode, node_uid=mine, labels={"room": "lab"})
        await parts.apply(LabelNode, node_uid=other, labels={"room": WORD, WORD: "yes"})
        root = await far.token("root", Granted.ADMIN)
        content = {"0" * 64: 1}
        await parts.apply(PushImage, name=f"{WORD}:1", digest="0" * 64, size=1, platforms=(), content=content)
        await parts.apply(SetSecret, name=f"{WORD}-key", version=1, value=b"sealed")
        await _run(far, root, name="served", constraints=["label.room==lab"])
        # Its second replica finds no node, and the scheduler says of each why.
        await _run(far, root, name="waiting", constraints=["label.room==lab", "arch==none"])
        hidden = [
            await _run(far, root, name=f"{WORD}-db", constraints=[f"room=={WORD}"], env={WORD: WORD}),
            # Of others, and on a node of Ana's.
            await _run(far, root, name=f"{WORD}-there", constraints=["name==lab-pi"]),
        ]
        await parts.until(
            lambda: (
                sum(one.state is AssignmentState.ASSIGNED for one in parts.cluster.assignments.values()) == 3
            )
        )
        ana = await far.token("ana", Granted.OPERATOR, exec=True, scope=SCOPE)
        yield Lab(far, ana, (other, *hidden))


def test_the_open_routes_are_what_was_decided() -> None:
    assert {(route.method, route.path) for route in ROUTES if route.part} == OPEN


def _path(route: Route, node: str, workload: str) -> str:
    named = node if route.path.startswith("/v1/nodes") else workload
    return re.sub(r"\{\w+\}", "0" * 64, route.path.replace("{ref}", named))


async def test_a_route_that_is_not_for_a_part_of_the_cluster_is_closed(tmp_path) -> None:
    async with lab(tmp_path) as one:
        for route in ROUTES:
            if (route.method, route.path) not in OPEN:
                status, text = await one.say(route.method, _path(route, "lab-pi", "served"))
                assert status == 403, route
                assert "SWL-716" in text, route
                one.assert_silent(text)


@pytest.mark.parametrize("what", ["inside", "outside", "id", "nothing"])
async def test_what_is_outside_is_not_there(tmp_path, what) -> None:
    async with lab(tmp_path) as one:
        other, hidden = one.secrets[:2]
        node, workload = {
            "inside": ("lab-pi", "served"),
            "outside": (f"{WORD}-pi", f"{WORD}-db"),
            "id": (other, hidden),
            "nothing": ("nothing", "nothing"),
        }[what]
        for route in ROUTES:
            if (route.method, route.path) not in OPEN or route.path == "/v1/stream":
                continue
            status, text = await one.say(route.method, _path(route, node, workload), BODIES.get(route.path))
            if "{ref}" in route.path:
                assert (status == 404) == (what != "inside"), (route, status, text)
            # A refusal says again what was asked for.
            one.assert_silent(text.replace(node, "").replace(workload, ""))


#: Values for each query parameter of those routes.
PARAMETERS = {
    "after": ("a",), "all": ("true",), "follow": ("false",), "limit": ("1",), "offset": ("0",),
    "parts": ("true",), "port": ("80",), "previous": ("true",), "replica": ("0",), "since": ("1",),
    "size": ("1",), "span": ("hour", "week"), "tail": ("1",), "view": ("brief",), "wait": tuple(Goal),
    "watch": ("nodes",), "where": ("room==lab",), "node": ("lab-pi",), "state": ("all",),
    "app": ("shop",),
}  # fmt: skip


async def test_no_parameter_of_an_open_route_causes_an_internal_error(tmp_path) -> None:
    async with lab(tmp_path) as one:
        for route in (route for route in ROUTES if route.part and route.path != "/v1/stream"):
            path = _path(route, "lab-pi", "served")
            for query in ("", *(f"?{name}={value}" for name in route.query for value in PARAMETERS[name])):
                status, text = await one.say(route.method, path + query, BODIES.get(route.path))
                assert status != 500, (route.method, path + query, text)
                one.assert_silent(text)


async def test_a_restricted_user_waits_for_a_workload_to_start(tmp_path) -> None:
    async with lab(tmp_path) as one:
        parts, mine = one.far.parts, await _run(one.far, one.token, name="mine")
        replicas = parts.cluster.assignments.values
        await parts.until(lambda: any(replica.workload_id == mine for replica in replicas()))
        waiting = asyncio.create_task(one.say("GET", f"/v1/workloads/mine?wait={Goal.STARTED}"))
        (replica,) = (replica for replica in replicas() if replica.workload_id == mine)
        await parts.observe(replica.assignment_id, AssignmentState.RUNNING)
        status, text = await waiting
        assert status == 200, text
        assert '"state":"running"' in (await one.say("GET", f"/v1/workloads/mine?wait={Goal.STARTED}"))[1]


async def test_lists_counts_reasons_and_decisions_are_of_the_part_alone(tmp_path) -> None:
    async with lab(tmp_path) as one:
        paths = [
            "/v1/cluster", "/v1/nodes", "/v1/nodes?all=true&view=brief", "/v1/workloads?all=true",
            "/v1/workloads?view=brief", "/v1/workloads/served", "/v1/workloads/waiting", "/v1/nodes/lab-pi",
            "/v1/nodes?where=room!=lab", "/v1/usage", "/v1/workloads/waiting/logs",
        ]  # fmt: skip
        for path in paths:
            status, text = await one.say("GET", path)
            assert status in {200, 409}, (path, text)
            one.assert_silent(text)
        _, text = await one.say("GET", "/v1/cluster")
        assert '"nodes":{"ready":1}' in text
        _, text = await one.say("GET", "/v1/workloads/waiting")
        assert "lab-pi" in text
        assert "arch==none" in text
        assert (await one.say("GET", f"/v1/nodes/{WORD[:2]}"))[0] == 404


async def test_a_dry_run_exposes_nothing_on_other_nodes(tmp_path) -> None:
    async with lab(tmp_path) as one:
        for uid in one.far.parts.cluster.nodes:
            one.far.parts.cluster.put_agent(uid, AGENT)
        workload = WORK | {"name": "web", "mode": "daemon", "port": 8000}
        status, text = await one.say("POST", "/v1/deployments", {"workloads": [workload], "dry_run": True})
        assert (status, '"what":"8000","machine":"lab-pi"' in text) == (200, True), text
        one.assert_silent(text)


async def test_a_page_sees_what_changes_in_the_part_and_nothing_else(tmp_path) -> None:
    async with lab(tmp_path) as one:
        headers = {"Authorization": f"Bearer {one.token}"}
        async with one.far.session.ws_connect(one.far.url + "/v1/stream", headers=headers) as page:
            topics = [*TOPICS, "logs"]
            for number, topic in enumerate(topics):
                refs = dict.fromkeys(("node", "replicas", "values"), "lab-pi")
                ref = {**refs, "workload": "served", "logs": f"{WORD}-db"}.get(topic, "")
                await page.send_json({"id": number, "topic": topic, "ref": ref})
            first: dict[int, str] = {}
            while len(first) < len(topics):
                text = await page.receive_str(timeout=10)
                first.setdefault(json.loads(text)["id"], text)
                one.assert_silent(text.replace(f"{WORD}-db", ""))
            closed = {topics[number] for number, text in first.items() if "SWL-716" in text}
            assert closed == {"events", "pairings", "fleet-data"}
            # Another node comes into the room.
            other = one.secrets[0]
            await one.far.parts.apply(LabelNode, node_uid=other, labels={"room": "lab"})
            async with asyncio.timeout(10):
                while other not in await page.receive_str():
                    pass


async def test_what_somebody_runs_stays_on_the_nodes_of_their_label(tmp_path) -> None:
    async with lab(tmp_path) as one:
        cluster = one.far.parts.cluster
        name = await _run(one.far, one.token, name="mine")
        assert cluster.workloads[name].spec.constraints == ("label.room==lab",)
        app = {"app": "shop", "workloads": [SERVICE | {"name": "web", "replicas": 2}]}
        status, text = await one.say("POST", "/v1/deployments", app)
        assert status == 200, text
        again = {"app": "shop", "workloads": [SERVICE | {"name": "web", "command": ["sleep", "2"]}]}
        assert (await one.say("POST", "/v1/deployments", again))[0] == 200
        assert (await one.say("POST", "/v1/workloads/web/scale", {"replicas": 3}))[0] == 200
        assert (await one.say("POST", "/v1/workloads/web/restart"))[0] == 200
        await one.far.parts.until(lambda: len(cluster.assignments) >= 6)
        mine = {row.workload_id for row in cluster.workloads.values() if row.spec.name in {"mine", "web"}}
        assert len(mine) == 2
        for row in cluster.workloads.values():
            assert row.workload_id not in mine or "label.room==lab" in row.spec.constraints
        places = {one.node_uid for one in cluster.assignments.values() if one.workload_id in mine}
        assert [cluster.nodes[uid].name for uid in places] == ["lab-pi"]


@pytest.mark.parametrize(
    ("asked", "told"),
    [
        ({"constraints": ["room==attic"]}, "room==attic"),
        ({"constraints": ["label.room!=lab"]}, "label.room!=lab"),
        ({"ports": [{"publish": 8080}]}, "port 8080"),
        ({"secrets": [f"{WORD}-key"]}, f"{WORD}-key"),
    ],
)
async def test_what_would_reach_beyond_is_refused_by_name(tmp_path, asked, told) -> None:
    async with lab(tmp_path) as one:
        before = len(one.far.parts.cluster.workloads)
        for path, body in (
            ("/v1/workloads", WORK | {"name": "mine"} | asked),
            ("/v1/deployments", {"app": "shop", "workloads": [WORK | {"name": "mine"} | asked]}),
        ):
            status, text = await one.say("POST", path, body)
            assert status == 400, text
            assert told in text
        assert len(one.far.parts.cluster.workloads) == before


async def test_volumes_of_others_are_not_found_under_their_name(tmp_path) -> None:
    async with lab(tmp_path) as one:
        asked = WORK | {"name": f"{WORD}-db", "volumes": [{"name": "data", "path": "/data"}]}
        status, text = await one.say("POST", "/v1/workloads", asked)
        assert (status, "volumes" in text) == (400, True)
        # In an application it gets another name in the cluster, and volumes of its own.
        assert (await one.say("POST", "/v1/deployments", {"app": "shop", "workloads": [asked]}))[0] == 200
        rows = one.far.parts.cluster.workloads.values()
        assert f"shop-{WORD}-db" in {row.spec.name for row in rows}


async def test_volumes_that_others_left_are_not_found_by_a_later_workload_of_their_name(tmp_path) -> None:
    async with lab(tmp_path) as one:
        cluster = one.far.parts.cluster
        pi = next(node for node in cluster.nodes.values() if node.name == "lab-pi")
        kept = replace(pi, profile=replace(pi.profile, volumes=(Kept("db", 1, "data"),)))
        cluster.put_node(kept)
        data = {"volumes": [{"name": "data", "path": "/data"}]}

        def app(name: str, **more: Any) -> dict[str, Any]:
            return {"app": "shop", "workloads": [SERVICE | {"name": name} | more]}

        assert (await one.say("POST", "/v1/deployments", app("db", **data)))[0] == 400
        assert (await one.say("POST", "/v1/deployments", app("db")))[0] == 200
        assert (await one.say("POST", "/v1/deployments", app("db", **data)))[0] == 400
        # Those of one's own are found again.
        assert (await one.say("POST", "/v1/deployments", app("own", **data)))[0] == 200
        cluster.put_node(replace(kept, profile=replace(pi.profile, volumes=(Kept("own", 0, "data"),))))
        assert (await one.say("POST", "/v1/deployments", app("own", command=["true"], **data)))[0] == 200


async def test_a_deployment_ends_nothing_of_others_and_takes_no_name_of_theirs(tmp_path) -> None:
    async with lab(tmp_path) as one:
        other = {"app": "shop", "workloads": [WORK | {"name": "theirs"}]}
        admin = await one.far.token("root2", Granted.ADMIN)
        assert (await one.say("POST", "/v1/deployments", other, admin))[0] == 200
        mine = {"app": "shop", "workloads": [WORK | {"name": "mine"}], "prune": True}
        status, text = await one.say("POST", "/v1/deployments", mine)
        assert status == 400
        assert "theirs" not in text
        rows = {row.spec.name: row for row in one.far.parts.cluster.workloads.values()}
        assert not rows["theirs"].stopping
        assert "SWL-505" in (await one.say("POST", "/v1/workloads", other["workloads"][0]))[1]


async def test_a_refusal_names_what_was_tried_and_no_step_that_the_user_cannot_take(tmp_path) -> None:
    async with lab(tmp_path) as one:
        assert "as  build:  in a Compose file does" in (await one.say("GET", "/v1/images"))[1]
        assert "listing volumes needs access to the whole cluster" in (await one.say("GET", "/v1/volumes"))[1]
        unlabelled = WORK | {"constraints": ["label.disk==ssd"]}
        tried = (await one.say("POST", "/v1/workloads/dry-run", unlabelled))[1]
        assert "ask an administrator to do this:  stratoswarm nodes label lab-pi disk=ssd" in tried
        hidden = WORK | {"name": f"{WORD}-db"}
        for path, body in (("/v1/workloads", hidden), ("/v1/deployments", {"workloads": [hidden]})):
            text = (await one.say("POST", path, body))[1]
            assert "choose another name" in text
            assert "stratoswarm stop" not in text


async def test_nobody_goes_back_to_a_version_that_ran_everywhere(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)
        app = {"app": "shop", "workloads": [SERVICE | {"name": "web"}]}
        assert (await one.say("POST", "/v1/deployments", app, admin))[0] == 200
        app["workloads"][0] |= {"constraints": ["label.room==lab"], "command": ["sleep", "2"]}
        assert (await one.say("POST", "/v1/deployments", app, admin))[0] == 200
        status, text = await one.say("POST", "/v1/workloads/web/update", {"action": "revert"})
        assert (status, "SWL-716" in text) == (403, True), text


async def test_a_node_that_leaves_the_label_is_gone_for_them(tmp_path) -> None:
    async with lab(tmp_path) as one:
        mine = next(uid for uid, node in one.far.parts.cluster.nodes.items() if node.name == "lab-pi")
        assert (await one.say("GET", "/v1/nodes/lab-pi"))[0] == 200
        await one.far.parts.apply(LabelNode, node_uid=mine, labels={"room": "attic"})
        assert (await one.say("GET", "/v1/nodes/lab-pi"))[0] == 404
        status, text = await one.say("GET", "/v1/workloads/served")
        assert status == 200
        assert "lab-pi" not in text
        assert mine not in text


async def test_only_administrators_change_a_label_that_a_scope_uses(tmp_path) -> None:
    async with lab(tmp_path) as one:
        free = await one.far.token("bo", Granted.OPERATOR)
        for labels, wanted in (({"room": "lab"}, 403), ({"room": None}, 403), ({"zone": "a"}, 200)):
            status, text = await one.say("PATCH", f"/v1/nodes/{WORD}-pi/labels", {"labels": labels}, free)
            assert status == wanted, text
        admin = await one.far.token("root2", Granted.ADMIN)
        path = f"/v1/nodes/{WORD}-pi/labels"
        assert (await one.say("PATCH", path, {"labels": {"room": "hall"}}, admin))[0] == 200


async def test_a_scope_is_given_kept_and_taken_away(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)

        async def grant(**wishes: Any) -> tuple[int, str]:
            return await one.say("POST", "/v1/users/ana/grant", wishes, admin)

        assert '"scope":"room=lab"' in (await grant(role="viewer"))[1]
        assert (await grant(role="admin"))[0] == 400
        assert (await grant(role="viewer", scope="room"))[0] == 400
        assert (await grant(role="viewer", scope="room=la*"))[0] == 400
        assert '"scope":"room=attic"' in (await grant(role="viewer", scope="room=attic"))[1]
        assert (await one.say("GET", "/v1/nodes/lab-pi"))[0] == 404
        assert (await grant(role="admin", scope=""))[0] == 200
        assert (await one.say("GET", "/v1/nodes/lab-pi"))[0] == 200


async def test_a_stream_ends_when_another_part_is_theirs(tmp_path) -> None:
    async with lab(tmp_path) as one:
        headers = {"Authorization": f"Bearer {one.token}"}
        async with one.far.session.ws_connect(one.far.url + "/v1/stream", headers=headers) as page:
            await page.send_json({"id": 1, "topic": "nodes"})
            assert "lab-pi" in await page.receive_str(timeout=10)
            await one.far.parts.apply(Grant, name="ana", role=Granted.OPERATOR, scope="room=attic")
            async with asyncio.timeout(10):
                while (await page.receive()).type is aiohttp.WSMsgType.TEXT:
                    pass


async def test_her_processes_need_isolation_and_cannot_ask_for_the_clouds_credentials(tmp_path) -> None:
    async with lab(tmp_path) as one:
        made = await _run(one.far, one.token, name="isolated")
        assert one.far.parts.cluster.workloads[made].spec.restricted is True
        status, text = await one.say("POST", "/v1/workloads", WORK | {"name": "asks", "cloud_metadata": True})
        assert (status, "metadata service" in text) == (400, True), text
