"""Passes the engine's lease and health events to the registry, and the registry's commands to disk.

Events of one node are handled in order, those of many nodes concurrently, so that a thousand nodes that
return at once share a few commits. ``node_states.py`` interprets the events.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from typing import NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.grouped_log import GroupedLog
from swarmlet.coordinator.nodes.node_states import STATE_OF, NodeStates
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.commands import AnyCommand, NodeTransition, SuspectNodes
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.health import Health
from swarmlet.model.membership import NodeState

#: Refusals that a retry cannot change: the node was removed, or has a later state already.
_FINAL = frozenset({Code.NODE_REVOKED, Code.NODE_NOT_FOUND, Code.REQUEST_REFUSED})

#: Refusal of a coordinator that no longer leads: the new leader handles its own events.
_ELSEWHERE = Code.NOT_THE_LEADER

logger = logging.getLogger("swarmlet.coordinator.leases")

#: Seconds until recording a state is retried.
RETRY_S = 1.0
#: The longest pause of an agent between two attempts (``agent/connection/reconnect.py``), and a margin.
_LONGEST_PAUSE_MS = 32_000
#: Milliseconds that the return of one member takes on a slow machine.
_TURN_MS = 4


def longest_return_ms(absence_ms: int, members: int) -> int:
    """Return how long members may take to return after this coordinator was absent.

    Members pause at most as long as the absence, and never longer than :data:`_LONGEST_PAUSE_MS`; then
    thousands wait for their turn. Declaring these lost would move their replicas, and cost a record each.
    """
    return max(0, min(absence_ms, _LONGEST_PAUSE_MS)) + members * _TURN_MS


class _Change(NamedTuple):
    change: str
    age_ms: int
    at: float


class Leases:
    """Applies the registry's commands."""

    def __init__(
        self,
        registry: NodeStates,
        cluster: ClusterState,
        state_writer: StateWriter,
        clock: Clock,
        tasks: asyncio.TaskGroup,
    ) -> None:
        self._registry = registry
        self._cluster = cluster
        self._state_writer = state_writer
        self._clock = clock
        self._tasks = tasks
        # The engine queues at most one event per node and state, so these queues stay short.
        self._waiting: dict[str, deque[_Change]] = {}
        self._stopping = False
        self._ready = GroupedLog(logger, "node ready", "nodes ready")
        state_writer.on_changed(self._on_recorded)

    def stop(self) -> None:
        """Stop retries, because the coordinator stops; the next start finds the states again."""
        self._stopping = True

    def changed(self, node_uid: str, change: str, age_ms: int) -> None:
        """Queue a lease event."""
        event = _Change(change, age_ms, self._clock.boot())
        waiting = self._waiting.get(node_uid)
        if waiting is not None:
            waiting.append(event)
            return
        self._waiting[node_uid] = deque([event])
        self._tasks.create_task(self._handle_events(node_uid))

    def health(self, node_uid: str, value: int) -> None:
        """Record a health event."""
        self._cluster.put_health(node_uid, Health(value))

    def _on_recorded(self, command: AnyCommand, _result: Result) -> None:
        """Compare a recorded state with the engine's last event, which may be newer.

        A slow disk may write a command after its caller gave up. Events in between were judged by a record
        that was about to change. Without this check the node would keep an outdated state.
        """
        if self._stopping:
            return
        if isinstance(command, NodeTransition):
            self._check_again(command.node_uid)
        elif isinstance(command, SuspectNodes):
            for node_uid in command.nodes:
                self._check_again(node_uid)

    def _check_again(self, node_uid: str) -> None:
        last = None if node_uid in self._waiting else self._registry.last_change(node_uid, self._clock.boot())
        if last is not None and STATE_OF[last.change] is not self._cluster.nodes[node_uid].state:
            self.changed(node_uid, last.change, last.age_ms)

    async def restart(self) -> list[str]:
        """Load the stored nodes at the start; return those whose lease the engine should expect."""
        suspicions, expected = self._registry.restart(
            self._cluster.nodes.values(), self._clock.boot(), self._clock.wall_ms()
        )
        for command in suspicions:
            await self._suspect(command)
        return expected

    async def _suspect(self, command: SuspectNodes) -> None:
        extra = {"nodes": len(command.nodes)}
        try:
            await self._state_writer.apply(command)
        except SwarmletError as refusal:
            details = {**extra, "why": refusal.what}
            logger.warning("failed to record that nodes are offline", extra=details)
        else:
            logger.warning("the coordinator restarted and is waiting for nodes to reconnect", extra=extra)

    async def _handle_events(self, node_uid: str) -> None:
        try:
            waiting = self._waiting[node_uid]
            while waiting:
                event = waiting.popleft()
                recorded = await self._record_event(node_uid, event)
                # Retry only the newest event: it replaces older ones that could not be recorded.
                if not recorded and not waiting and not self._stopping:
                    waiting.append(event)
                    await asyncio.sleep(RETRY_S)
        finally:
            del self._waiting[node_uid]

    async def _record_event(self, node_uid: str, event: _Change) -> bool:
        """Record the state that follows from an event; return whether no retry is needed."""
        node = self._cluster.nodes.get(node_uid)
        if node is None:
            return True
        command = self._registry.lease(node, event.change, event.age_ms, event.at, self._clock.wall_ms())
        return command is None or await self._apply(command)

    async def _apply(self, command: NodeTransition) -> bool:
        name = self._cluster.nodes[command.node_uid].name
        try:
            await self._state_writer.apply(command)
        except SwarmletError as refusal:
            if refusal.code == _ELSEWHERE:
                return True
            logger.warning("a node's state was not recorded", extra={"node": name, "why": refusal.what})
            return refusal.code in _FINAL
        if command.state is NodeState.READY:
            self._ready.add(name, why=command.reason)
        else:
            logger.warning("node %s", command.state, extra={"node": name, "why": command.reason})
        return True
