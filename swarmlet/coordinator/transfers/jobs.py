"""Runs backups, restores and moves beside the requests that ask for them, one at a time for each workload."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.backups import TransferView
from swarmlet.model.digest import sha256_hex
from swarmlet.model.warning_classes import WarningText

#: Ended jobs that are remembered.
_REMEMBERED: Final = 100

logger = logging.getLogger(__name__)


class Job:
    """One backup, restore or move; ``workloads`` are the names of those whose volumes it copies."""

    def __init__(self, job_id: str, name: str, workloads: Iterable[str], *, can_cancel: bool) -> None:
        self.workloads = frozenset(workloads)
        self.view = TransferView(
            id=job_id,
            name=name,
            stage="begins",
            can_cancel=can_cancel,
            workloads=tuple(sorted(self.workloads)),
        )
        self.is_cancelled = False
        #: Whether it only waits for a node that is down. It then gives way to other jobs, such as a recovery.
        self.is_stalled: Callable[[], bool] = lambda: False

    def report(self, stage: str) -> None:
        """Record what happens now."""
        if stage != self.view.stage:
            logger.info("%s: %s", self.view.name, stage)
        self.view = replace(self.view, stage=stage, done=0, size=0)

    def progress(self, done: int, size: int) -> None:
        """Record how many bytes the stage has copied, of about ``size``."""
        self.view = replace(self.view, done=done, size=max(done, size))

    def note(self, text: str) -> None:
        """Record a decision that the user should see."""
        self.view = replace(self.view, notes=(*self.view.notes, text))

    @contextlib.contextmanager
    def past_cancelling(self) -> Iterator[None]:
        """Refuse to cancel the job during a block, which changes data."""
        before = self.view.can_cancel
        self.view = replace(self.view, can_cancel=False)
        try:
            yield
        finally:
            self.view = replace(self.view, can_cancel=before)

    def warn(self, *warnings: WarningText) -> None:
        """Record what the user has to know of the result."""
        for warning in warnings:
            logger.warning("%s: %s", self.view.name, warning)
        self.view = replace(self.view, warnings=(*self.view.warnings, *warnings))


class Jobs:
    """The jobs of this coordinator. They end with it: each leaves all data usable at every step."""

    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._jobs: dict[str, Job] = {}
        self._running: dict[str, asyncio.Task[None]] = {}

    def views(self) -> tuple[TransferView, ...]:
        """Return the running jobs and the last ended ones, the newest last."""
        return tuple(job.view for job in self._jobs.values())

    def find(self, key: str) -> Job | None:
        """Return the job that a request with this idempotency key has begun."""
        return self._jobs.get(_id_of(key))

    def refuse_busy(self, workloads: Iterable[str]) -> None:
        """Refuse to copy the volumes of workloads that a job copies now.

        Raises:
            SwarmletError: ``SWL-572``.
        """
        for job in self._copying(frozenset(workloads)):
            if not job.is_stalled():
                raise error(Code.COPY_UNDER_WAY, detail=f"{job.view.name} is in progress: {job.view.stage}")

    def _copying(self, names: frozenset[str]) -> list[Job]:
        return [job for job in self._jobs.values() if not job.view.ended and job.workloads & names]

    def _claim(self, names: frozenset[str]) -> None:
        """Cancel the stalled jobs of some workloads, or raise as :meth:`refuse_busy`."""
        self.refuse_busy(names)
        for job in self._copying(names):
            self.cancel(job.view.id)

    def extend(self, job: Job, workloads: Iterable[str]) -> None:
        """Let a job copy the volumes of further workloads, or raise as :meth:`refuse_busy`."""
        names = frozenset(workloads) - job.workloads
        self._claim(names)
        job.workloads |= names
        job.view = replace(job.view, workloads=tuple(sorted(job.workloads)))

    def start(
        self,
        key: str,
        name: str,
        workloads: Iterable[str],
        work: Callable[[Job], Awaitable[object]],
        *,
        can_cancel: bool = False,
    ) -> Job:
        """Begin a job for the request with the idempotency key ``key``, or raise as :meth:`refuse_busy`."""
        job = Job(_id_of(key), name, workloads, can_cancel=can_cancel)
        self._claim(job.workloads)
        for ended in [job_id for job_id, other in self._jobs.items() if other.view.ended][:-_REMEMBERED]:
            del self._jobs[ended]
        self._jobs[job.view.id] = job
        task = self._running[job.view.id] = self._tasks.create_task(_run(job, work))
        task.add_done_callback(lambda _: self._end(job))
        return job

    def _end(self, job: Job) -> None:
        del self._running[job.view.id]
        if job.is_cancelled and not job.view.ended:
            _record_end(job, error(Code.TRANSFER_CANCELLED, name=job.view.name))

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
        """Cancel all jobs."""
        for task in self._running.values():
            task.cancel()


async def _run(job: Job, work: Callable[[Job], Awaitable[object]]) -> None:
    failure = None
    try:
        await work(job)
    except SwarmletError as refusal:
        logger.warning("%s failed: %s", job.view.name, refusal)
        failure = refusal
    except Exception as fault:
        logger.exception("%s failed", job.view.name)
        failure = error(Code.INTERNAL, detail=f"{type(fault).__name__} in {job.view.name}")
    _record_end(job, failure)


def _record_end(job: Job, failure: SwarmletError | None) -> None:
    job.view = replace(job.view, ended=True, can_cancel=False, done=0, size=0)
    if failure is not None:
        job.view = replace(job.view, stage=failure.what, code=failure.code, fields=failure.fields)


def _id_of(key: str) -> str:
    return sha256_hex(key.encode())[:16]
