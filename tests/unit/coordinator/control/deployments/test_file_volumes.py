"""A file that a service writes to is a volume where its agent can keep it, and a warning elsewhere."""

from __future__ import annotations

import hashlib
from typing import Any

from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.control.deployments.test_deploy import placed, shown


async def with_file(client, content: bytes) -> dict[str, Any]:
    """Return the deployment of a service with a file."""
    digest = hashlib.sha256(content).hexdigest()
    await client.ask("PUT", f"/v1/content/{digest}?size={len(content)}", raw=content)
    initial = {"path": ".", "digest": digest, "size": len(content)}
    volume: dict[str, Any] = {"name": "users.db", "path": "/users.db", "initial": initial, "file": {}}
    web = {"name": "web", "kind": "container", "image": "web", "mode": "service", "together": {}}
    return {"app": "shop", "workloads": [web | {"volumes": [volume]}]}


async def deployed(client, content: bytes) -> tuple[str, str]:
    """Deploy a service with a file; return the change and the warnings."""
    body = await with_file(client, content)
    status, answer = await client.ask("POST", "/v1/deployments", body)
    assert status == 200, answer
    return "{change} {detail}".format(**answer["items"][0]), " ".join(answer["warnings"])


async def test_an_old_agent_gets_a_plain_file_and_a_volume_after_its_update(tmp_path) -> None:
    async with api(tmp_path) as client:
        uid = await client.parts.join("pi", profile=profile("pi", engine="docker"), capabilities=("docker",))
        client.parts.cluster.put_features(uid, tuple({*features.names()} - {features.FILE_VOLUMES}))
        restore = {"deployment": await with_file(client, b"one"), "trees": ["volumes/web/0/users.db"]}
        _, answer = await client.ask("POST", "/v1/restores", restore)
        assert "would not get its data in /users.db" in answer["error"]["what"]
        assert "makes to /users.db are lost at its next start" in (await deployed(client, b"one"))[1]
        await placed(client, "web", 1)
        spec = (await shown(client, "web"))["spec"]
        assert ([file["path"] for file in spec["files"]], spec.get("volumes", [])) == (["users.db"], [])

        client.parts.cluster.put_agent(uid, AGENT)
        assert "has written so far are not kept" in (await deployed(client, b"one"))[1]
        assert await deployed(client, b"one") == ("unchanged ", "")
        assert await deployed(client, b"two") == ("update files users.db", "")


async def test_a_folder_without_a_listing_restarts_nothing_until_it_changes(tmp_path) -> None:
    async with api(tmp_path) as client:

        async def deploy(content: bytes) -> str:
            body = await with_file(client, content)
            volume = body["workloads"][0]["volumes"][0]
            del volume["file"]
            volume["initial"]["unpack"] = True
            volume["listing"] = {key: volume["initial"][key] for key in ("digest", "size")}
            _, answer = await client.ask("POST", "/v1/deployments", body)
            return " ".join((answer["items"][0]["change"], *answer["warnings"]))

        uid = await client.parts.join("pi", profile=profile("pi", engine="docker"), capabilities=("docker",))
        client.parts.cluster.put_features(uid, tuple({*features.names()} - {features.LISTINGS}))
        assert "gets no later changes" in await deploy(b"one")
        await placed(client, "web", 1)
        client.parts.cluster.put_agent(uid, AGENT)
        assert (await deploy(b"one")).startswith("unchanged web keeps")
        assert [await deploy(b"second"), await deploy(b"second")] == ["update", "unchanged"]
        assert (await shown(client, "web"))["spec"]["volumes"][0]["earlier"]["size"] == len(b"one")
