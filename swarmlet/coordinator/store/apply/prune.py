"""Deletes finished workloads, old placements and expired refusals.

Application functions: deterministic over a connection and a command. ``coordinator/state/retention.py`` has
selected the data. This module checks again that it has ended.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from swarmlet.coordinator.store import pasted_files, queries, time_limits
from swarmlet.coordinator.store.apply import app_records, images, secrets
from swarmlet.coordinator.store.apply.removal import forgive
from swarmlet.coordinator.store.commands import Prune
from swarmlet.coordinator.store.effects import Effects
from swarmlet.model.states import TERMINAL

#: Deletes versions without assignments to which no update may return.
_UNUSED_VERSIONS: Final = """
    DELETE FROM version WHERE NOT EXISTS (
        SELECT 1 FROM assignment
        WHERE assignment.workload_id = version.workload_id AND assignment.version = version.version
    ) AND NOT EXISTS (
        SELECT 1 FROM workload
        WHERE workload.workload_id = version.workload_id
        AND version.version IN (rollout ->> 'good', rollout ->> 'previous', rollout ->> 'next')
    )
"""


def prune(db: sqlite3.Connection, command: Prune, effects: Effects) -> None:
    """Delete the listed data, if it has ended, and all expired refusals and stored results."""
    for workload_id in command.workloads:
        _drop_workload(db, workload_id, effects)
    for assignment_id in command.assignments:
        _drop_assignment(db, assignment_id, effects)
    forgive(db, effects, command.at_ms)
    old_results = db.execute(
        "DELETE FROM idempotency WHERE at_ms < ?", (command.at_ms - time_limits.KEY_MS,)
    ).rowcount
    old_admissions = db.execute(
        "DELETE FROM admission WHERE at_ms < ?", (command.at_ms - time_limits.RETRY_MS,)
    ).rowcount
    old_removals = db.execute("DELETE FROM gone WHERE until_ms < ?", (command.at_ms,)).rowcount
    pasted_files.drop_unused(db)
    versions = db.execute(_UNUSED_VERSIONS).rowcount
    unused_count = images.drop_unused(db) + secrets.drop_unused(db)
    if old_results or old_admissions or old_removals or versions or unused_count:
        effects.touch()


def _drop_workload(db: sqlite3.Connection, workload_id: str, effects: Effects) -> None:
    row = queries.workload(db, workload_id)
    records = queries.assignments(db, workload_id=workload_id)
    if row is None or any(record.state not in TERMINAL for record in records):
        return
    if not (row.stopping or queries.is_over(db, workload_id)):
        return  # the workload waits for a node
    for table in ("assignment", "replica", "version", "revision", "workload"):
        db.execute(f"DELETE FROM {table} WHERE workload_id = ?", (workload_id,))  # noqa: S608 - own table names
    app_records.forget(db, row, effects)
    effects.drop_workload(workload_id, [record.assignment_id for record in records])


def _drop_assignment(db: sqlite3.Connection, assignment_id: str, effects: Effects) -> None:
    record = queries.assignment(db, assignment_id)
    if record is None or record.state not in TERMINAL:
        return
    if record.epoch >= queries.epoch(db, record.workload_id, record.replica):
        return  # the newest one has the result of the replica
    db.execute("DELETE FROM assignment WHERE assignment_id = ?", (assignment_id,))
    effects.drop_assignment(assignment_id)
