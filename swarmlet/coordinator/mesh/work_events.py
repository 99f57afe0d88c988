"""Finds the events of workloads in commands: deployments, restarts and failures. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from swarmlet.coordinator.mesh.node_events import Happening, Happenings
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import find_place
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import PlanAssignments, ReportObserved
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState


def follow(events: Happenings, cluster: ClusterState, command: AnyCommand, result: Result) -> None:
    """Add the events of one command; those that repeat, such as restarts, replace each other."""
    found: list[tuple[WorkloadRecord, str, str, str, str]] = []
    if isinstance(command, ReportObserved):
        for assignment_id in result.assignments:
            record = cluster.assignments.get(assignment_id)
            if record and (record.restarts or record.state is AssignmentState.FAILED):
                row = cluster.workloads[record.workload_id]
                found += ((row, record.node_uid, *event) for event in _of_replica(row, record))
    elif not isinstance(command, PlanAssignments) or command.steer:
        for row in filter(None, map(cluster.listed.get, result.workloads)):
            found += ((row, "", *event) for event in _of_workload(row, command.at_ms))
    for row, node_uid, key, what, detail in found:
        name = shown_name(find_place(cluster, row), row.spec)
        event = Happening(0, command.at_ms, "work", what, node_uid, detail, row.workload_id, name)
        events.add_of_work(f"{row.workload_id} {what} {key}", event)


def _of_replica(row: WorkloadRecord, record: AssignmentRecord) -> Iterator[tuple[str, str, str]]:
    """Yield key, word and detail of what a replica's new state tells."""
    if record.state is AssignmentState.FAILED:
        yield str(record.version), "failed", f"replica {record.replica}: {record.reason}"
    elif record.state is AssignmentState.PREPARING and row.spec.mode is not Mode.CRON and record.reason:
        yield (
            record.assignment_id,
            "restarted",
            f"replica {record.replica}, restart {record.restarts}: {record.reason}",
        )


def _of_workload(row: WorkloadRecord, at_ms: int) -> Iterator[tuple[str, str, str]]:
    """Yield the same for the step that a workload took at that time."""
    rollout, version = (
        row.rollout,
        f"version {row.version}" + (f", {row.spec.image}" if row.spec.image else ""),
    )
    if row.stopping:
        yield "", "stopped", ""
    elif row.created_ms == at_ms:
        yield "1", "deployed", version
    elif abs(at_ms - rollout.since_ms) > 1000:
        return
    elif rollout.failed is not None:
        yield str(rollout.failed), "update-failed", f"version {rollout.failed}: {rollout.reason}"
    elif rollout.newest > 1:
        is_done = rollout.phase is Phase.SETTLED and not row.is_pattern  # its devices only begin now
        yield str(row.version), "updated" if is_done else "deployed", version
