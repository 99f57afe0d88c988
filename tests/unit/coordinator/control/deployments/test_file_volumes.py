"""A file that a service writes to is a volume."""

from __future__ import annotations

import hashlib
from typing import Any

from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.control.deployments.test_deploy import placed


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


async def test_a_deployment_says_when_a_plain_file_becomes_a_volume(tmp_path) -> None:
    async with api(tmp_path) as client:
        uid = await client.parts.join("pi", profile=profile("pi", engine="docker"), capabilities=("docker",))
        client.parts.cluster.put_agent(uid, AGENT)
        plain = await with_file(client, b"one")
        (volume,) = plain["workloads"][0].pop("volumes")
        plain["workloads"][0]["files"] = [volume["initial"] | {"path": "users.db"}]
        assert (await client.ask("POST", "/v1/deployments", plain))[0] == 200
        await placed(client, "web", 1)

        assert "has written so far are not kept" in (await deployed(client, b"one"))[1]
        assert await deployed(client, b"one") == ("unchanged ", "")
        assert await deployed(client, b"two") == ("update files users.db", "")
