"""Keeps the folders that get backups from people who are limited to a part of the cluster."""

from __future__ import annotations

from swarmlet.coordinator.state.backup_folders import limited_reader
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import backup_records
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import invalid_request


async def reserve_folder(steps: Steps, application: str, folder: str) -> None:
    """Record that a folder gets backups, unless the log has that: it outlasts a schedule.

    Raises:
        SwarmletError: ``SWL-608``: a workload of a limited person mounts the folder.
    """
    if row := limited_reader(steps.cluster, folder):
        name, user = shown_name(steps.cluster, row.spec), row.created_by.partition(":")[2]
        detail = f"{name} of {user}, who may use only a part of the cluster, could read backups in {folder}"
        raise invalid_request(detail, f"choose another folder, or  stratoswarm stop {name}")
    if folder not in await steps.store.read(backup_records.folders):
        await steps.state_writer.apply(
            EnterReplica(
                at_ms=steps.clock.wall_ms(),
                actor=ACTOR,
                workload_id="",
                name=application,
                replica=0,
                node="",
                program=backup_records.INTO_FOLDER + folder,
            )
        )
