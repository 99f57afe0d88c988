"""Runs backups, restores and moves beside the requests that ask for them, one at a time for each workload."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.backups import TransferView
from swarmlet.model.digest import sha256_hex

#: Ended jobs that are remembered.
_REMEMBERED: Final = 100

logger = logging.getLogger(__name__)


class Job:
    """One backup, restore or move; ``workloads`` are the names of those whose volumes it copies."""

    def __init__(self, job_id: str, name: str, workloads: Iterable[str]) -> None:
        self.workloads = frozenset(workloads)
        self.view = TransferView(id=job_id, name=name, stage="begins")

    def report(self, stage: str) -> None:
        """Record what happens now."""
        if stage != self.view.stage:
            logger.info("%s: %s", self.view.name, stage)
        self.view = replace(self.view, stage=stage)

    def warn(self, *warnings: str) -> None:
        """Record what the user has to know of the result."""
        for warning in warnings:
            logger.warning("%s: %s", self.view.name, warning)
        self.view = replace(self.view, warnings=(*self.view.warnings, *warnings))


class Jobs:
    """The jobs of this coordinator. They end with it: each leaves all data usable at every step."""

    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._jobs: dict[str, Job] = {}
        self._running: set[asyncio.Task[None]] = set()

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
        names = frozenset(workloads)
        for job in self._jobs.values():
            if not job.view.ended and job.workloads & names:
                raise error(Code.COPY_UNDER_WAY, detail=f"{job.view.name} is under way: {job.view.stage}")

    def extend(self, job: Job, workloads: Iterable[str]) -> None:
        """Let a job copy the volumes of further workloads, or raise as :meth:`refuse_busy`."""
        names = frozenset(workloads) - job.workloads
        self.refuse_busy(names)
        job.workloads |= names

    def start(
        self, key: str, name: str, workloads: Iterable[str], work: Callable[[Job], Awaitable[None]]
    ) -> Job:
        """Begin a job for the request with the idempotency key ``key``, or raise as :meth:`refuse_busy`."""
        job = Job(_id_of(key), name, workloads)
        self.refuse_busy(job.workloads)
        for ended in [job_id for job_id, other in self._jobs.items() if other.view.ended][:-_REMEMBERED]:
            del self._jobs[ended]
        self._jobs[job.view.id] = job
        task = self._tasks.create_task(_run(job, work))
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return job

    def stop(self) -> None:
        """Cancel all jobs."""
        for task in self._running:
            task.cancel()


async def _run(job: Job, work: Callable[[Job], Awaitable[None]]) -> None:
    failure = None
    try:
        await work(job)
    except SwarmletError as refusal:
        logger.warning("%s failed: %s", job.view.name, refusal)
        failure = refusal
    except Exception as fault:
        logger.exception("%s failed", job.view.name)
        failure = error(Code.INTERNAL, detail=f"{type(fault).__name__} in {job.view.name}")
    job.view = replace(job.view, ended=True)
    if failure is not None:
        job.view = replace(job.view, stage=failure.what, code=failure.code, fields=failure.fields)


def _id_of(key: str) -> str:
    return sha256_hex(key.encode())[:16]
