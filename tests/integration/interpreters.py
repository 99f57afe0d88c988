"""The interpreter that agents of a test run on, where that is not open to every user."""

from __future__ import annotations

import os
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.integration.harness import TODAY, Programs, World


def use_open_python(world: World) -> str:
    """Have agents run on an interpreter that workloads may run too, who are other users; return it."""
    own = Path(sys.executable).resolve()
    if (
        world.of_devices != TODAY
        or os.geteuid()
        or all(place.stat().st_mode & 0o001 for place in own.parents)
    ):
        return sys.executable
    usual = f"/usr/bin/python3.{sys.version_info.minor}"
    if not Path(usual).exists():
        pytest.skip("no user but root can run this interpreter")
    places = f"PYTHONPATH={Path(__file__).parents[2]}:{sysconfig.get_path('platlib')}"
    words = ("env", places, usual, "-P", "-m", "swarmlet.cli.node")
    world.of_devices = Programs(world.of_cluster.stratoswarm, words)
    return usual
