"""A taken name: a token for that name alone is refused, a device that a person approved gets a number."""

from __future__ import annotations

import pytest

from tests.fakes.ports import free_port
from tests.integration.joining.test_pairing import Town, ended, town  # noqa: F401 - a fixture

pytestmark = pytest.mark.timeout(120)


def test_a_second_device_of_one_name(town: Town) -> None:  # noqa: F811
    token = town.token("--name", "pi", "--uses", "2")
    town.device("pi", token=token)
    town.wait_state("pi", "ready")

    other = town.device("other", token=token, SWARM_NODE_NAME="pi")
    ended(other, "SWL-109", 4)
    assert (
        "only a node named pi, but this device is named pi-2, because a node named pi exists already"
        in other.output
    )

    town.stratoswarm_ok("cluster", "discovery", "on")
    words = [*town.of_devices.swarmlet, "discover-and-join", "--cluster", f"127.0.0.1:{town.port}"]
    place = ["--data-dir", str(town.directory / "asked"), "--timeout", "1"]
    asked = town.start([*words, *place], "asked.log", SWARM_NODE_NAME="pi", SWARM_API_PORT=str(free_port()))
    assert town.stratoswarm_ok("nodes", "approve", town.code(asked)) == "pi\n"
    town.wait_state("pi-2", "ready")
