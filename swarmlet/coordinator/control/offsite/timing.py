"""Decides when the next off-site copy is due. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.offsite_copier import copying_node
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState

#: Milliseconds after which a copy is made without a new backup, and after which a failed one is tried again.
DAILY_MS, RETRY_MS = 86_400_000, 15 * 60_000
#: Milliseconds in which a copy that was asked for has begun.
_BEGIN_MS: Final = 60_000


def is_running(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a copy is being made."""
    return any(record.state is AssignmentState.RUNNING for record in cluster.latest(row.workload_id).values())


def last_run(cluster: ClusterState, row: WorkloadRecord, *, good: bool = False) -> Ran | None:
    """Return the last run that has ended; with ``good`` the last one that has succeeded."""
    runs = (run for record in cluster.of_workload(row.workload_id) for run in record.runs)
    ended = (run for run in runs if run.exit_code == 0 or (run.failed and not good))
    return max(ended, key=lambda run: run.ended_ms, default=None)


def is_due(cluster: ClusterState, row: WorkloadRecord, now_ms: int) -> bool:
    """Return whether a copy should begin: after new settings or a backup, daily, and after a failure."""
    record, asked_ms = cluster.latest(row.workload_id).get(0), row.rollout.asked * 1000
    if record is None or not is_live(record) or record.version != row.version or is_running(cluster, row):
        return False
    if asked_ms < record.created_ms or now_ms - asked_ms >= DAILY_MS:
        return True
    last = last_run(cluster, row)
    if (last is None or last.ended_ms < asked_ms) and now_ms - asked_ms < _BEGIN_MS:
        return False
    if last is not None and last.failed and now_ms - max(last.ended_ms, asked_ms) >= RETRY_MS:
        return True
    return _last_backup_ms(cluster, row) > asked_ms


def _last_backup_ms(cluster: ClusterState, row: WorkloadRecord) -> int:
    """Return the time of the last backup that went into the copied folder, or may have."""
    folder = (row.spec.folders or ())[0].name
    places = {(lender.node_uid, folder)} if (lender := copying_node(cluster, row)) else set()
    marked = (
        volume.backed_up_ms
        for node in cluster.nodes.values()
        for volume in volumes_of(node)
        if not volume.verified or (volume.verified.node_uid, volume.verified.folder) in places
    )
    # The marks outlive a coordinator, but not their volumes, which may be removed after a last backup.
    return max((*marked, *(cluster.backups_written_ms.get(place, 0) for place in places)), default=0)
