"""The command line and the library without what macOS or Windows lack, against a real cluster."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World


@pytest.mark.parametrize("system", ["darwin", "windows"])
def test_a_person_on_another_system_uses_a_cluster(world: World, tmp_path: Path, system: str) -> None:
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    world.device("pi", token=world.token(), SWARM_ALLOW_EXEC="true")
    invitation = world.stratoswarm_ok("users", "invite", "ana", "-q", "--role", "admin", "--exec").strip()
    world.wait_state("pi", "ready")
    home = tmp_path / "ana"
    home.mkdir()
    ports = [str(free_port()), str(free_port())]
    done = subprocess.run(
        [sys.executable, "-P", Path(__file__).parents[1] / "other_system.py", system, invitation, *ports],
        cwd=home, env={"HOME": str(home), "DOCKER_HOST": f"unix://{home}/no.sock"}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    world.device("invited", token=done.stdout.split()[-1])
    world.wait_state("invited", "ready")


BUILD_AND_PUSH = """
import other_system, socket, types
from docker.transport import unixconn
unixconn.socket = types.SimpleNamespace(**vars(socket))  # stands for the package's named pipe
other_system.take_away("windows")
from client_use import run
run("login", input())
run("deploy", "--detach", "compose.yaml")
run("image", "push", "relayed-web")
"""


@pytest.mark.docker
def test_images_are_built_and_pushed_without_unix_sockets(world: World, tmp_path: Path, engine) -> None:
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    invitation = world.stratoswarm_ok("users", "invite", "ana", "-q", "--role", "admin")
    project, here = tmp_path / "relayed", Path(__file__).parents[1]
    project.mkdir()
    (project / "compose.yaml").write_text("services: {web: {build: .}}")
    (project / "Dockerfile").write_text('FROM scratch\nCOPY data /\nCMD ["/data"]\n')
    (project / "data").write_bytes(os.urandom(3_000_000))
    env = {
        "HOME": str(tmp_path),
        "PATH": os.environ["PATH"],
        "PYTHONPATH": f"{here}:{here.parents[1] / 'wheels'}",
        "DOCKER_HOST": os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock"),
    }
    done = subprocess.run(
        [sys.executable, "-c", BUILD_AND_PUSH],
        cwd=project, env=env, input=invitation, capture_output=True, text=True, check=False,
    )  # fmt: skip
    for image in engine.images("relayed-web", quiet=True):
        engine.remove_image(image, force=True)
    assert done.returncode == 0, done.stderr
    built, pushed = world.view("image", "ls")["items"]
    assert built["size"] == pushed["size"] > 3_000_000
