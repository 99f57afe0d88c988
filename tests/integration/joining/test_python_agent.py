"""The agent for a device's own Python, packed from this environment. The proof ``install`` has it at boot."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from swarmlet import __version__
from swarmlet.boot import python_agent
from swarmlet.system.installation import processor
from tests.integration.harness import World
from tests.integration.python_agents import pack_agent, start_agent

pytestmark = pytest.mark.timeout(180)


def test_it_is_handed_out_joins_and_runs_python(world: World, tmp_path: Path) -> None:
    agent = pack_agent(tmp_path / "agents", tmp_path / "key")
    world.start_coordinator(STRATOSWARM_AGENTS_DIR=str(agent.parent))
    assert world.ask("/v1/cluster")["downloads"] == [processor()]

    running = start_agent(world, agent, tmp_path, "pi")
    (script := tmp_path / "job.py").write_text("print(6 * 7)")
    assert world.stratoswarm_ok("run", "--attach", "--python", str(script)) == "42\n"

    (environment,) = (tmp_path / ".local/lib/swarmlet-python").iterdir()
    assert {path.resolve() for path in environment.glob("lib/python3.1[1-5]")} == {
        path for path in environment.glob("lib/python*") if not path.is_symlink()
    }
    assert len([*environment.glob("lib/python*")]) == 5
    assert python_agent.remove_unused(tmp_path / ".local/bin") == []  # it still runs
    running.stop()
    (command := tmp_path / ".local/bin/swarmlet").parent.mkdir()
    command.symlink_to(environment / "bin/swarmlet")
    assert subprocess.check_output([command, "--version"], text=True) == f"swarmlet {__version__}\n"
    assert python_agent.remove_unused(command.parent) == []
    assert python_agent.unlink_command(command)
    assert python_agent.remove_unused(command.parent) == [environment]
