"""Deletes old data once an hour. ``retention.py`` selects the data.

Ages are computed with a time that has certainly come. The deletion is a command of the log like every other
change, except for payloads of frequent records, which no state depends on.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from swarmlet.clock import Clock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.retention import spent
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import node_updates, queries, version_history
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import CountTries, Prune
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import SwarmletError

#: Milliseconds for which the payloads of frequent records are kept.
LOG_KEPT_MS = 7 * 86_400_000
EVERY_S = 3600

logger = logging.getLogger("swarmlet.coordinator.housekeeping")


class Housekeeping:
    """Deletes old data in a loop.

    Args:
        store: The store.
        state_writer: Applies the deletions.
        cluster: The cluster state.
        clock: The clock for the records.
        proven_ms: Returns a time that has certainly come, or ``None`` while the clock is in doubt.
        content: The files that users uploaded.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        store: Store,
        state_writer: StateWriter,
        cluster: ClusterState,
        clock: Clock,
        proven_ms: Callable[[], int | None],
        content: Content,
    ) -> None:
        self._store = store
        self._state_writer = state_writer
        self._cluster = cluster
        self._clock = clock
        self._proven_ms = proven_ms
        self._content = content

    async def run(self) -> None:
        """Delete old data every hour until cancelled."""
        while True:
            try:
                await self.count()
                await self.once()
                await self.sweep()
            except SwarmletError as failure:
                logger.warning("failed to delete old data", extra={"code": failure.code, "why": failure.what})
            await asyncio.sleep(EVERY_S)

    async def count(self) -> None:
        """Save the counts of repeated events.

        Raises:
            SwarmletError: Any error of :meth:`~swarmlet.coordinator.store.sqlite.Store.apply`.
        """
        tries = self._state_writer.tries
        for part in tries.unsaved():
            await self._state_writer.apply(CountTries(at_ms=self._clock.wall_ms(), actor=ACTOR, tries=part))
            tries.saved(part)

    async def sweep(self) -> None:
        """Delete files that no image, kept version of a workload or update of nodes has needed for a while.

        Raises:
            SwarmletError: Any error of :meth:`~swarmlet.coordinator.store.sqlite.Store.read`.
        """
        images = {digest for image in await self._store.read(queries.images) for digest in image.content}
        agents = await self._store.read(node_updates.content)
        earlier = await self._store.read(version_history.content)
        deleted_count = await asyncio.to_thread(
            self._content.sweep, self._cluster.content() | images | agents | earlier
        )
        if deleted_count:
            logger.info("deleted unused files", extra={"files": deleted_count})

    async def once(self) -> None:
        """Delete all old data once; do nothing while the clock is in doubt.

        Raises:
            SwarmletError: Any error of :meth:`~swarmlet.coordinator.store.sqlite.Store.apply`.
        """
        proven_ms = self._proven_ms()
        if proven_ms is None:
            return
        pruned_count = await self._store.prune(proven_ms - LOG_KEPT_MS)
        if pruned_count:
            logger.info("the command log was pruned", extra={"records": pruned_count})
        while True:
            old_data = spent(self._cluster, proven_ms)
            command = Prune(
                at_ms=self._clock.wall_ms(),
                actor=ACTOR,
                workloads=old_data.workloads,
                assignments=old_data.assignments,
            )
            result = await self._state_writer.apply(command)
            if not (result.gone_workloads or result.gone_assignments):
                return
            logger.info("deleted finished workloads", extra={"workloads": len(result.gone_workloads)})
