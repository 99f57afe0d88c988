"""The command line and the library without what macOS or Windows lack, against a real cluster."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.integration.harness import World, free_port


@pytest.mark.parametrize("system", ["darwin", "windows"])
def test_a_person_on_another_system_uses_a_cluster(world: World, tmp_path: Path, system: str) -> None:
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    world.device("pi", token=world.token(), SWARM_ALLOW_EXEC="true")
    invitation = world.stratoswarm_ok("users", "invite", "ana", "-q", "--role", "admin", "--exec").strip()
    world.wait_state("pi", "ready")
    home = tmp_path / "ana"
    home.mkdir()
    done = subprocess.run(
        [sys.executable, "-P", Path(__file__).with_name("other_system.py"), system, invitation],
        cwd=home, env={"HOME": str(home), "DOCKER_HOST": f"unix://{home}/no.sock"}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    world.device("invited", token=done.stdout.split()[-1])
    world.wait_state("invited", "ready")
