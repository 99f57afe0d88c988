"""Stores which symptoms users have dismissed, and reads them."""

from __future__ import annotations

import sqlite3
from typing import NamedTuple

from swarmlet.coordinator.store.commands import DismissProblem, ExpireDismissals
from swarmlet.coordinator.store.effects import Effects


class Dismissal(NamedTuple):
    """Who dismissed a symptom, and when."""

    actor: str
    at_ms: int


def dismiss(db: sqlite3.Connection, command: DismissProblem, effects: Effects) -> None:
    """Record or remove the dismissals of a problem's symptoms."""
    if command.undo:
        expire(db, command, effects)
        return
    values = [(key, command.actor, command.at_ms) for key in command.symptoms]
    if db.executemany("INSERT OR IGNORE INTO dismissal VALUES (?, ?, ?)", values).rowcount > 0:
        effects.touch()


def expire(db: sqlite3.Connection, command: DismissProblem | ExpireDismissals, effects: Effects) -> None:
    """Remove the dismissals of some symptoms."""
    keys = [(key,) for key in command.symptoms]
    if db.executemany("DELETE FROM dismissal WHERE symptom = ?", keys).rowcount > 0:
        effects.touch()


def dismissals(db: sqlite3.Connection) -> dict[str, Dismissal]:
    """Return all dismissals by the keys of their symptoms."""
    return {key: Dismissal(*rest) for key, *rest in db.execute("SELECT symptom, actor, at_ms FROM dismissal")}
