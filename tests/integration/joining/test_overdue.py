"""Certificates that end while members are connected: what runs goes on, and new work waits for the next."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.clocks import Clocks
from tests.integration.harness import TODAY, Programs, eventually
from tests.integration.hostile import seen_off
from tests.integration.released import FAKETIME, programs

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(240),
]


@pytest.fixture(scope="module")
def released() -> Programs:
    """The one version whose agents learn the time only by connecting."""
    return programs("c0fc4cf")


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Clocks]:
    with seen_off(Clocks(tmp_path)) as made:
        yield made


def runs(world: Clocks, name: str) -> dict[str, object]:
    """Return the replica of a workload, once it runs."""

    def running() -> dict[str, object] | None:
        found = world.workload(name)["assignments"]
        return next((one for one in found if one["state"] == "running"), None)

    return eventually(running, f"{name} running", 90)


def test_a_clock_that_is_set_two_days_ahead_ends_every_certificate_and_no_work(
    world: Clocks, released: Programs
) -> None:
    """As of a coordinator without a battery that a time service sets right after its start."""
    world.start_coordinator()
    world.device("pi", token=world.token())
    world.of_devices = released
    world.device("old", token=world.token())
    world.of_devices = TODAY
    for name in ("pi", "old"):
        world.wait_state(name, "ready")
        world.stratoswarm_ok(
            "run", "--name", f"on-{name}", "-d", "--constraint", f"name=={name}", "--", "sleep", "600"
        )
    before = {name: runs(world, f"on-{name}") for name in ("pi", "old")}
    serials = world.serials()

    world.believe("coordinator", "+2d")
    for name in ("pi", "old"):
        world.stratoswarm_ok(
            "run", "--name", f"new-{name}", "-d", "--constraint", f"name=={name}", "--", "sleep", "600"
        )
        runs(world, f"new-{name}")
        assert world.serials()[name] != serials[name], "it got new work with its old certificate"
        assert runs(world, f"on-{name}")["assignment_id"] == before[name]["assignment_id"]
