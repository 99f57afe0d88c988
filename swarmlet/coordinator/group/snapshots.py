"""Makes and installs copies of the database that coordinators send each other."""

from __future__ import annotations

import contextlib
import logging
import os
from pathlib import Path
from typing import Final

from swarmlet._native import NativeError, Quorum
from swarmlet.coordinator.group.identity import LOG
from swarmlet.coordinator.host.disk import refused, sync
from swarmlet.coordinator.store.applied_entry import AppliedEntry, last_applied
from swarmlet.coordinator.store.backup_copy import copy_database
from swarmlet.coordinator.store.connection import open_reader, translated
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths

#: File of a complete copy that is not installed yet, and file of a copy that is made for another coordinator.
COPY: Final = "cluster.db.copy"
_LENT: Final = "cluster.db.lent"

logger = logging.getLogger("swarmlet.coordinator.group.copying")


def lent(directory: Path) -> int:
    """Return a descriptor of a new copy, whose file has no name and is deleted when it is closed.

    Raises:
        SwarmletError: The disk has no room for the copy, or the database cannot be read.
    """
    path = directory / _LENT
    with refused(directory):
        path.unlink(missing_ok=True)
        try:
            copy_database(directory / coordinator_paths.DATABASE, path)
            return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        finally:
            path.unlink(missing_ok=True)


def applied_in(copy: Path) -> AppliedEntry:
    """Return the log entry that a copy has reached.

    Raises:
        SwarmletError: ``SWL-602`` if the copy is not from a cluster with several coordinators.
    """
    with contextlib.closing(open_reader(copy)) as db, translated(copy):
        entry = last_applied(db)
    if entry is None:
        raise error(
            Code.STORE_DAMAGED,
            path=str(copy),
            detail="the database is not from a cluster with several coordinators",
        )
    return entry


def put_in_place(directory: Path) -> None:
    """Replace the database by a received copy, if there is one; an interrupted call is completed by the next.

    Raises:
        SwarmletError: The disk cannot be written.
    """
    copy, path = directory / COPY, directory / coordinator_paths.DATABASE
    if not copy.exists():
        return
    entry = applied_in(copy)
    try:
        # Replace the log first: while the copy still has its own name, the next start repeats all steps.
        Quorum.begin_anew(str(directory / LOG), entry.log_index, entry.term)
    except NativeError as failure:
        logger.warning("a received copy of the database could not be used", extra={"why": failure.args[-1]})
        copy.unlink()
        return
    with refused(directory):
        for file in (copy, path):
            for suffix in ("-wal", "-shm"):  # SQLite would apply them to the new file
                Path(f"{file}{suffix}").unlink(missing_ok=True)
        copy.rename(path)
        sync(directory)
