"""Stores operations, and reads them."""

from __future__ import annotations

import sqlite3
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import MOST_ENDED, Operation, Progress
from swarmlet.coordinator.store import rows
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.work_commands import PutOperation

_operation: Final = msgspec.json.Decoder(Operation)


def put(db: sqlite3.Connection, command: PutOperation, effects: Effects) -> None:
    """Store the record of a command that changes nothing else."""
    save(db, command.operation, command.at_ms, effects)


def save(db: sqlite3.Connection, operation: Progress, at_ms: int, effects: Effects) -> None:
    """Store the record of an operation, if there is one. Its end deletes its plan."""
    if not operation:
        return
    view = operation.read_view()
    key, record = view.id, rows.text(replace(operation, plan=b""))
    db.execute(
        "INSERT INTO operation (operation_id, at_ms, record) VALUES (?, ?, ?)"
        " ON CONFLICT (operation_id) DO UPDATE SET at_ms = excluded.at_ms, record = excluded.record",
        (key, at_ms, record),
    )
    if view.ended:
        db.execute("UPDATE operation SET plan = NULL WHERE operation_id = ?", (key,))
        newest = "SELECT operation_id FROM operation WHERE plan IS NULL ORDER BY at_ms DESC, 1 LIMIT ?"
        query = f"DELETE FROM operation WHERE plan IS NULL AND operation_id NOT IN ({newest})"  # noqa: S608
        db.execute(query, (MOST_ENDED,))
    elif operation.plan:
        db.execute("UPDATE operation SET plan = ? WHERE operation_id = ?", (operation.plan, key))
    effects.touch()


def drop_unfinished(db: sqlite3.Connection) -> None:
    """Delete the operations that ran when a backup of the cluster was made; the data has changed since."""
    db.execute("DELETE FROM operation WHERE plan IS NOT NULL")


def read_all(db: sqlite3.Connection) -> tuple[Operation, ...]:
    """Return the operations with their plans, the one that changed last at the end."""
    found = db.execute("SELECT record, plan FROM operation ORDER BY at_ms, operation_id")
    return tuple(replace(_operation.decode(record), plan=plan or b"") for record, plan in found)
