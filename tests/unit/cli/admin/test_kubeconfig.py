"""``stratoswarm kubeconfig`` against a real admin socket and port."""

from __future__ import annotations

import asyncio
import contextlib
import os
import stat
from dataclasses import replace

import pytest
import yaml

from swarmlet.cli.cluster import main
from swarmlet.coordinator.api.server import served
from swarmlet.model.coordinator_paths import admin_socket
from tests.unit.coordinator.api.test_https_port import outside

OTHERS = {
    "clusters": [{"name": "work", "cluster": {"server": "https://work.example"}}],
    "users": [{"name": "work", "user": {"exec": {"command": "login", "env": None}}}],
    "contexts": [{"name": "swarmlet-test", "context": {"namespace": "shop"}}],
    "current-context": "work",
    "preferences": {"colors": True},
}


@contextlib.asynccontextmanager
async def command(tmp_path, *, is_open: bool = True):
    async with outside(tmp_path) as far:
        services = far.services if is_open else replace(far.services, reach=lambda: None)
        async with served(services, admin_socket(str(tmp_path), os.geteuid())):
            yield (
                far,
                lambda *words: asyncio.to_thread(main, ["kubeconfig", "--data-dir", str(tmp_path), *words]),
            )


async def test_the_entry_joins_what_the_file_has_and_its_token_works(tmp_path, monkeypatch) -> None:
    path, link = tmp_path / "real", tmp_path / "link"
    path.write_text(yaml.safe_dump(OTHERS))
    link.symlink_to(path)
    monkeypatch.setenv("KUBECONFIG", f":{link}:/nowhere")
    async with command(tmp_path) as (far, run):
        assert (await run(), await run()) == (0, 0)
        config = yaml.safe_load(link.read_text())
        (work, ours), (_, user) = config["clusters"], config["users"]
        assert (work, config["users"][0], config["preferences"]) == (
            *OTHERS["clusters"],
            *OTHERS["users"],
            OTHERS["preferences"],
        )
        assert ours["cluster"]["server"] == f"{far.url}/k8s"
        assert config["contexts"][0]["context"]["namespace"] == "shop"
        assert await far.ask("GET", "/k8s/api/v1/secrets", user["user"]["token"]) == (200, "")
    assert link.is_symlink()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


@pytest.mark.parametrize("text", ["{", "- a list", "users: {a: b}", "PATH: other"])
async def test_a_file_of_another_kind_stays_and_no_token_is_made(tmp_path, capsys, text) -> None:
    path = tmp_path / "config"
    path.write_text(text)
    async with command(tmp_path) as (far, run):
        assert await run("--file", str(path)) == 2
        assert not list(far.parts.cluster.people.everybody())
    assert "cannot update" in capsys.readouterr().err
    assert (path.read_text(), list(tmp_path.glob("config.*"))) == (text, [])


async def test_the_printed_entry_is_a_file_for_kubectl(tmp_path, capsys) -> None:
    async with command(tmp_path) as (far, run):
        assert await run("--file", "-") == 0
    assert yaml.safe_load(capsys.readouterr().out)["clusters"][0]["cluster"]["server"] == f"{far.url}/k8s"


async def test_a_closed_port_is_named_with_the_setting_that_opens_it(tmp_path, capsys) -> None:
    async with command(tmp_path, is_open=False) as (_, run):
        assert await run("--file", "-") == 2
    assert "STRATOSWARM_API=" in capsys.readouterr().err
