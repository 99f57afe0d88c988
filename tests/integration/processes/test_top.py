"""What replicas use, measured while somebody looks."""

from __future__ import annotations

from tests.integration.harness import World, eventually

BUSY = "x = bytearray(60_000_000)\nwhile True: pass"


def test_the_busy_replica_is_told_from_the_idle_one(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    world.stratoswarm_ok("run", "--name", "busy", "--", "/usr/bin/python3", "-c", BUSY)
    world.stratoswarm_ok("run", "--name", "idle", "--", "/bin/sh", "-c", "sleep 600 & wait")
    for name in ("busy", "idle"):
        eventually(lambda name=name: world.workload(name).get("running"), f"{name} running")
    eventually(lambda: world.view("top", "busy")["items"][0]["memory_mb"] > 59, "its memory")
    head, busy, idle = world.stratoswarm_ok("top").splitlines()
    assert head.split() == ["REPLICA", "NODE", "CPU", "MEMORY", "LIMIT", "PROCESSES"]
    assert busy.split()[:2] == ["busy.0", "pi-1"]
    assert idle.split()[:3] == ["idle.0", "pi-1", "0.0%"]
    assert idle.split()[-1] == "2"
    assert world.stratoswarm("top", "nobody").returncode == 5
