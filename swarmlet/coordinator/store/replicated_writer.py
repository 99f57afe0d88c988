"""Writes to the database of a coordinator in a group, whose members replicate all commands.

Queued commands become one entry of the group's log. Once a majority has the entry on disk, every member
applies it: the same commands in the same order, in one transaction with the entry's index. So a database
always matches an entry of the log, and after a power cut the log has the missing ones.

A failure of one member's disk or machine must not change the effect of a command. So a member that cannot
apply an entry stops, and never skips one.
"""

from __future__ import annotations

import contextlib
import os
import select
import sqlite3
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from swarmlet._native import NativeError, Quorum
from swarmlet.clock import Clock
from swarmlet.coordinator.store.applied_entry import AppliedEntry, write_applied
from swarmlet.coordinator.store.apply import dispatch as applying
from swarmlet.coordinator.store.connection import full, is_full, transaction, translate
from swarmlet.coordinator.store.reserve import Reserve
from swarmlet.coordinator.store.writer import (
    LOOK_FOR_ROOM_S,
    MAX_BATCH,
    Done,
    Outcome,
    QueuedWork,
    answer,
    attempt,
    count,
    new_stats,
)
from swarmlet.errors import Code, SwarmletError, error, from_native

#: First byte of every entry: the version of its format.
FORMAT: Final = b"\x01"
#: Most entries that are proposed before the first one is applied, so that disks write in parallel.
_MOST_PROPOSED: Final = 2
#: Most entries that are applied in one transaction.
_MOST_APPLIED: Final = 64
#: Number of entries, bytes and seconds after which the database is checkpointed, to delete old log entries.
_ENTRIES: Final = 2000
_BYTES: Final = 8 << 20
_CHECKPOINT_S: Final = 60.0

_encoder: Final = msgspec.msgpack.Encoder()
_payloads: Final = msgspec.msgpack.Decoder(tuple[msgspec.Raw, ...])


#: Applies one command to the database.
Work = Callable[[sqlite3.Connection], object]


class Role(NamedTuple):
    """The leader of the group."""

    term: int = 0
    #: The number of the leading member; 0 if it is unknown.
    leader: int = 0
    #: Whether this member leads, and has applied all acknowledged entries.
    serves: bool = False


class Listener(NamedTuple):
    """Callbacks of the writer's thread; none may raise or block."""

    #: Called with the role after each change of the leader.
    role: Callable[[Role], None]
    #: Called with messages for other members, by their numbers.
    send: Callable[[Sequence[tuple[int, bytes]]], None]
    #: Called with members that need a copy of the database.
    lacking: Callable[[Sequence[int]], None]
    #: Called with the voters and standbys after a change.
    members: Callable[[Sequence[int], Sequence[int]], None]
    #: Called with the error when this member has failed.
    failed: Callable[[SwarmletError], None]
    #: Called when the leader's disk is full; returns whether another member takes the lead.
    full: Callable[[], bool] = lambda: False


class GroupWriter:
    """Owns the writing connection and the member's log; replaces :class:`~.writer.Writer` in a group."""

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        db: sqlite3.Connection,
        path: Path,
        clock: Clock,
        reserve: Reserve,
        quorum: Quorum,
        listener: Listener,
    ) -> None:
        self._db = db
        self._path = path
        self._clock = clock
        self._reserve = reserve
        self._quorum = quorum
        self._listener = listener
        self._queue: deque[QueuedWork] = deque()
        self._confirmations: deque[QueuedWork] = deque()
        self._reads: dict[int, list[QueuedWork]] = {}
        #: Protects the wake-up descriptor, which is closed when the thread ends.
        self._lock = threading.Lock()
        self._stopping = self._ended = False
        self._role = Role()
        self._proposed: dict[int, list[QueuedWork]] = {}
        self._tickets = 0
        self._applied = self._durable = self._bytes_since_checkpoint = 0
        self._checkpointed_s = clock.boot()
        self._stats = new_stats()
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._thread = threading.Thread(target=self._run, name="store-writer", daemon=True)
        self._thread.start()

    def put(self, waiting: QueuedWork) -> None:
        """Queue one piece of work; the caller limits the number of queued ones."""
        self._push(self._queue, waiting)

    def ask(self, waiting: QueuedWork) -> None:
        """Complete ``waiting`` once a majority confirms that this member still leads; do not run its work."""
        self._push(self._confirmations, waiting)

    def _push(self, queue: deque[QueuedWork], waiting: QueuedWork) -> None:
        with self._lock:
            if self._stopping:
                raise error(Code.INTERNAL, detail="the cluster database is closed")
            queue.append(waiting)
            os.eventfd_write(self._wake, 1)

    def stats(self) -> dict[str, int]:
        """Return counters since start."""
        return {**self._stats, "reserve_bytes": self._reserve.held, "applied": self._applied}

    @property
    def short_of_room(self) -> bool:
        """Return whether the disk was full and the reserve is not refilled yet."""
        return not self._reserve.whole

    def leave(self) -> None:
        """End this member's part in the group: it does not vote, and waiting commands fail; blocks."""
        self._quorum.close()
        with self._lock:
            if not self._ended:
                os.eventfd_write(self._wake, 1)

    def stop(self) -> None:
        """Finish the proposed entries if possible, and close; blocks, idempotent."""
        with self._lock:
            self._stopping = True
            if not self._ended:
                os.eventfd_write(self._wake, 1)
        self._thread.join()

    # ---- the thread

    def _run(self) -> None:
        watch = select.poll()
        watch.register(self._wake, select.POLLIN)
        watch.register(self._quorum.event_fd(), select.POLLIN)
        try:
            while not self._stopping or self._proposed:
                self._listen(watch)
                while self._apply():
                    pass
                self._report_changes()
                self._request_confirmation()
                self._propose()
                self._checkpoint()
                self._reserve.fill()
        except (SwarmletError, NativeError, sqlite3.Error, OSError) as failure:
            self._listener.failed(_to_error(failure, self._path))
        finally:
            self._end()

    def _end(self) -> None:
        with self._lock:
            self._stopping = self._ended = True
            os.close(self._wake)
        self._fail_pending()
        unfinished = [*self._queue, *self._confirmations]
        answer(unfinished, [_not_the_leader() for _ in unfinished])
        self._quorum.close()
        self._db.close()

    def _listen(self, watch: select.poll) -> None:
        """Wait for work, an event of the group, or the next checkpoint."""
        patience = _CHECKPOINT_S if self._reserve.whole else LOOK_FOR_ROOM_S
        if self._queue and len(self._proposed) < _MOST_PROPOSED:
            patience = 0
        for descriptor, _ in watch.poll(patience * 1000):
            if descriptor == self._wake:
                os.eventfd_read(self._wake)

    def _report_changes(self) -> None:
        role = Role(*self._quorum.role())
        if role != self._role:
            if not role.serves or role.term != self._role.term:
                self._fail_pending()
            self._role = role
            self._listener.role(role)
        for ticket in self._quorum.lost():
            lost_batch = self._proposed.pop(ticket, [])
            answer(lost_batch, [_not_the_leader() for _ in lost_batch])
        for ticket in self._quorum.readable():
            confirmed = self._reads.pop(ticket, [])
            answer(confirmed, [Done(None) for _ in confirmed])
        if messages := self._quorum.outgoing():
            self._listener.send(messages)
        if lacking := self._quorum.lacking():
            self._listener.lacking(lacking)

    def _fail_pending(self) -> None:
        """Fail all pending commands, which the next leader may or may not record."""
        waiting = [item for batch in self._proposed.values() for item in batch]
        reads = [item for batch in self._reads.values() for item in batch]
        self._proposed.clear()
        self._reads.clear()
        answer(waiting, [error(Code.LEADER_CHANGED) for _ in waiting])
        answer(reads, [_not_the_leader() for _ in reads])

    def _request_confirmation(self) -> None:
        """Request one confirmation of the lead for all waiting callers."""
        waiting = [self._confirmations.popleft() for _ in range(len(self._confirmations))]
        if requests := self._in_this_term(waiting):
            self._tickets += 1
            if self._role.serves and self._quorum.read(self._tickets):
                self._reads[self._tickets] = requests
            else:
                answer(requests, [_not_the_leader() for _ in requests])

    def _in_this_term(self, waiting: list[QueuedWork]) -> list[QueuedWork]:
        """Refuse the work of an earlier term, and return the rest."""
        valid = (None, self._role.term)
        if outdated := [item for item in waiting if item.term not in valid]:
            answer(outdated, [_not_the_leader() for _ in outdated])
        return [item for item in waiting if item.term in valid]

    # ---- proposing

    def _propose(self) -> None:
        """Propose waiting commands as entries; run other work only on this member."""
        while self._queue and len(self._proposed) < _MOST_PROPOSED:
            batch = self._batch()
            self._run_local([item for item in batch if not _is_shared(item)])
            commands = self._with_room(self._in_this_term([item for item in batch if _is_shared(item)]))
            if commands:
                self._tickets += 1
                if self._role.serves and self._propose_entry(self._tickets, commands):
                    self._proposed[self._tickets] = commands
                else:
                    answer(commands, [_not_the_leader() for _ in commands])

    def _batch(self) -> list[QueuedWork]:
        """Return the next waiting work; a change of the group is an entry of its own."""
        batch: list[QueuedWork] = []
        while self._queue and len(batch) < MAX_BATCH:
            if self._queue[0].group is not None and batch:
                break
            batch.append(self._queue.popleft())
            if batch[-1].group is not None:
                break
        return batch

    def _propose_entry(self, ticket: int, commands: list[QueuedWork]) -> bool:
        """Propose an entry; return false when that is not possible now."""
        payloads = [
            msgspec.Raw(_encoder.encode(item.command)) for item in commands if item.command is not None
        ]
        entry = FORMAT + _encoder.encode(payloads)
        group = commands[0].group
        if group is None:
            return self._quorum.propose(ticket, entry)
        return self._quorum.change(ticket, list(group[0]), list(group[1]), entry)

    def _with_room(self, commands: list[QueuedWork]) -> list[QueuedWork]:
        """Refuse commands that are not urgent while the disk is full: an agreed entry must be applied."""
        if self._reserve.fill():
            return commands
        refused = [item for item in commands if not item.urgent]
        if refused and (not self._role.serves or self._listener.full()):
            answer(refused, [_not_the_leader() for _ in refused])
        else:
            answer(refused, [full(self._path) for _ in refused])
        return [item for item in commands if item.urgent]

    def _run_local(self, works: list[QueuedWork]) -> None:
        if not works:
            return
        try:
            answer(works, self._run_transaction([item.work for item in works]))
        except sqlite3.Error as failure:
            answer(works, [translate(failure, self._path) for _ in works])

    # ---- applying

    def _apply(self) -> bool:
        """Apply the agreed entries; return whether there may be more."""
        entries = self._quorum.take(_MOST_APPLIED)
        if not entries:
            return False
        started_s = self._clock.boot()
        works: list[Work] = []
        owners: list[QueuedWork | None] = []
        for _, _, ticket, entry, _ in entries:
            own_batch = None if ticket is None else self._proposed.pop(ticket, None)
            entry_works = [item.work for item in own_batch] if own_batch is not None else works_of(entry)
            works += entry_works
            owners += own_batch if own_batch is not None else [None] * len(entry_works)
        index, term = entries[-1][:2]
        self._bytes_since_checkpoint += sum(len(entry) for *_, entry, _ in entries)
        groups = [members for *_, members in entries if members is not None]
        # After a power cut the database must not ask for the votes of members that were sent away.
        with _synced(self._db) if groups else contextlib.nullcontext():
            outcomes = self._apply_works(works, AppliedEntry(index, term, *(groups[-1] if groups else ())))
        self._applied = index
        self._quorum.applied(index)
        if groups:  # before the results, so that callers see the change
            self._listener.members(*groups[-1])
        own_outcomes = [
            (item, outcome) for item, outcome in zip(owners, outcomes, strict=True) if item is not None
        ]
        answer([item for item, _ in own_outcomes], [outcome for _, outcome in own_outcomes])
        count(self._stats, outcomes, self._clock.boot() - started_s)
        return len(entries) == _MOST_APPLIED

    def _apply_works(self, works: list[Work], last: AppliedEntry) -> list[Outcome]:
        """Apply agreed commands; on a full disk use the whole reserve if needed."""
        while True:
            try:
                return self._run_transaction(works, last)
            except sqlite3.Error as failure:
                if not is_full(failure, self._path) or not self._reserve.release():
                    raise

    def _run_transaction(self, works: list[Work], last: AppliedEntry | None = None) -> list[Outcome]:
        """Run work in one transaction, which also stores the index of the last entry."""
        with transaction(self._db):
            outcomes = [attempt(self._db, work) for work in works]
            if last is not None:
                write_applied(self._db, last)
        return outcomes

    def _checkpoint(self) -> None:
        """Checkpoint the database from time to time, to delete old log entries."""
        now_s, entry_count = self._clock.boot(), self._applied - self._durable
        is_much = entry_count >= _ENTRIES or self._bytes_since_checkpoint >= _BYTES
        if not entry_count or not (is_much or now_s - self._checkpointed_s >= _CHECKPOINT_S):
            return
        self._checkpointed_s, self._bytes_since_checkpoint = now_s, 0
        busy, written, checkpointed = self._db.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        if not busy and written == checkpointed:
            self._durable = self._applied
            self._quorum.durable(self._durable)


@contextlib.contextmanager
def _synced(db: sqlite3.Connection) -> Iterator[None]:
    """Sync each transaction of a block to the disk; otherwise the log repeats those that are lost."""
    db.execute("PRAGMA synchronous = FULL")
    try:
        yield
    finally:
        db.execute("PRAGMA synchronous = NORMAL")


def _to_error(failure: Exception, path: Path) -> SwarmletError:
    if isinstance(failure, NativeError):
        kind, detail = failure.args
        return from_native(kind, detail, path=str(path.parent))
    return failure if isinstance(failure, SwarmletError) else translate(failure, path)


def _is_shared(waiting: QueuedWork) -> bool:
    return waiting.command is not None or waiting.group is not None


def _not_the_leader() -> SwarmletError:
    return error(
        Code.NOT_THE_LEADER,
        leader="another coordinator",
        api="stratoswarm cluster members  shows its address",
    )


def works_of(entry: bytes) -> list[Work]:
    """Return the work in an entry of another member, or of an earlier start.

    Raises:
        SwarmletError: ``SWL-609`` if a newer version wrote the entry.
    """
    if not entry:
        return []  # the empty entry of a new leader
    if entry[:1] != FORMAT:
        raise error(
            Code.STORE_NEWER,
            path="the coordinators' replicated log",
            theirs=str(entry[0]),
            ours=str(FORMAT[0]),
        )
    return [_work(bytes(payload)) for payload in _payloads.decode(entry[1:])]


def _work(payload: bytes) -> Work:
    command = applying.decode(payload)
    return lambda db: applying.apply(db, command)
