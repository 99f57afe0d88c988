"""Reads from the audit log which lent folders have got backups."""

from __future__ import annotations

import sqlite3
from typing import Final

import msgspec

from swarmlet.coordinator.store.work_commands import EnterReplica

#: The beginning of ``program`` in the record of a backup; the name of the folder follows.
INTO_FOLDER: Final = "volume backup --folder "


def folders(db: sqlite3.Connection) -> frozenset[str]:
    """Return the names of all folders into which a backup was written."""
    query = "SELECT payload FROM log WHERE audited = 1 AND kind = 'enter-replica' AND instr(payload, ?)"
    payloads = db.execute(query, (INTO_FOLDER.encode(),))
    records = (msgspec.msgpack.decode(payload, type=EnterReplica) for (payload,) in payloads)
    # A command in a replica has a workload, and any text as its program.
    return frozenset(record.program.removeprefix(INTO_FOLDER) for record in records if not record.workload_id)
