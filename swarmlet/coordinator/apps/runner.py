"""Runs the operations on the data of apps beside their requests, one at a time for each instance."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator
from collections.abc import Set as AbstractSet
from typing import Final, TypeVar

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import MOST_ENDED, Claim, Operation, Plan, Progress
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.backups import FIRST_STAGE, TransferView, describe_gaps
from swarmlet.model.digest import sha256_hex
from swarmlet.model.warning_classes import Chosen, WarningText

#: Seconds for which a request to stop or remove an app waits for a job that cannot be cancelled.
_FOLLOW_S: Final = 20.0
_LOOK_S: Final = 0.05

_Change = TypeVar("_Change")
logger = logging.getLogger(__name__)


class Job:
    """One operation while it runs."""

    def __init__(self, job_id: str, name: str) -> None:
        self.view = TransferView(id=job_id, name=name, stage=FIRST_STAGE)
        self.locks = frozenset[str]()
        self.is_cancelled = False
        #: Whether it only waits for a node that is down. It then gives way to other jobs, such as a recovery.
        self.is_stalled: Callable[[], bool] = lambda: False
        #: The ids of the workloads that it holds now, each with the reason; ``None`` outside of a hold.
        self.holds: dict[str, str] | None = None
        #: Its first record and its plan. A job that a schedule repeats anyway has neither.
        self.record: Operation | None = None
        self.plan: Plan | None = None

    def add_claim(self, claim: Claim) -> None:
        """Record that it has the locks of a claim."""
        self.locks |= claim.locks
        self.view = replace(self.view, workloads=tuple(sorted(claim.workloads.union(self.view.workloads))))

    @property
    def has_committed(self) -> bool:
        """Whether it only goes forward."""
        return bool(self.plan and self.plan.change)

    def read_change(self, kind: type[_Change]) -> _Change | None:
        """Return what its commit has decided; ``None`` before that."""
        return msgspec.msgpack.decode(self.plan.change, type=kind) if self.plan and self.plan.change else None

    def make_record(self, view: TransferView | None = None) -> Progress:
        """Return its record with another view or its own, which holds nothing and keeps the stored plan."""
        if self.record is None:
            return UNSET
        shown = msgspec.json.encode(view or self.view).decode()
        return Operation(self.record.kind, self.record.actor, shown, locks=tuple(sorted(self.locks)))

    @property
    def is_holding(self) -> bool:
        """Whether no request may change its workloads now."""
        return self.holds is not None

    def report(self, stage: str) -> None:
        """Record what happens now."""
        if stage != self.view.stage:
            logger.info("%s: %s", self.view.name, stage)
        self.view = replace(self.view, stage=stage, done=0, size=0)

    def progress(self, done: int, size: int) -> None:
        """Record how many bytes the stage has copied, of about ``size``."""
        self.view = replace(self.view, done=done, size=max(done, size))

    def note(self, text: str) -> None:
        """Record a decision that the user should see, unless an earlier leader has."""
        self.view = replace(self.view, notes=tuple(dict.fromkeys((*self.view.notes, text))))

    @contextlib.contextmanager
    def past_cancelling(self) -> Iterator[None]:
        """Refuse to cancel the job during a block, which changes data."""
        before = self.view.can_cancel
        self.view = replace(self.view, can_cancel=False)
        try:
            yield
        finally:
            self.view = replace(self.view, can_cancel=before)

    @contextlib.contextmanager
    def stalled(self, stage: str) -> Iterator[None]:
        """Show during a block that the job waits for a node, and let users and other jobs cancel it."""
        before = self.view
        self.report(stage)
        self.view, self.is_stalled = replace(self.view, can_cancel=True), lambda: True
        try:
            yield
        finally:
            self.view, self.is_stalled = before, lambda: False

    def make_result(self, failure: SwarmletError | None) -> TransferView:
        """Return the view of the job if it ends now."""
        if self.view.gaps and not failure:
            failure = describe_gaps(self.view.name, self.view.gaps)
        view = replace(self.view, ended=True, can_cancel=False, done=0, size=0)
        return (
            replace(view, stage=failure.what, code=failure.code, fields=failure.fields) if failure else view
        )

    def lack(self, gaps: Iterable[str], *, is_accepted: bool) -> None:
        """Record what the result lacks. Unless its user has accepted that, the job goes on and then fails."""
        if is_accepted:
            self.warn(*(Chosen.PARTIAL.note(gap, is_chosen=is_accepted) for gap in gaps))
        else:
            self.view = replace(self.view, gaps=tuple(dict.fromkeys((*self.view.gaps, *gaps))))

    def warn(self, *warnings: WarningText) -> None:
        """Record what the user has to know of the result."""
        for warning in warnings:
            logger.warning("%s: %s", self.view.name, warning)
        self.view = replace(self.view, warnings=tuple(dict.fromkeys((*self.view.warnings, *warnings))))


class Jobs:
    """The jobs of this coordinator, and the locks that they have.

    Args:
        tasks: The group that owns their tasks.
        finish: Stores the result of a job, and releases what it holds.
    """

    def __init__(
        self, tasks: asyncio.TaskGroup, finish: Callable[[Job, TransferView], Awaitable[None]]
    ) -> None:
        self._tasks, self._finish = tasks, finish
        self._jobs: dict[str, Job] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        #: The jobs that an earlier leader has left unfinished, each with its record.
        self.interrupted: list[tuple[Job, Operation]] = []

    def views(self) -> tuple[TransferView, ...]:
        """Return the running jobs and the last ended ones, the newest last."""
        return tuple(job.view for job in self._jobs.values())

    def find(self, key: str) -> Job | None:
        """Return the job that a request with this idempotency key has begun."""
        return self._jobs.get(_id_of(key))

    def add_stored(self, operation: Operation) -> Job:
        """Add the job of a stored operation; one that has not ended waits for :meth:`launch`."""
        view = operation.read_view()
        job = self._jobs[view.id] = Job(view.id, view.name)
        job.view, job.locks = replace(view, can_cancel=False), frozenset(operation.locks)
        job.holds, job.record = operation.holds, operation
        self.interrupted += [(job, operation)] * (not view.ended)
        return job

    def list_stalled_holders(self) -> list[Job]:
        """Return the jobs that hold an app while they wait for a node."""
        return [job for job in self._jobs.values() if job.is_holding and job.is_stalled()]

    def refuse_busy(self, claim: Claim, *, is_restore: bool = False) -> None:
        """Refuse to work on the data of an instance that a job works on now.

        Only a restore can take the place of a stalled job that has committed.

        Raises:
            SwarmletError: ``SWL-572``.
        """
        for job in self._list_locking(claim.locks):
            if not job.is_stalled() or (job.is_holding and not is_restore):
                raise _describe_busy(job)

    def refuse_held(self, locks: AbstractSet[str], key: str = "") -> None:
        """Refuse to change an instance while the job of a request with another idempotency key holds it."""
        for job in self._list_locking(locks):
            if job.is_holding and job.view.id != _id_of(key):
                raise _describe_busy(job)

    def name_locking(self, lock: str) -> str:
        """Return the name of the operation that has a lock now; an empty text if none has."""
        return next((job.view.name for job in self._list_locking({lock})), "")

    def _list_locking(self, locks: AbstractSet[str]) -> list[Job]:
        return [job for job in self._jobs.values() if not (job.view.ended or job.locks.isdisjoint(locks))]

    async def make_way(self, claim: Claim, *, cancels: bool = False) -> None:
        """Cancel the stalled jobs that hold some instances, and wait a while for others to release them.

        With ``cancels`` that goes for all their jobs, and each one is cancelled if it can be.
        """

        def list_in_the_way() -> list[Job]:
            return [job for job in self._list_locking(claim.locks) if cancels or job.is_holding]

        for job in list_in_the_way():
            if job.view.can_cancel and (cancels or job.is_stalled()):
                self.cancel(job.view.id)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_FOLLOW_S):
                while list_in_the_way():  # noqa: ASYNC110 - a job may release them long before it ends
                    await asyncio.sleep(_LOOK_S)

    def extend(self, job: Job, claim: Claim, *, is_restore: bool = True) -> None:
        """Give a job further locks, or raise as :meth:`refuse_busy`. Stalled jobs that hold nothing end."""
        new = claim.locks - job.locks
        self.refuse_busy(Claim(new), is_restore=is_restore)
        for other in self._list_locking(new):
            if not other.is_holding:
                self.cancel(other.view.id)
        job.add_claim(claim)

    def add(self, key: str, name: str, claim: Claim) -> Job:
        """Add the job of the request with an idempotency key, or raise as :meth:`refuse_busy`.

        It has its locks from now on, and waits for :meth:`launch` or :meth:`drop`.
        """
        job = Job(_id_of(key), name)
        self.extend(job, claim, is_restore=False)
        for ended in [job_id for job_id, other in self._jobs.items() if other.view.ended][:-MOST_ENDED]:
            del self._jobs[ended]
        self._jobs[job.view.id] = job
        return job

    def drop(self, job: Job) -> None:
        """Forget a job that was not launched."""
        del self._jobs[job.view.id]

    def launch(self, job: Job, work: Callable[[Job], Awaitable[object]], *, can_cancel: bool = False) -> Job:
        """Run the work of a job, and record its result."""
        job.view = replace(job.view, can_cancel=can_cancel)
        task = self._running[job.view.id] = self._tasks.create_task(self._run(job, work))
        task.add_done_callback(lambda _: self._end(job))
        return job

    async def _run(self, job: Job, work: Callable[[Job], Awaitable[object]]) -> None:
        result = job.make_result(await _catch_failure(job, work))
        with job.past_cancelling():
            await self._finish(job, result)
        job.view = result

    def _end(self, job: Job) -> None:
        del self._running[job.view.id]
        if job.is_cancelled and not job.view.ended:  # before its task began
            job.view = job.make_result(error(Code.TRANSFER_CANCELLED, name=job.view.name))

    def cancel(self, job_id: str) -> Job:
        """Ask a job to end, unless it has.

        Raises:
            SwarmletError: ``SWL-608``: there is no such job, or it cannot be cancelled now.
        """
        if (job := self._jobs.get(job_id)) is None:
            raise invalid_request(
                f"there is no transfer {job_id[:40]!r}", "to list the transfers, send  GET /v1/transfers"
            )
        if not (job.view.ended or job.is_cancelled):
            if not job.view.can_cancel:
                detail = f"{job.view.name} cannot be cancelled now: {job.view.stage}"
                raise invalid_request(detail, "wait until it has finished")
            job.is_cancelled = self._running[job_id].cancel()
        return job

    async def ended(self, job: Job) -> None:
        """Return when a job has ended."""
        if task := self._running.get(job.view.id):
            await asyncio.wait([task])

    def stop(self) -> None:
        """End all jobs without a result; the next leader goes on with them."""
        for job_id, task in self._running.items():
            self._jobs[job_id].is_cancelled = False
            task.cancel()


async def _catch_failure(job: Job, work: Callable[[Job], Awaitable[object]]) -> SwarmletError | None:
    """Run the work of a job, and return why it has failed. Only the coordinator's end is raised."""
    try:
        await work(job)
    except asyncio.CancelledError:
        if not job.is_cancelled:
            raise
        return error(Code.TRANSFER_CANCELLED, name=job.view.name)
    except SwarmletError as refusal:
        logger.warning("%s failed: %s", job.view.name, refusal)
        return refusal
    except Exception as fault:
        logger.exception("%s failed", job.view.name)
        return error(Code.INTERNAL, detail=f"{type(fault).__name__} in {job.view.name}")
    return None


def _describe_busy(job: Job) -> SwarmletError:
    return error(Code.COPY_UNDER_WAY, detail=f"{job.view.name} is in progress: {job.view.stage}")


def _id_of(key: str) -> str:
    return sha256_hex(key.encode())[:16]
