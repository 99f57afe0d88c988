"""Runs a coordinator whose periods are shorter: of heartbeats, leases, certificates and keys of gossip.

Nodes take all of these from their coordinator. libfaketime would not reach the native engine.
"""

from __future__ import annotations

import sys
from functools import partial
from importlib.metadata import entry_points
from typing import Any

from swarmlet.coordinator import process
from swarmlet.coordinator.authority import ca
from swarmlet.coordinator.mesh import hub
from swarmlet.coordinator.nodes.lease_grants import Terms
from tests.integration.harness import World


def start_fast(world: World, terms: Terms, speed: int = 1, **where: Any) -> None:
    """Start a coordinator with these terms, whose certificates and epochs pass ``speed`` times as fast."""
    usual, forks = world.of_cluster, world.forks
    words = (sys.executable, "-m", __name__, str(speed), ",".join(map(str, terms)))
    world.of_cluster, world.forks = usual._replace(stratoswarm=words), False
    try:
        world.start_coordinator(**where)
    finally:
        world.of_cluster, world.forks = usual, forks


def main() -> int:
    """Run ``stratoswarm`` with the words after the speed and the terms."""
    speed, terms = int(sys.argv.pop(1)), Terms(*map(int, sys.argv.pop(1).split(",")))
    ca.LEAF_MS, ca.EARLY_MS, hub.EPOCH_S = ca.LEAF_MS // speed, ca.EARLY_MS // speed, hub.EPOCH_S / speed
    process.CoordinatorConfig = partial(process.CoordinatorConfig, terms=terms)
    (command,) = entry_points(group="console_scripts", name="stratoswarm")
    return command.load()()


if __name__ == "__main__":
    sys.exit(main())
