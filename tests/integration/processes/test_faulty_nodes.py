"""A node that cannot start work says so, and others get the work."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import TODAY, World, eventually
from tests.integration.hostile import remount, seen_off, small_disk

pytestmark = [pytest.mark.timeout(90), pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")]


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    with small_disk(tmp_path / "bad", "200m"), seen_off(World(tmp_path)) as made:
        made.start_coordinator()
        yield made


def join(world: World, name: str) -> None:
    world.device(name, token=world.token())
    world.wait_state(name, "ready")


def running_on(world: World, name: str) -> list[str]:
    return [item["node"] for item in world.workload(name)["assignments"] if item["state"] == "running"]


def doctor(world: World) -> str:
    return world.swarmlet("doctor", "--data-dir", str(world.directory / "bad")).stdout


def test_a_node_with_a_noexec_disk_gets_no_work_that_brings_its_program(world: World) -> None:
    remount(world.directory / "bad", "noexec")
    join(world, "bad")
    join(world, "good")
    eventually(lambda: "mounted noexec" in world.stratoswarm_ok("nodes", "inspect", "bad"), "the report")
    script = world.directory / "a.sh"
    script.write_text("#!/bin/sh\nexec sleep 600\n")
    script.chmod(0o755)
    world.stratoswarm_ok("run", "--name", "a", "--replicas", "2", "--source", str(script))
    eventually(lambda: running_on(world, "a") == ["good", "good"], "both replicas on the other node")
    assert "noexec" in doctor(world)
    world.stratoswarm_ok("run", "--wait", "--constraint", "name==bad", "--", "true")


def test_a_node_that_cannot_make_directories_says_so(world: World) -> None:
    join(world, "bad")
    (world.directory / "bad" / "work").write_text("a file in place of the directory")
    world.stratoswarm_ok("run", "-d", "--name", "a", "--restart", "always", "--", "sleep", "600")
    eventually(lambda: "cannot-start" in world.stratoswarm_ok("nodes", "ls"), "the report")
    assert "SWL-301" in doctor(world)


def test_an_agent_of_root_that_may_not_change_the_user_says_so_before_any_work(world: World) -> None:
    world.of_devices = TODAY._replace(swarmlet=("setpriv", "--bounding-set", "-setuid", *TODAY.swarmlet))
    agent = world.device("bad", token=world.token())
    world.of_devices = TODAY
    eventually(lambda: "cannot-start" in world.stratoswarm_ok("nodes", "ls"), "the report")
    line = "runs as root without CAP_SETUID, so it cannot start processes"
    assert f"{line}.  fix: " in agent.output
    assert line in doctor(world)
    world.stratoswarm_ok("run", "-d", "--name", "a", "--", "sleep", "600")
    eventually(lambda: f"{line}.  fix: " in world.stratoswarm_ok("why", "a"), "the reason")
    join(world, "good")
    eventually(lambda: running_on(world, "a") == ["good"], "the work on the other node", 60)
