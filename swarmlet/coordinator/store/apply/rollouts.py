"""Changes the version and the replicas of a workload.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3

from msgspec.structs import replace

from swarmlet.coordinator.store import queries, rows, version_history
from swarmlet.coordinator.store.apply import app_records
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import Steer
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.records import AssignmentRecord, VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Phase, Rollout, numbers_of
from swarmlet.model.states import TERMINAL


def steer(db: sqlite3.Connection, command: Steer, effects: Effects) -> None:
    """Store a workload's new rollout, unless it was computed from an outdated one."""
    workload = queries.workload(db, command.workload_id)
    if workload is None or workload.stopping:
        raise error(Code.WORKLOAD_NOT_FOUND, name=command.workload_id)
    if command.rollout.revision != workload.rollout.revision + 1:
        detail = f"the replicas of {workload.spec.full_name} changed at the same moment"
        raise lost_race(detail)
    wanted = VersionRecord(workload.workload_id, workload.version, workload.spec, workload.env)
    if command.version != workload.version:
        stored = queries.version(db, command.workload_id, command.version)
        if stored is None:
            detail = (
                f"version {command.version} of {workload.spec.full_name} is no longer in the update history"
            )
            raise invalid_request(detail, "deploy that version again")
        wanted = replace(stored, spec=app_records.with_pulls(db, workload, stored.spec))
    become(db, workload, wanted, command.rollout, effects)


def become(
    db: sqlite3.Connection,
    workload: WorkloadRecord,
    wanted: VersionRecord,
    rollout: Rollout,
    effects: Effects,
) -> None:
    """Change the replicas and the version of a workload; the earlier version is kept.

    A pattern has no replicas to exchange, so its update ends at once.
    """
    if workload.is_pattern:
        rollout = replace(rollout, phase=Phase.SETTLED, good=None, deployed_ms=0, at_once=False)
    if wanted.version != workload.version:
        keep(db, VersionRecord(workload.workload_id, workload.version, workload.spec, workload.env))
    db.execute(
        "UPDATE workload SET version = ?, spec = ?, env = ?, rollout = ? WHERE workload_id = ?",
        (
            wanted.version,
            rows.text(wanted.spec),
            None if wanted.env is None else rows.packed(wanted.env),
            rows.text(rollout),
            workload.workload_id,
        ),
    )
    version_history.note_failure(db, workload, rollout, wanted.version)
    effects.workload(workload.workload_id)
    app_records.follow_version(
        db, workload, replace(workload, version=wanted.version, rollout=rollout), effects
    )
    numbers = numbers_of(rollout, wanted.spec.replicas)
    for record in queries.assignments(db, workload_id=workload.workload_id, live=True):
        if record.replica not in numbers:
            ask_to_stop(db, record, effects)
        elif rollout.asked != workload.rollout.asked:
            effects.assignment(record.assignment_id, record.node_uid, desired=True)


def keep(db: sqlite3.Connection, version: VersionRecord) -> None:
    """Store a version of a workload other than the current one: an earlier one or the next."""
    db.execute(
        "INSERT OR REPLACE INTO version (workload_id, version, spec, env) VALUES (?, ?, ?, ?)",
        (
            version.workload_id,
            version.version,
            rows.text(version.spec),
            None if version.env is None else rows.packed(version.env),
        ),
    )


def ask_to_stop(db: sqlite3.Connection, assignment: AssignmentRecord, effects: Effects) -> None:
    """Request the stop of a replica, unless that was done or the replica has ended."""
    if assignment.stop or assignment.state in TERMINAL:
        return
    db.execute("UPDATE assignment SET stop = 1 WHERE assignment_id = ?", (assignment.assignment_id,))
    effects.assignment(assignment.assignment_id, assignment.node_uid, desired=True)
