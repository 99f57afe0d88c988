"""A privileged container on Docker and on Podman, and its socket after a restart of the engine."""

from __future__ import annotations

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(240)]


@pytest.mark.parametrize("kind", ["dockerd", "podman"])
def test_a_privileged_container_has_the_socket_of_its_engine_also_after_a_restart(
    home: Home, kind: str
) -> None:
    own.lacking(kind, "busybox")
    with own.cell(home.host("pi")) as cell:
        path = own.dockerd(cell, bridges=True) if kind == "dockerd" else own.podman(cell, rootless=False)
        image = own.with_shell(cell, path)
        home.start_cluster()
        token = home.token("--allow", "docker,exec")
        home.device("pi", token=token, SWARM_DOCKER_HOST=str(path), SWARM_PRIVILEGED="true")
        home.wait_state("pi", "ready")
        hub = {"image": image, "command": ["sleep", "9999"], "stop_grace_period": "0s", "privileged": True}
        hub |= {"restart": "always", "volumes": ["/var/run/docker.sock:/engine.sock"]}
        home.deploy({"name": "home", "services": {"hub": hub}}, "--privileged")
        home.stratoswarm_ok("exec", "hub", "--", "sh", "-c", "mount -t tmpfs none /dev/shm")

        def has_present_socket() -> bool:
            seen = home.stratoswarm("exec", "hub", "--", "stat", "-c", "%i %h %Y", "/engine.sock").stdout
            status = path.stat()
            return seen.split() == [str(status.st_ino), "1", str(int(status.st_mtime))]

        assert has_present_socket()
        if kind == "dockerd":  # its containers outlive it
            own.restart_dockerd(cell, bridges=True)
            eventually(has_present_socket, "a container with the new socket", 60)
        home.stratoswarm_ok("stop", "--app", "home")
