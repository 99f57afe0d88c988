"""Finds the locks of the instances that a command changes. Pure."""

from __future__ import annotations

from collections.abc import Set as AbstractSet

from swarmlet.coordinator.apps.operations import Claim, find_lock
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.work_commands import (
    Adjust,
    Asked,
    ChangeObjects,
    Deploy,
    RetryTasks,
    Steer,
    SteerWorkload,
    StopWorkload,
    SubmitWorkload,
)


def list_locks(cluster: ClusterState, command: AnyCommand) -> AbstractSet[str]:  # noqa: PLR0911 - one for each kind
    """Return the locks of all instances whose workloads or records a command changes."""

    def of_workloads(*ids: str) -> frozenset[str]:
        return Claim.of_rows(filter(None, map(cluster.workloads.get, ids))).locks

    match command:
        case ChangeObjects():
            return {lock for step in command.steps for lock in list_locks(cluster, step)}
        case Deploy() if command.instance:
            return {command.instance}
        case Deploy() if command.app:
            return {find_lock(cluster.apps, command.app)}
        case Deploy():
            changes: tuple[Asked | Steer | Adjust, ...] = (*command.update, *command.steer, *command.adjust)
            new = Claim.of_specs(cluster.apps, (one.spec for one in command.submit))
            return new.locks | of_workloads(*command.stop, *(one.workload_id for one in changes))
        case SubmitWorkload():
            return Claim.of_specs(cluster.apps, [command.spec]).locks
        case StopWorkload() | RetryTasks():
            return of_workloads(command.workload_id)
        case SteerWorkload():
            return of_workloads(command.steer.workload_id)
        case _:
            return frozenset()
