"""Opens the database of a coordinator in a group, and founds the group's log."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
from pathlib import Path
from typing import NamedTuple

from swarmlet._native import NativeError, Quorum
from swarmlet.clock import Clock
from swarmlet.coordinator.group.identity import LOG, Own, new_number, write_own
from swarmlet.coordinator.group.snapshots import applied_in, put_in_place
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.applied_entry import AppliedEntry, last_applied, write_applied
from swarmlet.coordinator.store.connection import open_writer, translated
from swarmlet.coordinator.store.replicated_writer import GroupWriter, Listener
from swarmlet.coordinator.store.reserve import RESERVE, Reserve
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, error, from_native
from swarmlet.model import coordinator_paths

#: Log index and term that stand for the whole database when its coordinator founds a group.
_FIRST = (1, 1)


class Opened(NamedTuple):
    """A replicated database, and this member's part of the log."""

    store: Store
    quorum: Quorum
    applied: AppliedEntry


def found_group(directory: Path, name: str) -> Own:
    """Found a group of one from a single coordinator that is not running.

    After an interruption the coordinator is either single as before, or in a group.

    Raises:
        SwarmletError: The disk cannot be written.
    """
    identity = Own(new_number(), name)
    log = directory / LOG
    shutil.rmtree(log, ignore_errors=True)  # left by an interrupted attempt
    path = directory / coordinator_paths.DATABASE
    with translated(path), contextlib.closing(open_writer(path)) as db:
        write_applied(db, AppliedEntry(*_FIRST, (identity.number,), ()))
    begin_log(log, identity.number, *_FIRST)
    write_own(directory, identity)
    return identity


def take_place(directory: Path, copy: Path, own: Own) -> None:
    """Prepare the directory of a new coordinator; the copy of the database is installed after this.

    Raises:
        SwarmletError: The disk cannot be written.
    """
    entry = applied_in(copy)
    begin_log(directory / LOG, own.number, entry.log_index, entry.term)
    write_own(directory, own)


def begin_log(log: Path, number: int, index: int, term: int) -> None:
    """Create the log of a member whose database has reached an entry.

    Raises:
        SwarmletError: The disk cannot be written.
    """
    try:
        Quorum.found(str(log), number, index, term)
    except NativeError as failure:
        kind, detail = failure.args
        raise from_native(kind, detail, path=str(log)) from None


async def open_group(directory: Path, clock: Clock, keys: DataKeys, listener: Listener) -> Opened:
    """Open the database and continue from the log.

    Raises:
        SwarmletError: Any error of :meth:`~.sqlite.Store.open`; ``SWL-602`` for a damaged log.
    """
    return await asyncio.to_thread(_open, directory, clock, keys, listener)


def _open(directory: Path, clock: Clock, keys: DataKeys, listener: Listener) -> Opened:
    put_in_place(directory)
    path = directory / coordinator_paths.DATABASE
    reserve = Reserve(path.with_name(coordinator_paths.RESERVE), clock, RESERVE)
    db = open_writer(path)  # without a key check: a missing key arrives before this coordinator leads
    try:
        with translated(path):
            # The log repeats changes that a power cut removes from the database.
            db.execute("PRAGMA synchronous = NORMAL")
            applied = last_applied(db)
        quorum = _quorum(directory / LOG, applied)
    except BaseException:
        db.close()
        raise
    reserve.fill()
    writer = GroupWriter(db, path, clock, reserve, quorum, listener)
    return Opened(Store(path, writer, keys), quorum, applied or AppliedEntry(*_FIRST))


def _quorum(log: Path, applied: AppliedEntry | None) -> Quorum:
    if applied is None:
        detail = "the database does not record its position in the coordinators' replicated log"
        raise error(Code.STORE_DAMAGED, path=str(log.with_name(coordinator_paths.DATABASE)), detail=detail)
    try:
        return Quorum(str(log), applied.log_index, applied.term, list(applied.voters), list(applied.standbys))
    except NativeError as failure:
        kind, detail = failure.args
        raise from_native(kind, detail, path=str(log.parent)) from None
