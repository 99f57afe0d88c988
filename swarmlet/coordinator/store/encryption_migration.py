"""Encrypts environments that an earlier version stored in plain text, and removes their traces.

The migration to format 5 lists in ``unsealed`` the records that may have such an environment. They are sealed
in one transaction. Then the file is rewritten, since unused pages still have old content. Until that is done
``unsealed`` has the number 0, and every start tries again.

A sealed record keeps its place in the hash chain. Its digest is still that of the original record, which
:func:`as_written` restores with the key.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sqlite3
from pathlib import Path
from typing import Any, Final

import msgspec

from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.sealing.environment import close, opened
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store import rows
from swarmlet.coordinator.store.connection import open_reader, open_writer, transaction, translated
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.workload import ClosedEnv

logger = logging.getLogger("swarmlet.coordinator.store.unsealed")

#: Largest database that is rewritten at a start: on an SD card a larger one would take minutes.
MOST_BYTES: Final = 128 * 1024 * 1024
_LEFT: Final = (
    "environment variables of workloads are now encrypted, but unused database pages may still hold old"
    " unencrypted values; to wipe them, restart the coordinator with free disk space of twice the database's"
    " size, or restore a backup"
)
#: Number in ``unsealed`` while unused pages may have old content.
_WIPE_PENDING: Final = 0


def open_sealed(path: Path, keys: DataKeys, most_bytes: int | None = MOST_BYTES) -> sqlite3.Connection:
    """Open a database for writing, and seal all environments in it.

    Args:
        path: The file.
        keys: The keys of the cluster.
        most_bytes: See :func:`seal_old`.

    Raises:
        SwarmletError: Any error of :func:`~.connection.open_writer`; ``SWL-611`` for keys of another cluster.
    """
    db = open_writer(path)
    try:
        with translated(path):
            try:
                clean = seal_old(db, keys, path, most_bytes)
            except SealError as failure:
                detail = f"the key cannot decrypt the data in the database: {failure}"
                raise error(
                    Code.KEY_DAMAGED, path=str(path.parent / coordinator_paths.DATA_KEYS), detail=detail
                ) from failure
    except BaseException:
        db.close()
        raise
    if not clean:
        logger.warning(_LEFT, extra={"path": str(path)})
    return db


def seal_old(db: sqlite3.Connection, keys: DataKeys, path: Path, most_bytes: int | None = MOST_BYTES) -> bool:
    """Encrypt environments that are still in plain text, if there are any.

    Args:
        db: The writing connection, outside a transaction.
        keys: The keys of the cluster.
        path: The database file.
        most_bytes: The largest file that is rewritten; ``None`` for any size.

    Returns:
        Whether the file has no plain text left. Freed blocks of the disk may still have some.

    Raises:
        SealError: ``keys`` do not belong to this database.
        sqlite3.Error: The file cannot be written; it is unchanged then.
    """
    _check_keys(db, keys)
    numbers = [number for (number,) in db.execute("SELECT seq FROM unsealed ORDER BY seq")]
    if not numbers:
        return True
    db.execute("PRAGMA secure_delete = ON")
    records = [number for number in numbers if number != _WIPE_PENDING]
    if records:
        with transaction(db):
            sealed = _seal_records(db, keys, records)
            _seal_rows(db, keys, sealed)
            db.execute("DELETE FROM unsealed")
            if sealed or _WIPE_PENDING in numbers:
                db.execute("INSERT INTO unsealed (seq) VALUES (?)", (_WIPE_PENDING,))
        if not sealed and _WIPE_PENDING not in numbers:
            return True
    return _wipe(db, path, most_bytes)


def holds_sealed(path: Path) -> bool:
    """Return whether a database has sealed values, which need the original key.

    Raises:
        SwarmletError: The database cannot be read.
    """
    with contextlib.closing(open_reader(path)) as db, translated(path):
        return _holds_sealed(db)


def _holds_sealed(db: sqlite3.Connection) -> bool:
    if db.execute("SELECT 1 FROM pragma_table_info('workload') WHERE name = 'env'").fetchone() is None:
        return False
    if db.execute("SELECT 1 FROM workload WHERE env IS NOT NULL").fetchone():
        return True
    if db.execute("SELECT 1 FROM log WHERE kind IN ('set-secret', 'change-objects')").fetchone():
        return True
    payloads = db.execute("SELECT payload FROM log WHERE kind = 'submit-workload'")
    return any("env" in _fields(payload) for (payload,) in payloads)


def as_written(payload: bytes, keys: DataKeys) -> bytes:
    """Return the original payload of a record that was sealed later; return any other payload unchanged."""
    fields = _fields(payload)
    closed = fields.pop("env", None)
    if closed is None:
        return payload
    try:
        env = msgspec.convert(closed, ClosedEnv)
        fields["spec"]["env"] = opened(keys, fields["workload_id"], env)
    except (SealError, ValueError, TypeError, KeyError):
        return payload
    return rows.packed(fields)


# ---- steps


def _check_keys(db: sqlite3.Connection, keys: DataKeys) -> None:
    """Check that the keys decrypt every row."""
    for workload_id, env in db.execute("SELECT workload_id, env FROM workload WHERE env IS NOT NULL"):
        opened(keys, workload_id, rows.closed_env(env))


def _seal_records(db: sqlite3.Connection, keys: DataKeys, records: list[int]) -> dict[str, bytes]:
    """Seal the environments in records of the log; return the sealed ones by workload."""
    sealed: dict[str, bytes] = {}
    for number in records:
        (payload,) = db.execute("SELECT payload FROM log WHERE seq = ?", (number,)).fetchone()
        fields = _fields(payload)
        spec = fields.get("spec")
        if not isinstance(spec, dict) or not spec.get("env"):
            continue
        env = close(keys, fields["workload_id"], spec["env"])
        fields = {**fields, "spec": {**spec, "env": {}}, "env": env}
        db.execute("UPDATE log SET payload = ? WHERE seq = ?", (rows.packed(fields), number))
        sealed[fields["workload_id"]] = rows.packed(env)
    return sealed


def _seal_rows(db: sqlite3.Connection, keys: DataKeys, sealed: dict[str, bytes]) -> None:
    """Seal the rows of workloads with the values of their records, so that a replay gives the same rows."""
    open_rows = db.execute("SELECT workload_id, spec FROM workload WHERE env IS NULL").fetchall()
    for workload_id, text in open_rows:
        spec = rows.spec(text)
        if not spec.env:
            continue
        env = sealed.get(workload_id) or rows.packed(close(keys, workload_id, spec.env))
        spec_text = rows.text(msgspec.structs.replace(spec, env={}))
        db.execute(
            "UPDATE workload SET spec = ?, env = ? WHERE workload_id = ?", (spec_text, env, workload_id)
        )
        sealed.setdefault(workload_id, env)


def _wipe(db: sqlite3.Connection, path: Path, most_bytes: int | None) -> bool:
    """Rewrite the file, if it is small enough and the disk has room; return whether that was done."""
    size = path.stat().st_size
    filesystem = os.statvfs(path.parent)
    if (most_bytes is not None and size > most_bytes) or filesystem.f_bavail * filesystem.f_frsize < 2 * size:
        return False
    try:
        db.execute("VACUUM")
        # The write-ahead log has old pages too.
        ((busy, *_),) = db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
        if not busy:
            db.execute("DELETE FROM unsealed")
    except sqlite3.OperationalError:
        return False  # the disk had no room: the next start tries again
    return not busy


def _fields(payload: bytes | None) -> dict[str, Any]:
    """Return the fields of a record; none for a damaged one, which the check of the chain reports."""
    try:
        fields = {} if payload is None else msgspec.msgpack.decode(payload)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return {}
    return fields if isinstance(fields, dict) else {}
