"""Finds the runs of a schedule that have failed, or should have begun. Pure."""

from __future__ import annotations

from itertools import takewhile
from typing import Final, NamedTuple

from swarmlet.coordinator.host.time_zones import scheduled
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.cron import next_run, run_name
from swarmlet.model.offsite import MEANINGS, is_offsite
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState

#: Seconds after which a run that has not begun counts as missed.
LATE_S: Final = 600


class Setback(NamedTuple):
    """What is wrong with a schedule, and since when, if that is known."""

    reason: str
    since_ms: int | None


def last_failure(cluster: ClusterState, row: WorkloadRecord) -> Setback | None:
    """Return how the last run has failed, if it has."""
    finished = (run for run in _newest_first(cluster, row) if run.failed or run.exit_code is not None)
    failed = [*takewhile(lambda run: run.failed, finished)]
    if not failed:
        return None
    is_cut = bool(failed[-1].lost)  # the results before it are not kept
    streak = f" ({'at least ' * is_cut}{len(failed)} runs in a row have failed)" if len(failed) > 1 else ""
    last, since_ms = failed[0], None if is_cut else failed[-1].ended_ms
    reason = MEANINGS.get(last.exit_code or 0, last.reason) if is_offsite(row.spec) else last.reason
    return Setback(f"the run of {run_name(last.due)}: {reason}{streak}", since_ms)


def missed_run(cluster: ClusterState, row: WorkloadRecord, now_ms: int) -> Setback | None:
    """Return the oldest run that is overdue on the workload's node, if there is one."""
    record = next(filter(is_live, cluster.latest(row.workload_id).values()), None)
    schedule = scheduled(row.spec, now_ms, 0, 0).schedule
    if record is None or schedule is None:
        return None
    is_running = record.state is AssignmentState.RUNNING
    runs = _newest_first(cluster, row)
    begun_ms = record.state_since_ms if is_running else record.created_ms
    due = next_run(schedule, max(begun_ms // 1000, runs[0].due if runs else 0))
    if due is None or now_ms // 1000 < due + LATE_S:
        return None
    why = "the previous run has not finished" if is_running else record.reason
    return Setback(
        f"the run scheduled for {run_name(due)} has not started" + (why and f": {why}"), due * 1000
    )


def _newest_first(cluster: ClusterState, row: WorkloadRecord) -> list[Ran]:
    runs = (run for record in cluster.of_workload(row.workload_id) for run in record.runs)
    return sorted(runs, key=lambda run: -run.due)
