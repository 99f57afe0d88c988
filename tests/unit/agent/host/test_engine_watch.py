"""The agent notices what becomes of its container engine, and leaves one alone that does not change."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from swarmlet.agent.host import engine_watch
from swarmlet.agent.host.engine_watch import EngineWatch, read_signs
from swarmlet.hardware import engine
from tests.fakes.engines import fake_engine, refusal
from tests.fakes.waiting import until

DOCKER = "docker 29.1.2 (api 1.52)"


class Watched:
    """A watch, and the number of its checks."""

    def __init__(self, where: str) -> None:
        self.watch = EngineWatch(where, engine.EngineView(None, None, "", engine.Lack.ABSENT))
        self.checks = 0
        self.used = ""
        self.watch.in_use = self._in_use

    def _in_use(self) -> str:
        self.checks += 1
        return self.used

    async def idle(self, checks: int = 20) -> None:
        last = self.checks + checks
        await until(lambda: self.checks > last, "further checks")

    async def reports(self, version: str | None) -> None:
        await until(lambda: self.watch.report.version == version, f"the report of {version}")


@contextlib.asynccontextmanager
async def watching(where: Path | str) -> AsyncIterator[Watched]:
    watched = Watched(str(where))
    task = asyncio.create_task(watched.watch.run())
    try:
        yield watched
    finally:
        task.cancel()
        await asyncio.wait([task])


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine_watch, "CHECK_S", 0.001)


def test_an_engine_that_does_not_change_is_asked_once(tmp_path: Path) -> None:
    async def run() -> None:
        async with watching(tmp_path / "s") as watched:
            async with fake_engine(tmp_path / "s") as docker:
                await watched.reports(DOCKER)
                await watched.idle()
                assert docker.requests == ["GET /version", "GET /info"]
            await watched.reports(None)

    asyncio.run(run())


def test_behind_a_socket_that_stays_an_update_is_noticed_and_a_stop_starts_nothing(tmp_path: Path) -> None:
    async def run() -> None:
        pid = tmp_path / "docker.pid"
        pid.write_text("1")
        async with fake_engine(tmp_path / "s") as docker, watching(tmp_path / "s") as watched:
            await watched.reports(DOCKER)
            pid.unlink()
            await watched.idle()
            assert docker.requests == ["GET /version", "GET /info"]
            docker.version["Version"] = "30.0.0"
            pid.write_text("2")
            await watched.reports("docker 30.0.0 (api 1.52)")

    asyncio.run(run())


def test_an_engine_whose_socket_is_there_before_it_answers_is_asked_again(tmp_path: Path) -> None:
    async def starting(_method: str, _path: str) -> None:
        raise refusal(503, "not yet")

    async def run() -> None:
        async with fake_engine(tmp_path / "s") as docker, watching(tmp_path / "s") as watched:
            docker.meddle = starting
            await watched.idle(60)
            assert 3 < len(docker.requests) <= 6 + watched.checks // engine_watch.MOST_SKIPPED
            assert watched.watch.warning.startswith("containers cannot be run here: ")
            docker.meddle = None
            await watched.reports(DOCKER)
            assert watched.watch.warning == ""

    asyncio.run(run())


def test_another_engine_does_not_count_in_place_of_the_one_in_use(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, second = tmp_path / "a", tmp_path / "b"
    monkeypatch.setattr(engine, "usual_sockets", lambda _uid: (str(first), str(second)))

    async def run() -> None:
        async with fake_engine(second), watching("auto") as watched:
            await watched.reports(DOCKER)
            watched.used = str(first)
            await watched.reports(None)
            assert watched.watch.warning.endswith(f"restart the agent to use {second}")

    asyncio.run(run())


def test_the_socket_of_a_killed_engine_is_told_from_a_living_one_without_a_connection(tmp_path: Path) -> None:
    paths = (str(tmp_path / "s"),)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(paths[0])
        listener.listen()
        listener.settimeout(0)
        living = read_signs(paths)
        assert not read_signs(paths).has_news(living)
        with pytest.raises(BlockingIOError):
            listener.accept()
    assert read_signs(paths).has_news(living)


@pytest.mark.parametrize(("unit", "is_for_unit"), [("swarmlet", True), ("", False)])
def test_the_agent_of_a_unit_is_told_the_command_that_opens_the_engine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, unit: str, is_for_unit: bool
) -> None:
    monkeypatch.setattr(engine_watch, "own_unit", lambda: unit)
    path = str(tmp_path / "s")
    with socket.socket(socket.AF_UNIX) as closed:
        closed.bind(path)
        said = engine_watch.trouble_of(engine.EngineView(None, None, "", engine.Lack.FORBIDDEN), path)
    assert f"has no permission to use {path}: this agent cannot run containers" in said
    assert said.endswith("fix: sudo swarmlet join --at-boot --docker-host auto") is is_for_unit


def test_a_named_socket_that_is_missing_is_a_warning_until_it_comes(tmp_path: Path) -> None:
    path = str(tmp_path / "typo.sock")
    assert f"SWARM_DOCKER_HOST is {path}, " in EngineWatch(path, engine.find_engine(path)).warning
    assert EngineWatch(path, engine.EngineView(DOCKER, path, "")).warning == ""
    assert EngineWatch("off", engine.find_engine("off")).warning == ""
