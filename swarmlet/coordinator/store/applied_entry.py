"""Stores the last applied entry of the group's log, and the group's members at that entry."""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence
from typing import NamedTuple

import msgspec


class AppliedEntry(NamedTuple):
    """An entry of the log, with the group's members; without ``voters`` the members did not change."""

    log_index: int
    term: int
    voters: Sequence[int] = ()
    standbys: Sequence[int] = ()


_numbers = msgspec.json.Decoder(tuple[int, ...])


def write_applied(db: sqlite3.Connection, entry: AppliedEntry) -> None:
    """Store the last applied entry, in the transaction that applies it."""
    if not entry.voters:
        db.execute("UPDATE applied SET idx = ?, term = ?", entry[:2])
        return
    group = (msgspec.json.encode(list(numbers)).decode() for numbers in entry[2:])
    db.execute(
        "INSERT OR REPLACE INTO applied (id, idx, term, voters, standbys) VALUES (1, ?, ?, ?, ?)",
        (*entry[:2], *group),
    )


def last_applied(db: sqlite3.Connection) -> AppliedEntry | None:
    """Return the last applied entry; ``None`` if the coordinator was never in a group."""
    row = db.execute("SELECT idx, term, voters, standbys FROM applied").fetchone()
    return None if row is None else AppliedEntry(*row[:2], *map(_numbers.decode, row[2:]))
