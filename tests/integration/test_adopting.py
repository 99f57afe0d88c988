"""A project that Docker Compose runs is taken over with its data, and runs on where that fails."""

from __future__ import annotations

import os
import shutil
import subprocess
import uuid
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import World, eventually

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
        words = ["docker", "inspect", "--format", f"{{{{{field}}}}}", compose("ps", "-q").strip()]
        return subprocess.run(words, capture_output=True, text=True, check=True).stdout.strip()

    world.start_coordinator()
    world.device("pi", token=world.token("--allow", "docker"))
    world.wait_state("pi", "ready")
    with shell_image("VOLUME /declared") as image:
        file.write_text(PROJECT.format(image=image, then="exec sleep 600"))
        assert "has no containers of a project" in world.stratoswarm("deploy", str(folder), "--adopt").stderr
        compose("up", "-d")
        try:
            eventually(lambda: "70" in compose("logs"), "the project writing")
            assert "begins without it" in world.stratoswarm("deploy", str(folder), "--dry-run").stderr
            file.write_text(PROJECT.format(image=image, then="exit 3"))
            failed = world.stratoswarm("deploy", str(folder), "--adopt")
            assert (failed.returncode, "Compose runs my-shop" in failed.stderr) == (1, True), failed.stderr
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
        finally:
            compose("down", "--volumes", "--timeout", "1")
            world.stratoswarm("stop", "the-db")
            for volume in world.ask("/v1/volumes")["items"]:
                world.stratoswarm_ok("volume", "rm", volume["name"], "--yes")
