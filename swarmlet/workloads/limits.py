"""Limits of what this node lends: ``SWARM_MAX_*`` for each workload and for their sum. Pure.

The rules:

- A workload that asks for more than the node lends can never run here: it fails with ``SWL-506``.
- The sum of what running workloads may use stays within what the node lends; a workload that does not fit now
  waits.
- A workload that names no limit may use all that the node lends, less the needs of others
  (``containers/shared_limits.py``). ``model/resource_shares.py`` says how much it counts as.

This module measures nothing: used bytes are arguments.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.resource_shares import PARTS
from swarmlet.model.spec import File, size_of
from swarmlet.model.workload import Resources

MEMORY_KEY = "SWARM_MAX_MEMORY_MB"
CPU_KEY = "SWARM_MAX_CPU_CORES"
STORAGE_KEY = "SWARM_MAX_STORAGE_GB"

#: Rounding slack when shares are added up.
_SLACK = 1e-9


class Limits(NamedTuple):
    """Resources that the owner lends to all workloads together; ``None`` is no limit.

    ``memory_mb`` in 10^6 bytes, ``cpu_cores`` in cores, ``storage_gb`` in 10^9 bytes.
    """

    memory_mb: float | None = None
    cpu_cores: float | None = None
    storage_gb: float | None = None

    @staticmethod
    def from_mapping(limits: Mapping[str, float]) -> Limits:
        """Return the limits in a mapping of the configuration or of ``Hello.limits``."""
        return Limits(limits.get("memory_mb"), limits.get("cpu_cores"), limits.get("storage_gb"))


def refusal(requested: Resources, limits: Limits) -> SwarmletError | None:
    """Return why a workload can never run here, or ``None`` when it can."""
    if (
        requested.memory_mb is not None
        and limits.memory_mb is not None
        and requested.memory_mb > limits.memory_mb
    ):
        wanted = f"the workload requests {requested.memory_mb} MB"
        return error(Code.OVER_LIMIT, wanted=wanted, limit=f"{limits.memory_mb:g} MB", key=MEMORY_KEY)
    if requested.cpu is not None and limits.cpu_cores is not None and requested.cpu > limits.cpu_cores:
        wanted = f"the workload requests {_cores(requested.cpu)}"
        return error(Code.OVER_LIMIT, wanted=wanted, limit=_cores(limits.cpu_cores), key=CPU_KEY)
    return None


def files_refusal(files: Iterable[File], limits: Limits) -> SwarmletError | None:
    """Return why the files of a workload can never be here, or ``None`` when they can."""
    if limits.storage_gb is None or (size := size_of(files)) <= limits.storage_gb * 1e9:
        return None
    limit = f"{limits.storage_gb * 1000:g} MB"
    return error(
        Code.OVER_LIMIT, wanted=f"the workload's files need {size / 1e6:.1f} MB", limit=limit, key=STORAGE_KEY
    )


def effective(requested: Resources, limits: Limits) -> Resources:
    """Return the limits of a workload: those that it asked for, else all that the node lends."""
    memory = requested.memory_mb
    if memory is None and limits.memory_mb is not None:
        memory = int(limits.memory_mb)
    return Resources(cpu=requested.cpu if requested.cpu is not None else limits.cpu_cores, memory_mb=memory)


def waits_for(requested: Resources, running: Iterable[Resources], limits: Limits) -> str | None:
    """Return which resource a workload waits for beside those that run, or ``None`` when there is room."""
    if limits.memory_mb is None and limits.cpu_cores is None:
        return None
    others = tuple(running)
    memory = _free_if_short(requested.memory_mb, [other.memory_mb for other in others], limits.memory_mb)
    if memory is not None:
        wanted = _wanted(None if requested.memory_mb is None else f"{requested.memory_mb} MB", "--memory")
        return f"waits for memory: {wanted}, {memory:g} of {limits.memory_mb:g} MB free ({MEMORY_KEY})"
    cpu = _free_if_short(requested.cpu, [other.cpu for other in others], limits.cpu_cores)
    if cpu is not None:
        wanted = _wanted(None if requested.cpu is None else _cores(requested.cpu), "--cpu")
        return f"waits for CPU time: {wanted}, {cpu:g} of {_cores(limits.cpu_cores)} free ({CPU_KEY})"
    return None


def _free_if_short(
    requested: float | None, others: Iterable[float | None], limit: float | None
) -> float | None:
    """Return how much is free if that is too little; a workload without a limit may use all that is lent."""
    if limit is None:
        return None
    free = limit - sum(limit if other is None else other for other in others)
    enough = (limit if requested is None else requested) <= free + _SLACK
    return None if enough else max(round(free, 3), 0.0)


def _wanted(requested: str | None, flag: str) -> str:
    return f"needs all of it, because {flag} is not set" if requested is None else f"{requested} requested"


def _cores(count: float | None) -> str:
    return f"{count or 0:g} core{'' if count == 1 else 's'}"


class MemoryUse(NamedTuple):
    """The megabytes that a replica uses, and those that it asked for."""

    used: float
    requested: int | None = None


def out_of_memory(
    uses: Mapping[str, MemoryUse], before: Mapping[str, MemoryUse], limits: Limits
) -> dict[str, str]:
    """Return the replicas that must end for their memory, each with the reason.

    Those end that use more than they asked for. While the others together use more than the node lends, the
    one ends that grew most since ``before``, of those that use more than they count as.
    """
    ending = {
        name: f"the workload used {use.used:.0f} MB of memory but requested only {use.requested} MB;"
        " request more (--memory)"
        for name, use in uses.items()
        if use.requested is not None and use.used > use.requested
    }
    if (lent := limits.memory_mb) is None:
        return ending
    rest = {name: use for name, use in uses.items() if name not in ending}

    def blame(name: str) -> tuple[bool, float]:
        used, requested = uses[name]
        return used > (requested or lent / PARTS), used - before.get(name, MemoryUse(0.0)).used

    while (total := sum(use.used for use in rest.values())) > lent:
        name = max(rest, key=blame)
        ending[name] = (
            f"the workload used {rest.pop(name).used:.0f} MB of memory"
            f" and all workloads together {total:.0f} MB, but this node allows {lent:g} MB ({MEMORY_KEY});"
            " set --memory to place it on a node with enough room"
        )
    return ending


def memory_left(uses: Mapping[str, MemoryUse], limits: Limits) -> float:
    """Return the megabytes that replicas may take before one of them must end."""
    left = [use.requested - use.used for use in uses.values() if use.requested is not None]
    if limits.memory_mb is not None:
        left.append(limits.memory_mb - sum(use.used for use in uses.values()))
    return min(left, default=0.0)


def storage_refusal(used_bytes: int, limits: Limits) -> SwarmletError | None:
    """Return why no further workload may write, given the bytes all private directories use together."""
    if limits.storage_gb is None or used_bytes < limits.storage_gb * 1e9:
        return None
    return error(
        Code.OVER_LIMIT,
        wanted=f"the files of all workloads use {used_bytes / 1e9:.3g} GB",
        limit=f"{limits.storage_gb:g} GB",
        key=STORAGE_KEY,
    )


#: Most bytes a second that workloads are assumed to write.
_FASTEST = 1e9
#: The shortest and the longest pause between two checks of the free disk space, in seconds.
_PAUSES_S = (0.2, 30.0)
#: Counting files takes at most this share of the time.
_COUNTING = 0.1


class StorageLook(NamedTuple):
    """The last count of the bytes in private directories, which is costly, and how long it stays valid.

    ``left`` are the unused bytes of the lent disk at that time, ``free`` those of the file system; ``at`` and
    ``took`` are the count's end and length in seconds.
    """

    left: float
    free: int
    at: float
    took: float

    def is_stale(self, free: int, now: float, *, elsewhere: bool = False) -> bool:
        """Return whether to count again, when ``free`` bytes of the file system are free at ``now``.

        Count again once half of the unused bytes may have been written, and after a while in any case:
        another program may free space, which hides writes. The file system does not show writes
        ``elsewhere``.
        """
        if (free == self.free and not elsewhere) or now - self.at < self.took / _COUNTING:
            return False
        return self.free - free >= self.left / 2 or now - self.at >= _PAUSES_S[1]

    def pause_s(self, free: int) -> float:
        """Return the seconds until the next check, when ``free`` bytes of the file system are free."""
        left = self.left - max(0, self.free - free)
        return min(max(left / _FASTEST, _PAUSES_S[0]), _PAUSES_S[1])
