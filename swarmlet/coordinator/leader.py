"""Runs the leading coordinator, alone or in a group."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final, NamedTuple

from swarmlet._native import clock_is_synchronised
from swarmlet.clock import Clock
from swarmlet.coordinator.authority import clock_recovery
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.host.tasks import EndingTaskGroup
from swarmlet.coordinator.host.timekeeper import Timekeeper
from swarmlet.coordinator.service import Coordinator, Ending
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.wiring import CoordinatorConfig, Wiring

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

#: Seconds for tasks under way to finish after the coordinator has stopped.
_GRACE_S: Final = 1.0


class Means(NamedTuple):
    """The opened parts that a leading coordinator needs."""

    config: CoordinatorConfig
    clock: Clock
    keys: Keys
    store: Store
    group: Group | None = None


async def decide(means: Means, over: Callable[[], Awaitable[object]]) -> Ending:
    """Run the leading coordinator until ``over`` completes; return the reason for its end."""
    config, clock, keys, store, group = means
    snapshot = await store.read(queries.snapshot)
    keys.check(snapshot.cluster, config.directory)
    async with EndingTaskGroup() as tasks:
        time = Timekeeper(
            clock,
            snapshot.recorded_ms,
            accepted=config.accept_clock,
            synchronised=clock_is_synchronised,
            leap=clock_recovery.last_leap(config.directory),
        )
        coordinator = Coordinator(Wiring(config, keys, store, snapshot, time, tasks, group))
        try:
            async with coordinator.running():
                return await coordinator.until(over())
        finally:
            await tasks.end(_GRACE_S)
