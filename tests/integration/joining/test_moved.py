"""A coordinator that moved is found by its members, without a hand on any of them."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.fakes.process_ids import find_pid, say_id
from tests.integration.harness import World, eventually
from tests.integration.home import Home
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Host, Network

pytestmark = [pytest.mark.netns, pytest.mark.timeout(240)]

#: Half a minute of silence, five seconds of looking, and the rest for a loaded machine.
FOUND_S = 120.0
NAME = "cluster.test"


class Moving(World):
    """A coordinator, a machine to move it to, and a device on a third."""

    def __init__(self, directory: Path, net: Network) -> None:
        super().__init__(directory)
        self.old, self.new, self.far = net.host("old"), net.host("new"), net.host("far")

    def move(self, port: int, *words: str) -> None:
        """Lose the coordinator's machine and start its cluster on the new one."""
        assert self.coordinator is not None
        self.old.unplug()
        self.coordinator.kill()
        self.port = port
        self.start_coordinator(*words, host=self.new, bind=self.new.address)

    def pid_of(self, name: str) -> str:
        """Return the id of the process that a workload named in its output."""

        def told() -> str:
            return str(find_pid(self.stratoswarm("logs", name).stdout) or "")

        return eventually(told, f"{name} telling its pid")


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Moving]:
    with Network() as net, seen_off(Moving(tmp_path, net)) as made:
        yield made


def test_a_cluster_that_starts_at_another_address_and_port_has_its_members_back(world: Moving) -> None:
    world.start_coordinator(host=world.old, bind=world.old.address)
    device = world.device("pi", token=world.token(), host=world.far)
    world.wait_state("pi", "ready")
    world.stratoswarm_ok("run", "--name", "steady", "--", "sh", "-c", f"echo {say_id()}; exec sleep 600")
    pid = world.pid_of("steady")
    world.move(free_port())
    world.wait_state("pi", "ready", FOUND_S)
    assert "found the cluster at another address" in device.output
    assert world.pid_of("steady") == pid, "its work went on"

    # It was told the new address, and knows it from its own disk from now on.
    assert device.stop() == 0
    again = world.device("pi", host=world.far)
    eventually(lambda: '"connected"' in again.output.rpartition("another address")[2], "its return")
    assert again.output.count("found the cluster at another address") == 1


def test_a_name_that_leads_to_another_address_is_followed(world: Moving) -> None:
    """What a person advises who gives the cluster a name from the first day."""
    hosts = named(world.far)
    try:
        hosts.write_text(f"{world.old.address} {NAME}\n")
        world.start_coordinator(
            "--advertise",
            f"{NAME}:7946",
            "--port",
            "7946",
            "--announce",
            "false",
            host=world.old,
            bind=world.old.address,
        )
        device = world.device("pi", token=world.token(), host=world.far)
        world.wait_state("pi", "ready")
        hosts.write_text(f"{world.new.address} {NAME}\n")
        world.move(7946, "--advertise", f"{NAME}:7946", "--announce", "false")
        world.wait_state("pi", "ready", FOUND_S)
        assert "found the cluster at another address" not in device.output
    finally:
        shutil.rmtree(hosts.parent)


def named(host: Host) -> Path:
    """Return the hosts file of one host, which ``ip netns exec`` puts in the place of the machine's."""
    place = Path("/etc/netns") / host.namespace
    place.mkdir(parents=True)
    (place / "hosts").touch()
    return place / "hosts"


@pytest.mark.netns
def test_a_node_behind_a_router_comes_back_by_the_advice_about_the_new_address(home: Home) -> None:
    home.start_cluster()
    agent = home.device("far", token=home.token(), host=home.behind_router("far"))
    home.wait_state("far", "ready")
    new = f"{home.desk.address.rpartition('.')[0]}.99"
    home.coordinator.stop()
    home.desk.move(new)
    home.start_cluster()
    home.wait_state("far", "down", 90)
    (problem,) = home.ask("/v1/problems")["items"]
    assert problem["detail"].endswith(f"to {new}:7946")
    agent.stop()
    home.device("far", SWARM_CLUSTER=problem["next_step"].partition("SWARM_CLUSTER=")[2].split()[0])
    home.wait_state("far", "ready")
