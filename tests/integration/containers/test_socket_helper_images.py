"""A node that leaves removes the images of socket helpers that no container uses."""

from __future__ import annotations

import contextlib
from pathlib import Path

import docker
import pytest

from tests.integration import own_engines as own
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(300)]

HELPER = "localhost/swarmlet-socket-helper-"


def leave(home: Home, name: str, engine: Path) -> None:
    words = [*home.of_devices.swarmlet, "leave", "--data-dir", str(home.directory / name)]
    command = home.start(words, f"{name}-leaves.log", home.host(name), SWARM_DOCKER_HOST=str(engine))
    assert command.process.wait(90) == 0, command.output


@pytest.mark.parametrize("program", ["dockerd", "podman"])
def test_the_last_node_of_an_engine_takes_the_image_along(tmp_path: Path, program: str) -> None:
    own.lacking(program, "busybox")
    with own.cell() as cell, home_in(tmp_path) as home:
        path = own.podman(cell) if program == "podman" else own.dockerd(cell, bridges=True)
        image = own.with_shell(cell, path)
        with contextlib.closing(docker.APIClient(f"unix://{path}")) as engine:

            def helpers() -> list[str]:
                tags = (tag for listed in engine.images() for tag in listed["RepoTags"] or ())
                return [tag for tag in tags if tag.startswith(HELPER)]

            engine.tag(image, f"{HELPER}earlier")
            home.start_cluster()
            agents = {}
            for name in ("left", "right"):
                token = home.token("--allow", "docker,ports")
                agents[name] = home.device(name, token=token, SWARM_DOCKER_HOST=str(path))
                home.wait_state(name, "ready")
            waits = ["sh", "-c", "httpd -p 80; trap exit TERM; sleep 999 & wait"]
            common = {"image": image, "command": waits, "update": {"healthy_for": "1s"}}
            workloads = {name: {**common, "constraints": [f"name=={name}"]} for name in agents}
            # One agent first: two that import the image together take its name from each other.
            home.deploy({"app": "shop", "workloads": dict.fromkeys(("left", "beside"), workloads["left"])})
            home.deploy({"app": "shop", "workloads": workloads})
            (current,) = helpers()
            assert "earlier" not in current

            leave(home, "left", path)
            assert helpers() == [current]

            # Without an agent, and with no container in the journal.
            home.stratoswarm_ok("stop", "right")
            eventually(lambda: not engine.containers(all=True), "no containers")
            assert agents["right"].stop() == 0
            leave(home, "right", path)
            assert helpers() == []
