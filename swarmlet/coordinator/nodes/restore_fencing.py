"""Ends a coordinator for good once it learns that its cluster was restored on another machine."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Container
from functools import cached_property
from pathlib import Path

from swarmlet._native import SigningKey
from swarmlet.clock import Clock
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.restores import Restores, is_signed, read_restores, write_restores
from swarmlet.coordinator.nodes.connections import Peer
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.singleton_hold import CALL_S, SingletonHold, hold_after
from swarmlet.coordinator.store.results import Snapshot
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.messages import Outranked
from swarmlet.model import coordinator_paths
from swarmlet.model.restores import Restore, copied_by, outranks
from swarmlet.system.restore_copy import note_copy_elsewhere
from swarmlet.tokens.durations import instant

logger = logging.getLogger("swarmlet.coordinator.rank")


class RestoreFencing:
    """The rank of this coordinator among all that its cluster has had.

    Args:
        directory: The coordinator's data directory.
        stop: Set to end the coordinator.
        started_s: When its process started, in seconds on the boot clock.

    Raises:
        SwarmletError: The stored restores cannot be read.
    """

    def __init__(self, directory: Path, stop: asyncio.Event, started_s: float = math.inf) -> None:
        self._directory = directory
        self._stop = stop
        self._started_s = started_s
        self._restores = read_restores(directory)
        #: The Unix milliseconds from the cluster's last record to the start of this coordinator.
        self._absence = range(0)
        #: Ends the decisions of a leader at once, without a handover.
        self.on_outranked: Callable[[], None] = lambda: None
        #: Tells the other coordinators of a group.
        self.tell_others: Callable[[Restore], Awaitable[None]] | None = None

    @property
    def own(self) -> Restore | None:
        """Return the restore from which the data of this coordinator comes."""
        return self._restores.own

    @property
    def is_trial(self) -> bool:
        """Return whether the data of this coordinator comes from ``cluster restore --trial``."""
        return self._restores.trial is not None

    def begin(self, snapshot: Snapshot, clock: Clock, terms: Terms) -> SingletonHold:
        """Note the cluster's absence when this coordinator begins to lead; return the hold of singletons."""
        now_ms = clock.wall_ms()
        is_takeover = clock.boot() - self._started_s > CALL_S  # from another leader: the cluster was not away
        self._absence = range(now_ms if is_takeover else snapshot.recorded_ms, now_ms)
        return hold_after(self._absence, snapshot.nodes, self.own, terms.lease_ms, terms.long_lease_ms)

    def check(self) -> None:
        """Raise ``SWL-624`` if this coordinator is outranked."""
        later = self._restores.outranked_by
        if later is not None:
            at = instant(later.at_ms // 1000)
            raise error(Code.RESTORED_ELSEWHERE, machine=later.machine, at=at, path=str(self._directory))

    async def reported(self, members: Container[str], peer: Peer, message: Outranked) -> None:
        """Step down for a restore that a node reports, if it proves that a member has moved there.

        A restore that was only tried has no other nodes than the copy from the backup, and new ones. So that
        copy counts only if this coordinator was away at the time of the restore.
        """
        peer.hang_up("closed")
        restore = message.restore
        is_witness = peer.node_uid != restore.copied_node or restore.at_ms in self._absence
        if peer.node_uid in members and is_witness:
            await self.step_down(restore)

    async def step_down(self, restore: Restore) -> None:
        """End this coordinator and its group, if the cluster's key signed a restore that outranks them."""
        if self._restores.outranked_by is not None or not outranks(restore, self.own):
            return
        if not is_signed(restore, self._key):
            logger.warning("a node reported a restore that this cluster did not sign; it is ignored")
            return
        self._restores = Restores(self.own, restore)
        logger.error("this cluster was restored elsewhere", extra={"machine": restore.machine})
        if restore.copied_node:  # the node of this machine may never reach the restored cluster
            note = copied_by(restore, is_here=False)
            await asyncio.to_thread(note_copy_elsewhere, self._directory / coordinator_paths.NODE, note)
        try:
            await asyncio.to_thread(write_restores, self._directory, self._restores)
        except SwarmletError as failure:  # after a restart the nodes report it again
            logger.warning("failed to record the restore on disk", extra={"why": failure.what})
        try:
            if self.tell_others is not None:
                await self.tell_others(restore)
        finally:
            self._stop.set()
            self.on_outranked()

    @cached_property
    def _key(self) -> SigningKey:
        return Keys.open(self._directory).tokens
