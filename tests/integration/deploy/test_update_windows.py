"""A new version waits until the coordinator's clock says that its window is open."""

from __future__ import annotations

import datetime as dt
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.clocks import Clocks
from tests.integration.harness import eventually
from tests.integration.hostile import seen_off
from tests.integration.released import FAKETIME

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(240),
]


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Clocks]:
    with seen_off(Clocks(tmp_path)) as made:
        yield made


def shop(path: Path, seconds: int, window: str) -> str:
    """Write a file that deploys one version of a till, and return its path."""
    till = {
        "command": ["sleep", str(seconds)],
        "replicas": 2,
        "update": {"healthy_for": "1s", "window": window},
    }
    file = path / f"{seconds}.json"
    file.write_text(json.dumps({"app": "shop", "workloads": {"till": till}}))
    return str(file)


def commands(world: Clocks) -> list[int]:
    """Return the versions of the replicas that run."""
    found = world.ask("/v1/workloads/till")["assignments"]
    return [one["version"] for one in found if one["state"] == "running" and not one["stop"]]


def test_a_version_waits_for_its_window_and_replicas_that_come_meanwhile_are_of_the_old_one(
    world: Clocks, tmp_path: Path
) -> None:
    world.start_coordinator()
    world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    now = dt.datetime.now(dt.UTC)
    opens, closes = now + dt.timedelta(hours=2), now + dt.timedelta(hours=4)
    window = f"{opens:%H:%M}-{closes:%H:%M}"
    world.stratoswarm_ok("deploy", shop(tmp_path, 1000, window))

    deployed = world.stratoswarm("deploy", shop(tmp_path, 1001, window))
    assert deployed.returncode == 0
    waits = f"waiting for the update window ({window}), which opens on {opens:%A %Y-%m-%d %H:%M} UTC"
    said = f"version 2 {waits}"
    assert said in deployed.stderr
    assert f"command; {waits}" in deployed.stdout
    for words in (["update", "status"], ["why"], ["inspect"]):
        assert said in world.stratoswarm_ok(*words, "till")
    world.stratoswarm_ok("scale", "till=3")
    assert commands(world) == [1, 1, 1]

    world.believe("coordinator", "+3h")
    world.stratoswarm_ok("scale", "till=2")  # whatever happens lets the coordinator look at its clock
    eventually(lambda: commands(world) == [2, 2], "the new version running", 60)
    eventually(
        lambda: "till runs version 2" in world.stratoswarm_ok("update", "status", "till"), "its end", 60
    )
