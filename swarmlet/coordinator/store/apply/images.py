"""Applies commands about images. Application functions: deterministic over a connection and a command."""

from __future__ import annotations

import sqlite3

from swarmlet.coordinator.store import queries, rows
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.work_commands import PushImage, RemoveImage
from swarmlet.errors import Code, error


def push_image(db: sqlite3.Connection, command: PushImage, effects: Effects) -> None:
    """Make an image the current one of its name; the earlier image stays while a workload needs it."""
    db.execute(
        "UPDATE image SET current = 0 WHERE name = ? AND digest <> ? AND current = 1",
        (command.name, command.digest),
    )
    db.execute(
        f"""
        INSERT INTO image ({rows.IMAGE}) VALUES (?, ?, ?, ?, ?, ?, ?, 1)
        ON CONFLICT (name, digest) DO UPDATE
        SET pushed_ms = excluded.pushed_ms, pushed_by = excluded.pushed_by, current = 1
        """,  # noqa: S608 - own text
        (
            command.name,
            command.digest,
            command.size,
            rows.text(command.platforms),
            rows.text(command.content),
            command.at_ms,
            command.actor,
        ),
    )
    drop_unused(db)
    effects.touch()


def remove_image(db: sqlite3.Connection, command: RemoveImage, effects: Effects) -> None:
    """Delete an image and the earlier images of its name, unless a workload needs one of them."""
    stored = [image for image in queries.images(db) if image.name == command.name]
    if not stored:
        raise error(Code.IMAGE_UNKNOWN, name=command.name)
    users = sorted({name for image in stored for name in image.used_by})
    if users:
        raise error(Code.IMAGE_IN_USE, name=command.name, users=", ".join(users[:5]), user=users[0])
    db.execute("DELETE FROM image WHERE name = ?", (command.name,))
    effects.touch()


def drop_unused(db: sqlite3.Connection) -> int:
    """Delete earlier images that no workload and no revision needs; return their number."""
    if db.execute("SELECT 1 FROM image WHERE current = 0").fetchone() is None:
        return 0
    used = {digest for (digest,) in queries.users(db, queries.IMAGES)} | queries.defined_images(db)
    earlier = db.execute("SELECT name, digest FROM image WHERE current = 0").fetchall()
    unused = [(name, digest) for name, digest in earlier if digest not in used]
    db.executemany("DELETE FROM image WHERE name = ? AND digest = ?", unused)
    return len(unused)
