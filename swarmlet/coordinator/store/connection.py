"""Opens the database file. Checks it before changing it, and migrates it in one step.

This module handles SQLite's files and settings. It uses no commands, and tables only for checks.
"""

from __future__ import annotations

import contextlib
import os
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from swarmlet.coordinator.host.disk import sync
from swarmlet.coordinator.store import schema
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.notes import Note
from swarmlet.system import copy_on_write
from swarmlet.system.permissions import mounted

#: Larger files have only their state tables checked at open; the log's hash chain has its own check.
_WHOLE_CHECK_BYTES: Final = 512 * 1024 * 1024

#: Seconds that a statement waits for another process that reads the file (a backup, a user's shell).
_BUSY_S: Final = 5.0

#: Free bytes below which writes to a memory-mapped file may fail, which SQLite reports as an I/O error.
_NEEDED_BYTES: Final = 64 * 1024

_DISK_FULL: Final = frozenset({sqlite3.SQLITE_FULL})
_DAMAGED: Final = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB})
_UNWRITABLE: Final = frozenset(
    {sqlite3.SQLITE_READONLY, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_PERM}
)


def translate(failure: Exception, path: Path) -> SwarmletError:
    """Return the catalogue's error for a failure of SQLite, or of decoding a row."""
    code = getattr(failure, "sqlite_errorcode", None)
    primary = None if code is None else code & 0xFF
    if is_full(failure, path):
        return full(path)
    if primary in _UNWRITABLE:
        return error(
            Code.DATA_DIR_UNWRITABLE,
            path=str(path.parent),
            detail="; ".join((str(failure), *map(str, far_away(path)))),
        )
    # For text that is not UTF-8 the sqlite3 module raises an OperationalError without a code.
    unreadable = isinstance(failure, ValueError | TypeError) or (
        isinstance(failure, sqlite3.OperationalError) and primary is None
    )
    if primary in _DAMAGED or unreadable:
        return error(Code.STORE_DAMAGED, path=str(path), detail=str(failure))
    return error(Code.INTERNAL, detail=f"the cluster database: {failure}")


def far_away(path: Path) -> tuple[Note, ...]:
    """Return a warning for a database on another machine's disk.

    "WAL does not work over a network filesystem" (sqlite.org/wal.html): all processes must share memory,
    which two hosts cannot. With one coordinator alone it works if the file system can map files.
    """
    mount = mounted(str(path.parent))
    if mount is None or not mount.is_far:
        return ()
    why = (
        "the cluster's database is safe only on a local disk, and gets corrupted if another machine opens it"
    )
    return (Note(f"start:{path.parent} is on {mount}", f"{path.parent} is on {mount}", why),)


def full(path: Path) -> SwarmletError:
    """Return the error for a full disk."""
    return error(Code.DISK_FULL, path=str(path.parent))


def is_full(failure: Exception, path: Path) -> bool:
    """Return whether a failure means a full disk, for which SQLite has several codes."""
    primary = (getattr(failure, "sqlite_errorcode", None) or 0) & 0xFF
    if primary != sqlite3.SQLITE_IOERR:
        return primary in _DISK_FULL
    try:
        filesystem = os.statvfs(path.parent)
    except OSError:
        return False
    return filesystem.f_bavail * filesystem.f_frsize < _NEEDED_BYTES


@contextlib.contextmanager
def translated(path: Path) -> Iterator[None]:
    """Convert failures of SQLite inside the block into errors of the catalogue."""
    try:
        yield
    except (sqlite3.Error, ValueError, TypeError) as failure:
        raise translate(failure, path) from failure
    except OSError as failure:
        raise error(
            Code.DATA_DIR_UNWRITABLE, path=str(path.parent), detail=failure.strerror or str(failure)
        ) from failure


@contextlib.contextmanager
def transaction(db: sqlite3.Connection) -> Iterator[None]:
    """Commit all changes of the block, or none."""
    db.execute("BEGIN IMMEDIATE")
    try:
        yield
        db.execute("COMMIT")
    except BaseException:
        if db.in_transaction:
            db.execute("ROLLBACK")
        raise


def open_writer(path: Path) -> sqlite3.Connection:
    """Open ``path`` for writing, after creating or checking the file.

    Args:
        path: The database file; its directory must exist.

    Returns:
        A connection in autocommit mode that may be used from one other thread.

    Raises:
        StateError: ``SWL-602`` when the file is damaged or no cluster database (it stays unchanged),
            ``SWL-609`` when a newer version wrote it, ``SWL-301`` or ``SWL-302`` for a failed disk.
    """
    with translated(path):
        if path.exists():
            _prepare_index(path)
            _inspect(path)
        else:
            _create(path)
        _prepare_index(path)  # the last connection removes it
        db = _connect(f"{path.absolute().as_uri()}?mode=rw")
        try:
            db.execute("PRAGMA journal_mode = WAL")
            db.execute("PRAGMA synchronous = FULL")
            db.execute("PRAGMA foreign_keys = ON")
            migrate(db)
        except BaseException:
            db.close()
            raise
        return db


def keep_savepoints_in_memory(db: sqlite3.Connection) -> None:
    """Have a connection keep the pages that undo one command in memory; a recovery never reads them.

    By default SQLite writes them to a temporary file once a command has changed 64 KB, and does so for all
    further commands of the transaction. Do not ``VACUUM`` afterwards: its copy would be in memory too.
    """
    db.execute("PRAGMA temp_store = MEMORY")


def open_reader(path: Path) -> sqlite3.Connection:
    """Open ``path`` for reading only; a statement sees every commit that was acknowledged before it began."""
    with translated(path):
        return _connect(f"{path.absolute().as_uri()}?mode=ro")


def _prepare_index(path: Path) -> None:
    """Have btrfs write the log's index in place: it is mapped, so a write without room kills the process."""
    mount = mounted(str(path.parent))
    if mount is not None and mount.kind == "btrfs":
        copy_on_write.create(f"{path}-shm")


def _connect(uri: str) -> sqlite3.Connection:
    db = sqlite3.connect(
        uri, uri=True, timeout=_BUSY_S, isolation_level=None, check_same_thread=False, cached_statements=256
    )
    db.execute("PRAGMA trusted_schema = OFF")
    db.execute("PRAGMA cell_size_check = ON")
    return db


def _create(path: Path) -> None:
    """Create the file under another name, then rename it, so that an existing file is always complete."""
    draft = path.with_name(path.name + ".new")
    for leftover_file in (
        draft,
        *(draft.with_name(draft.name + end) for end in ("-wal", "-shm", "-journal")),
    ):
        leftover_file.unlink(missing_ok=True)
    os.close(os.open(draft, os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC, 0o600))
    db = _connect(f"{draft.absolute().as_uri()}?mode=rw")
    try:
        db.execute(f"PRAGMA application_id = {schema.APPLICATION_ID}")
        migrate(db)
    finally:
        db.close()
    draft.rename(path)
    sync(path.parent)


def _inspect(path: Path) -> None:
    """Check the file over a read-only connection."""
    if path.stat().st_size == 0:
        raise error(Code.STORE_DAMAGED, path=str(path), detail="the file is empty")
    db = _connect(f"{path.absolute().as_uri()}?mode=ro")
    try:
        version = int(db.execute("PRAGMA user_version").fetchone()[0])
        is_cluster_database = db.execute("PRAGMA application_id").fetchone()[0] == schema.APPLICATION_ID
        if not is_cluster_database or version < 1:
            raise error(Code.STORE_DAMAGED, path=str(path), detail="the file is not a cluster database")
        if version > schema.VERSION:
            raise error(Code.STORE_NEWER, path=str(path), theirs=str(version), ours=str(schema.VERSION))
        problem = _quick_check(db, path)
    finally:
        db.close()
    if problem:
        raise error(Code.STORE_DAMAGED, path=str(path), detail=problem)


def _quick_check(db: sqlite3.Connection, path: Path) -> str:
    """Return the first problem in the structure of the file, or an empty string."""
    if path.stat().st_size <= _WHOLE_CHECK_BYTES:
        checks: tuple[str, ...] = ("PRAGMA quick_check(1)",)
    else:
        checks = tuple(f"PRAGMA quick_check({table})" for table in schema.STATE_TABLES)
    for check in checks:
        finding = str(db.execute(check).fetchone()[0])
        if finding != "ok":
            return finding.replace("\n", "; ")
    return ""


def migrate(db: sqlite3.Connection) -> None:
    """Migrate the tables to this version, each step in one transaction."""
    version = int(db.execute("PRAGMA user_version").fetchone()[0])
    for number in range(version, schema.VERSION):
        with transaction(db):
            for statement in schema.MIGRATIONS[number]:
                db.execute(statement)
            db.execute(f"PRAGMA user_version = {number + 1}")
