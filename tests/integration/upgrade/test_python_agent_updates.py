"""``nodes update`` updates the agents that ``make install`` hands out."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes.waiting import eventually
from tests.integration.harness import World
from tests.integration.python_agents import pack_agent, start_agent

pytestmark = pytest.mark.timeout(600)

#: Lets a version pass the check after its download, and fail when it has to be the agent.
CRASH = "import sys\nif 'join' in sys.argv: raise SystemExit(3)"


def test_the_agent_takes_signed_updates_rolls_back_and_refuses_other_keys(
    world: World, tmp_path: Path
) -> None:
    agents, key, programs = tmp_path / "agents", tmp_path / "key", tmp_path / "pi/programs"
    first = pack_agent(agents, key).rename(tmp_path / "swarmlet")
    # The cluster has no agents at the join, so the node trusts only the key that it was packed with.
    world.start_coordinator(STRATOSWARM_AGENTS_DIR=str(agents))
    running = start_agent(world, first, tmp_path, "pi")
    identity = world.node("pi")["node_uid"]
    world.stratoswarm_ok("run", "--name", "sleeper", "--restart", "always", "--", "sleep", "1000")
    (script := tmp_path / "job.py").write_text("import msgspec; print(6 * 7)")

    def update_nodes() -> tuple[int, str]:
        done = world.stratoswarm("nodes", "update", timeout_s=200)
        return done.returncode, done.stderr

    def check_node(version: str) -> None:
        node = world.wait_state("pi", "ready")
        assert (node["node_uid"], node["version"]) == (identity, version)
        assert running.process.poll() is None, running.output
        eventually(lambda: world.view("ps")["items"][0]["running"] == 1, "the workload running")
        assert world.stratoswarm_ok("run", "--attach", "--python", str(script)) == "42\n"

    check_node(__version__)
    pack_agent(agents, key, "90.0.0")
    world.stratoswarm_ok("run", "--name", "train", "--", "sleep", "1000")
    with ThreadPoolExecutor(1) as thread:
        updating = thread.submit(update_nodes)
        waits = "once its tasks have finished: train"
        eventually(lambda: waits in world.stratoswarm("nodes", "update", "--status").stdout, "the wait", 90)
        assert world.node("pi")["version"] == __version__
        world.stratoswarm_ok("stop", "train")
        assert "pi: updated in wave 1" in updating.result()[1], running.output
    check_node("90.0.0")

    pack_agent(agents, tmp_path / "other-key", "91.0.0")
    assert "signed with a key that this machine does not trust" in update_nodes()[1]
    assert not (programs / "91.0.0").exists()

    pack_agent(agents, key, "92.0.0", prelude="raise ImportError('a library is too old')")
    assert "ImportError: a library is too old" in update_nodes()[1]
    assert not (programs / "92.0.0").exists()

    pack_agent(agents, key, "93.0.0", prelude=CRASH)
    code, said = update_nodes()
    assert (code, "rolled back to 90.0.0: the new version exited with code 3" in said) == (1, True), said
    check_node("90.0.0")

    for version in ("94.0.0", "95.0.0"):  # the second one restarts an agent that has a waiting parent
        pack_agent(agents, key, version)
        assert "pi: updated in wave 1" in update_nodes()[1], running.output
        check_node(version)
    assert sorted(path.name for path in programs.iterdir()) == ["94.0.0", "95.0.0", "state.json"]

    assert running.stop() == 0
    world.wait_state("pi", "suspect")
    (installed,) = tmp_path.glob(".local/lib/swarmlet-python/*/bin/swarmlet")
    running = start_agent(world, installed, tmp_path, "pi")
    check_node("95.0.0")
