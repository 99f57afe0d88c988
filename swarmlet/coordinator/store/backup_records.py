"""Reads from the audit log which lent folders have got backups, and which backups are damaged."""

from __future__ import annotations

import sqlite3
from typing import Final

import msgspec

from swarmlet.coordinator.store.work_commands import EnterReplica

#: ``program`` in the record of a backup.
BACKUP: Final = "volume backup"
#: Its beginning for a backup into a folder; the name of the folder follows.
INTO_FOLDER: Final = f"{BACKUP} --folder "
#: The beginning of ``program`` in the record of a damaged backup; the place and the time follow.
DAMAGED: Final = "damaged backup --at "


def folders(db: sqlite3.Connection) -> frozenset[str]:
    """Return the names of all folders into which a backup was written."""
    return frozenset(record.program.removeprefix(INTO_FOLDER) for record in _records(db, INTO_FOLDER))


def damage_record(node_uid: str, folder: str, app: str, made_s: int) -> str:
    """Return ``program`` for the record of a damaged backup in a node's folder."""
    return f"{DAMAGED}{node_uid} {app} {made_s} {folder}"


def damaged(db: sqlite3.Connection) -> set[tuple[str, str, str, int]]:
    """Return the arguments of :func:`damage_record` for each backup that was found damaged."""
    words = (record.program.removeprefix(DAMAGED).split(" ", 3) for record in _records(db, DAMAGED))
    return {(node_uid, folder, app, int(made_s)) for node_uid, app, made_s, folder in words}


def _records(db: sqlite3.Connection, text: str) -> list[EnterReplica]:
    query = "SELECT payload FROM log WHERE audited = 1 AND kind = 'enter-replica' AND instr(payload, ?)"
    payloads = db.execute(query, (text.encode(),))
    records = (msgspec.msgpack.decode(payload, type=EnterReplica) for (payload,) in payloads)
    # A command in a replica has a workload, and any text as its program.
    return [record for record in records if not record.workload_id and record.program.startswith(text)]
