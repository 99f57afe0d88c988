"""An engine that is too old, or newer than the tested ones, is named wherever a user looks."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.fakes.engines import fake_engine
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(180)


@pytest.mark.parametrize(
    ("api", "said", "way_out"),
    [
        ("1.23", "is too old: API 1.30 or newer is needed", "update the engine"),
        ("1.99", "has API version 1.99, but Swarmlet uses 1.51", "update swarmlet"),
    ],
    ids=["too old", "newer"],
)
def test_doctor_the_start_and_why_name_the_version_and_the_way_out(
    world: World, tmp_path: Path, api: str, said: str, way_out: str
) -> None:
    def act(socket: str) -> None:
        world.start_coordinator()
        agent = world.device("a", token=world.token("--allow", "docker"), SWARM_DOCKER_HOST=socket)
        world.wait_state("a", "ready")
        world.stratoswarm("run", "-d", "--name", "w", "img")
        why = eventually(lambda: said in (done := world.stratoswarm("why", "w")).stdout and done, "why")
        doctor = world.swarmlet("doctor", "--data-dir", str(tmp_path / "a"), SWARM_DOCKER_HOST=socket)
        for text in (agent.output, why.stdout + why.stderr, doctor.stdout):
            assert said in " ".join(text.split())
            assert way_out in " ".join(text.split())
        world.end()

    async def run() -> None:
        async with fake_engine(tmp_path / "e.sock") as engine:
            engine.version |= {"ApiVersion": api}
            await asyncio.to_thread(act, f"unix://{engine.path}")

    asyncio.run(run())
