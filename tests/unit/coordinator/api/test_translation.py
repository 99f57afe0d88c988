"""A pasted file: it asks for what the same file in a folder does, and reads nothing of the coordinator."""

from __future__ import annotations

import base64
import json

import msgspec
import pytest

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.files import Files
from swarmlet.manifests.loader import load_file
from swarmlet.manifests.options import LoadOptions
from tests.unit.coordinator.api.test_api import Client, api

COMPOSE = """
services:
  web: {image: "shop:${TAG}", ports: ["8081:80"], depends_on: [db], env_file: .env}
  db: {image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"], secrets: [password]}
volumes: {data: }
secrets: {password: {environment: PASSWORD}}
"""
VARIABLES = "TAG=2\nPASSWORD=made-up\n"


class NoFacts:
    nodes = workloads = all_workloads = volumes = folders = ()
    can_build = False

    def removed(self, app: str) -> tuple[()]:
        return ()


async def translated(client: Client, text: str, **more: str) -> dict:
    status, answer = await client.ask("POST", "/v1/deployments/translation", {"text": text, **more})
    assert status == 200, answer
    return answer


async def test_it_asks_for_the_same_as_in_a_folder_and_its_request_is_taken(tmp_path) -> None:
    (folder := tmp_path / "shop").mkdir()
    (folder / ".env").write_text(VARIABLES)
    files = Files(["-"], {"-": COMPOSE.encode()}, LocalFolder(str(folder)))
    (expected,) = load_file(files, {}, NoFacts(), LoadOptions()).requests
    async with api(tmp_path) as client:
        answer = await translated(client, COMPOSE, variables=VARIABLES, project="shop")
        assert answer["request"] == json.loads(msgspec.json.encode(expected))
        assert [base64.b64decode(value) for value in answer["secrets"].values()] == [b"made-up"]
        trial = answer["request"] | {"dry_run": True, "new_secrets": [*answer["secrets"]]}
        _, plan = await client.ask("POST", "/v1/deployments", trial)
        assert {item["name"]: item["change"] for item in plan["items"]} == {"web": "create", "db": "create"}
        assert client.parts.cluster.workloads == {}


@pytest.mark.parametrize(
    "text",
    [
        "services: {a: {image: x, env_file: FILE}}",
        "services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: FILE}}",
        "services: {a: {image: x, configs: [c]}}\nconfigs: {c: {file: FILE}}",
        "services: {a: {extends: {file: FILE, service: b}}}",
        "include: [FILE]\nservices: {a: {image: x}}",
        "services: {a: {image: x, environment: [HIDDEN, 'B=${HIDDEN}'], volumes: ['FILE:/x', '~/y:/y']}}",
        "services: {a: {build: FILE}}",
        "workloads: {a: {command: [x], files: [FILE]}}",
        "workloads: {a: {kind: python, source: FILE}}",
        "docker run --env-file FILE -e HIDDEN x",
    ],
)
async def test_it_reads_neither_disk_nor_environment(tmp_path, monkeypatch, text: str) -> None:
    monkeypatch.setenv("HIDDEN", "of-the-coordinator")
    (file := tmp_path / "file").write_text("A=of-the-coordinator\n")
    async with api(tmp_path, planning=False) as client:
        there = await translated(client, text.replace("FILE", str(file)), project="p")
        file.unlink()
        assert there == await translated(client, text.replace("FILE", str(file)), project="p")
        assert "of-the-coordinator" not in json.dumps(there)
        assert there["faults"] or there["warnings"]


async def test_faults_have_their_lines_and_a_missing_folder_and_name_are_told(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        (fault,) = (await translated(client, "services:\n  a:\n    image: x\n    prots: []\n"))["faults"]
        assert fault["line"] == 4
        text = "services: {a: {image: x, volumes: ['./data:/data']}}"
        assert "needs a name" in (await translated(client, text))["faults"][0]["text"]
        answer = await translated(client, text, project="p")
        assert "has no project folder" in answer["warnings"][-1]
        (fault,) = (await translated(client, text, project="p", variables="A=1\nB='open"))["faults"]
        assert ".env has no closing quotation mark" in fault["text"]
        manifest = "apiVersion: v1\nkind: Pod\n"
        assert "name" in str((await translated(client, manifest))["faults"])


async def test_a_second_docker_run_neither_replaces_an_app_nor_misses_its_volume_unasked(tmp_path) -> None:
    async with api(tmp_path) as client:
        first = await translated(client, "docker run -v downloads:/d redis")
        assert first["warnings"] == []
        await client.ask("POST", "/v1/deployments", first["request"])
        (fault,) = (await translated(client, "docker run --name tv -v downloads:/d redis"))["faults"]
        assert "would not share downloads" in str(fault)
        (fault,) = (await translated(client, "docker run redis"))["faults"]
        assert "the app redis exists already" in str(fault)
        again = await translated(client, "docker run --name redis -v downloads:/d redis")
        assert (again["faults"], again["request"]["app"]) == ([], "redis")
