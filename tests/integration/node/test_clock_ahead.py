"""One start with a clock far ahead closes no cluster: members come back, devices join, the log is whole."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.report import local
from tests.integration.clocks import Clocks
from tests.integration.harness import TODAY, eventually
from tests.integration.hostile import seen_off
from tests.integration.released import FAKETIME

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(240),
]
DAY_MS = 86_400_000


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Clocks]:
    with seen_off(Clocks(tmp_path)) as made:
        yield made


def now_ms(world: Clocks) -> int:
    return int(world.ask("/v1/cluster")["now_ms"])


def is_back(world: Clocks, name: str) -> None:
    """Wait until a member's heartbeats come."""

    def beats() -> bool:
        node = world.node(name)
        return node is not None and node["state"] == "ready" and (node["heartbeat_age_ms"] or 10**9) < 10_000

    eventually(beats, f"{name} being back", 90)


def is_whole(world: Clocks, *members: str) -> None:
    """Members are in, a new device joins, and the log is as it was written."""
    for name in members:
        is_back(world, name)
    number = len(world.running)
    world.device(f"new{number}", token=world.token())
    is_back(world, f"new{number}")
    assert abs(now_ms(world) - time.time() * 1000) < DAY_MS
    assert world.stratoswarm("audit").returncode == 0


def test_starts_with_a_clock_far_ahead_are_told_and_change_nothing(world: Clocks) -> None:
    world.start_coordinator()
    world.device("pi", token=world.token())
    is_back(world, "pi")
    kept = world.token("--expires", "2h")
    for ahead in ("+61d", "+400d", "+12y"):
        world.restart_coordinator(ahead)
        said = world.stratoswarm("cluster", "status").stderr
        assert "later than the cluster's last recorded activity" in said
        assert "--accept-clock" in said
        is_back(world, "pi")
    is_whole(world)
    for accept in ([], ["--accept-clock"]):
        world.restart_coordinator("+0", *accept)
        is_back(world, "pi")
        assert "recorded" not in world.stratoswarm("cluster", "status").stderr
    world.device("later", token=kept)
    is_whole(world, "later")


@pytest.mark.parametrize("ahead", ["+61d", "+400d"])
def test_accepting_the_clock_mends_what_a_wrong_time_service_left(world: Clocks, ahead: str) -> None:
    """Its members were told the wrong time and go on by it: their agents are not started again."""
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    is_back(world, "pi")
    world.synchronise(on=True)
    world.restart_coordinator(ahead)

    def was_told() -> bool:
        # By 400 days its certificate is over for too long to be renewed.
        trouble = str(local.send_command(str(world.directory / "pi"), local.Command("status"), 10))
        return "certificate renewed" in agent.output or "it refused this node for now" in trouble

    eventually(was_told, "the member being told the wrong time", 90)
    world.synchronise(on=False)
    world.restart_coordinator("+0", "--accept-clock")
    is_whole(world, "pi")
    world.restart_coordinator("+0")
    is_whole(world, "pi")


def test_a_clock_that_jumps_ahead_while_the_coordinator_runs_is_followed_once_a_time_service_sets_it(
    world: Clocks,
) -> None:
    world.start_coordinator()
    world.device("pi", token=world.token())
    is_back(world, "pi")
    before = now_ms(world)
    world.believe("coordinator", "+400d")
    assert now_ms(world) < before + DAY_MS
    assert "later than the cluster's last recorded activity" in world.stratoswarm("nodes", "ls").stderr
    is_back(world, "pi")
    world.synchronise(on=True)
    assert now_ms(world) > before + 399 * DAY_MS
    is_back(world, "pi")
    world.restart_coordinator("+400d")
    is_back(world, "pi")


@pytest.mark.parametrize("away", ["+31d", "+400d"])
def test_a_coordinator_that_was_off_for_long_goes_by_a_clock_that_a_time_service_sets(
    world: Clocks, away: str
) -> None:
    world.start_coordinator()
    world.device("pi", token=world.token())
    is_back(world, "pi")
    world.synchronise(on=True)
    world.restart_coordinator(away)
    assert now_ms(world) > time.time() * 1000 + 30 * DAY_MS
    is_back(world, "pi")
    world.device("new", token=world.token())
    is_back(world, "new")
    assert world.stratoswarm("audit").returncode == 0


def test_a_cluster_that_was_founded_by_a_clock_far_ahead_is_mended_by_accepting_the_right_one(
    world: Clocks,
) -> None:
    world.believe("coordinator", "+400d")
    words = (*TODAY.stratoswarm, "cluster", "init", "--data-dir", str(world.cluster_dir))
    assert world.start(words, "coordinator.log").process.wait(60) == 0
    world.start_coordinator()
    world.device("pi", token=world.token())
    is_back(world, "pi")
    world.restart_coordinator("+0")
    assert "earlier than the cluster's last record" in world.stratoswarm("cluster", "status").stderr
    is_back(world, "pi")
    world.restart_coordinator("+0", "--accept-clock")
    is_whole(world, "pi")
