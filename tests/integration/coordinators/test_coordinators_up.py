"""A machine that ``stratoswarm up`` keeps: its node works, whatever becomes of its coordinator."""

from __future__ import annotations

import os
import shutil
import signal
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import eventually
from tests.integration.three import three

pytestmark = pytest.mark.timeout(300)

#: Nobody else sleeps for so long.
WORK = ("sleep", f"9{os.getpid()}")


def works() -> bool:
    """Say whether the work runs."""
    wanted = b"\0".join(word.encode() for word in WORK) + b"\0"
    for place in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if place.read_bytes() == wanted:
                return True
        except OSError:
            continue
    return False


def test_the_node_works_while_nobody_decides_and_after_its_coordinator_was_removed(tmp_path: Path) -> None:
    with three(tmp_path, late=("two", "three")) as group:
        group.add("two")
        group.cluster_dir = group.places["one"]
        env = {**group.env("three"), "SWARM_API_PORT": str(free_port())}
        invitation = group.stratoswarm_ok("cluster", "members", "add", "-q").strip()
        words = [*group.of_cluster.stratoswarm, "up"]
        group.forks = False  # its command line is looked at
        kept = group.start([*words, "--join", invitation], "up.log", **env)
        eventually(lambda: "the cluster is up" in kept.output, "the third one being there", 60)
        shown = Path(f"/proc/{kept.process.pid}/cmdline").read_bytes()
        assert b"swarm_user_***" in shown
        assert invitation.encode()[-8:] not in shown
        group.cluster_dir = group.places["one"]
        group.stratoswarm_ok("run", "--name", "steady", "--restart", "always", "-d", "--", *WORK)
        eventually(works, "the work running")

        for name in ("one", "two"):
            group.members[name].kill()
        assert kept.stop() == 0
        assert not works()
        kept = group.start(words, "again.log", **env)
        eventually(works, "the work running without anybody who decides")
        assert "the cluster has no leader yet" in kept.output
        assert (group.places["three"] / "up.pid").exists()  # else nobody could stop it
        group.cluster_dir = group.places["three"]
        assert "no changes are possible" in group.stratoswarm("cluster", "members").stderr

        group.run("one")
        group.run("two")
        eventually(lambda: "the cluster is up" in kept.output, "the cluster being up")
        third = eventually(lambda: group.seen("three").get("name"), "the third one being known")
        if group.leader() == "three":
            group.stratoswarm_ok("cluster", "members", "handover")
            group.leader("three")
        group.stratoswarm_ok("cluster", "members", "remove", third, "--yes")
        eventually(lambda: "will not be restarted" in kept.output, "the removed one ending")
        for command in (["cluster", "members"], ["up", "-d"]):
            said = group.stratoswarm(*command, "--data-dir", str(group.places["three"]), admin=False).stderr
            assert ("was removed from the cluster" in said, "is already running" in said) == (True, False)
        assert works()
        kept.process.send_signal(signal.SIGTERM)
        assert kept.process.wait(20) == 0
        kept = group.start(words, "alone.log", **env)
        eventually(works, "the work running without a coordinator of its own")
        assert "continues as a node" in kept.output

        # As the removed one was told: all may go but the node.
        assert kept.stop() == 0
        for one in group.places["three"].iterdir():
            if one.name != "node":
                shutil.rmtree(one) if one.is_dir() else one.unlink()
        kept = group.start(words, "node.log", **env)
        eventually(works, "the work running")
        assert kept.stop() == 0
        invitation = group.stratoswarm_ok("cluster", "members", "add", "-q").strip()
        kept = group.start([*words, "--join", invitation], "back.log", **env)
        eventually(lambda: "the cluster is up" in kept.output, "the third one being back", 60)
        eventually(works, "the work running")
        assert len(group.view("nodes", "ls")["items"]) == 1
