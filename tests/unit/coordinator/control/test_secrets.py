"""Secrets by the admin API: in they go, and no answer has them."""

from __future__ import annotations

import base64
import json
import sqlite3

import pytest

from tests.unit.coordinator.api.test_api import WORK, api

CANARY = b"canary-of-the-api"


def value(text: bytes = CANARY, **more: bool) -> dict[str, object]:
    return {"value": base64.b64encode(text).decode(), **more}


async def test_a_secret_is_set_listed_updated_and_removed_and_never_shown(tmp_path) -> None:
    async with api(tmp_path) as client:
        _, made = await client.ask("PUT", "/v1/secrets/password", value())
        assert (made["name"], made["used_by"], made["updated"]) == ("password", [], [])
        service = {**WORK, "mode": "service", "secrets": ["password"]}
        _, work = await client.ask("POST", "/v1/workloads", service)
        assert work["spec"]["secrets"] == [{"name": "password", "version": made["set_ms"]}]
        _, again = await client.ask("PUT", "/v1/secrets/password", value())
        assert (again["set_ms"], again["updated"]) == (made["set_ms"], [])
        _, other = await client.ask("PUT", "/v1/secrets/password", value(b"another"))
        assert (other["updated"], other["set_ms"] > made["set_ms"]) == (["work"], True)
        _, listed = await client.ask("GET", "/v1/secrets")
        assert [(one["name"], one["used_by"]) for one in listed["items"]] == [("password", ["work"])]
        assert await client.error("DELETE", "/v1/secrets/password") == (400, "SWL-541")
        await client.ask("POST", "/v1/workloads/work/stop", {})
        await client.ask("DELETE", "/v1/secrets/password", {})
        assert (await client.ask("GET", "/v1/secrets"))[1]["items"] == []
        _, log = await client.ask("GET", "/v1/audit?all=true")
        assert {"set-secret", "remove-secret"} <= {one["action"] for one in log["items"]}
        shown = json.dumps([made, again, other, listed, log]).encode()
        assert not any(
            text in shown for text in (CANARY, base64.b64encode(CANARY)[:-4], CANARY.hex().encode())
        )
        files = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()]
        assert not [content for content in files if CANARY in content]


async def test_a_restart_brings_the_value_that_a_secret_has_now(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.ask("PUT", "/v1/secrets/password", value())
        await client.ask("POST", "/v1/workloads", {**WORK, "mode": "service", "secrets": ["password"]})
        _, other = await client.ask("PUT", "/v1/secrets/password", value(b"another", update=False))
        assert other["updated"] == []
        _, work = await client.ask("POST", "/v1/workloads/work/restart", {})
        assert work["spec"]["secrets"] == [{"name": "password", "version": other["set_ms"]}]


async def test_an_unknown_secret_is_refused_with_the_command_that_sets_it(tmp_path) -> None:
    async with api(tmp_path) as client:
        asked = {**WORK, "secrets": ["nope"]}
        status, refusal = await client.ask("POST", "/v1/workloads", asked)
        refusal = refusal["error"]
        assert (status, refusal["code"], refusal["next"]) == (404, "SWL-540", "stratoswarm secret set nope")
        status, refusal = await client.ask("POST", "/v1/deployments", {"workloads": [{**asked, "name": "a"}]})
        assert (status, refusal["error"]["code"]) == (404, "SWL-540")


async def test_a_value_that_cannot_be_taken_is_not_repeated(tmp_path) -> None:
    async with api(tmp_path) as client:
        for body in (value(b""), {"value": "canary!"}, {"value": ["canary"]}, value(b"canary" * 10_000)):
            status, refusal = await client.ask("PUT", "/v1/secrets/password", body)
            assert (status, refusal["error"]["code"]) == (400, "SWL-608")
            told = json.dumps(refusal)
            assert "canary" not in told
            assert base64.b64encode(b"canary").decode() not in told
        assert (await client.ask("PUT", "/v1/secrets/No.", value()))[1]["error"]["code"] == "SWL-608"


@pytest.mark.parametrize("text", [b"canary", b"canary:", b":canary", b"def canary():\n    pass\n"])
async def test_the_login_of_a_registry_has_a_user_and_a_password(tmp_path, text: bytes) -> None:
    async with api(tmp_path) as client:
        status, refusal = await client.ask("PUT", "/v1/secrets/registry%2Fghcr.io", value(text))
        assert (status, "USER:PASSWORD" in refusal["error"]["what"]) == (400, True)
        assert "canary" not in json.dumps(refusal)
        assert (await client.ask("PUT", "/v1/secrets/registry%2Fghcr.io", value(b"me:a:b\n")))[0] == 200


async def test_the_login_of_a_registry_goes_with_the_images_from_there(tmp_path) -> None:
    async with api(tmp_path) as client:
        status, _ = await client.ask("PUT", "/v1/secrets/registry%2Fghcr.io", value(b"me:secret"))
        assert status == 200
        for image, needs in (("ghcr.io/me/web", ["registry/ghcr.io"]), ("me/web", []), ("web:2", [])):
            _, work = await client.ask("POST", "/v1/workloads", {"kind": "container", "image": image})
            assert [one["name"] for one in work["spec"]["secrets"]] == needs
        _, again = await client.ask("PUT", "/v1/secrets/registry%2Fghcr.io", value(b"me:other"))
        assert (again["updated"], len(again["used_by"])) == ([], 1)
        assert await client.error("DELETE", "/v1/secrets/registry%2Fghcr.io") == (400, "SWL-541")
        assert await client.error("PUT", "/v1/secrets/other%2Fx", value()) == (400, "SWL-608")


async def test_every_name_of_docker_hub_means_it(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.ask("PUT", "/v1/secrets/registry%2Findex.docker.io", value(b"me:secret"))
        for image in ("me/web", "docker.io/me/web", "registry-1.docker.io/me/web"):
            _, work = await client.ask("POST", "/v1/workloads", {"kind": "container", "image": image})
            assert [one["name"] for one in work["spec"]["secrets"]] == ["registry/index.docker.io"]


async def test_a_dry_run_tells_a_changed_secret_from_one_that_is_the_same(tmp_path) -> None:
    async with api(tmp_path) as client:
        _, tried = await client.ask("PUT", "/v1/secrets/shop.code", value(dry_run=True))
        assert (tried["set_ms"], tried["is_same"]) == (0, False)
        assert (await client.ask("GET", "/v1/secrets"))[1]["items"] == []
        shop = {
            "workloads": [{**WORK, "name": "a", "mode": "service", "secrets": ["shop.code"]}],
            "dry_run": True,
        }
        assert (await client.ask("POST", "/v1/deployments", shop))[0] == 404
        _, planned = await client.ask("POST", "/v1/deployments", {**shop, "new_secrets": ["shop.code"]})
        assert [item["change"] for item in planned["items"]] == ["create"]

        await client.ask("PUT", "/v1/secrets/shop.code", value(update=False))
        await client.ask("POST", "/v1/deployments", {**shop, "dry_run": False})
        _, again = await client.ask("PUT", "/v1/secrets/shop.code", value(update=False))
        assert again["is_same"]
        _, log = await client.ask("GET", "/v1/audit?all=true")
        assert [entry["action"] for entry in log["items"]].count("set-secret") == 1
        assert (await client.ask("PUT", "/v1/secrets/shop.code", value(dry_run=True)))[1]["is_same"]
        assert not (await client.ask("PUT", "/v1/secrets/shop.code", value(b"x", dry_run=True)))[1]["is_same"]
        for new, change in ([], "unchanged"), (["shop.code"], "update"):
            _, planned = await client.ask("POST", "/v1/deployments", {**shop, "new_secrets": new})
            assert [item["change"] for item in planned["items"]] == [change]


async def test_one_more_secret_costs_the_database_as_many_steps_as_the_first(tmp_path, monkeypatch) -> None:
    steps, connect = [0], sqlite3.connect

    def count() -> None:
        steps[0] += 1

    def counting(*words, **options) -> sqlite3.Connection:
        connection = connect(*words, **options)
        connection.set_progress_handler(count, 1)
        return connection

    monkeypatch.setattr(sqlite3, "connect", counting)
    costs = []
    async with api(tmp_path) as client:
        for number in range(100):
            before = steps[0]
            await client.ask("PUT", f"/v1/secrets/secret-{number}", value())
            costs.append(steps[0] - before)
    assert 0 < min(costs[-10:]) <= min(costs[1:10]) * 1.1
