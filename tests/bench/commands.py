"""``stratoswarm ps`` and ``swarmlet join`` as people type them, against a release that pip installed."""

from __future__ import annotations

import contextlib
import itertools
import os
import subprocess
import time
from collections.abc import Iterator
from functools import partial

from tests.bench import cluster, installations
from tests.bench.measure import Figure, Plan, compared, in_turn
from tests.fakes.ports import free_port
from tests.integration.harness import World
from tests.integration.released import LAST_RELEASE

_BAR = 1.0
_PEER = f"{LAST_RELEASE} by pip"
_WORKLOADS = 10
_numbers = itertools.count()


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure each command against a coordinator of its own version, in turn."""
    older = plan.programs if plan.trial else installations.released(plan.directory.parent / "released")
    with contextlib.ExitStack() as stack:
        worlds = (plan.world("commands"), plan._replace(programs=older).world("commands-released"))
        for world in worlds:
            stack.callback(world.end)
            world.start_coordinator()
            for _ in range(plan.pick(_WORKLOADS, 1)):
                world.stratoswarm("run", "--detach", "--", "true")
        for what, measure, note in (
            ("stratoswarm ps", _ps, f"the whole process, with {_WORKLOADS} workloads"),
            (
                "swarmlet join, process start to accepting work",
                _join,
                "a new device each time, over loopback",
            ),
        ):
            pairs = in_turn(plan, *(partial(measure, world) for world in worlds))
            yield compared(what, pairs, "s", _PEER, at_most=_BAR, note=note)


def _ps(world: World) -> float:
    command = [*world.of_cluster.stratoswarm, "ps", "--data-dir", str(world.cluster_dir)]
    began = time.perf_counter()
    subprocess.run(command, check=True, capture_output=True)
    return time.perf_counter() - began


def _join(world: World) -> float:
    """Join a new device; return the seconds from its process' start to its sixth step."""
    name = f"device-{next(_numbers)}"
    token = world.directory / f"{name}.token"
    token.write_text(cluster.token(world))
    token.chmod(0o600)
    command = [*world.of_devices.swarmlet, "join", "--token-file", str(token)]
    command += ["--data-dir", str(world.directory / name), "--node-name", name]
    env = {**os.environ, "NO_COLOR": "1", "SWARM_API_PORT": str(free_port())}
    began = time.perf_counter()
    with subprocess.Popen(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        stdin=subprocess.DEVNULL,
        text=True,
        env=env,
    ) as process:
        assert process.stdout is not None
        said = []
        for line in process.stdout:
            said.append(line)
            if line.startswith("[6/6]"):
                took = time.perf_counter() - began
                process.terminate()
                process.communicate(timeout=20)
                return took
    raise RuntimeError(f"{name} did not join: {''.join(said)[-600:]}")
