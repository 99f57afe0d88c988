"""Stores the text that was pasted last for an application, and reads it."""

from __future__ import annotations

import sqlite3
from typing import NamedTuple

from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.work_commands import KeepPastedFile


class Pasted(NamedTuple):
    """A sealed text, and when and by whom it was deployed."""

    value: bytes
    at_ms: int
    actor: str


def keep(db: sqlite3.Connection, command: KeepPastedFile, effects: Effects) -> None:
    """Store a text in place of the one before."""
    values = command.name, command.value, command.at_ms, command.actor
    db.execute("INSERT OR REPLACE INTO pasted VALUES (?, ?, ?, ?)", values)
    effects.touch()


def disown(db: sqlite3.Connection, user: str) -> None:
    """Keep the texts of a removed user from a later one with the same name."""
    actors = f"user:{user}", f"robot:{user}"
    db.execute("UPDATE pasted SET actor = actor || ' (removed)' WHERE actor IN (?, ?)", actors)


def drop_unused(db: sqlite3.Connection) -> None:
    """Delete the texts whose workloads are all deleted; like the versions, that is no change by itself."""
    names = "SELECT coalesce(nullif(spec ->> 'app', ''), '/' || name) FROM workload"
    db.execute(f"DELETE FROM pasted WHERE name NOT IN ({names})")  # noqa: S608 - own text


def name_of(app: str, workload: str) -> str:
    """Return the name under which the text of a workload is stored."""
    return app or f"/{workload}"


def pasted(db: sqlite3.Connection, name: str) -> Pasted | None:
    """Return the text under a name, if there is one."""
    row = db.execute("SELECT value, at_ms, actor FROM pasted WHERE name = ?", (name,)).fetchone()
    return None if row is None else Pasted(*row)
