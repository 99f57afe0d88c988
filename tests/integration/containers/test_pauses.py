"""The pause of a backup leaves no container frozen, whichever commands start in it at that moment."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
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


@pytest.mark.parametrize("command", [check, session])
def test_a_container_runs_on_after_pauses_between_commands(tmp_path: Path, engine: Path, command) -> None:
    async def run() -> None:
        async with workload_node(tmp_path / "data", engine=str(engine)) as node:
            volumes = (Volume("data", "/data"),)
            await node.run(assignment(image="shell", command=("sleep", "1000"), volumes=volumes))
            await node.until_state(State.RUNNING)
            container = node.supervisor._reconciler().runner.runs()["w.0.1"]
            for turn in range(PAUSES):
                # Each pause meets another moment of a command's start.
                outcome = asyncio.ensure_future(command(container))
                await asyncio.sleep(turn * 0.003)
                async with asyncio.timeout(60):
                    await container.pause()
                    await asyncio.sleep(0.1)
                    await container.resume()
                    assert await outcome
            await node.run()
            await node.until_state(State.STOPPED)

    asyncio.run(run())
