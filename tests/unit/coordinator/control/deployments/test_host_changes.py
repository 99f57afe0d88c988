"""The coordinator refuses a deployment that would hide data, or take over a node's routes."""

from __future__ import annotations

from swarmlet.model.people import Granted
from tests.unit.coordinator.control.access.test_scopes import SERVICE, lab

BOX = {
    "name": "db",
    "kind": "container",
    "image": "box",
    "mode": "service",
    "constraints": ["label.room==lab"],
}


async def test_a_container_with_a_volume_does_not_become_a_process(tmp_path) -> None:
    async with lab(tmp_path) as room:
        admin = await room.far.token("root2", Granted.ADMIN)

        async def deploy(fields: dict[str, object], volume: str) -> tuple[int, str]:
            workload = fields | {"name": "db", "volumes": [{"name": volume, "path": "/data"}]}
            return await room.say("POST", "/v1/deployments", {"app": "shop", "workloads": [workload]}, admin)

        assert (await deploy(BOX, "data"))[0] == 200
        status, text = await deploy(SERVICE, "data")
        assert (status, "holds the data of a container" in text) == (400, True), text
        assert (await deploy(SERVICE, "fresh"))[0] == 200


async def test_a_restricted_user_chooses_no_subnet(tmp_path) -> None:
    async with lab(tmp_path) as room:
        workload = BOX | {"together": {"networks": [{"name": "back", "subnet": "10.0.0.0/24"}]}}
        status, text = await room.say("POST", "/v1/deployments", {"app": "own", "workloads": [workload]})
        assert (status, "cannot choose the subnet" in text) == (400, True), text
