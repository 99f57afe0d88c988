"""The tutorial works as it is written: a shell types each command, and gets the shown output."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_NODE
from tests.fakes.images import no_containers_left, shell_image
from tests.integration.harness import BIN, World, eventually, free_port
from tests.readme import example, shows

pytestmark = [pytest.mark.core, pytest.mark.docker, pytest.mark.timeout(240)]

PAGE = (Path(__file__).parents[3] / "docs/start/tutorial.md").read_text()
#: Spares the ten seconds for which each deployment watches a new version.
QUICK = "services: {web: {deploy: {update_config: {monitor: 0s}}}}"
#: Commands that the reader leaves running.
LASTING = re.compile(r"stratoswarm up|swarmlet join")
#: Commands that only look, and are repeated until the cluster is there.
LOOKING = re.compile(r"curl |stratoswarm (ps|nodes ls)")


def settings(world: World, machine: str) -> dict[str, str]:
    """Return what keeps the machines of the tutorial apart on this one, and on its loopback."""
    path = {"PATH": f"{BIN}:{os.environ['PATH']}"}
    if machine != "desk":
        data = str(world.directory / machine)
        return path | {"SWARM_DATA_DIR": data, "SWARM_NODE_NAME": machine, "SWARM_API_PORT": "0"}
    return path | {
        "STRATOSWARM_DATA_DIR": str(world.cluster_dir),
        "STRATOSWARM_ANNOUNCE": "false",
        "STRATOSWARM_BIND": "127.0.0.1",
        "STRATOSWARM_PORT": str(world.port),
    }


def typed(world: World, machine: str, command: str, shown: str) -> str:
    """Type a command on a machine, hold its output against the page's, and return it."""
    env = settings(world, machine)
    if LASTING.match(command):
        running = world.start(["sh", "-c", f"exec {command}"], f"{machine}.log", **env)
        eventually(lambda: shows(running.output, shown), f"the output of {command}")
        return running.output

    def run() -> subprocess.CompletedProcess[str]:
        words, folder = ["sh", "-c", command], world.directory / "folder"
        return subprocess.run(
            words, cwd=folder, env=os.environ | env, capture_output=True, text=True, check=False
        )

    if LOOKING.match(command):
        eventually(lambda: shows(run().stdout, shown), f"the output of {command}")
        return ""
    done = run()
    print(f"{machine}$ {command}\n{done.stderr}{done.stdout}")
    assert (done.returncode, shows(done.stderr + done.stdout, shown)) == (0, True)
    return done.stderr + done.stdout


def test_the_tutorial_works_as_it_is_written(world: World, engine: docker.APIClient) -> None:
    world.port, token, first_output = free_port(), "", {}
    with shell_image() as image, contextlib.ExitStack() as cleanup:
        page = PAGE.replace("busybox:1.37", image).replace("8000", str(free_port())).replace("$ sudo ", "$ ")
        (compose,) = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
        (world.directory / "folder").mkdir()
        (world.directory / "folder/compose.yaml").write_text(compose)
        (world.directory / "folder/compose.override.yaml").write_text(QUICK)
        session = "".join(re.findall(r"```console\n(.*?)```", page, re.DOTALL))
        for machine, command, shown in re.findall(r"(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", session):
            output = typed(world, machine, command.replace("TOKEN", token), shown)
            first_output.setdefault(command, output)
            if minted := re.search(r"(?m)^swarm_join_\S+", output):
                token = minted[0]
            if machine != "desk":
                label = f"{LABEL_NODE}={world.wait_state(machine, 'ready')['node_uid']}"
                cleanup.callback(remove_networks, engine, label)
                cleanup.enter_context(no_containers_left(label))
        assert (world.directory / "folder/diary.tar").exists()
        assert world.view("volume", "ls")["items"] == []
    _, shown = example("(curl")  # the line ends in a join
    assert shows(first_output["swarmlet join --token TOKEN"], shown)
    command, shown = example("stratoswarm deploy")
    assert shows(first_output[command].replace(" and compose.override.yaml", ""), shown)


def remove_networks(engine: docker.APIClient, label: str) -> None:
    for network in engine.networks(filters={"label": label}):
        engine.remove_network(network["Id"])
