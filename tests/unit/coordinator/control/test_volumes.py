"""What the API says and asks before data is left behind."""

from __future__ import annotations

import pytest

from swarmlet.model.states import AssignmentState
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.control.deployments.test_deploy import deploy, placed, run_all, shown

DB = {
    "name": "db",
    "kind": "process",
    "command": ["store"],
    "mode": "service",
    "volumes": [{"name": "data", "path": "/data"}],
}


async def ready(client, *names: str) -> None:
    for name in names:
        client.parts.cluster.put_agent(await client.parts.join(name), AGENT)


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("POST", "/v1/nodes/a/availability", {"availability": "draining"}),
        ("POST", "/v1/workloads/db/migrate", {"node": "b"}),
        ("DELETE", "/v1/nodes/a", None),
    ],
)
async def test_no_step_parts_a_replica_from_its_data_unless_that_is_said(
    tmp_path, method, path, body
) -> None:
    async with api(tmp_path) as client:
        await ready(client, "a")
        await deploy(client, DB)
        await placed(client, "db", 1)
        await run_all(client, "db")
        await ready(client, "b")
        status, answer = await client.ask(method, path, body)
        assert (status, answer["error"]["code"]) == (400, "SWL-593")
        assert "leave data behind on a: data of db, replica 0" in answer["error"]["what"]
        if body is None:
            path += "?leave-volumes=true"
        else:
            body = {**body, "leave_volumes": True}
        assert (await client.ask(method, path, body))[0] == 200
        cluster = client.parts.cluster
        first = next(iter(cluster.assignments.values()))
        if method == "POST":
            await client.parts.until(lambda: cluster.assignments[first.assignment_id].stop)
            await client.parts.observe(first.assignment_id, AssignmentState.STOPPED)
        await client.parts.until(lambda: len(cluster.assignments) == 2)
        nodes = {one["epoch"]: one["node"] for one in (await shown(client, "db"))["assignments"]}
        assert nodes[2] == "b"


async def test_a_workload_that_runs_everywhere_and_failed_everywhere_can_be_deployed_anew(tmp_path) -> None:
    async with api(tmp_path) as client:
        await ready(client, "a")
        everywhere = {**DB, "mode": "daemon"}
        await deploy(client, everywhere)
        await placed(client, "db", 1)
        (first,) = client.parts.cluster.assignments
        await client.parts.observe(first, AssignmentState.FAILED, reason="its volume is full")
        larger = [{"name": "data", "path": "/data", "size_mb": 9}]
        again = await deploy(client, {**everywhere, "volumes": larger})
        assert again["db"]["change"] == "update"
        await client.parts.until(lambda: len(client.parts.cluster.assignments) == 2)


@pytest.mark.parametrize(
    ("more", "told"),
    [
        ({"name": ""}, "a workload with volumes needs a name"),
        ({"update": {"order": "start-first"}}, "two replicas cannot use a volume at the same time"),
        ({"volumes": [{"name": "a", "path": "/x"}, {"name": "a", "path": "/y"}]}, "volumes has a twice"),
        (
            {"volumes": [{"name": "a", "path": "/x"}, {"name": "b", "path": "x/y"}]},
            "the volume a is mounted at the same path",
        ),
        ({"volumes": [{"name": "a", "path": "/"}]}, "has the invalid path '/'"),
        ({"volumes": [{"name": "a", "path": "../x"}]}, "has the invalid path '../x'"),
        ({"volumes": [{"name": "a", "path": "/tmp/"}]}, "temporary files"),
    ],
)
async def test_a_volume_that_cannot_be_is_refused_with_the_reason(tmp_path, more, told) -> None:
    async with api(tmp_path) as client:
        status, answer = await client.ask("POST", "/v1/workloads", {**DB, **more})
        assert status == 400
        assert told in answer["error"]["what"]


async def test_a_backup_waits_for_a_node_that_a_restarted_coordinator_has_not_heard_from(tmp_path) -> None:
    async with api(tmp_path) as client:
        await ready(client, "a")
        await deploy(client, DB)
        await placed(client, "db", 1)
        await run_all(client, "db")
        client.parts.cluster.agents.clear()
        _, answer = await client.ask("POST", "/v1/backups/db/export", {"source": "a"})
        assert answer["error"]["code"] == "SWL-518", "after this error a backup goes on"
