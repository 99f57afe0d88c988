"""Stores the last versions of each workload with who made them and how they went, and reads them.

No function here counts as a change by itself: a coordinator without the table numbers its log alike.
"""

from __future__ import annotations

import sqlite3
from typing import Final, NamedTuple

from swarmlet.coordinator.store import rows
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.work_commands import History
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Rollout
from swarmlet.model.workload import files_of

MOST: Final = 10
#: Bytes of the largest file that the cluster keeps for an earlier version alone.
LARGEST_FILE: Final = 1_000_000


class KeptVersion(NamedTuple):
    """One version of a workload; time and actor are unknown for one that is older than the table."""

    record: VersionRecord
    at_ms: int = 0
    actor: str = ""
    failure: str = ""
    failed_ms: int | None = None

    @classmethod
    def of_current(cls, row: WorkloadRecord) -> KeptVersion:
        """Return the version that a workload has, as far as its row tells."""
        record = VersionRecord(row.workload_id, row.version, row.spec, row.env)
        return cls(record, row.created_ms, row.created_by) if row.version == 1 else cls(record)


def add(db: sqlite3.Connection, before: WorkloadRecord, record: VersionRecord, command: Command) -> None:
    """Store a workload's new version, and the one before it if that is the first; forget the oldest.

    A version that is replaced while its update is held up keeps the reason, without a time.
    """
    _insert(db, KeptVersion.of_current(before))
    _insert(db, KeptVersion(record, command.at_ms, command.actor))
    if before.rollout.why and not before.rollout.through:
        db.execute(
            "UPDATE revision SET failure = ? WHERE workload_id = ? AND version = ? AND failure = ''",
            (before.rollout.why, before.workload_id, before.version),
        )
    db.execute(
        "DELETE FROM revision WHERE workload_id = ? AND version <= ? AND version <> ?",
        (record.workload_id, record.version - MOST, before.version),
    )


def take_over(db: sqlite3.Connection, stopped: WorkloadRecord, workload_id: str, history: History) -> None:
    """Give a new workload the versions of a stopped one."""
    envs = dict(history.envs)
    for one in (*of_workload(db, stopped.workload_id), KeptVersion.of_current(stopped)):
        if (number := one.record.version) in envs:
            record = VersionRecord(workload_id, number, one.record.spec, envs[number])
            _insert(db, one._replace(record=record))


def _insert(db: sqlite3.Connection, kept: KeptVersion) -> None:
    record = kept.record
    env = None if record.env is None else rows.packed(record.env)
    db.execute(
        "INSERT OR IGNORE INTO revision VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        (record.workload_id, record.version, rows.text(record.spec), env, *kept[1:]),
    )


def note_failure(db: sqlite3.Connection, before: WorkloadRecord, rollout: Rollout, version: int) -> None:
    """Store why a version failed, if a workload's new rollout and version are the first to say so."""
    failed = rollout.failed if rollout.failed != before.rollout.failed else None
    probation = before.rollout.probation
    if probation and rollout.failed and (before.version, version) == (probation.version, probation.previous):
        failed = before.version
    if failed is not None:
        db.execute(
            "UPDATE revision SET failure = ?, failed_ms = ? WHERE workload_id = ? AND version = ?",
            (rollout.reason, rollout.since_ms, before.workload_id, failed),
        )


def of_workload(db: sqlite3.Connection, workload_id: str) -> list[KeptVersion]:
    """Return the stored versions of a workload, the oldest first."""
    found = db.execute("SELECT * FROM revision WHERE workload_id = ? ORDER BY version", (workload_id,))
    return [KeptVersion(rows.version(row[:4]), *row[4:]) for row in found]


def failed_ms(db: sqlite3.Connection, workload_id: str, version: int) -> int | None:
    """Return when a version failed, if that is stored."""
    query = "SELECT failed_ms FROM revision WHERE workload_id = ? AND version = ?"
    return next((row[0] for row in db.execute(query, (workload_id, version))), None)


def content(db: sqlite3.Connection) -> set[str]:
    """Return the digests of the small files of all stored versions."""
    specs = (rows.version(row[:4]).spec for row in db.execute("SELECT * FROM revision"))
    return {file.digest for spec in specs for file in files_of(spec) if file.size <= LARGEST_FILE}
