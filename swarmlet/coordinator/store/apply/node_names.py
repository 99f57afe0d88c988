"""Chooses unique node names: the requested one, or with the lowest free number from 2 (``pi``, ``pi-2``).

The name is chosen inside the transaction that admits the node, so two devices with one name can join at the
same time. A name is taken until its node is removed. The table ``suffix`` has for each name the number below
which all are taken; without it a thousand devices called ``raspberrypi`` would cost half a million look-ups.
"""

from __future__ import annotations

import sqlite3

from swarmlet.model.names import number_in, with_number


def choose(db: sqlite3.Connection, asked: str) -> str:
    """Return the name for a new node that requested ``asked``."""
    if not is_taken(db, asked):
        return asked
    row = db.execute("SELECT next FROM suffix WHERE base = ?", (asked,)).fetchone()
    number = 2 if row is None else int(row[0])
    while is_taken(db, with_number(asked, number)):
        number += 1
    db.execute(
        "INSERT INTO suffix (base, next) VALUES (?, ?) ON CONFLICT (base) DO UPDATE SET next = excluded.next",
        (asked, number + 1),
    )
    return with_number(asked, number)


def release(db: sqlite3.Connection, name: str) -> None:
    """Make the number in a freed name available again."""
    base_and_number = number_in(name)
    if base_and_number is not None:
        db.execute(
            "UPDATE suffix SET next = min(next, ?) WHERE base = ?", (base_and_number[1], base_and_number[0])
        )


def is_taken(db: sqlite3.Connection, name: str) -> bool:
    """Return whether a member has a name."""
    return db.execute("SELECT 1 FROM node WHERE name_key = ?", (name,)).fetchone() is not None
