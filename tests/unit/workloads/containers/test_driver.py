"""Containers beside an engine that comes, goes and refuses (``tests/fakes/engines.py``)."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError
from swarmlet.model.workload import Resources
from swarmlet.workloads.containers.driver import ContainerDriver
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.storage.volumes import sizes_of
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError
from swarmlet.workloads.exit_reasons import describe
from swarmlet.workloads.logs.output import LogBuffer
from tests.fakes.engines import Answer, FakeEngine, fake_engine, refusal
from tests.fakes.waiting import until
from tests.unit.workloads.samples import assignment

NODE = Node("c" * 32, "11111111-2222-3333-4444-555555555555", "node-1")
DEADLINE_S = 30.0


class Bench:
    """A driver of containers beside a fake engine."""

    def __init__(self, engine: FakeEngine, driver: ContainerDriver) -> None:
        self.engine = engine
        self.driver = driver
        self.buffer = LogBuffer()

    def job(self, **spec: Any) -> Job:
        return Job(assignment(**{"image": "img", **spec}), spec.get("resources", Resources()))

    def said(self) -> str:
        return self.buffer.data().decode()

    async def until(self, condition: Callable[[], object]) -> None:
        await until(condition)


@asynccontextmanager
async def bench(path: Path, where: str | None = None) -> AsyncIterator[Bench]:
    async with fake_engine(path / "engine.sock") as engine, asyncio.TaskGroup() as tasks:
        made: list[asyncio.Task[None]] = []

        def spawn(work: Any) -> asyncio.Task[None]:
            made.append(tasks.create_task(work))
            return made[-1]

        driver = ContainerDriver(Engine(where or engine.path, NODE), NODE, spawn, SystemClock())
        yield Bench(engine, driver)
        await driver.close()
        for task in made:
            task.cancel()


def play(tmp_path: Path, act: Callable[[Bench], Awaitable[None]], where: str | None = None) -> None:
    async def run() -> None:
        async with bench(tmp_path, where) as one:
            await act(one)

    asyncio.run(run())


# ---- the engine goes and comes


def test_what_was_written_while_the_engine_was_away_follows_after_one_notice(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        run = await one.driver.start(one.job(), one.buffer)
        for number in range(3):
            one.engine.write(f"line {number}\n")
        await one.until(lambda: "line 2" in one.said())
        await one.engine.go_away()
        one.engine.write("line 3\nline 4\n")
        await one.until(lambda: "engine is unavailable" in one.said())
        await asyncio.sleep(0.1)
        await one.engine.begin()
        await one.until(lambda: "line 4" in one.said())
        one.engine.write("line 5\n")
        await one.until(lambda: "line 5" in one.said())
        one.engine.end()
        assert (await run.wait()).success
        *before, notice, four, five = (line for line in one.said().splitlines() if line != "line 3")
        assert before == ["line 0", "line 1", "line 2"]
        assert notice.startswith("... the container engine is unavailable")
        assert (four, five) == ("line 4", "line 5")
        assert one.said().count("line 3") == 1

    play(tmp_path, act)


def test_a_container_that_ended_while_the_engine_was_away_has_its_last_words(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        run = await one.driver.start(one.job(), one.buffer)
        one.engine.write("first\n")
        await one.until(lambda: "first" in one.said())
        await one.engine.go_away()
        one.engine.write("last\n")
        one.engine.end(3)
        await one.engine.begin()
        assert (await run.wait()).code == 3
        assert [line for line in one.said().splitlines() if not line.startswith("...")] == ["first", "last"]

    play(tmp_path, act)


def test_a_short_job_has_its_output_although_the_attach_failed(tmp_path: Path) -> None:
    async def refuse_attach(_method: str, path: str) -> None:
        if path.endswith("/attach"):
            raise refusal(500, "cannot attach")

    async def act(one: Bench) -> None:
        one.engine.meddle = refuse_attach
        run = await one.driver.start(one.job(), one.buffer)
        one.engine.write("the result\n")
        one.engine.end()
        assert (await run.wait()).success
        assert one.said() == "the result\n"

    play(tmp_path, act)


@pytest.mark.parametrize(
    ("oldest", "newest", "spoken"),
    [("1.12", "1.41", "1.41"), ("1.44", "1.99", "1.51"), ("1.100", "1.110", "1.100")],
)
async def test_an_engine_is_spoken_to_in_the_newest_tested_version_that_it_has(
    tmp_path: Path, oldest: str, newest: str, spoken: str
) -> None:
    async with fake_engine(tmp_path / "engine.sock") as fake:
        fake.version |= {"ApiVersion": newest, "MinAPIVersion": oldest}
        engine = Engine(fake.path, NODE)
        await engine.connect()
        await engine.close()
        assert engine.place("/info")[1] == f"/v{spoken}/info"


async def test_sizes_of_volumes_are_read_in_the_form_of_newer_engines(tmp_path: Path) -> None:
    async def usage(_method: str, path: str) -> None:
        if path == "/system/df":
            raise Answer(200, {"VolumeUsage": {"Items": [{"Name": "a", "UsageData": {"Size": 7}}]}})

    async with fake_engine(tmp_path / "engine.sock") as fake:
        fake.meddle, engine = usage, Engine(fake.path, NODE)
        assert await sizes_of(engine, ["a"]) == {"a": 7}
        await engine.close()


def test_an_engine_that_was_updated_is_spoken_to_in_its_new_version(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        one.engine.version |= {"ApiVersion": "1.41", "MinAPIVersion": "1.12"}
        run = await one.driver.start(one.job(), one.buffer)
        await one.engine.go_away()
        one.engine.version |= {"ApiVersion": "1.52", "MinAPIVersion": "1.44"}
        await one.engine.begin()
        one.engine.write("hello\n")
        await one.until(lambda: "hello" in one.said())
        assert "too old" not in one.said()
        one.engine.end()
        assert (await run.wait()).success

    play(tmp_path, act)


# ---- images


def test_a_silent_registry_holds_up_no_other_image_and_is_given_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("swarmlet.workloads.containers.pull_progress.SILENCE_S", 1.0)
    silent = asyncio.Event()

    async def act(one: Bench) -> None:
        async def meddle(_method: str, path: str) -> None:
            if path == "/images/create" and not silent.is_set():
                silent.set()
                await asyncio.Event().wait()

        one.engine.meddle = meddle
        stuck = asyncio.ensure_future(one.driver.prepare(one.job(image="registry.test/stuck")))
        await silent.wait()
        await one.driver.prepare(one.job(image="other"))
        assert not stuck.done()
        with pytest.raises(NotYetError, match=r"SWL-502.*registry has sent no data"):
            await stuck

    play(tmp_path, act)


@pytest.mark.parametrize("late", [False, True])
def test_an_image_that_is_removed_before_the_start_is_fetched_again(late: bool, tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        async def meddle(_method: str, path: str) -> None:
            if late and path == "/containers/create":
                raise refusal(404, "No such image: img")

        one.engine.meddle = meddle
        if not late:
            one.engine.images.clear()
        with pytest.raises(NotYetError, match="the image was removed while"):
            await one.driver.start(one.job(), one.buffer)

    play(tmp_path, act)


def test_an_image_for_another_processor_is_told_as_that(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        one.engine.images["img"] = {"Architecture": "arm64", "Config": {}}
        run = await one.driver.start(one.job(), one.buffer)
        one.engine.write("exec /app: exec format error\n", 2)
        one.engine.end(1)
        said = "SWL-514: the image img is for arm64 processors and the processor of the node node-1 is amd64"
        assert (await run.wait()).unstarted == said

    play(tmp_path, act)


# ---- what an engine refuses or warns of


def test_without_its_own_init_an_engine_runs_containers_all_the_same_and_says_so(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        async def meddle(_method: str, path: str) -> None:
            if path.endswith("/start") and one.engine.only().body["HostConfig"]["Init"]:
                raise refusal(400, 'exec: "docker-init": executable file not found in $PATH')

        one.engine.meddle = meddle
        run = await one.driver.start(one.job(), one.buffer)
        assert one.engine.only().body["HostConfig"]["Init"] is False
        assert "without an init" in run.note
        assert '"docker-init": executable file not found' in run.note

    play(tmp_path, act)


def test_a_removal_that_somebody_else_began_is_waited_for(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        await one.driver.start(one.job(), one.buffer)
        (old,) = one.engine.containers
        one.engine.end()
        looks = 0

        async def meddle(method: str, path: str) -> None:
            nonlocal looks
            if method == "DELETE" and path.endswith(old):
                raise refusal(409, f"removal of container {old} is already in progress")
            if path.endswith(f"{old}/json"):
                looks += 1
                if looks == 2:
                    del one.engine.containers[old]
            if path == "/containers/create" and old in one.engine.containers:
                raise refusal(409, "Conflict. The container name is already in use")

        one.engine.meddle = meddle
        await one.driver.start(one.job(epoch=2), one.buffer)
        assert old not in one.engine.containers

    play(tmp_path, act)


def test_what_an_engine_warns_of_is_told_with_the_start(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        one.engine.warnings = [
            "Memory limited without swap.",
            "The requested image's platform does not match",
        ]
        run = await one.driver.start(one.job(), one.buffer)
        assert run.note == "Memory limited without swap; The requested image's platform does not match"

    play(tmp_path, act)


def test_a_failure_for_want_of_a_place_to_write_says_where_there_is_one(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        run = await one.driver.start(one.job(), one.buffer)
        one.engine.write(
            '2026/12/19 [emerg] 1#1: mkdir() "/var/cache/nginx/x" failed (30: Read-only file system)\n'
        )
        one.engine.end(1)
        said = describe(await run.wait())
        assert said.startswith("exit code 1; /var/cache/nginx/x: with a read-only file system, a ")

    play(tmp_path, act)


# ---- finding an engine


def test_a_rootless_engine_is_used_where_the_machines_own_may_not_be(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    there = (str(tmp_path / "none"), "/forbidden", str(tmp_path / "engine.sock"))
    monkeypatch.setattr("swarmlet.workloads.containers.engine.usual_sockets", lambda _uid: there)
    connect = asyncio.open_unix_connection

    async def guarded(path: str, **options: Any) -> Any:
        if path == "/forbidden":
            raise PermissionError(path)
        return await connect(path, **options)

    monkeypatch.setattr(asyncio, "open_unix_connection", guarded)

    async def act(one: Bench) -> None:
        await one.driver.start(one.job(), one.buffer)
        assert "POST /containers/create" in one.engine.requests

    play(tmp_path, act, "auto")


def test_an_engine_that_is_not_up_yet_is_not_taken_for_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Our containers may run there; on the other they would be started a second time."""
    dead = tmp_path / "docker.sock"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(dead))
    there = (str(dead), str(tmp_path / "engine.sock"))
    monkeypatch.setattr("swarmlet.workloads.containers.engine.usual_sockets", lambda _uid: there)

    async def act(one: Bench) -> None:
        with pytest.raises(SwarmletError, match=f"nothing is listening on {dead}"):
            await one.driver.start(one.job(), one.buffer)
        assert one.engine.requests == []

    play(tmp_path, act, "auto")


def test_an_engine_that_went_away_is_not_taken_for_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    both = (str(tmp_path / "engine.sock"), str(tmp_path / "other.sock"))
    monkeypatch.setattr("swarmlet.workloads.containers.engine.usual_sockets", lambda _uid: both)

    async def run() -> None:
        async with (
            fake_engine(tmp_path / "engine.sock") as first,
            fake_engine(tmp_path / "other.sock") as other,
        ):
            engine = Engine("auto", NODE)
            await engine.connect()
            await first.go_away()
            engine.lost()
            with pytest.raises(SwarmletError, match="SWL-503"):
                await engine.connect()
            assert other.requests == []
            await first.begin()
            await engine.connect()
            await engine.close()

    asyncio.run(run())
