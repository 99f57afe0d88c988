"""A token that was typed does not stay in the agent's command line, which every user can read."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World

pytestmark = [pytest.mark.installed, pytest.mark.timeout(120)]


@pytest.mark.parametrize("typed", [["--token", "{}"], ["--token={}"]], ids=" ".join)
def test_an_agent_that_joined_shows_no_token_and_its_other_words(world: World, typed: list[str]) -> None:
    world.start_coordinator()
    token = world.token("--uses", "2")
    place = str(world.directory / "pi")
    words = [*world.of_devices.swarmlet, "join", *(one.format(token) for one in typed), "--data-dir", place]
    started = world.start(words, "pi.log", SWARM_NODE_NAME="pi", SWARM_API_PORT=str(free_port()))
    world.wait_state("pi", "ready")
    shown = Path(f"/proc/{started.process.pid}/cmdline").read_bytes().decode().split("\0")
    secret = token.removeprefix("swarm_join_")
    assert not any(secret[:8] in word or secret[-8:] in word for word in shown)
    assert shown[-3:] == ["--data-dir", place, ""]
    assert len(shown[-4]) == len(typed[-1].format(token))
