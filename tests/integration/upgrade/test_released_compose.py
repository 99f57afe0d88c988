"""An app that the last release deployed is unchanged at each step of an upgrade."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes.images import shell_image
from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import seen_off
from tests.integration.released import programs

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

SHOP = """
services:
  seed:
    image: IMAGE
    command: [sh, -c, cat /a.txt >>/d/log]
    restart: "no"
    volumes: ["seeded:/d", "./a.txt:/a.txt"]
  web:
    image: IMAGE
    command: [sleep, "600"]
    stop_grace_period: 0s
    depends_on: {seed: {condition: service_completed_successfully}}
    environment: {KEY: 010, DEBUG: True}
    healthcheck: {test: [CMD, "true"], interval: 1s}
    working_dir: /tmp
    cap_drop: [ALL]
    sysctls: {net.core.somaxconn: 1024}
    volumes: ["seeded:/d:ro", "./a.txt:/a.txt:ro"]
volumes: {seeded: {}}
"""


def deploy(world: World, file: Path) -> dict[str, str]:
    """Deploy a file; return the change of each service."""
    items = json.loads(world.stratoswarm_ok("deploy", str(file), "-o", "json", timeout_s=120))["items"]
    return {item["name"].rpartition("/")[2]: item["change"] for item in items}


def inspect_app(world: World) -> tuple[str, str]:
    """Return when the container of ``web`` was started, and what the runs of ``seed`` have written."""
    read = partial(world.stratoswarm_ok, "exec", "web", "--", "cat")
    return read("/proc/1/stat").split()[21], read("/d/log")


def test_no_container_restarts_and_no_job_runs_again(tmp_path: Path) -> None:
    with shell_image() as image, seen_off(World(tmp_path)) as world:
        (file := tmp_path / "shop/compose.yaml").parent.mkdir()
        file.write_text(SHOP.replace("IMAGE", image))
        file.with_name("a.txt").write_text("once\n")
        world.of_cluster = world.of_devices = programs()
        world.start_coordinator()
        agent = world.device("pi", token=world.token("--allow", "docker"), SWARM_ALLOW_EXEC="true")
        world.wait_state("pi", "ready")
        assert deploy(world, file) == {"seed": "create", "web": "create"}
        started, unchanged = inspect_app(world), {"seed": "unchanged", "web": "unchanged"}

        assert world.coordinator.stop() == 0
        world.of_cluster = world.of_devices = TODAY
        world.start_coordinator()
        eventually(lambda: "0.4.0" in world.stratoswarm("problems").stdout, "the outdated agent connecting")
        # The job gets the engine's privileges for its next run; with its cap_drop, the service would restart.
        assert (deploy(world, file), inspect_app(world)) == (unchanged | {"seed": "adjust"}, started)

        assert agent.stop() == 0
        world.device("pi", SWARM_ALLOW_EXEC="true")
        eventually(lambda: world.wait_state("pi", "ready")["version"] == __version__, "the new agent")
        assert (deploy(world, file), inspect_app(world)) == (unchanged, started)
        world.stratoswarm_ok("stop", "--app", "shop")
