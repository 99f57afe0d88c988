"""Apps that the last release has renamed, stopped and removed are adopted with their data."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import seen_off
from tests.integration.released import programs

pytestmark = [pytest.mark.docker, pytest.mark.timeout(400)]


class Projects:
    """Compose projects in folders; each start of a service appends the service's name to its volume."""

    def __init__(self, world: World, image: str) -> None:
        self._world, self._image = world, image

    def deploy(self, folder: str, service: str, *words: str):
        file = self._world.directory / folder / "compose.yaml"
        file.parent.mkdir(parents=True, exist_ok=True)
        part = {
            "image": self._image,
            "command": ["sh", "-c", f"echo {service} >>/data/log; exec sleep 600"],
            "stop_grace_period": "0s",
            "healthcheck": {"test": ["CMD", "true"], "interval": "1s"},
            "volumes": ["data:/data"],
        }
        file.write_text(json.dumps({"services": {service: part}, "volumes": {"data": {}}}))
        return self._world.stratoswarm("deploy", str(file), *words, timeout_s=120)

    def read_starts(self, service: str) -> list[str]:
        return self._world.stratoswarm_ok("exec", service, "--", "cat", "/data/log").split()

    def list_states(self) -> dict[str, str]:
        apps = json.loads(self._world.stratoswarm_ok("apps", "-o", "json"))["items"]
        return {app["name"]: app["state"] for app in apps}


def test_each_app_keeps_its_services_and_its_data(tmp_path: Path) -> None:
    with shell_image() as image, seen_off(World(tmp_path)) as world:
        projects, run = Projects(world, image), world.stratoswarm_ok
        world.of_cluster = world.of_devices = programs()
        world.start_coordinator()
        agent = world.device("pi", token=world.token("--allow", "docker"), SWARM_ALLOW_EXEC="true")
        world.wait_state("pi", "ready")
        for app in ("renamed", "stopped", "removed"):
            projects.deploy(app, "db").check_returncode()
        run("stop", "renamed/db", "stopped/db")
        projects.deploy("renamed", "store", "--prune").check_returncode()
        run("rm", "removed")
        assert projects.list_states() == {"renamed": "partly-stopped", "stopped": "stopped"}

        assert (world.coordinator.stop(), agent.stop()) == (0, 0)
        world.of_cluster = world.of_devices = TODAY
        world.start_coordinator()
        world.device("pi", SWARM_ALLOW_EXEC="true")
        eventually(lambda: projects.list_states() == {"renamed": "running", "stopped": "stopped"}, "the apps")
        eventually(lambda: "adopt-apps" in run("audit", "-o", "json"), "the adoption")
        world.wait_state("pi", "ready")

        run("start", "stopped", timeout_s=120)
        projects.deploy("removed", "db").check_returncode()
        projects.deploy("new", "db").check_returncode()
        starts = map(projects.read_starts, ("renamed/store", "stopped/db", "removed/db", "new/db"))
        assert [*starts] == [["db", "store"], ["db", "db"], ["db", "db"], ["db"]]
        assert "another project" in projects.deploy("elsewhere/removed", "db").stderr
        for app in ("renamed", "stopped", "removed", "new"):
            run("rm", app, "--volumes", "--yes")
