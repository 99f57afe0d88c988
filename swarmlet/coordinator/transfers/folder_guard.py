"""Keeps a backup into a lent folder, and the report of its failure, from people who may not see it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from swarmlet.coordinator.sealing.copied_values import without_copies
from swarmlet.coordinator.state.backup_folders import limited_reader
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import backup_records
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.coordinator.transfers.application_lookup import Application
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import Code, SwarmletError, error, invalid_request


@contextlib.contextmanager
def commands_sealed(cluster: ClusterState, application: Application) -> Iterator[None]:
    """Take sealed values out of the failure of a command before a backup: viewers read the failure."""
    specs = [cluster.whole_spec(row.workload_id) for row in application.workloads]
    try:
        yield
    except SwarmletError as failure:
        if failure.code != Code.BACKUP_COMMAND_FAILED:
            raise
        fields = dict(failure.fields)
        for spec in specs:
            fields = {name: without_copies(text, spec) for name, text in fields.items()}
        raise error(failure.code, **fields) from None


async def reserve_folder(steps: Steps, application: str, folder: str) -> None:
    """Record that a folder gets backups, unless the log has that: it outlasts a schedule.

    Raises:
        SwarmletError: ``SWL-608``: a workload of a limited person mounts the folder.
    """
    if reader := limited_reader(steps.cluster, folder):
        name, user = shown_name(steps.cluster, reader[0].spec), reader[1]
        detail = f"the restricted user {user} could read the backups in {folder} through the workload {name}"
        raise invalid_request(detail, f"choose another host folder, or run  stratoswarm stop {name}")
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
