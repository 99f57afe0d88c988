"""Stores the receivers of notifications and what they were told, and reads both."""

from __future__ import annotations

import sqlite3
from typing import Final, NamedTuple

import msgspec

from swarmlet.coordinator.store.commands import Notice, RecordNotices, RemoveReceiver, SetReceiver
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error, invalid_request

MOST_RECEIVERS: Final = 20


class Receiver(NamedTuple):
    """A receiver; ``value`` is its sealed URL."""

    name: str
    service: str
    value: bytes
    set_ms: int
    set_by: str


def put(db: sqlite3.Connection, command: SetReceiver, effects: Effects) -> None:
    """Add a receiver, or replace the one of its name."""
    (others,) = db.execute("SELECT count(*) FROM receiver WHERE name <> ?", (command.name,)).fetchone()
    if others >= MOST_RECEIVERS:
        raise invalid_request(
            f"a cluster can have at most {MOST_RECEIVERS} receivers", "stratoswarm notify ls"
        )
    values = Receiver(command.name, command.service, command.value, command.at_ms, command.actor)
    db.execute("INSERT OR REPLACE INTO receiver VALUES (?, ?, ?, ?, ?)", values)
    effects.touch()


def remove(db: sqlite3.Connection, command: RemoveReceiver, effects: Effects) -> None:
    """Delete a receiver, and all notices with the last one."""
    if not db.execute("DELETE FROM receiver WHERE name = ?", (command.name,)).rowcount:
        raise error(Code.RECEIVER_UNKNOWN, name=command.name[:63])
    db.execute("DELETE FROM notice WHERE NOT EXISTS (SELECT 1 FROM receiver)")
    effects.touch()


def record(db: sqlite3.Connection, command: RecordNotices, effects: Effects) -> None:
    """Store and delete notices."""
    db.executemany("DELETE FROM notice WHERE notice_id = ?", [(key,) for key in command.over])
    values = [(notice.notice_id, msgspec.msgpack.encode(notice)) for notice in command.notices]
    db.executemany("INSERT OR REPLACE INTO notice VALUES (?, ?)", values)
    effects.touch()


def receivers(db: sqlite3.Connection) -> list[Receiver]:
    """Return the receivers in the order of their names."""
    return [Receiver(*row) for row in db.execute("SELECT * FROM receiver ORDER BY name")]


def notices(db: sqlite3.Connection) -> dict[str, Notice]:
    """Return the notices by their ids."""
    rows = db.execute("SELECT notice_id, content FROM notice")
    return {key: msgspec.msgpack.decode(content, type=Notice) for key, content in rows}
