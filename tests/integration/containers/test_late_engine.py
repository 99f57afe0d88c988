"""A container engine that comes after the agent, goes away and comes back."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off

pytestmark = pytest.mark.timeout(240)


def test_work_that_waits_for_an_engine_runs_once_that_answers(tmp_path: Path) -> None:
    own.lacking("dockerd")
    with own.cell() as cell, seen_off(World(tmp_path)) as world:

        def engine() -> str | None:
            return world.wait_state("a", "ready")["profile"]["container_engine"]

        def kill() -> None:
            cell.start(f"kill -9 $(cat {cell.place}/docker.pid); rm {cell.place}/docker.pid")
            eventually(lambda: engine() is None, "the report that the engine is gone")

        def replicas() -> list[tuple[str, str]]:
            return [(item["assignment_id"], item["state"]) for item in world.workload("w")["assignments"]]

        socket = own.dockerd(cell)
        image = own.loaded(cell, socket, tmp_path)
        cell.start(f"kill $(cat {cell.place}/docker.pid)")
        eventually(lambda: not (cell.place / "docker.pid").exists(), "the end of the engine", 60)
        world.start_coordinator()
        world.device("a", token=world.token("--allow", "docker"), SWARM_DOCKER_HOST=f"unix://{socket}")
        assert engine() is None
        run = ("run", "-d", "--name", "w", "--restart", "always", image, "--", "sleep", "forever")
        world.stratoswarm(*run)
        assert "start Docker or Podman on a" in world.stratoswarm_ok("why", "w")
        assert "start Docker or Podman on a" in world.stratoswarm("why", "w").stdout

        own.dockerd(cell)
        eventually(lambda: [state for _, state in replicas()] == ["running"], "the container", 60)
        before = replicas()
        kill()
        assert "is not responding" in world.swarmlet("status", "--data-dir", str(tmp_path / "a")).stderr
        own.dockerd(cell)
        eventually(engine, "the report that the engine is back", 60)
        assert replicas() == before
        assert "is not responding" not in world.swarmlet("status", "--data-dir", str(tmp_path / "a")).stderr
