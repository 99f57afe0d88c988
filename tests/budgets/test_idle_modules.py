"""An idle agent loads no more than it does today: each module takes about 25 kB of a device's memory.

Import what only work needs where it is used. Before you raise a budget, measure with ``make bench``.
"""

from __future__ import annotations

import re
from pathlib import Path

from tests.bench import cluster
from tests.fakes.waiting import eventually
from tests.integration.harness import Running, World

MOST_OWN_MODULES = 245
#: What the first process loads.
FOR_WORK = {
    "swarmlet.workloads.reconciler",
    "swarmlet.workloads.runner",
    "swarmlet.workloads.drivers",
    "swarmlet.workloads.lifecycle.machine",
    "swarmlet.workloads.processes.driver",
    "swarmlet.workloads.resources",
}
#: What other work and requests load.
RARELY_NEEDED = {
    *("swarmlet.workloads.containers", "swarmlet.workloads.network", "swarmlet.transfer"),
    *("ssl", "hashlib", "json", "tarfile", "gzip", "tempfile", "h11", "prometheus_client"),
}


def loaded(agent: Running) -> set[str]:
    return set(re.findall(r"import '([\w.]+)' #", agent.output))


def test_an_agent_loads_what_runs_work_with_its_first_work(tmp_path: Path) -> None:
    world = World(tmp_path)
    try:
        world.start_coordinator()
        world.forks = False
        agent = world.device("idler", token=cluster.token(world), PYTHONVERBOSE="1", SWARM_DOCKER_HOST="off")
        world.wait_state("idler", "ready")
        eventually(lambda: "psutil" in loaded(agent), "the first reading of the device")
        eventually((tmp_path / "idler/journal/a").exists, "the first snapshot in the journal")
        idle = loaded(agent)
        own = sorted(name for name in idle if name.startswith("swarmlet"))
        print(f"an idle agent: {len(own)} own modules")
        assert not sorted(idle & (FOR_WORK | RARELY_NEEDED))
        assert len(own) <= MOST_OWN_MODULES, own

        world.stratoswarm_ok("run", "--", "true")
        eventually(lambda: loaded(agent) >= FOR_WORK, "the modules for work")
    finally:
        world.end()
