"""Counts the bytes of an idle node's day at its interface (``make proof ONLY=low-data``).

One node lives through a whole day with a faster clock. The kernel's timers (keepalives, ARP) and the loops of
both programs do not follow that clock, so two more nodes are counted at the real pace meanwhile.
"""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from swarmlet.coordinator.nodes.lease_grants import Terms
from tests.fakes.wire_bytes import DAY_S, HEARTBEAT_BYTES
from tests.integration.fast_clock import start_fast
from tests.integration.harness import Running, World, eventually
from tests.integration.namespaces import Network

pytestmark = pytest.mark.proof("low-data")

SPEED = 144
MB = 1e6


class Count(NamedTuple):
    """The totals of one node at a moment, or over a stretch."""

    seconds: float
    frame_bytes: int
    frames: int
    heartbeats: int
    renewals: int


def count(world: World, agent: Running, *, after_heartbeat: bool) -> Count:
    """Read the counters of the node's veth, both directions; a stretch should not end amid an interval."""

    def heartbeats() -> int:
        return world.ask("/v1/cluster")["stats"]["heartbeats_in"]

    before = heartbeats()
    while after_heartbeat and heartbeats() == before:
        time.sleep(0.5)
    time.sleep(0.1)
    lines = Path(f"/proc/{agent.process.pid}/net/dev").read_text().splitlines()
    (cells,) = ([*map(int, line.split(":")[1].split())] for line in lines if "eth0:" in line)
    renewals = agent.output.count("certificate renewed")
    return Count(time.monotonic(), cells[0] + cells[8], cells[1] + cells[9], heartbeats(), renewals)


def measure(directory: Path, low_data: str, speed: int) -> Count:
    """Count one idle node for a day of the faster clock, or about as long at the real pace."""
    directory.mkdir()
    world = World(directory)
    world.forks = False
    with Network() as net:
        centre, edge = net.host("c"), net.host("n")
        try:
            if speed > 1:
                terms = Terms(*(round(period / speed) for period in Terms()))
                start_fast(world, terms, speed, host=centre, bind=centre.address)
            else:
                world.start_coordinator(host=centre, bind=centre.address)
            agent = world.device("idler", token=world.token(), host=edge, SWARM_LOW_DATA=low_data)
            eventually(lambda: "[6/6]" in agent.output, "the agent accepting work", 60)
            time.sleep(10)  # gossip is quiet after five probes
            before = count(world, agent, after_heartbeat=speed == 1)
            time.sleep(DAY_S / SPEED - (0 if speed > 1 else 90))
            after = count(world, agent, after_heartbeat=speed == 1)
        finally:
            world.end()
    return Count(*(late - early for late, early in zip(after, before, strict=True)))


@pytest.mark.timeout(900)
def test_an_idle_node_uses_1_mb_a_day_in_low_data_mode_and_14_otherwise(tmp_path: Path) -> None:
    cases = {"fast": ("true", SPEED), "low": ("true", 1), "usual": ("false", 1)}
    with ThreadPoolExecutor() as pool:
        fast, low, usual = pool.map(lambda name: measure(tmp_path / name, *cases[name]), cases)
    rare = fast.frame_bytes - fast.heartbeats * HEARTBEAT_BYTES
    low_day, usual_day = (stretch.frame_bytes / stretch.seconds * DAY_S + rare for stretch in (low, usual))
    print(f"\nlow-data, a day at {SPEED} times the pace: {fast.frame_bytes / MB:.2f} MB, {fast}")
    print(f"of that not heartbeats: {rare / MB:.3f} MB, which the next two lines include")
    print(f"low-data, real pace, for a day: {low_day / MB:.2f} MB, {low}")
    print(f"default settings, real pace, for a day: {usual_day / MB:.2f} MB, {usual}")
    assert fast.renewals >= 1
    assert max(fast.frame_bytes, low_day) <= 1 * MB
    assert usual_day <= 14 * MB
