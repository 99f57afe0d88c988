"""Fixtures: two real agents for the tests of a file, and programs that use them."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client import Swarm
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.interpreters import use_open_python

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with seen_off(World(tmp_path_factory.mktemp("functions"))) as made:
        made.start_coordinator("--api", f"127.0.0.1:{free_port()}")
        use_open_python(made)
        for name in ("pi", "server"):
            made.device(name, token=made.token(), SWARM_MAX_CPU_CORES="1")
        for name in ("pi", "server"):
            made.wait_state(name, "ready")
        yield made


@pytest.fixture(scope="module")
def access(world: World) -> str:
    """An operator without the right to exec."""
    return world.stratoswarm_ok("users", "token", "ci", "--role", "operator", "--access").strip()


@pytest.fixture
def swarm(access: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Swarm]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STRATOSWARM_ACCESS", access)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    with Swarm() as made:
        yield made
    eventually(lambda: not made.workloads(), "the end of the workers")
    made.close()


def run(folder: Path, program: str, **env: str) -> subprocess.CompletedProcess[str]:
    (folder / "main.py").write_text(program)
    env = {**os.environ, "PYTHONPATH": f"{ROOT}:{folder / 'site-packages'}", **env}
    return subprocess.run(
        [sys.executable, "main.py"],
        cwd=folder,
        env=env,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
