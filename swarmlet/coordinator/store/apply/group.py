"""Applies commands about coordinators, deterministically over a connection and a command."""

from __future__ import annotations

import sqlite3

from swarmlet.coordinator.store import queries, rows
from swarmlet.coordinator.store.commands import DropCoordinator, GiveVote, PutCoordinator, TakeVote
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error
from swarmlet.model.coordinators import CoordinatorRecord


def put_coordinator(db: sqlite3.Connection, command: PutCoordinator, effects: Effects) -> None:
    """Add or change a coordinator; names are unique, because users refer to them."""
    has_name = db.execute(
        "SELECT 1 FROM coordinator WHERE name = ? AND number <> ?", (command.name, command.number)
    ).fetchone()
    if has_name:
        raise error(Code.COORDINATOR_NAME_TAKEN, name=command.name)
    old = next(
        (coordinator for coordinator in queries.coordinators(db) if coordinator.number == command.number),
        None,
    )
    new = CoordinatorRecord(
        command.number,
        command.name,
        command.api,
        command.endpoints,
        command.at_ms if old is None else old.added_ms,
    )
    if new == old:
        return
    db.execute(
        "INSERT OR REPLACE INTO coordinator (number, name, api, endpoints, added_ms) VALUES (?, ?, ?, ?, ?)",
        (new.number, new.name, new.api, rows.text(new.endpoints), new.added_ms),
    )
    effects.touch()


def drop_coordinator(db: sqlite3.Connection, command: DropCoordinator, effects: Effects) -> None:
    """Delete a row."""
    if db.execute("DELETE FROM coordinator WHERE number = ?", (command.number,)).rowcount:
        effects.touch()


def give_vote(db: sqlite3.Connection, command: GiveVote, effects: Effects) -> None:
    """Add a vote for a member; a node has one at most."""
    if not db.execute("SELECT 1 FROM node WHERE node_uid = ?", (command.node_uid,)).fetchone():
        raise error(Code.NODE_NOT_FOUND, name=command.node_uid)
    if command.instead_of is not None:
        db.execute("DELETE FROM voter WHERE number = ?", (command.instead_of,))
    db.execute(
        "INSERT OR REPLACE INTO voter (number, node_uid, asked, added_ms) VALUES (?, ?, ?, ?)",
        (command.number, command.node_uid, command.asked, command.at_ms),
    )
    effects.touch()


def take_vote(db: sqlite3.Connection, command: TakeVote, effects: Effects) -> None:
    """Delete a row."""
    if db.execute("DELETE FROM voter WHERE number = ?", (command.number,)).rowcount:
        effects.touch()
