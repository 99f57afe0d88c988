"""Volumes of a whole application, when the workloads that mount them come and go."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.coordinator.nodes.volume_records import volumes_command
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Kept
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.control.deployments.test_deploy import deploy, placed, shown
from tests.unit.coordinator.control.test_volumes import DB, ready

SHARED = {"app_volumes": ["data", "own"]}


def service(name: str, *volumes: str) -> dict[str, Any]:
    return {**DB, "name": name, "volumes": [{"name": volume, "path": f"/{volume}"} for volume in volumes]}


async def report(client, *volumes: Kept) -> None:
    node = next(node for node in client.parts.cluster.nodes.values() if node.name == "b")
    await client.parts.state_writer.apply(volumes_command(node, volumes, client.parts.clock.wall_ms()))


async def refusal(client, *workloads: dict[str, Any], **more: Any) -> str:
    body = {"app": "shop", "workloads": workloads, "prune": True, **SHARED, **more}
    status, answer = await client.ask("POST", "/v1/deployments", body)
    assert status == 400, answer
    return f"{answer['error']['what']}; {answer['error']['next']}"


async def test_a_renamed_service_gets_the_volume_and_its_node_once_the_old_one_has_ended(tmp_path) -> None:
    async with api(tmp_path) as client:
        await ready(client, "b")
        await deploy(client, DB, **SHARED)
        await placed(client, "db", 1)
        renamed = service("postgres", "data")
        assert "stratoswarm stop shop/db " in await refusal(client, renamed, dry_run=True)
        await report(client, Kept("db", 0, "data", used_ms=5))
        await ready(client, "a", "c")
        [replica] = (await shown(client, "db"))["assignments"]
        await client.ask("POST", "/v1/workloads/db/stop")
        assert "stratoswarm stop shop/db " in await refusal(client, renamed), "it may still write"
        await client.parts.observe(replica["assignment_id"], AssignmentState.STOPPED)
        assert (await deploy(client, renamed, dry_run=True, **SHARED))["postgres"]["nodes"] == {"b": 1}
        await deploy(client, renamed, **SHARED)
        assert (await shown(client, "postgres"))["spec"]["name"] == "db"
        assert (await deploy(client, renamed, **SHARED))["postgres"]["change"] == "unchanged"


@pytest.mark.parametrize("others", [(), (service("db"),)])
async def test_a_volume_that_nobody_can_take_over_is_not_left_behind(tmp_path, others) -> None:
    async with api(tmp_path) as client:
        await ready(client, "b")
        await deploy(client, DB, service("worker", "own"), **SHARED)
        await report(client, Kept("db", 0, "data", used_ms=5), Kept("worker", 0, "own", used_ms=5))
        told = await refusal(client, service("worker", "own", "data"), *others)
        assert "worker would not find the data of the volume data" in told
        assert "let db mount data" in told
        await deploy(client, service("worker", "own", "fresh"), *others, prune=True, **SHARED)


async def test_other_volumes_belong_to_their_workload_and_other_applications_keep_theirs(tmp_path) -> None:
    async with api(tmp_path) as client:
        await ready(client, "b")
        await deploy(client, DB)
        await report(client, Kept("db", 0, "data", used_ms=5))
        await deploy(client, service("blog", "data"), app="blog", **SHARED)
        await deploy(client, service("cache", "data"), prune=True)
        assert [(await shown(client, name))["spec"]["name"] for name in ("blog", "cache")] == [
            "blog",
            "cache",
        ]
