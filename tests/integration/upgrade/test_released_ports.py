"""An update opens no port for IPv6 that was closed to it."""

from __future__ import annotations

import socket

import pytest

from tests.integration import released
from tests.integration.harness import TODAY, eventually
from tests.integration.home import Home, socket_on

pytestmark = [pytest.mark.netns, pytest.mark.timeout(180)]


def app(version: int) -> dict:
    command = ["sh", "-c", "exec /usr/bin/python3 -m http.server $SWARM_PORT"]
    web = {"kind": "process", "mode": "service", "command": command, "ports": [{"publish": 8300}]}
    return {"workloads": {"web": web | {"env": {"V": str(version)}, "update": {"healthy_for": "1s"}}}}


def has_ipv6(home: Home) -> bool:
    eventually(lambda: home.get(home.desk, "127.0.0.1", 8300), "the port")
    with socket_on(home.desk, family=socket.AF_INET6) as client:
        return client.connect_ex(("::1", 8300)) == 0


@pytest.mark.parametrize(("commit", "had_ipv6"), [("32b09f17", False), ("75a9d9a9", True)])
def test_a_port_keeps_its_addresses_until_its_workload_changes(
    home: Home, commit: str, had_ipv6: bool
) -> None:
    home.of_cluster = home.of_devices = released.programs(commit)
    home.start_cluster()
    home.device("pi", token=home.token())
    home.wait_state("pi", "ready")
    home.deploy(app(1))
    assert has_ipv6(home) is had_ipv6

    home.coordinator.stop()
    home.of_cluster = TODAY
    home.start_cluster()
    assert has_ipv6(home) is had_ipv6
    assert "unchanged" in home.deploy(app(1))
    home.stratoswarm_ok("scale", "web=2")
    assert has_ipv6(home) is had_ipv6
    assert ("now also open on IPv6" in home.deploy(app(2))) is not had_ipv6
    assert has_ipv6(home)
