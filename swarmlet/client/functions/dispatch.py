"""Decides which calls a worker gets next, and what becomes of those of a lost one. Pure.

Workers ask for calls when they are idle, so a fast one gets more. A chunk doubles while its calls are short.
On request, an idle worker repeats the calls that a node holds which was measured as slow.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from swarmlet.client.functions.pieces import Pickled
from swarmlet.client.functions.worker.wire import CHUNK_BYTES

#: A chunk grows while it takes less than this many seconds, up to this many calls.
_CHUNK_S, _MOST_CALLS = 0.1, 256
#: A chunk is repeated after this many seconds, and this many times what the idle worker would need.
_OVERDUE_S, _OVERDUE_TIMES = 1.0, 2.0
#: A node is slow if it has finished so many chunks, and even its quickest call took this many times the mean
#: of another node. One long input among short ones says nothing about its node.
_MEASURED, _SLOWER = 2, 2.0


class Spent(NamedTuple):
    """What a node has finished: chunks, their seconds and calls, and the least seconds of a call."""

    chunks: int = 0
    seconds: float = 0.0
    calls: int = 0
    least_s: float = float("inf")


@dataclass(eq=False)
class Job:
    """Calls of one function.

    Attributes:
        function: What workers call.
        retries: How often a call may run again.
        node: The only node for its calls; empty for any.
        session: The ``map`` or executor that it belongs to.
        repeats: Whether calls that a slow node holds may be repeated.
        folders: The folders that its calls find in the outputs.
        is_paused: Whether new calls wait, as too many results are not taken yet.
        waiting: The calls that no worker has.
        spent: What each node has finished.
    """

    function: Any
    retries: int
    node: str = ""
    session: Any = None
    repeats: bool = False
    folders: tuple[str, ...] = ()
    is_paused: bool = False
    waiting: deque[Call] = field(default_factory=deque)
    spent: dict[str, Spent] = field(default_factory=dict)

    def pace(self, node: str) -> float | None:
        """Return the mean seconds of a call on a node, if it has finished any."""
        spent = self.spent.get(node)
        return spent.seconds / spent.calls if spent else None

    def is_slow(self, node: str, pace: float) -> bool:
        """Return whether a node was measured as slow beside one whose calls take ``pace`` seconds."""
        spent = self.spent.get(node, Spent())
        return spent.chunks >= _MEASURED and spent.least_s > _SLOWER * pace


@dataclass(eq=False, slots=True)
class Call:
    """One call of a function.

    Attributes:
        job: Its job.
        subject: Its name in messages.
        arguments: Its pickled arguments.
        finish: Takes its outcome, once.
        begin: Returns whether it is still wanted, when a worker first gets it.
        is_done: Whether it has an outcome, or is cancelled.
        is_begun: Whether a worker has had it.
        is_suspect: Whether it runs alone, as its chunk has lost a worker.
        losses: How many workers it has lost while it ran alone.
        holders: How many workers have it.
    """

    job: Job
    subject: str
    arguments: Pickled
    finish: Callable[[Any], None]
    begin: Callable[[], bool] = lambda: True
    is_done: bool = False
    is_begun: bool = False
    is_suspect: bool = False
    losses: int = 0
    holders: int = 0


@dataclass(eq=False)
class Worker:
    """A connected worker, with the calls that it has had ``since`` then, and the size of its next chunk."""

    node: str
    chunk: list[Call] = field(default_factory=list)
    since: float = 0.0
    size: int = 1
    job: Job | None = None


class Dispatcher:
    """The calls that wait, and those that workers have."""

    def __init__(self) -> None:
        self._jobs: dict[Job, None] = {}
        self._busy: set[Worker] = set()
        #: The number of calls without an outcome.
        self.open = 0

    def add(self, call: Call) -> None:
        """Queue a call."""
        call.job.waiting.append(call)
        self._jobs[call.job] = None
        self.open += 1

    def calls(self) -> list[Call]:
        """Return all calls without an outcome."""
        everywhere = (*(job.waiting for job in self._jobs), *(worker.chunk for worker in self._busy))
        return [*dict.fromkeys(call for calls in everywhere for call in calls if not call.is_done)]

    def sessions(self) -> set[Any]:
        """Return the sessions that have waiting calls."""
        return {job.session for job in self._jobs if job.waiting}

    def settle(self, call: Call) -> bool:
        """Mark a call as done, and return whether it was open."""
        if call.is_done:
            return False
        call.is_done, call.arguments = True, Pickled()
        self.open -= 1
        return True

    def take(self, worker: Worker, now: float) -> list[Call]:
        """Give an idle worker its next chunk; an empty one if there is nothing to do."""
        chunk = self._waiting_for(worker) or self._overdue_for(worker, now)
        if chunk:
            worker.chunk, worker.since, worker.job = chunk, now, chunk[0].job
            self._busy.add(worker)
            for call in chunk:
                call.holders += 1
        return chunk

    def answer(self, worker: Worker, count: int, now: float) -> list[Call | None]:
        """Note the results of a chunk's first calls; return those calls, and ``None`` for repeated ones."""
        chunk, seconds = self._release(worker), now - worker.since
        job = chunk[0].job
        chunks, before_s, calls, least_s = job.spent.get(worker.node, Spent())
        job.spent[worker.node] = Spent(
            chunks + 1, before_s + seconds, calls + count, min(least_s, seconds / count)
        )
        if count < len(chunk):
            worker.size = count
        elif seconds < _CHUNK_S:
            worker.size = min(_MOST_CALLS, max(worker.size, 2 * count))
        self._put_back(chunk[count:])
        return [call if self.settle(call) else None for call in chunk[:count]]

    def lose(self, worker: Worker, *, has_begun: bool = True) -> list[Call]:
        """Queue the calls of a worker again, and return those that may not run again."""
        chunk, failed = self._release(worker), []
        for call in chunk if has_begun else ():
            call.is_suspect = True
            call.losses += len(chunk) == 1 or not call.job.retries
            if call.losses > call.job.retries and not call.holders and self.settle(call):
                failed.append(call)
        self._put_back(chunk)
        return failed

    def useless(self) -> Iterator[Worker]:
        """Yield the workers whose calls are all done or cancelled."""
        return (worker for worker in self._busy if all(call.is_done for call in reversed(worker.chunk)))

    def _release(self, worker: Worker) -> list[Call]:
        chunk, worker.chunk = worker.chunk, []
        self._busy.discard(worker)
        for call in chunk:
            call.holders -= 1
        return chunk

    def _put_back(self, calls: list[Call]) -> None:
        for call in reversed(calls):
            if not call.is_done and not call.holders:
                call.job.waiting.appendleft(call)
                if call.job not in self._jobs:  # it was submitted before those that wait
                    self._jobs = {call.job: None} | self._jobs

    def _waiting_for(self, worker: Worker) -> list[Call]:
        chunk, emptied = list[Call](), []
        for job in self._jobs:
            if job.node in {"", worker.node}:
                worker.size = worker.size if job is worker.job else 1
                chunk = self._chunk_of(job, worker.size)
            if not job.waiting:
                emptied.append(job)
            if chunk:
                break
        for job in emptied:
            del self._jobs[job]
        return chunk

    def _chunk_of(self, job: Job, most: int) -> list[Call]:
        chunk, size = list[Call](), 0
        while job.waiting and len(chunk) < most and size < CHUNK_BYTES:
            call = job.waiting[0]
            if not call.is_done and ((call.is_suspect and chunk) or (job.is_paused and not call.is_begun)):
                break
            job.waiting.popleft()
            if call.is_done or not (call.is_begun or call.begin()):
                self.settle(call)
                continue
            call.is_begun = True
            chunk.append(call)
            size += call.arguments.size
            if call.is_suspect:
                break
        return chunk

    def _overdue_for(self, worker: Worker, now: float) -> list[Call]:
        """Return calls that a slower node has held for long, and that nobody repeats yet."""
        for holder in self._busy:
            job = holder.chunk[0].job
            own = job.pace(worker.node)
            if own is None or not (job.repeats and job.is_slow(holder.node, own)):
                continue
            if now - holder.since > max(_OVERDUE_S, _OVERDUE_TIMES * own * len(holder.chunk)):
                calls = [call for call in holder.chunk if call.holders == 1 and not call.is_done]
                if calls:
                    return calls
        return []
