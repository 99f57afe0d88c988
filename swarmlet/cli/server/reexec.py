"""Lets a command that reads the database run in the version that an update has given the coordinator."""

from __future__ import annotations

import os

from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.model import coordinator_paths
from swarmlet.system import installation


def become_newest(config: ClusterConfig) -> None:
    """Run this command in the newest kept version, which knows the database; return if that is this one."""
    if not os.path.isdir(f"{config.data_dir}/{coordinator_paths.PROGRAMS}"):  # noqa: PTH112
        return
    from swarmlet.updates.handover import start_kept  # noqa: PLC0415 - only after an update
    from swarmlet.updates.store import ProgramStore  # noqa: PLC0415 - likewise

    store = ProgramStore(config.data_dir, "stratoswarm")
    start_kept(store, config.update_keys or installation.release_keys(), store.load())
