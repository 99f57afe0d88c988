"""``stratoswarm up`` in the foreground shows a token to a person, and leaves none in a log."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import BIN, World, eventually
from tests.integration.node.test_terminal import Terminal

pytestmark = pytest.mark.timeout(120)


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    made = World(tmp_path)
    try:
        yield made
    finally:
        made.stratoswarm("down")
        made.end()


def up(world: World) -> list[str]:
    place = ["--data-dir", str(world.cluster_dir), "--bind", "127.0.0.1", "--port", "0"]
    return [str(BIN / "stratoswarm"), "up", "--no-node", *place]


def test_a_log_gets_the_command_that_makes_a_token_and_no_token(world: World) -> None:
    log = world.directory / "log"
    with log.open("wb") as file:
        started = subprocess.Popen(up(world), stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    eventually(lambda: "next: stratoswarm nodes ls" in log.read_text(), "the cluster being up")
    assert re.search(r"stratoswarm cluster create-join-token .*--allow docker\n", log.read_text())
    assert "swarm_join_" not in log.read_text()
    assert world.stratoswarm("down").returncode == 0
    started.wait(20)


def test_a_person_gets_the_line_that_joins_a_device(world: World) -> None:
    started = Terminal(up(world), world.directory)
    eventually(lambda: started.shows("next: stratoswarm nodes ls"), "the cluster being up")
    assert "swarmlet join --token swarm_join_" in started.text
    assert "allows containers" in started.text
    world.token()
    allowed = sorted(token["allow"] for token in world.ask("/v1/tokens")["items"])
    assert allowed == [["docker", "root"], ["offered-docker"]]
    assert world.stratoswarm("down").returncode == 0
    started.process.wait(20)
    started.close()
