"""Keeps a copy of the database before the trial of a new version, and goes back without losing a change.

A version that left the format alone needs no copy: the earlier one opens the database as it is. Otherwise the
copy takes the database's place, but only where that loses nothing: the new version has recorded nothing that
anybody was told of, or the coordinators' log still has it. Else there is no way back, and the version stays.

The installed program runs this for all later versions, so it reads only what every format has. Blocks.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from swarmlet._native import NativeError, Quorum
from swarmlet.coordinator.group.identity import LOG, read_own
from swarmlet.coordinator.host import lock
from swarmlet.coordinator.host.disk import refused, sync
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.applied_entry import last_applied
from swarmlet.coordinator.store.apply.dispatch import KINDS
from swarmlet.coordinator.store.backup_copy import copy_database
from swarmlet.coordinator.store.connection import open_reader, translated
from swarmlet.errors import Code, SwarmletError
from swarmlet.model import coordinator_paths

#: The copy, in the directory of the new version; and its name from the decision to go back to it.
COPY: Final = "cluster.db.before"
_CHOSEN: Final = "cluster.db.back"
#: Seconds for a version to end whose parent was killed, and between two looks at its lock.
_ENDING_S: Final = 30.0
_LOOK_S: Final = 0.2


def keep_copy(directory: Path, version: str) -> None:
    """Copy the database of a coordinator that does not run, before ``version`` is tried.

    Raises:
        SwarmletError: There is no room for the copy, or the database cannot be read.
    """
    copy = directory / coordinator_paths.PROGRAMS / version / COPY
    draft = copy.with_name(f"{COPY}.part")
    with _alone(directory), refused(copy.parent):
        for file in (copy, draft):
            file.unlink(missing_ok=True)
        try:
            copy_database(directory / coordinator_paths.DATABASE, draft)
            sync(draft)
            draft.rename(copy)
        finally:
            draft.unlink(missing_ok=True)
        sync(copy.parent)


def go_back(directory: Path, version: str) -> str:
    """Leave a database that the version before ``version`` opens, or return why that would lose changes.

    The next call completes an interrupted one.

    Raises:
        SwarmletError: The disk cannot be written, or a coordinator runs.
    """
    database, chosen = directory / coordinator_paths.DATABASE, directory / _CHOSEN
    copy = directory / coordinator_paths.PROGRAMS / version / COPY
    with _alone(directory), refused(directory):
        if copy.exists() and _format_of(copy) != _format_of(database):
            if _would_lose(directory, copy):
                return "the new version has changed the database format and recorded changes since then"
            copy.rename(chosen)
            sync(directory)
        if chosen.exists():
            for suffix in ("-wal", "-shm"):  # SQLite would apply them to the copy
                Path(f"{database}{suffix}").unlink(missing_ok=True)
            sync(directory)
            chosen.rename(database)
            sync(directory)
    return ""


def _format_of(path: Path) -> int | None:
    """Return the format of a database; ``None`` when a version has left it unreadable."""
    with contextlib.suppress(SwarmletError), contextlib.closing(open_reader(path)) as db, translated(path):
        return int(db.execute("PRAGMA user_version").fetchone()[0])
    return None


def _would_lose(directory: Path, copy: Path) -> bool:
    """Return whether the copy lacks something that cannot be had again; also when that cannot be told."""
    database = directory / coordinator_paths.DATABASE
    try:
        with contextlib.closing(open_reader(copy)) as db, translated(copy):
            head, applied = queries.head(db), last_applied(db)
        with contextlib.closing(open_reader(database)) as db, translated(database):
            since = db.execute("SELECT DISTINCT kind, audited FROM log WHERE seq > ?", (head.seq,)).fetchall()
    except SwarmletError:
        return True
    if read_own(directory) is None:
        # Leases and hellos come again by themselves; a node may forget an observation that was acknowledged.
        return any(audited or kind == "report-observed" for kind, audited in since)
    if applied is None or any(kind not in KINDS for kind, _ in since):
        return True
    try:
        Quorum(str(directory / LOG), *applied[:2], list(applied.voters), list(applied.standbys)).close()
    except NativeError:
        return True  # the log begins after the copy
    return False


@contextlib.contextmanager
def _alone(directory: Path) -> Iterator[None]:
    until = time.monotonic() + _ENDING_S
    with contextlib.ExitStack() as held:
        while True:
            try:
                held.enter_context(lock.locked(directory))
                break
            except SwarmletError as failure:
                if failure.code != Code.ALREADY_RUNNING or time.monotonic() > until:
                    raise
            time.sleep(_LOOK_S)
        yield
