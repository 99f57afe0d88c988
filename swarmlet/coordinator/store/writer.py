"""Runs the only writing thread: it applies all queued commands in one transaction, then returns the results.

Group commit: commands that arrive during a sync of the disk share the next sync. So a thousand joins cost a
few hundred syncs, and a single command does not wait for others. Each command has its own savepoint, so that
a refused one changes nothing and does not affect others. A result is returned only after its commit (N1).
While many devices join, the writer rests between transactions: each of its statements takes the interpreter
lock from the event loop, and fewer transactions write fewer pages.

On a full disk only urgent commands are applied, with space from the reserve (``reserve.py``).
"""

from __future__ import annotations

import asyncio
import collections
import sqlite3
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.store.commands import AdmitNode, AnyCommand, NodeTransition
from swarmlet.coordinator.store.connection import full, is_full, keep_savepoints_in_memory, translate
from swarmlet.coordinator.store.reserve import Reserve
from swarmlet.errors import Code, SwarmletError, error

#: Most commands in one transaction, which limits the wait of the first one.
MAX_BATCH: Final = 128

#: After a transaction that admitted so many devices, further joins collect for at most so many seconds.
RUSH: Final = 3
COLLECT_S: Final = 0.02
#: The commands of a join. Any other command ends that wait.
_OF_JOINS: Final = (AdmitNode, NodeTransition)

#: Seconds between two checks of a full disk while no command waits.
LOOK_FOR_ROOM_S: Final = 5.0


class QueuedWork(NamedTuple):
    """One piece of work, and the future for its result.

    ``on_end`` is called on ``loop`` before the future gets the result, in the order of the work, also if the
    caller does not wait any more. Its argument is the result, or ``None`` when the work was refused or
    failed. ``urgent`` work may use the reserve. ``command`` is the command that other members of a group
    apply too, and ``group`` has the new voters and standbys. With a ``term``, a member of a group accepts
    the work only while it leads in that term.
    """

    work: Callable[[sqlite3.Connection], object]
    answer: asyncio.Future[Any]
    loop: asyncio.AbstractEventLoop
    on_end: Callable[[Any], None]
    urgent: bool = False
    command: AnyCommand | None = None
    group: tuple[Sequence[int], Sequence[int]] | None = None
    term: int | None = None


class Done(NamedTuple):
    """A result that is on disk."""

    value: object


Outcome = Done | SwarmletError


class Writer:
    """Owns the writing connection and its thread, from the constructor to :meth:`stop`."""

    def __init__(self, db: sqlite3.Connection, path: Path, clock: Clock, reserve: Reserve) -> None:
        self._db = db
        keep_savepoints_in_memory(db)
        self._reserve = reserve
        self._path = path
        self._clock = clock
        self._queue: collections.deque[QueuedWork] = collections.deque()
        self._wake = threading.Condition()
        self._stopping = False
        #: Set when the queue has work that must not wait for further joins.
        self._is_due = threading.Event()
        self._stats = new_stats()
        self._thread = threading.Thread(target=self._run, name="store-writer", daemon=True)
        self._thread.start()

    def put(self, waiting: QueuedWork) -> None:
        """Queue one piece of work; the caller limits the number of queued ones."""
        with self._wake:
            if self._stopping:
                raise error(Code.INTERNAL, detail="the cluster database is closed")
            self._queue.append(waiting)
            if len(self._queue) >= MAX_BATCH or not isinstance(waiting.command, _OF_JOINS):
                self._is_due.set()
            self._wake.notify()

    def stats(self) -> dict[str, int]:
        """Return counters since start, and the current size of the reserve in bytes."""
        return {**self._stats, "reserve_bytes": self._reserve.held}

    @property
    def short_of_room(self) -> bool:
        """Return whether the disk was full and the reserve is not refilled yet."""
        return not self._reserve.whole

    def stop(self) -> None:
        """Apply the queued commands, end the thread and close the connection; blocks, idempotent."""
        with self._wake:
            self._stopping = True
            self._is_due.set()
            self._wake.notify()
        self._thread.join()

    def _run(self) -> None:
        while True:
            batch = self._next_batch()
            if batch:
                answer(batch, self._run_batch(batch))
                if sum(isinstance(waiting.command, AdmitNode) for waiting in batch) >= RUSH:
                    self._is_due.wait(COLLECT_S)
            elif self._stopping:
                break
            else:
                self._reserve.fill()
        # The last connection that closes checkpoints the write-ahead log.
        self._db.close()

    def _next_batch(self) -> list[QueuedWork]:
        """Wait for work and return it; return nothing after a stop, or when it is time to check for room."""
        patience = None if self._reserve.whole else LOOK_FOR_ROOM_S
        with self._wake:
            self._wake.wait_for(lambda: self._queue or self._stopping, patience)
            if len(self._queue) <= MAX_BATCH and not self._stopping:
                self._is_due.clear()
            return [self._queue.popleft() for _ in range(min(len(self._queue), MAX_BATCH))]

    def _run_batch(self, batch: list[QueuedWork]) -> list[Outcome]:
        """Apply a batch; on a full disk apply only its urgent work, and refuse the rest."""
        if self._reserve.fill():
            failure = self._run_transaction(batch)
            if isinstance(failure, list):
                return failure
            if not is_full(failure, self._path):
                # Use one exception for each caller, because each raise adds a traceback to its exception.
                return [translate(failure, self._path) for _ in batch]
        done = iter(self._run_urgent([waiting for waiting in batch if waiting.urgent]))
        return [next(done) if waiting.urgent else full(self._path) for waiting in batch]

    def _run_urgent(self, urgent: list[QueuedWork]) -> list[Outcome]:
        """Apply urgent work, and release as much of the reserve as it needs."""
        while urgent:
            result = self._run_transaction(urgent)
            if isinstance(result, list):
                self._checkpoint()
                return result
            if not is_full(result, self._path) or not self._reserve.release():
                return [translate(result, self._path) for _ in urgent]
        return []

    def _checkpoint(self) -> None:
        """Checkpoint the write-ahead log, so that the next urgent command needs little space."""
        try:
            self._db.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
        except sqlite3.Error:
            self._reserve.release()

    def _run_transaction(self, batch: list[QueuedWork]) -> list[Outcome] | sqlite3.Error:
        """Apply a batch in one transaction; return the outcomes, or the error that prevented the commit."""
        started_s = self._clock.boot()
        try:
            self._db.execute("BEGIN IMMEDIATE")
            outcomes = [attempt(self._db, waiting.work) for waiting in batch]
            self._db.execute("COMMIT")
        except sqlite3.Error as failure:
            self._stats["failed_commits"] += 1
            self._rollback()
            return failure
        count(self._stats, outcomes, self._clock.boot() - started_s)
        return outcomes

    def _rollback(self) -> None:
        # After some failures, such as a full disk, SQLite has already rolled back.
        if self._db.in_transaction:
            try:
                self._db.execute("ROLLBACK")
            except sqlite3.Error:
                self._stats["failed_commits"] += 1


def new_stats() -> dict[str, int]:
    """Return the counters of a writer."""
    names = ("commands", "refused", "commits", "failed_commits", "largest_batch", "slowest_commit_us")
    return dict.fromkeys(names, 0)


def count(stats: dict[str, int], outcomes: Sequence[Outcome], took_s: float) -> None:
    """Count a commit and the outcomes of its commands."""
    stats["commits"] += 1
    stats["commands"] += len(outcomes)
    stats["refused"] += sum(not isinstance(outcome, Done) for outcome in outcomes)
    stats["largest_batch"] = max(stats["largest_batch"], len(outcomes))
    stats["slowest_commit_us"] = max(stats["slowest_commit_us"], int(took_s * 1e6))


def attempt(db: sqlite3.Connection, work: Callable[[sqlite3.Connection], object]) -> Outcome:
    """Run one piece of work in its savepoint; raise only failures of the database itself."""
    db.execute("SAVEPOINT work")
    try:
        outcome: Outcome = Done(work(db))
    except SwarmletError as refusal:
        outcome = refusal
    except sqlite3.IntegrityError as broken:
        outcome = error(
            Code.INTERNAL, detail=f"a consistency rule of the cluster database would be broken: {broken}"
        )
    except sqlite3.Error:
        raise
    except Exception as bug:  # noqa: BLE001 - a bug in one piece of work must not end the writer
        outcome = error(Code.INTERNAL, detail=f"{type(bug).__name__}: {bug}")
        outcome.__cause__ = bug
    if not isinstance(outcome, Done):
        db.execute("ROLLBACK TO work")
    db.execute("RELEASE work")
    return outcome


def answer(batch: Sequence[QueuedWork], outcomes: Sequence[Outcome]) -> None:
    """Pass every outcome to the event loop of its caller, with one wake-up for each loop."""
    by_loop: dict[asyncio.AbstractEventLoop, list[tuple[QueuedWork, Outcome]]] = {}
    for waiting, outcome in zip(batch, outcomes, strict=True):
        by_loop.setdefault(waiting.loop, []).append((waiting, outcome))
    for loop, answers in by_loop.items():
        try:
            loop.call_soon_threadsafe(_deliver, answers)
        except RuntimeError:
            # The loop is closed, so its callers are gone. Committed work stays committed.
            continue


def _deliver(answers: list[tuple[QueuedWork, Outcome]]) -> None:
    for waiting, outcome in answers:
        waiting.on_end(outcome.value if isinstance(outcome, Done) else None)
        if waiting.answer.done():
            continue
        if isinstance(outcome, Done):
            waiting.answer.set_result(outcome.value)
        else:
            waiting.answer.set_exception(outcome)
