"""A project that Docker Compose runs is taken over with its data, and runs on where that fails."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from tests.fakes.images import remove_image, shell_image
from tests.integration.containers.test_pulls import QUICK, one_node, runs, version
from tests.integration.harness import World, eventually
from tests.integration.registries import Registry

pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(240),
    pytest.mark.skipif(shutil.which("docker-compose") is None, reason="docker-compose is not installed"),
]

PROJECT = """
services:
  the_db:
    image: {image}
    command:
      - sh
      - -c
      - |
        for place in /named /named/inner /declared
        do echo $${{SWARM_NODE_NAME:-compose}} >> $$place/list; done
        [ -e /named/own ] || (mkdir -m 700 /named/own && chown 70:70 /named/own)
        echo $$(cat /named/list /named/inner/list /declared/list; stat -c %u /named/own); {then}
    volumes: ["named:/named", "./data:/named/inner"]
    restart: always
    network_mode: none
    stop_grace_period: 1s
    deploy: {{update_config: {{monitor: 1s}}}}
volumes: {{named: }}
"""


def test_a_project_is_adopted_or_goes_on_with_compose(world: World, tmp_path: Path) -> None:
    folder = tmp_path / f"my_shop{uuid.uuid4().hex[:8]}"
    folder.mkdir()
    file = folder / "docker-compose.yml"

    def compose(*words: str) -> str:
        done = subprocess.run(
            ["docker-compose", *words], cwd=folder, capture_output=True, text=True, check=True
        )
        return done.stdout

    def container(field: str) -> str:
        words = ["docker", "inspect", "--format", f"{{{{{field}}}}}", compose("ps", "-a", "-q").strip()]
        return subprocess.run(words, capture_output=True, text=True, check=True).stdout.strip()

    world.start_coordinator()
    world.device("pi", token=world.token("--allow", "docker"))
    world.wait_state("pi", "ready")
    with shell_image("VOLUME /declared") as image:
        file.write_text(PROJECT.format(image=image, then="exec sleep 600"))
        assert (
            "has no containers for the project" in world.stratoswarm("deploy", str(folder), "--adopt").stderr
        )
        compose("up", "-d")
        try:
            eventually(lambda: "70" in compose("logs"), "the project writing")
            refused = world.stratoswarm("deploy", str(folder))
            assert (refused.returncode, "SWL-660" in refused.stderr) == (2, True), refused.stderr
            assert "add  --adopt  or, to start empty, add  --no-adopt" in refused.stderr
            assert world.ask("/v1/workloads")["items"] == []
            world.stratoswarm_ok("deploy", str(folder), "--dry-run", "--no-adopt")
            file.write_text(PROJECT.format(image=image, then="exit 3"))
            failed = world.stratoswarm("deploy", str(folder), "--adopt")
            assert (failed.returncode, " is running in Docker Compose again" in failed.stderr) == (
                1,
                True,
            ), failed.stderr
            assert "--adopt --replace" in failed.stderr.splitlines()[-1]
            assert container(".State.Running") == "true"
            eventually(
                lambda: (folder / "data/list").read_text() == "compose\n" * 2, "the project writing again"
            )

            file.write_text(PROJECT.format(image=image, then="exec sleep 600"))
            assert "older data" in world.stratoswarm("deploy", str(folder), "--dry-run").stderr
            compose("stop")
            assert "older data" in world.stratoswarm("deploy", str(folder), "--dry-run").stderr
            assert "--replace" in world.stratoswarm("deploy", str(folder), "--adopt").stderr
            world.stratoswarm_ok("deploy", str(folder), "--adopt", "--replace")
            assert world.stratoswarm_ok("logs", "the-db") == "compose compose pi " * 3 + "70\n"
            assert (container(".State.Running"), container(".HostConfig.RestartPolicy.Name")) == (
                "false",
                "no",
            )

            # The folder that is left behind is no part of later deployments, whatever is in it.
            os.mkfifo(folder / "data/pipe")
            assert "unchanged" in world.stratoswarm_ok("deploy", str(folder))
            world.stratoswarm_ok("stop", "the-db")
            assert "--adopt" not in world.stratoswarm("deploy", str(folder), "--dry-run").stderr

            # Only the files tell that Compose has run again, once its containers are gone.
            compose("down", "--timeout", "1")
            assert "--adopt" not in world.stratoswarm("deploy", str(folder), "--dry-run").stderr
            compose("run", "--rm", "the_db", "sh", "-c", "echo later >>/named/list")
            refused = world.stratoswarm("deploy", str(folder), "--dry-run").stderr
            assert "run  docker compose up --no-start  and add  --adopt --replace" in refused
        finally:
            compose("down", "--volumes", "--timeout", "1")
            world.stratoswarm("stop", "the-db")
            for volume in world.ask("/v1/volumes")["items"]:
                world.stratoswarm_ok("volume", "rm", volume["name"], "--yes")


def test_a_project_with_a_fixed_subnet_is_adopted_after_the_printed_step(
    world: World, tmp_path: Path
) -> None:
    (folder := tmp_path / f"shop{uuid.uuid4().hex[:8]}").mkdir()
    networks = {"default": {"ipam": {"config": [{"subnet": "10.231.77.0/24"}]}}}
    world.start_coordinator()
    world.device("pi", token=world.token("--allow", "docker"))
    world.wait_state("pi", "ready")
    with shell_image() as image:
        web = QUICK | {"image": image, "command": ["sleep", "600"], "stop_grace_period": "1s"}
        file = {"services": {"web": web}, "networks": networks}
        (folder / "docker-compose.yml").write_text(json.dumps(file))
        subprocess.run(["docker-compose", "up", "-d"], cwd=folder, check=True)
        try:
            refused = world.stratoswarm("deploy", str(folder), "--adopt").stderr
            step = re.search(r"run  docker (compose stop .*?)  and", refused)
            assert step, refused
            subprocess.run(["sh", "-ec", f"docker-{step[1]}"], cwd=folder, check=True)
            world.stratoswarm_ok("deploy", str(folder), "--adopt")
        finally:
            world.stratoswarm("rm", folder.name, "--volumes", "--yes")
            subprocess.run(["docker-compose", "down", "--timeout", "0"], cwd=folder, check=True)


@contextlib.contextmanager
def project(parent: Path, image: str) -> Iterator[str]:
    """Let Compose run ``image`` as the service ``web``; give the project's folder."""
    folder = parent / f"shop{uuid.uuid4().hex[:8]}"
    folder.mkdir()
    web = QUICK | {"image": image, "network_mode": "none"}
    (folder / "docker-compose.yml").write_text(json.dumps({"services": {"web": web}}))
    subprocess.run(["docker-compose", "up", "-d"], cwd=folder, check=True)
    try:
        yield str(folder)
    finally:
        subprocess.run(["docker-compose", "down", "--timeout", "0"], cwd=folder, check=True)


def test_the_image_that_ran_is_adopted_though_its_tag_has_moved(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    name = version(hub, "one")
    with one_node(world, engine), project(tmp_path, name) as folder:
        version(hub, "two")
        engine.pull(name)
        newer = engine.inspect_image(name)["Id"]
        hub.refusal = 503
        file = Path(folder, "docker-compose.yml")
        text = file.read_text()
        file.write_text(text.replace('"image"', '"pull_policy": "never", "image"'))
        assert "SWL-583" in world.stratoswarm("deploy", folder, "--adopt", "--dry-run").stderr
        file.write_text(text)
        world.stratoswarm_ok("deploy", folder, "--adopt")
        runs(world, "one")
        eventually(lambda: "swarmlet-" in str(engine.images(name.rpartition(":")[0])), "the node's own tag")
        world.stratoswarm_ok("restart", "web")  # takes longer than the node's moving of tags
        assert engine.inspect_image(name)["Id"] == newer


def test_an_image_that_was_built_by_hand_is_not_pinned_or_exchanged_in_silence(
    world: World, tmp_path: Path, engine: docker.APIClient
) -> None:
    name = f"127.0.0.1:1/mine{uuid.uuid4().hex[:8]}:1"

    def build(word: str) -> None:
        text = f'FROM {base}\nCMD ["sh", "-c", "echo {word}; echo up; sleep 600"]\n'
        subprocess.run(["docker", "build", "--tag", name, "-"], input=text, text=True, check=True)

    with shell_image() as base, contextlib.ExitStack() as stack:
        stack.callback(remove_image, engine, name)
        stack.enter_context(one_node(world, engine))
        build("one")
        folder = stack.enter_context(project(tmp_path, name))
        build("two")
        refused = world.stratoswarm("deploy", folder, "--adopt")
        assert (refused.returncode, "SWL-583" in refused.stderr) == (1, True), refused.stderr
        assert world.view("ps", "--all")["items"] == []

        subprocess.run(["docker-compose", "up", "-d"], cwd=folder, check=True)
        done = world.stratoswarm("deploy", folder, "--adopt")
        runs(world, "two")
        shown = world.stratoswarm_ok("inspect", "web")
        assert "last checked for updates" not in shown
        is_pinned = "pulled" in world.workload("web")["spec"]
        assert ("are pinned" in done.stderr, "pinned as of" in shown) == (is_pinned, is_pinned)

        build("three")
        world.stratoswarm_ok("image", "push", name)
        world.stratoswarm_ok("deploy", folder)
        runs(world, "three")
