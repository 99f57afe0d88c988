"""Keeps requests from what an operation holds, and goes on with the operations of an earlier leader."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from importlib import import_module
from typing import Final, NamedTuple

from swarmlet.coordinator.apps.operations import OperationKind
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.context import Context, Services, Writer
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import (
    Adjust,
    Asked,
    Deploy,
    RetryTasks,
    Steer,
    SteerWorkload,
    StopWorkload,
)

#: The module below ``control/`` whose function ``resume`` goes on with each kind; few leaders need one.
_MODULES: Final = {
    OperationKind.RESTORE: "restores.exchange",
    OperationKind.MOVE: "transfers",
    OperationKind.REMOVE: "deployments.volume_removal",
}


async def resume_all(services: Services) -> None:
    """Go on with the operations that an earlier leader has committed; their senders were checked then."""
    jobs = services.transfers.jobs
    for job, stored in jobs.list_interrupted():
        access = Access(stored.actor, stored.actor, Role.ADMIN, exec=True)
        context = Context(services, access, services.store, services.state_writer)
        module = import_module(f"swarmlet.coordinator.control.{_MODULES[stored.kind]}")
        jobs.launch(job, partial(module.resume, context, stored))


class LockCheckingWriter(NamedTuple):
    """Takes the commands of the request with an idempotency ``key``, unless another one holds their app."""

    writer: Writer
    whole: Services
    key: str

    async def apply(self, command: AnyCommand) -> Result:
        """Apply a command, or raise its refusal.

        Raises:
            SwarmletError: ``SWL-572``: an operation holds a workload of the app that it changes.
        """
        self.whole.transfers.jobs.refuse_held(_list_reached(self.whole.cluster, command), self.key)
        return await self.writer.apply(command)


def _list_reached(cluster: ClusterState, command: AnyCommand) -> Iterator[str]:
    """Yield the names on nodes of the workloads that a command changes, and of the others in their app."""
    match command:
        case Deploy():
            yield from (one.spec.name for one in command.submit)
            changes: tuple[Asked | Steer | Adjust, ...] = (*command.update, *command.steer, *command.adjust)
            ids, app = [*command.stop, *(one.workload_id for one in changes)], command.app
        case StopWorkload() | RetryTasks():
            ids, app = [command.workload_id], ""
        case SteerWorkload():
            ids, app = [command.steer.workload_id], ""
        case _:
            return
    rows = (*map(cluster.workloads.get, ids), *list_latest(cluster, cluster.apps.find_instance(app)))
    yield from (row.spec.name for row in rows if row)
