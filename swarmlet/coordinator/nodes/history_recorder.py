"""Keeps the measurements of nodes, every ten seconds."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.history import History
from swarmlet.model.health import Reading
from swarmlet.model.membership import NodeState

#: Nodes that are recorded without a pause.
_SLICE: Final = 200


class Recording:
    """Writes the history of measurements."""

    def __init__(
        self,
        cluster: ClusterState,
        heartbeats: Callable[[Sequence[str]], Mapping[str, tuple[int, Reading]]],
        clock: Clock,
    ) -> None:
        self.history = History()
        self._cluster = cluster
        self._heartbeats = heartbeats
        self._clock = clock

    async def run(self) -> None:
        """Record the last reading of every ready node, at each step until cancelled."""
        while True:
            await asyncio.sleep(self.history.step_s)
            nodes = self._cluster.nodes
            ready = [uid for uid, node in nodes.items() if node.state is NodeState.READY]
            for start in range(0, len(ready), _SLICE):
                now_s = self._clock.boot()
                for uid, (_, reading) in self._heartbeats(ready[start : start + _SLICE]).items():
                    self.history.put(uid, now_s, reading)
                await asyncio.sleep(0)
            self.history.keep(nodes.keys())
