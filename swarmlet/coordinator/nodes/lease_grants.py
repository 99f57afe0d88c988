"""Gives each node its lease: the usual one, or the long one of low-data mode.

The label :data:`LONG_LEASE` is on disk before a node gets a long lease, and stays until the last one has run
out. So every later coordinator waits for the longest lease that the node may hold (N4).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.connections import Peer, node_bytes
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import LabelNode
from swarmlet.errors import SwarmletError
from swarmlet.model import low_data
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.records import NodeRecord

logger = logging.getLogger("swarmlet.coordinator.leases")


class Terms(NamedTuple):
    """The heartbeat interval and lease length of nodes, usually and in low-data mode, in milliseconds."""

    heartbeat_ms: int = 5000
    lease_ms: int = 15_000
    long_heartbeat_ms: int = low_data.HEARTBEAT_MS
    long_lease_ms: int = low_data.LEASE_MS

    def longest_ms(self, node: NodeRecord) -> int:
        """Return the longest lease that a node may hold."""
        return self.long_lease_ms if LONG_LEASE in node.labels else self.lease_ms


class LeaseGrants:
    """Grants leases, and switches the mode of connected nodes."""

    def __init__(
        self,
        peers: Mapping[str, Peer],
        cluster: ClusterState,
        writer: StateWriter,
        clock: Clock,
        terms: Terms,
    ) -> None:
        self._peers = peers
        self._cluster = cluster
        self._writer = writer
        self._clock = clock
        self._terms = terms
        #: The timers that remove the label, and the nodes for which a removal may still reach the disk.
        self._endings: dict[str, asyncio.TimerHandle] = {}
        self._unlabelled: set[str] = set()
        #: Gets the uid of a connected node whose mode has changed.
        self.on_switched: Callable[[str], None] = lambda _node_uid: None

    async def prepare(self, peer: Peer) -> None:
        """Record the label of a node that should get a long lease; after a failure it gets the usual one."""
        if not self._wanted(peer):
            return
        self._keep_label(peer.node_uid)
        if not self._is_labelled(peer.node_uid) and await self._label(peer.node_uid, "true"):
            self._unlabelled.discard(peer.node_uid)

    def grant(self, peer: Peer) -> None:
        """Admit a connection with the lease of its node's mode."""
        node, terms = self._cluster.nodes[peer.node_uid], self._terms
        uid = node_bytes(node.node_uid)
        peer.low_data = self._allowed(peer)
        self._keep_label(node.node_uid)
        if peer.low_data:
            peer.engine.admit(peer.conn, uid, terms.long_heartbeat_ms, terms.long_lease_ms)
            return
        if LONG_LEASE in node.labels:
            peer.engine.owe(uid, terms.long_lease_ms)
            self._endings[node.node_uid] = asyncio.get_running_loop().call_later(
                terms.long_lease_ms / 1000, self._end_long_lease, node.node_uid
            )
        peer.engine.admit(peer.conn, uid, terms.heartbeat_ms, terms.lease_ms)

    def follow(self, node_uid: str) -> None:
        """Switch the mode of a connected node if its wish or its labels ask for another one."""
        peer = self._peers.get(node_uid)
        if peer is not None and peer.welcomed and self._wanted(peer) != peer.low_data:
            self._writer.spawn(self._switch(peer))

    def stop(self) -> None:
        """Cancel the timers; the next coordinator finds the labels."""
        for node_uid in list(self._endings):
            self._keep_label(node_uid)

    async def _switch(self, peer: Peer) -> None:
        try:
            await self._writer.confirm()  # a deposed coordinator must not grant leases
        except SwarmletError:
            return
        await self.prepare(peer)
        is_current = self._peers.get(peer.node_uid) is peer and peer.phase is not Phase.ENDING
        if is_current and self._allowed(peer) != peer.low_data:
            self.grant(peer)
            self.on_switched(peer.node_uid)

    def _wanted(self, peer: Peer) -> str:
        return low_data.reason_for(peer.low_data_wish, self._cluster.nodes[peer.node_uid].labels)

    def _allowed(self, peer: Peer) -> str:
        return self._wanted(peer) if self._is_labelled(peer.node_uid) else ""

    def _is_labelled(self, node_uid: str) -> bool:
        return LONG_LEASE in self._cluster.nodes[node_uid].labels and node_uid not in self._unlabelled

    def _keep_label(self, node_uid: str) -> None:
        if (timer := self._endings.pop(node_uid, None)) is not None:
            timer.cancel()

    def _end_long_lease(self, node_uid: str) -> None:
        del self._endings[node_uid]
        self._unlabelled.add(node_uid)
        self._writer.spawn(self._unlabel(node_uid))

    async def _unlabel(self, node_uid: str) -> None:
        await self._label(node_uid, None)

    async def _label(self, node_uid: str, value: str | None) -> bool:
        now_ms = self._clock.wall_ms()
        try:
            await self._writer.apply(
                LabelNode(at_ms=now_ms, actor=ACTOR, node_uid=node_uid, labels={LONG_LEASE: value})
            )
        except SwarmletError as failure:
            logger.warning("failed to record a node's heartbeat timeout", extra={"why": failure.what})
            return False
        return True
