"""``make demo`` tells its story in lines that a person can read, also on a machine without Docker."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

DEMO = Path(__file__).parents[3] / "scripts/demo.py"


@pytest.mark.timeout(240)
def test_the_demo_is_short_and_says_what_it_left_out(tmp_path: Path) -> None:
    env = {**os.environ, "PATH": str(tmp_path), "TMPDIR": str(tmp_path), "STRATOSWARM_CONTEXT": "elsewhere"}
    done = subprocess.run([sys.executable, DEMO], capture_output=True, text=True, env=env, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    lines = done.stdout.splitlines()
    assert len(lines) <= 70
    assert [line for line in lines if len(line) > 120 or line.lstrip().startswith("{")] == []
    assert len(set(re.findall(r"I am ([a-z-]+)", done.stdout))) > 1
    assert sorted(re.findall(r"served by ([a-z-]+)", done.stdout)) == ["garden-pi", "kitchen-pi"]
    assert "Left out: a container, because no Docker answers this user." in lines
    assert list(tmp_path.iterdir()) == []
