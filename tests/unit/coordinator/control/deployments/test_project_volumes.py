"""Volumes of a whole application, when the workloads that mount them come and go."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.coordinator.nodes.volume_records import volumes_command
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


async def test_a_renamed_service_gets_the_volume_and_its_node(tmp_path) -> None:
    async with api(tmp_path) as client:
        await ready(client, "b")
        await deploy(client, DB, **SHARED)
        await placed(client, "db", 1)
        await report(client, Kept("db", 0, "data", used_ms=5))
        await ready(client, "a", "c")
        renamed = service("postgres", "data")
        plan = await deploy(client, renamed, dry_run=True, **SHARED)
        assert (plan["postgres"]["nodes"], plan["db"]["change"]) == ({"b": 1}, "remove")
        await deploy(client, renamed, **SHARED)
        assert (await shown(client, "postgres"))["spec"]["name"] == "db"
        assert (await deploy(client, renamed, **SHARED))["postgres"]["change"] == "unchanged"


@pytest.mark.parametrize("others", [(), (service("db"),)])
@pytest.mark.parametrize("is_recorded", [True, False])
async def test_a_volume_keeps_its_key_when_it_goes_to_another_service(tmp_path, others, is_recorded) -> None:
    async with api(tmp_path) as client:
        await ready(client, "b")
        await deploy(client, DB, service("worker", "own"), **(SHARED if is_recorded else {}))
        await report(client, Kept("db", 0, "data", used_ms=5), Kept("worker", 0, "own", used_ms=5))
        await deploy(client, service("worker", "own", "data"), *others, prune=True, **SHARED)
        volumes = (await shown(client, "worker"))["spec"]["volumes"]
        assert {one["name"]: one.get("of") for one in volumes} == {"own": None, "data": "db"}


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
