"""Keeps all workloads together within the disk that the owner lends, and volumes within their limits.

The disk is checked as rarely as that allows. Volumes are also checked for having vanished, and measured now
and then, so that the cluster knows what a loss has cost.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import TYPE_CHECKING, Final

from swarmlet.workloads.lifecycle.replica import Key
from swarmlet.workloads.limits import Limits, StorageLook, storage_refusal
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.resources.volumes import Volumes

if TYPE_CHECKING:
    from swarmlet.workloads.containers.storage.layers import Layers

#: Seconds between two checks of the volumes' directories, and of the engine's volumes that are missing.
LOOK_S: Final = 15.0
#: Most seconds between two measurements. They follow a start soon, and then ever more rarely.
MEASURE_MOST_S: Final = 86_400.0
#: The least pause after a measurement, as a multiple of its duration: large volumes keep a disk busy.
_REST: Final = 1000


class StorageWatch:
    """Ends a workload when all together use more disk than is lent, or it overfills a volume or scratch."""

    def __init__(  # noqa: PLR0913, PLR0917 - its tools
        self,
        work: WorkDirs,
        limits: Limits,
        running: Callable[[], Mapping[str, Key]],
        until: Callable[[Callable[[], object]], Awaitable[None]],
        end: Callable[[Key, str], None],
        contents: Contents,
        volumes: Volumes,
        layers: Callable[[], Layers | None],
    ) -> None:
        """Watch ``work``.

        Args:
            work: The private directories.
            limits: The resources that the owner lends, including storage.
            running: Returns the running replicas by assignment.
            until: Returns once a condition over the workloads holds.
            end: Ends a replica for a reason.
            contents: Files that the cluster sent; unused files are removed first.
            volumes: The volumes of this node; ``work`` counts them too.
            layers: Returns the root file systems of containers, ``None`` before the first container.
        """
        self._work = work
        self._limits = limits
        self._running = running
        self._until = until
        self._end = end
        self._contents = contents
        self._volumes = volumes
        self._layers = layers
        #: The assignments that were ended for the lent disk, for as long as they have files.
        self._ended: set[str] = set()

    async def run(self) -> None:
        """Watch until cancelled."""
        clock = asyncio.get_running_loop().time
        last: StorageLook | None = None
        before: Mapping[str, int] = {}
        volumes_given = 0
        while True:
            await self._until(self._may_fill)  # before that no check is needed
            started, free = clock(), self._work.free()
            # What an engine has may lie on another disk, which ``free`` does not cover.
            elsewhere = self._volumes.in_engine or bool(self._layers())
            stale = last is None or last.is_stale(free, started, elsewhere=elsewhere)
            if last is None or stale or volumes_given != self._volumes.given:
                volumes_given = self._volumes.given
                await self._volumes.count_engine()
                if (layers := self._layers()) is not None:
                    await layers.count()
                usage = await asyncio.to_thread(self._work.usage, whole=self._limits.storage_gb is not None)
                left = await self._judge(usage, before)
                before = usage
                last = StorageLook(left, free, clock(), clock() - started)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(last.pause_s(free)):
                    await self._until(lambda: volumes_given != self._volumes.given)  # noqa: B023 - within this turn

    def _may_fill(self) -> bool:
        """Return whether a running replica may write more than it is allowed to."""
        layers = self._layers()
        is_limited = self._limits.storage_gb is not None or self._volumes.limited
        return bool((is_limited or (layers and layers.scratch)) and self._running())

    async def _judge(self, usage: Mapping[str, int], before: Mapping[str, int]) -> float:
        """End workloads that use too much; return the bytes that may be written until the next check."""
        running, layers = self._running(), self._layers()
        spaces = (self._volumes,) if layers is None else (self._volumes, layers.scratch)
        for overfull in (overfull for space in spaces for overfull in space.too_full()):
            if overfull.assignment_id in running:
                self._end(running[overfull.assignment_id], overfull.why)
        spare = min(space.left() for space in spaces)
        if self._limits.storage_gb is None:
            return spare
        lent = int(self._limits.storage_gb * 1e9)
        used = await self._contents.fit(lent, usage)
        self._ended &= usage.keys()
        name = choose_culprit(usage, before, self._ended, used - lent)
        if (key := self._running().get(name)) is not None:
            self._ended.add(name)
            self._end(key, str(storage_refusal(used, self._limits)))
        return min(spare, lent - used)


def choose_culprit(
    usage: Mapping[str, int], before: Mapping[str, int], ended: Collection[str], excess: int
) -> str:
    """Return the name that has to end because all use ``excess`` bytes too many; "" for none.

    It is the one whose usage grew most since ``before``, of equal ones the largest: a workload with old data
    must not end because a new one fills the disk. Nor does any end for the files of those already ``ended``.
    """
    if excess < sum(usage[name] for name in ended):
        return ""
    others = (name for name in usage if name not in ended)
    return max(others, key=lambda name: (usage[name] - before.get(name, 0), usage[name]), default="")


async def watch_volumes(volumes: Volumes, until: Callable[[Callable[[], object]], Awaitable[None]]) -> None:
    """Check and measure volumes until cancelled; ``until`` waits for a condition over the workloads."""
    await until(volumes.kept)
    clock = asyncio.get_running_loop().time
    given, pause_s, due, rested = volumes.given, LOOK_S, 0.0, 0.0
    while True:
        await asyncio.sleep(LOOK_S)
        if given != volumes.given:
            given, pause_s, due = volumes.given, LOOK_S, 0.0
        began = clock()
        if began < max(due, rested):
            await volumes.check(engine=False)
            continue
        await volumes.measure()
        pause_s = min(pause_s * 4, MEASURE_MOST_S)
        due, rested = clock() + pause_s, clock() + _REST * (clock() - began)
