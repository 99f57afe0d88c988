"""The pause and the command of a backup do not disturb other commands in a container, nor leave it frozen."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from swarmlet.model.spec import Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.logs.output import LogBuffer
from tests.integration import own_engines as own
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(300)

PAUSES = 20


@pytest.fixture(params=["dockerd", "podman"])
def engine(request: pytest.FixtureRequest) -> Iterator[Path]:
    """An engine with the image ``shell``."""
    own.lacking(request.param)
    with own.cell() as cell:
        socket = getattr(own, request.param)(cell)
        own.with_shell(cell, socket)
        yield socket


async def check(run: Run) -> bool:
    return (await run.try_inside(("true",), LogBuffer())).success


async def session(run: Run) -> bool:
    async def drop(_stream: int, _data: bytes) -> None:
        pass

    started = await run.exec_session(("true",), None)
    try:
        return (await started.stream_output(drop)).success
    finally:
        await started.close()


@contextlib.asynccontextmanager
async def running(data: Path, engine: Path) -> AsyncIterator[Run]:
    async with workload_node(data, engine=str(engine)) as node:
        volumes = (Volume("data", "/data"),)
        await node.run(assignment(image="shell", command=("sleep", "1000"), volumes=volumes))
        await node.until_state(State.RUNNING)
        async with asyncio.timeout(120):
            yield node.supervisor._reconciler().runner.runs()["w.0.1"]
        await node.run()
        await node.until_state(State.STOPPED)


@pytest.mark.parametrize("command", [check, session])
def test_a_container_runs_on_after_pauses_between_commands(tmp_path: Path, engine: Path, command) -> None:
    async def run() -> None:
        async with running(tmp_path / "data", engine) as container:
            for turn in range(PAUSES):
                # Each pause meets another moment of a command's start.
                outcome = asyncio.ensure_future(command(container))
                await asyncio.sleep(turn * 0.003)
                await container.pause()
                await asyncio.sleep(0.1)
                await container.resume()
                assert await outcome

    asyncio.run(run())


def test_a_container_runs_on_after_a_pause_that_is_interrupted_at_any_moment(
    tmp_path: Path, engine: Path
) -> None:
    async def run() -> None:
        async with running(tmp_path / "data", engine) as container:

            async def backup() -> None:
                async with contextlib.AsyncExitStack() as paused:
                    paused.push_async_callback(container.resume)
                    await container.pause()

            for turn in range(PAUSES):
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(backup(), turn * 0.003)
                assert await check(container)

    asyncio.run(run())


def test_a_health_check_runs_beside_a_dump_and_each_gets_its_own_exit_code(
    tmp_path: Path, engine: Path
) -> None:
    async def run() -> None:
        async with running(tmp_path / "data", engine) as container:

            async def code_of(script: str) -> int | None:
                return (await container.try_inside(("sh", "-c", script), LogBuffer())).code

            assert await asyncio.gather(*(code_of(f"exit {code}") for code in range(4))) == [0, 1, 2, 3]
            dump = asyncio.ensure_future(
                code_of("touch /tmp/began; until [ -e /tmp/end ]; do sleep 0.1; done; exit 7")
            )
            assert await code_of("until [ -e /tmp/began ]; do sleep 0.1; done") == 0
            assert await code_of("touch /tmp/end") == 0
            assert await dump == 7

    asyncio.run(run())
