"""Problems by cause through the API: what is one, when it ends, and what dismissing it does."""

from __future__ import annotations

from swarmlet.coordinator.control import problems
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store.commands import LabelNode, NodeTransition
from swarmlet.coordinator.store.dismissals import dismissals
from swarmlet.coordinator.views.problems import of_workloads
from swarmlet.coordinator.views.problems.causes import OUTAGE_MS
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from tests.fakes.mesh import QuietMesh
from tests.unit.coordinator.api.test_api import WORK, Client, api, services_of

SERVICE = {**WORK, "mode": "service", "restart": "always"}


async def listed(client: Client, query: str = "") -> list[dict]:
    return (await client.ask("GET", f"/v1/problems{query}"))[1]["items"]


async def summaries(client: Client) -> list[str]:
    return [one["summary"] for one in await listed(client)]


async def replicas(client: Client, workload_id: str, count: int = 1, version: int = 1) -> list[str]:
    def live() -> list[str]:
        records = client.parts.cluster.of_workload(workload_id)
        return [one.assignment_id for one in records if is_live(one) and one.version == version]

    await client.parts.until(lambda: len(live()) == count)
    return live()


async def started(client: Client, body: dict, count: int = 1) -> list[str]:
    _, made = await client.ask("POST", "/v1/workloads", body)
    ids = await replicas(client, made["workload_id"], count)
    for one in ids:
        await client.parts.observe(one, AssignmentState.RUNNING)
    return ids


async def turn(client: Client, uids: list[str], state: NodeState, later_ms: int = 0) -> None:
    for uid in uids:
        at_ms = client.parts.clock.wall_ms() + later_ms
        await client.parts.apply(NodeTransition, at_ms=at_ms, node_uid=uid, state=state, reason="test")


async def test_an_outage_is_one_problem_with_its_label_and_its_work(tmp_path) -> None:
    async with api(tmp_path) as client:
        uids = [await client.parts.join(f"till-{number}") for number in range(10)]
        for uid, city in zip(uids, ["bremen"] * 2 + ["cologne"] * 3 + ["berlin"] * 5, strict=True):
            await client.parts.apply(LabelNode, node_uid=uid, labels={"city": city, "kind": "till"})
        await started(
            client, {**SERVICE, "name": "pos", "mode": "daemon", "constraints": ["city!=berlin"]}, 5
        )
        assert await listed(client) == []
        await turn(client, uids[:5], NodeState.DOWN)
        await turn(client, uids[5:6], NodeState.DOWN, 2 * OUTAGE_MS)
        outage, later = await listed(client)
        assert outage["summary"] == "5 nodes are down, all with city bremen or cologne"
        assert [(one["name"], one["running"]) for one in outage["workloads"]] == [("pos", 0)]
        assert (later["summary"], later["rank"] > outage["rank"]) == ("till-5 is down", True)
        for path in ("/v1/workloads?view=brief", "/v1/workloads"):
            (row,) = (await client.ask("GET", path))[1]["items"]
            assert (row["state"], row["down"]) == ("running", True)
        assert b"\nstratoswarm_workloads_down 1" in (await client.ask("GET", "/v1/metrics"))[1]
        await turn(client, uids[:1], NodeState.READY)
        assert not (await client.ask("GET", "/v1/workloads/pos"))[1]["down"]


async def test_a_dismissed_outage_stays_away_and_a_new_one_does_not(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        pi, nas = await client.parts.join("pi"), await client.parts.join("nas")
        await turn(client, [pi], NodeState.DOWN)
        path = f"/v1/problems/{(await listed(client))[0]['problem_id']}/dismissal"
        await client.ask("POST", path, {})
        assert await listed(client) == []
        await turn(client, [nas], NodeState.DOWN, 1)
        assert [bool(one["dismissed_by"]) for one in await listed(client, "?all=true")] == [False, True]
        await client.ask("DELETE", path, {})
        assert await summaries(client) == ["nas, pi are down"]
        await client.ask("POST", path, {})
        await turn(client, [pi], NodeState.READY, 2)
        await turn(client, [pi], NodeState.DOWN, 1000)
        assert await summaries(client) == ["pi is down"]
        assert await client.error("POST", path, {}) == (400, "SWL-608")


async def test_a_dismissal_is_forgotten_when_its_symptom_was_absent_twice(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        context = Context.of_coordinator(services_of(client.parts, client.nodes, QuietMesh()), Role.OPERATOR)
        pi = await client.parts.join("pi", state=NodeState.DOWN)
        await client.ask("POST", f"/v1/problems/{(await listed(client))[0]['problem_id']}/dismissal", {})
        assert await problems.expire(context, set()) == set()
        await turn(client, [pi], NodeState.READY)
        absent = await problems.expire(context, set())
        assert absent == (await client.parts.store.read(dismissals)).keys() != set()
        await problems.expire(context, absent)
        assert await client.parts.store.read(dismissals) == {}


async def test_what_failed_is_a_problem_until_newer_work_has_its_name_or_it_is_stopped(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        for _ in range(2):
            (replica,) = await started(client, WORK)
            assert await listed(client) == []
            await client.parts.observe(replica, AssignmentState.FAILED, exit_code=3, reason="exit code 3")
            assert await summaries(client) == ["work has failed"]
        await client.ask("POST", "/v1/workloads/work/stop", {})
        assert await listed(client) == []


async def test_a_service_that_keeps_ending_is_down_and_those_that_wait_alike_are_one_problem(
    tmp_path,
) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        (replica,) = await started(client, SERVICE)
        await client.parts.observe(
            replica,
            AssignmentState.PREPARING,
            restarts=2,
            reason="exit code 1",
            cause=Cause(CauseKind.EXITED),
        )
        for name in "abcde":
            await client.ask("POST", "/v1/workloads", {**WORK, "name": name, "resources": {"cpu": 64}})
        await client.parts.until(
            lambda: sum(bool(one.pending_reason) for one in client.parts.cluster.workloads.values()) == 5
        )
        assert await summaries(client) == ["work keeps restarting", "a, b, c and 2 more are waiting"]


async def test_an_update_that_was_taken_back_is_a_problem_until_the_next_one(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")

        async def deploy(word: str) -> str:
            body = {"app": "shop", "workloads": [{**SERVICE, "command": ["sleep", word]}]}
            return (await client.ask("POST", "/v1/deployments", body))[1]["items"][0]["workload_id"]

        workload_id = await deploy("1")
        await client.parts.observe(*await replicas(client, workload_id), AssignmentState.RUNNING)
        await deploy("2")
        (new,) = await replicas(client, workload_id, version=2)
        await client.parts.observe(new, AssignmentState.FAILED, exit_code=1, reason="exit code 1")
        await client.parts.until(lambda: client.parts.cluster.workloads[workload_id].version == 1)
        (problem,) = await listed(client)
        assert problem["summary"] == "The update of shop/work failed"
        assert problem["detail"].endswith("exit code 1; version 1 is still running")
        assert b"\nstratoswarm_updates_failed 1" in (await client.ask("GET", "/v1/metrics"))[1]
        await deploy("3")
        assert await listed(client) == []


async def test_workloads_whose_domains_fail_alike_are_one_problem(tmp_path, monkeypatch) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        for name in ("blog", "shop"):
            await started(client, {**SERVICE, "name": name, "domains": [{"name": f"{name}.example.com"}]})
        assert await listed(client) == []
        monkeypatch.setattr(of_workloads, "LISTEN_MS", -1000)
        (problem,) = await listed(client)
        assert problem["summary"] == "blog, shop cannot be reached"
        assert problem["detail"].startswith("domains are off")


async def test_why_names_a_stopped_service_of_the_application(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        body = {"app": "shop", "workloads": [{**SERVICE, "name": name} for name in ("web", "db")]}
        await client.ask("POST", "/v1/deployments", body)
        await client.ask("POST", "/v1/workloads/db/stop", {})
        (reach,) = (await client.ask("GET", "/v1/workloads/web"))[1]["network"]["reaches"]
        assert (reach["names"], reach["why"]) == (["db"], "that workload is stopped")
