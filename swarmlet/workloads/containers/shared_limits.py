"""Keeps containers without limits of their own together within what the owner lends.

A single container may use all of it. An engine limits each container separately. So whenever a container
starts or ends, the rest that containers with limits leave is divided again among the others. Processes have
one control group for that. Beside containers, those without a limit get one share of the processors together.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Protocol

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.resource_shares import PARTS
from swarmlet.model.workload import LEAST_CONTAINER_MB, Resources
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.limits import CPU_KEY, MEMORY_KEY

#: Rounding slack.
_SLACK = 1e-6
#: The least memory limit of a container, as a multiple of its current use.
_GROWTH = 1.25


class Bounded(Protocol):
    """The methods of an engine that this module needs (``engine.py``)."""

    async def memory_used(self, container_id: str) -> float:
        """Return the megabytes that a container uses."""
        ...

    async def bound(self, container_id: str, bounds: Resources) -> None:
        """Change the limits of a running container."""
        ...


def divide(
    limits: Sequence[float | None], requested: Sequence[float | None], needs: Sequence[float]
) -> list[float | None] | None:
    """Return the limit of each container, or ``None`` when there is too little for all.

    Args:
        limits: The limit that each container would have alone; ``None`` for no limit. All lists have the same
            order.
        requested: The request of each container. Containers without a request share the rest.
        needs: The least that each container without a request must get.
    """
    bounds = list(limits)
    sharers = [
        number for number, request in enumerate(requested) if request is None and limits[number] is not None
    ]
    left = max((limits[number] or 0.0 for number in sharers), default=0.0) - sum(
        request or 0.0 for request in requested
    )
    # Containers that need more than an equal share come first, and the others share the rest.
    for position, number in enumerate(sorted(sharers, key=lambda index: -needs[index])):
        share = max(needs[number], left / (len(sharers) - position))
        bounds[number], left = share, left - share
    return bounds if left > -_SLACK or not sharers else None


def divide_cores(
    containers: Sequence[Job], processes: Sequence[Job]
) -> tuple[list[float | None] | None, float | None]:
    """Return the cores of each container, as :func:`divide`, and those that they leave to all processes.

    The latter is ``None`` when each process keeps to its own limit, or there is no container.
    """
    asked = [job for job in processes if job.assignment.spec.resources.cpu is not None]
    others = [job for job in processes if job.assignment.spec.resources.cpu is None]
    jobs = [*containers, *asked, *others[:1]]
    requested = [job.assignment.spec.resources.cpu for job in jobs]
    cores = divide([job.bounds.cpu for job in jobs], requested, [0.0] * len(jobs))
    if cores is None:
        return None, None
    left = sum(filter(None, cores[len(containers) :])) if containers and others else None
    return cores[: len(containers)], left or None


class Sharing:
    """The running containers with their limits."""

    def __init__(self, engine: Bounded) -> None:
        """Limit the containers of ``engine``."""
        self._engine = engine
        self._members: dict[str, tuple[Job, Resources | None]] = {}
        self._turn = asyncio.Lock()
        #: The last result of :func:`divide_cores`.
        self._cores: list[float | None] | None = []
        self._left: float | None = None
        #: Returns the jobs of the running processes, if the node limits processor time.
        self.processes: Callable[[], Sequence[Job]] = tuple

    @asynccontextmanager
    async def room(self, job: Job) -> AsyncIterator[Resources]:
        """Make room for a container and yield its limits; no other container can start meanwhile.

        Raises:
            SwarmletError: ``SWL-506``: the running containers need all that is lent.
        """
        if job.bounds.cpu is None and job.bounds.memory_mb is None:
            yield job.bounds  # without limits there is nothing to divide
            return
        async with self._turn:
            try:
                bounds = await self._settle(job) if self._members or self.processes() else [job.bounds]
            except SwarmletError as failure:
                if failure.code != Code.ENGINE_REFUSED:
                    raise
                bounds = []  # a container uses more by now, or the engine cannot change limits
            if not bounds:
                memory, cores = job.bounds.memory_mb, job.bounds.cpu
                limit, key = (f"{cores:g} cores", CPU_KEY) if memory is None else (f"{memory} MB", MEMORY_KEY)
                raise error(
                    Code.OVER_LIMIT,
                    wanted="the running containers already use the whole limit",
                    limit=limit,
                    key=key,
                )
            yield bounds[-1]

    def add(self, container_id: str, job: Job, bounds: Resources | None = None) -> None:
        """Add a container: its job has the limits that it would have alone, ``bounds`` its current ones."""
        self._members[container_id] = (job, bounds)

    def leave(self, container_id: str) -> bool:
        """Remove a container; return whether :meth:`spread` can give its share to others."""
        return self._members.pop(container_id, None) is not None and bool(self._members or self._left)

    def is_outdated(self) -> bool:
        """Return whether the processors may be divided for other processes than those that run."""
        jobs = [job for job, _ in self._members.values()]
        return self._turn.locked() or divide_cores(jobs, self.processes()) != (self._cores, self._left)

    async def spread(self) -> None:
        """Divide all that is lent among the running containers."""
        async with self._turn:
            with suppress(SwarmletError):
                await self._settle()

    async def _settle(self, *coming: Job) -> list[Resources]:
        """Divide again what is lent; return the limits of all, or an empty list when it is too little."""
        names = list(self._members)
        jobs = [*(job for job, _ in self._members.values()), *coming]
        requested = [job.assignment.spec.resources for job in jobs]
        needs = [
            await self._need(job, name)
            for job, name in zip(jobs, [*names, *("" for _ in coming)], strict=True)
        ]
        memory = divide(
            [job.bounds.memory_mb for job in jobs], [resources.memory_mb for resources in requested], needs
        )
        cpu, left = divide_cores(jobs, self.processes())
        if memory is None or cpu is None:
            return []
        if left != self._left:
            _native.leave_processors(left)
        self._cores, self._left = cpu, left
        bounds = [
            Resources(
                None if cores is None else round(cores, 3), None if megabytes is None else int(megabytes)
            )
            for cores, megabytes in zip(cpu, memory, strict=True)
        ]
        for name, job, new in zip(names, jobs, bounds, strict=False):
            # A container of an earlier agent may have a lower limit: that matters only when it may get more.
            previous = self._members[name][1] if name in self._members else new
            if new != (previous or (job.bounds if coming else None)):
                await self._engine.bound(name, new)
                self._members[name] = (job, new)
        return bounds

    async def _need(self, job: Job, container_id: str) -> float:
        """Return the least megabytes of a container; 0 when it does not share memory."""
        limit = job.bounds.memory_mb
        if limit is None or job.assignment.spec.resources.memory_mb is not None:
            return 0.0
        used = await self._engine.memory_used(container_id) if container_id else 0.0
        return max(LEAST_CONTAINER_MB, limit / PARTS, used * _GROWTH)
