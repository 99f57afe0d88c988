"""A coordinator's data directory comes back from a backup: its nodes come back too, by real processes."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.mesh.removals import FILE, SIZE
from swarmlet.report import local
from tests.integration.clocks import Clocks
from tests.integration.harness import Running, eventually
from tests.integration.hostile import no_traceback
from tests.integration.node.test_clocks import changed
from tests.integration.released import FAKETIME

pytestmark = [
    pytest.mark.skipif(FAKETIME is None, reason="libfaketime (Debian: faketime) is not installed"),
    pytest.mark.timeout(180),
]


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Clocks]:
    made = Clocks(tmp_path)
    made.start_coordinator()
    try:
        yield made
        no_traceback(made)
    finally:
        made.end()
        for one in made.running:
            print(f"---- {one.log.name}\n{one.output[-4000:]}")


def join(world: Clocks, *names: str) -> dict[str, Running]:
    agents = {name: world.device(name, token=world.token()) for name in names}
    for name in names:
        world.wait_state(name, "ready")
    return agents


def renew(world: Clocks, when: str) -> None:
    """Start the coordinator so much later that every device renews its certificate, and wait for that."""
    before = world.serials()
    world.restart_coordinator(when)
    eventually(lambda: changed(before, world.serials()) == set(before), "every device renewing")


def copy(world: Clocks, source: Path, target: Path) -> None:
    """Copy a data directory as a user does, while nothing runs on it."""
    assert world.coordinator is not None
    world.coordinator.stop()
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", source, target], check=True)


def known_members(world: Clocks, name: str) -> int:
    status = local.send_command(str(world.directory / name), local.Command("status"), 10)
    return int(status["gossip"]["alive"]) if isinstance(status, dict) else 0


def known_removals(world: Clocks, name: str) -> int:
    file = world.directory / name / FILE
    return file.stat().st_size // SIZE if file.exists() else 0


def begun(world: Clocks) -> int:
    return world.stratoswarm_ok("logs", "steady").count("begun")


def test_after_a_power_cut_a_restored_cluster_has_its_nodes_again_and_none_that_was_removed_since(
    world: Clocks,
) -> None:
    agents = join(world, "elder")
    steady = ("--constraint", "name==elder", "--", "sh", "-c", "echo begun; exec sleep 600")
    world.stratoswarm_ok("run", "--name", "steady", *steady)
    agents |= join(world, "fired")
    world.stratoswarm_ok("nodes", "cordon", "elder")
    world.stratoswarm_ok("run", "--name", "roving", "--", "sleep", "600")
    for name in ("steady", "roving"):
        eventually(lambda name=name: world.workload(name).get("running") == 1, f"{name} running")
    world.stratoswarm_ok("nodes", "uncordon", "elder")
    backup = world.directory / "backup"
    copy(world, world.cluster_dir, backup)
    world.start_coordinator()
    renew(world, "+15h")
    renew(world, "+30h")
    agents |= join(world, "newcomer", "guest")
    for name in ("fired", "guest"):
        agents[name].kill()
        world.stratoswarm_ok("nodes", "rm", name)
    for name in ("elder", "newcomer"):
        eventually(lambda name=name: known_removals(world, name) == 2, f"{name} keeping who was removed")

    # The site loses its power, and the coordinator its disk: nobody has a removal in memory.
    for name in ("elder", "newcomer"):
        agents[name].kill()
    copy(world, backup, world.cluster_dir)
    world.start_coordinator()
    for name in ("elder", "newcomer"):
        agents[name] = world.device(name)
    for name in ("elder", "newcomer"):
        world.wait_state(name, "ready", 60)
    for name in ("fired", "guest"):
        agents[name] = world.device(name)
    for name in ("fired", "guest"):
        eventually(lambda name=name: agents[name].process.poll() is not None, f"{name} ending", 60)
        assert "this node was removed from the cluster" in agents[name].output
    assert {one["name"] for one in world.ask("/v1/nodes")["items"]} == {"elder", "newcomer"}
    # What it wrote before its agent was killed is kept, and it is there again.
    assert begun(world) == 2
    for name in ("elder", "newcomer"):
        assert "removed from the cluster" not in agents[name].output
        eventually(lambda name=name: known_members(world, name) == 3, f"{name} gossiping")

    # What ran on a removed node goes on elsewhere, under a number above any that was used since the backup.
    eventually(lambda: world.workload("roving").get("running") == 1, "its work on another node", 60)
    moved = world.workload("roving")["assignments"][0]
    assert (moved["node"] in {"elder", "newcomer"}, moved["epoch"] > 29 * 3600) == (True, True)
    assert world.stratoswarm("audit").returncode == 0


def test_a_device_that_was_off_for_months_says_what_it_needs_and_comes_back_without_a_token(
    world: Clocks,
) -> None:
    join(world, "drawer")["drawer"].stop()
    for days in range(28, 150, 28):
        world.restart_coordinator(f"+{days}d")
        world.stratoswarm_ok("nodes", "label", "drawer", f"days={days}")
    agent = world.device("drawer")
    eventually(lambda: "this node was offline for too long" in agent.output, "the device saying so")
    said = world.swarmlet("status", "--data-dir", str(world.directory / "drawer"))
    assert "stratoswarm nodes readmit drawer" in said.stdout + said.stderr
    assert "stratoswarm nodes readmit drawer" in world.stratoswarm_ok("nodes", "inspect", "drawer")
    assert "without a token" in world.stratoswarm("nodes", "readmit", "drawer").stderr
    world.wait_state("drawer", "ready", 60)
