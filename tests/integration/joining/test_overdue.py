"""Certificates that end while members are connected: what runs goes on, and new work waits for the next."""

from __future__ import annotations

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


def runs(world: Clocks, name: str) -> dict[str, object]:
    """Return the replica of a workload, once it runs."""

    def running() -> dict[str, object] | None:
        found = world.workload(name)["assignments"]
        return next((one for one in found if one["state"] == "running"), None)

    return eventually(running, f"{name} running", 90)


def test_a_clock_that_is_set_two_days_ahead_ends_every_certificate_and_no_work(world: Clocks) -> None:
    """As of a coordinator without a battery that a time service sets right after its start."""
    world.start_coordinator()
    world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    world.stratoswarm_ok("run", "--name", "before", "-d", "--", "sleep", "600")
    before, serials = runs(world, "before"), world.serials()

    world.believe("coordinator", "+2d")
    world.stratoswarm_ok("run", "--name", "after", "-d", "--", "sleep", "600")
    runs(world, "after")
    assert world.serials()["pi"] != serials["pi"], "it got new work with its old certificate"
    assert runs(world, "before")["assignment_id"] == before["assignment_id"]
