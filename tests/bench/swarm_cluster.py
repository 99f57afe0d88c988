"""``SwarmCluster`` on two agents, against Dask's ``LocalCluster`` with TLS."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import venv
from collections.abc import Iterator
from pathlib import Path

from tests.bench import cluster
from tests.bench.measure import Figure, Plan, compared
from tests.integration.interpreters import use_open_python

_AGENTS = 2
_PEER = "LocalCluster with TLS"
_PACKAGES = ("dask", "distributed", "numpy", "pandas", "cryptography", "msgspec")
#: The title of each measurement, and the most that it may take of the peer's time.
_BARS = {"calls": ("SwarmCluster, {} calls", 1.0), "array": ("SwarmCluster, an array of {} tasks", 1.5)}


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both in turn, from one program."""
    if plan.trial:
        yield Figure("SwarmCluster", None, "s", note="a trial fetches no packages")
        return
    lines = measure_pair(plan, "dask_pair.py")
    for name, (title, bar) in _BARS.items():
        tasks, ours, theirs = zip(*(line[1:] for line in lines if line[0] == name), strict=True)
        note = f"{_AGENTS} warm workers of one thread each, no dashboard; all our bytes pass published ports"
        pairs = list(zip(ours, theirs, strict=True))
        yield compared(title.format(f"{tasks[0]:,}"), pairs, "s", _PEER, at_most=bar, note=note)


def _install(directory: Path) -> Path:
    """Make an environment with Dask; return its interpreter."""
    venv.create(directory, with_pip=True)
    python = directory / "bin" / "python"
    install = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*install, *_PACKAGES], check=True, capture_output=True, timeout=240)
    return python


def measure_pair(plan: Plan, program: str) -> list[list]:
    """Run a program of this folder with Dask, against a cluster of two agents; return its lines."""
    python, world = _install(plan.directory / "swarm-cluster-client"), plan.world(Path(program).stem)
    try:
        world.start_coordinator()
        use_open_python(world)
        token = cluster.token(world, uses=_AGENTS)
        for number in range(_AGENTS):
            world.device(f"worker-{number}", token=token)
        for number in range(_AGENTS):
            world.wait_state(f"worker-{number}", "ready")
        (folder := plan.directory / "programs").mkdir(exist_ok=True)  # outside this repository
        script = shutil.copy(Path(__file__).with_name(program), folder)
        env = os.environ | {
            "PYTHONPATH": str(Path(__file__).parents[2]),
            "STRATOSWARM_DATA_DIR": str(world.cluster_dir),
            "UV": str(Path(sys.executable).with_name("uv")),
            "XDG_CACHE_HOME": str(plan.directory / "cache"),
        }
        words = [str(python), "-P", str(script), str(_AGENTS), "1000", str(plan.pick(7, 2))]
        done = subprocess.run(words, env=env, capture_output=True, text=True, check=False, cwd=plan.directory)
        if done.returncode:
            raise RuntimeError(done.stderr[-300:])
        return [json.loads(line) for line in done.stdout.splitlines()]
    finally:
        world.end()
