"""Stores the objects that kubectl applies, and reads them.

The store knows an object's identity and its revision; everything else is sealed. One command changes objects
together with the secrets and workloads that follow from them, so that nothing is half applied.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.apply import deployments, secrets, workloads
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.work_commands import (
    ChangeObjects,
    Deploy,
    RemoveSecret,
    SetSecret,
    SteerWorkload,
    StopWorkload,
    StoredObject,
)
from swarmlet.errors import Code, error

#: Most objects of a cluster, and their most bytes together: a coordinator that kubectl asks holds them all.
MOST_OBJECTS: Final = 5000
MOST_BYTES: Final = 16 << 20


def change_objects(db: sqlite3.Connection, command: ChangeObjects, effects: Effects) -> None:
    """Apply the command, unless one of its objects has another revision or the objects outgrow the limits."""
    revision, (count_before, size_before) = queries.head(db).seq + 1, _totals(db)
    for stored in command.objects:
        _put(db, stored, revision)
        effects.touch()
    count, size = _totals(db)
    if count > max(MOST_OBJECTS, count_before) or size > max(MOST_BYTES, size_before):
        raise error(Code.TOO_MANY_OBJECTS, count=str(MOST_OBJECTS), size=f"{MOST_BYTES >> 20} MiB")
    for step in command.steps:
        match step:
            case SetSecret():
                secrets.set_secret(db, step, effects)
            case Deploy():
                deployments.deploy(db, step, effects)
            case SteerWorkload():
                deployments.steer_workload(db, step, effects)
            case StopWorkload():
                workloads.stop_workload(db, step, effects)
            case RemoveSecret():
                secrets.remove_secret(db, step, effects)


def _put(db: sqlite3.Connection, stored: StoredObject, revision: int) -> None:
    key = (stored.kind, stored.namespace, stored.name)
    query = "DELETE FROM object WHERE kind = ? AND namespace = ? AND name = ? RETURNING revision"
    if (db.execute(query, key).fetchall() or [(0,)]) != [(stored.revision,)]:
        raise error(Code.OBJECT_CHANGED, name=f"{stored.kind} {stored.name}")
    if stored.value is not None:
        db.execute("INSERT INTO object VALUES (?, ?, ?, ?, ?)", (*key, revision, stored.value))


def _totals(db: sqlite3.Connection) -> tuple[int, int]:
    count, size = db.execute("SELECT count(*), total(length(value)) FROM object").fetchone()
    return count, int(size)


def has_any(db: sqlite3.Connection, namespace: str) -> bool:
    """Return whether a namespace has an object."""
    return db.execute("SELECT 1 FROM object WHERE namespace = ?", (namespace,)).fetchone() is not None


def objects(db: sqlite3.Connection) -> list[StoredObject]:
    """Return all objects."""
    query = "SELECT kind, namespace, name, revision, value FROM object ORDER BY kind, namespace, name"
    return [StoredObject(*row) for row in db.execute(query)]


def objects_of_kind(db: sqlite3.Connection, kind: str) -> list[StoredObject]:
    """Return all objects of a kind."""
    query = (
        "SELECT kind, namespace, name, revision, value FROM object WHERE kind = ? ORDER BY namespace, name"
    )
    return [StoredObject(*row) for row in db.execute(query, (kind,))]
