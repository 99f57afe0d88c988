"""Reads the update of nodes, and applies its commands, deterministically over a connection and a command."""

from __future__ import annotations

import sqlite3

import msgspec

from swarmlet.coordinator.store import rows
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.update_commands import (
    FORM,
    RetryNodeUpdate,
    StartNodeUpdate,
    StepNodeUpdate,
    StopNodeUpdate,
)
from swarmlet.errors import Code, error
from swarmlet.model.node_updates import NodeUpdateRecord, NodeUpdateRequest, Stage, Step
from swarmlet.model.releases import Release


def update(db: sqlite3.Connection) -> NodeUpdateRecord | None:
    """Return the newest update of nodes, if there ever was one."""
    row = db.execute(
        "SELECT update_id, version, releases, request, created_ms, resumed_ms, stopped FROM node_update"
    ).fetchone()
    if row is None:
        return None
    update_id, version, releases, request, created_ms, resumed_ms, stopped = row
    return NodeUpdateRecord(
        update_id,
        version,
        msgspec.json.decode(releases, type=tuple[Release, ...]),
        msgspec.json.decode(request, type=NodeUpdateRequest),
        created_ms,
        resumed_ms,
        bool(stopped),
    )


def steps(db: sqlite3.Connection) -> dict[str, Step]:
    """Return the last step of each node in that update, by uid."""
    cursor = db.execute("SELECT node_uid, stage, since_ms, wave, interruptions, reason FROM node_update_step")
    return {uid: Step(uid, Stage(stage), *rest) for uid, stage, *rest in cursor}


def content(db: sqlite3.Connection) -> frozenset[str]:
    """Return the digests of the files that nodes may ask for, also after a retry."""
    # A backup reads the database of a running coordinator, which may be older.
    record = update(db) if db.execute("PRAGMA user_version").fetchone()[0] >= FORM else None
    return frozenset(() if record is None else (release.sha256 for release in record.releases))


def start(db: sqlite3.Connection, command: StartNodeUpdate, effects: Effects) -> None:
    """Replace the update before, with its steps."""
    db.execute("DELETE FROM node_update_step")
    db.execute(
        "INSERT OR REPLACE INTO node_update"
        " (id, update_id, version, releases, request, created_ms, resumed_ms, stopped)"
        " VALUES (1, ?, ?, ?, ?, ?, ?, 0)",
        (
            command.update_id,
            command.version,
            rows.text(command.releases),
            rows.text(command.request),
            command.at_ms,
            command.at_ms,
        ),
    )
    effects.touch()


def stop(db: sqlite3.Connection, _command: StopNodeUpdate, effects: Effects) -> None:
    """Mark the update as stopped."""
    if not db.execute("UPDATE node_update SET stopped = 1").rowcount:
        raise error(Code.NO_NODE_UPDATE)
    effects.touch()


def retry(db: sqlite3.Connection, command: RetryNodeUpdate, effects: Effects) -> None:
    """Let the update go on, also for the nodes that failed or refused."""
    if not db.execute("UPDATE node_update SET stopped = 0, resumed_ms = ?", (command.at_ms,)).rowcount:
        raise error(Code.NO_NODE_UPDATE)
    db.execute(
        "UPDATE node_update_step SET stage = ?, since_ms = ?, interruptions = 0, reason = ''"
        " WHERE stage IN (?, ?)",
        (Stage.AGAIN.value, command.at_ms, Stage.FAILED.value, Stage.REFUSED.value),
    )
    effects.touch()


def step(db: sqlite3.Connection, command: StepNodeUpdate, effects: Effects) -> None:
    """Replace the step of a node, unless its update was replaced."""
    if not db.execute("SELECT 1 FROM node_update WHERE update_id = ?", (command.update_id,)).fetchone():
        return
    db.execute(
        "INSERT OR REPLACE INTO node_update_step (node_uid, stage, since_ms, wave, interruptions, reason)"
        " VALUES (?, ?, ?, ?, ?, ?)",
        (
            command.node_uid,
            command.stage.value,
            command.at_ms,
            command.wave,
            command.interruptions,
            command.reason,
        ),
    )
    effects.touch()
