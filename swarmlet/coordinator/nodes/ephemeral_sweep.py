"""Removes ephemeral nodes that stay away, and later deletes their records: the shell of ``absences.py``."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.absences import Absences
from swarmlet.coordinator.nodes.node_states import AT_ONCE, NodeStates
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import ExpireNodes, ForgetNodes
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.time_limits import is_dispensable
from swarmlet.errors import SwarmletError
from swarmlet.link.local_nodes import is_here

logger = logging.getLogger("swarmlet.coordinator.ephemeral")

#: Seconds between two looks at the nodes, and between two deletions of records.
EVERY_S: Final = 5.0
FORGET_EVERY_S: Final = 600.0
#: Milliseconds for which a removed node stays listed; longer than gossip remembers its removal.
KEPT_MS: Final = 2 * 3_600_000


class EphemeralSweep:
    """Removes and deletes ephemeral nodes in a loop.

    Args:
        store: The store, for reads.
        state_writer: Applies the commands.
        cluster: The cluster state.
        registry: Has the nodes that hold their lease.
        clock: The coordinator's clock.
        proven_ms: Returns a time that has certainly come, or ``None`` while the clock is in doubt.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        store: Store,
        state_writer: StateWriter,
        cluster: ClusterState,
        registry: NodeStates,
        clock: Clock,
        proven_ms: Callable[[], int | None],
    ) -> None:
        self._store = store
        self._state_writer = state_writer
        self._cluster = cluster
        self._registry = registry
        self._clock = clock
        self._proven_ms = proven_ms
        self._absences = Absences()
        self._forgotten_s = clock.boot()

    async def run(self) -> None:
        """Sweep regularly until cancelled."""
        while True:
            await asyncio.sleep(EVERY_S)
            try:
                await self.once()
            except SwarmletError as failure:
                extra = {"code": failure.code, "why": failure.what}
                logger.warning("failed to remove ephemeral nodes", extra=extra)

    async def once(self) -> None:
        """Remove the nodes whose time is over, and delete old records if that is due; raises as the store."""
        now_s, now_ms, present = self._clock.boot(), self._clock.wall_ms(), self._registry.present
        away = {
            uid: node.remove_after_s
            for uid, node in self._cluster.nodes.items()
            if node.remove_after_s and uid not in present and is_dispensable(node, now_ms)
        }
        overdue = self._absences.overdue(away, now_s, hears=bool(away) and self._hears())
        for start in range(0, len(overdue), AT_ONCE):
            nodes = tuple(overdue[start : start + AT_ONCE])
            await self._state_writer.apply(ExpireNodes(at_ms=now_ms, actor=ACTOR, nodes=nodes))
            logger.info("removed ephemeral nodes that stayed offline", extra={"nodes": len(nodes)})
        if now_s - self._forgotten_s >= FORGET_EVERY_S:
            self._forgotten_s = now_s
            await self._forget()

    def _hears(self) -> bool:
        """Return whether a node holds its lease that is not the coordinator's own."""
        nodes = filter(None, map(self._cluster.nodes.get, self._registry.present))
        return any(node.ephemeral or not is_here(node.boot_id, node.seen) for node in nodes)

    async def _forget(self) -> None:
        proven_ms = self._proven_ms()
        if proven_ms is None or not await self._store.read(queries.has_past_ephemeral_nodes):
            return
        command = ForgetNodes(at_ms=self._clock.wall_ms(), actor=ACTOR, before_ms=proven_ms - KEPT_MS)
        while gone := (await self._state_writer.apply(command)).gone_nodes:
            for node_uid in gone:
                self._registry.drop(node_uid)
