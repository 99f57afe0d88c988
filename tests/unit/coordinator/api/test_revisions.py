"""The revisions of an app: what makes one, what it keeps, and what a rollback to it gives."""

from __future__ import annotations

import base64

from swarmlet.coordinator.apps.targets import MOST_REVISIONS
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import Prune
from swarmlet.coordinator.store.work_commands import PushImage
from swarmlet.model.digest import sha256_hex
from tests.unit.coordinator.api.test_api import Client, api
from tests.unit.coordinator.api.test_versions import deploy, settle

APP = "/v1/applications/shop"
CONTAINER = {"kind": "container", "image": "shop:1"}


async def list_revisions(client: Client) -> list[dict]:
    status, answer = await client.ask("GET", f"{APP}/revisions")
    assert status == 200, answer
    return answer["items"]


async def roll_back(client: Client, **body) -> dict:
    await settle(client)
    return (await client.ask("POST", f"{APP}/rollback", body))[1]


async def set_secret(client: Client, value: bytes) -> int:
    status, answer = await client.ask("PUT", "/v1/secrets/key", {"value": base64.b64encode(value).decode()})
    assert status == 200, answer
    return answer["set_ms"]


async def push(client: Client, number: int) -> str:
    data = str(number).encode()
    digest = sha256_hex(data)
    assert (await client.ask("PUT", f"/v1/content/{digest}?size={len(data)}", raw=data))[0] == 200
    await client.parts.apply(
        PushImage, name="shop:1", digest=digest, size=len(data), platforms=(), content={}
    )
    return digest


async def test_only_a_changed_definition_makes_a_revision_and_no_value_is_shown(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await deploy(client, env={"WORD": "first"})
        await deploy(client, env={"WORD": "second"})
        await settle(client)
        await deploy(client, env={"WORD": "second"}, replicas=3)
        for path in ("/v1/workloads/web/restart", f"{APP}/stop", f"{APP}/start"):
            assert (await client.ask("POST", path, {}))[0] == 200
        newer, older = await list_revisions(client)
        assert (newer["is_current"], newer["parts"][0]["changes"], newer["rollback"]) == (
            True,
            ["env WORD"],
            [],
        )
        assert (older["parts"][0]["change"], older["rollback"][0]["version"]) == ("create", 1)
        assert "second" not in str(newer)


async def test_a_rollback_keeps_todays_secrets_and_replicas(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await set_secret(client, b"leaked")
        await deploy(client, secrets=["key"], env={"WORD": "first"})
        workload_id = await deploy(client, secrets=["key"], env={"WORD": "second"}, replicas=2)
        version = await set_secret(client, b"new")
        await roll_back(client)
        spec, row = client.parts.cluster.whole_spec(workload_id), client.parts.cluster.workloads[workload_id]
        assert (spec.env, spec.secrets[0].version, row.wanted) == ({"WORD": "first"}, version, 2)


async def test_a_repeated_request_rolls_back_once(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await deploy(client, env={"WORD": "first"})
        workload_id = await deploy(client, env={"WORD": "second"})
        await settle(client)
        answers = [await client.ask("POST", f"{APP}/rollback", {}, key="once") for _ in range(2)]
        assert (answers[0], client.parts.cluster.whole_spec(workload_id).env) == (
            answers[1],
            {"WORD": "first"},
        )


async def test_each_offered_revision_keeps_its_built_image_and_an_older_one_does_not(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        digests = []
        for number in range(1, MOST_REVISIONS + 4):
            digests.append(await push(client, number))
            workload_id = await deploy(client, **CONTAINER)
            await settle(client)
        await client.parts.apply(Prune)
        offered = [one["revision"] for one in await list_revisions(client)]
        assert offered == [*range(MOST_REVISIONS + 3, 3, -1)]
        assert digests[0] not in {image.digest for image in await client.parts.store.read(queries.images)}
        assert "shop has no revision 1" in (await roll_back(client, revision=1))["error"]["what"]
        await roll_back(client, revision=4)
        assert client.parts.cluster.workloads[workload_id].spec.pushed.digest == digests[3]


async def test_a_start_runs_the_image_that_was_deployed_whatever_was_pushed_since(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        deployed = await push(client, 1)
        await deploy(client, **CONTAINER)
        await client.ask("POST", f"{APP}/stop", {})
        await push(client, 2)
        _, started = await client.ask("POST", f"{APP}/start", {})
        assert (
            client.parts.cluster.workloads[started["items"][0]["workload_id"]].spec.pushed.digest == deployed
        )


async def test_what_cannot_be_rolled_back_gets_a_reason(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        assert (await roll_back(client))["error"]["code"] == "SWL-504"
        await deploy(client)
        assert "no earlier version" in (await roll_back(client))["error"]["what"]
        await client.ask("POST", f"{APP}/stop", {})
        assert (await roll_back(client))["error"]["next"] == "stratoswarm start shop"
