"""The agent for a device's own Python, packed from this environment. The proof ``install`` has it at boot."""

from __future__ import annotations

import importlib.metadata
import os
import runpy
import subprocess
from pathlib import Path

import pytest

from swarmlet import __version__
from swarmlet.boot import python_agent
from swarmlet.coordinator.updating.agents import newest_agents
from swarmlet.system.installation import processor
from tests.fakes.ports import free_port
from tests.integration.harness import World
from tests.readme import ROOT

pytestmark = pytest.mark.timeout(180)

PACKING = runpy.run_path(str(ROOT / "wheels/agent/pack.py"))
NEEDED = (
    "msgspec", "h11", "prometheus-client", "psutil", "docker", "requests", "urllib3", "certifi", "idna",
    "charset-normalizer", "zeroconf", "ifaddr", "dnspython",
)  # fmt: skip
#: Root would install into /usr/local, so it becomes a user who still owns root's files.
AS_USER = ("unshare", "--map-user=1000", "--map-group=1000") if os.geteuid() == 0 else ()


@pytest.fixture
def agent(tmp_path: Path) -> Path:
    paths = {str(path.relative_to(ROOT)): path for path in ROOT.glob("swarmlet/**/*") if path.is_file()}
    paths |= {str(file): file.locate() for name in NEEDED for file in importlib.metadata.files(name)}
    wanted = (name for name in paths if PACKING["is_needed"](name) and not name.endswith(".pyc"))
    files = {name: paths[name].read_bytes() for name in wanted if "/" in name and not name.startswith("..")}
    (file := tmp_path / f"agents/swarmlet-{processor()}").parent.mkdir()
    PACKING["pack"](files, __version__, os.uname().machine, file)
    subprocess.run(
        [ROOT / "image/sign.sh", tmp_path / "key", file, "swarmlet", __version__, processor()], check=True
    )
    return file


def test_it_is_handed_out_joins_runs_python_and_is_no_update(
    world: World, agent: Path, tmp_path: Path
) -> None:
    world.start_coordinator(STRATOSWARM_AGENTS_DIR=str(agent.parent))
    assert world.ask("/v1/cluster")["downloads"] == [processor()]
    assert newest_agents(agent.parent) == ()

    (token := tmp_path / "token").touch(mode=0o600)
    token.write_text(world.token())
    words = [*AS_USER, str(agent), "join", "--token-file", str(token), "--data-dir", str(tmp_path / "pi")]
    running = world.start(
        words, "pi.log", HOME=str(tmp_path), SWARM_NODE_NAME="pi", SWARM_API_PORT=str(free_port())
    )
    world.wait_state("pi", "ready", 120)
    (script := tmp_path / "job.py").write_text("print(6 * 7)")
    assert world.stratoswarm_ok("run", "--attach", "--python", str(script)) == "42\n"

    (environment,) = (tmp_path / ".local/lib/swarmlet-python").iterdir()
    assert {path.resolve() for path in environment.glob("lib/python3.1[1-5]")} == {
        path for path in environment.glob("lib/*") if not path.is_symlink()
    }
    assert len([*environment.glob("lib/*")]) == 5
    assert python_agent.remove_unused(tmp_path / ".local/bin") == []  # it still runs
    running.stop()
    (command := tmp_path / ".local/bin/swarmlet").parent.mkdir()
    command.symlink_to(environment / "bin/swarmlet")
    assert subprocess.check_output([command, "--version"], text=True) == f"swarmlet {__version__}\n"
    assert python_agent.remove_unused(command.parent) == []
    assert python_agent.unlink_command(command)
    assert python_agent.remove_unused(command.parent) == [environment]
