"""Low-data mode with real programs: its switches, gossip, and singletons under long leases."""

from __future__ import annotations

import json
import signal
import time
from pathlib import Path

import pytest

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.model.low_data import LABEL, LONG_LEASE
from tests.integration.fast_clock import start_fast
from tests.integration.harness import World, eventually
from tests.integration.processes.test_deaths import Observer, where
from tests.integration.three import three

pytestmark = pytest.mark.timeout(180)

#: A node holds the long lease for 16 s: longer than a coordinator would wait for the usual one.
TERMS = Terms(heartbeat_ms=1000, lease_ms=4500, long_heartbeat_ms=4000, long_lease_ms=24_000)
MODES = {"sim": "true", "usual": "false"}


def has_long_lease(world: World, name: str) -> bool:
    return LONG_LEASE in (world.node(name) or {}).get("labels", {})


def seen_by_b(world: World) -> str | None:
    """Return the state of the node a in the gossip of the node b."""
    answer = world.stratoswarm("nodes", "rtt", "b", "a", "-o", "json").stdout
    return json.loads(answer or "{}").get("state")


def test_the_setting_and_a_metered_line_switch_the_mode_and_nodes_ls_says_so(world: World) -> None:
    world.start_coordinator()
    world.device("set", token=world.token(), SWARM_LOW_DATA="true")
    world.device("sim", token=world.token(), SWARM_METERED="yes")
    world.device("rich", token=world.token(), SWARM_METERED="yes", SWARM_LOW_DATA="false")
    for name in ("set", "sim", "rich"):
        world.wait_state(name, "ready")
    assert [has_long_lease(world, name) for name in ("set", "sim", "rich")] == [True, True, False]
    listed = world.stratoswarm("nodes", "ls")
    assert listed.stdout.count("low-data") == 2
    assert "it counts as down only after" in listed.stderr
    refused = world.stratoswarm("nodes", "label", "set", f"{LONG_LEASE}-")
    assert "the label swarmlet/long-lease is managed by the coordinator" in refused.stderr


def test_the_label_switches_a_connected_node_both_ways_and_stops_no_singleton(world: World) -> None:
    start_fast(world, TERMS)
    agent = world.device("a", token=world.token())
    world.wait_state("a", "ready")
    world.stratoswarm_ok("run", "--name", "one", "--on-partition", "stop", "-d", "--", "sleep", "999")
    where(world)
    world.device("b", token=world.token())
    world.wait_state("b", "ready")
    eventually(lambda: seen_by_b(world) == "alive", "b seeing a")
    before = world.workload("one")["assignments"]

    world.stratoswarm_ok("nodes", "label", "a", f"{LABEL}=true")
    eventually(lambda: seen_by_b(world) == "left", "a leaving the mesh")
    assert has_long_lease(world, "a")

    world.stratoswarm_ok("nodes", "label", "a", f"{LABEL}=false")
    switched = time.monotonic()
    eventually(lambda: seen_by_b(world) == "alive", "a gossiping again")
    eventually(lambda: not has_long_lease(world, "a"), "the end of the long lease", 60)
    assert time.monotonic() - switched > 20
    assert world.workload("one")["assignments"] == before
    assert agent.output.count("not connected") == 0


def test_a_node_that_was_killed_and_returns_in_the_mode_does_not_stay_dead_for_its_peers(
    world: World,
) -> None:
    world.start_coordinator("--gossip-ms", "500")
    agent = world.device("a", token=world.token())
    world.device("b", token=world.token())
    world.wait_state("a", "ready")
    world.wait_state("b", "ready")
    eventually(lambda: seen_by_b(world) == "alive", "b seeing a")
    agent.kill()
    world.device("a", SWARM_LOW_DATA="true")
    eventually(lambda: seen_by_b(world) == "left", "a leaving the mesh")


@pytest.mark.parametrize("then", ["restart", "switch", "removal"])
def test_n4_a_singleton_waits_for_the_long_lease_of_a_node_that_hangs(world: World, then: str) -> None:
    start_fast(world, TERMS)
    agent = world.device("a", token=world.token())
    world.wait_state("a", "ready")
    world.stratoswarm_ok("nodes", "label", "a", f"{LABEL}=true")
    world.stratoswarm_ok("run", "--name", "one", "--on-partition", "stop", "-d", "--", "sleep", "999")
    assert where(world) == "a"
    world.device("b", token=world.token())
    world.wait_state("b", "ready")
    assert has_long_lease(world, "a")
    with Observer(world) as observer:
        eventually(lambda: observer.now, "it being seen")
        agent.process.send_signal(signal.SIGSTOP)
        try:
            if then == "switch":
                world.stratoswarm_ok("nodes", "label", "a", f"{LABEL}=false")
            elif then == "removal":
                world.stratoswarm_ok("nodes", "rm", "a")
            if then != "switch":
                world.coordinator.kill()
                start_fast(world, TERMS)
            eventually(lambda: len(observer.seen) == 2, "it running elsewhere", 90)
        finally:
            agent.process.send_signal(signal.SIGCONT)
    assert observer.twice == []


def test_n4_a_new_leader_waits_for_the_long_lease(tmp_path: Path) -> None:
    with three(tmp_path) as group:
        agents = [
            group.device(name, token=group.token(), SWARM_LOW_DATA=mode) for name, mode in MODES.items()
        ]
        for name in MODES:
            group.wait_state(name, "ready")
        for agent in agents:
            agent.kill()
        leader = group.leader()
        group.hand_over(next(name for name in group.places if name != leader))
        group.wait_state("usual", "down", 90)
        assert group.node("sim")["state"] == "suspect"
