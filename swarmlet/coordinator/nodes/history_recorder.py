"""Keeps the measurements of nodes, every ten seconds, and those of the week on disk."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.coordinator.nodes.history_files import HistoryFiles, records
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.history import HOUR, WEEK, History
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
        folder: Path,
    ) -> None:
        self.history = History()
        self._cluster = cluster
        self._heartbeats = heartbeats
        self._clock = clock
        self._files = HistoryFiles(folder)
        #: The number of the week's step in which the last readings were recorded.
        self._step: int | None = None

    async def run(self) -> None:
        """Record the last reading of every ready node, at each step until cancelled."""
        await self.restore()
        while True:
            await asyncio.sleep(self.history.step_s)
            await self.record()

    async def record(self) -> None:
        """Record the last readings, and write the values of a step of the week that has just ended."""
        nodes, now_s = self._cluster.nodes, self._clock.wall_ms() / 1000
        ready = [uid for uid, node in nodes.items() if node.state is NodeState.READY]
        for start in range(0, len(ready), _SLICE):
            for uid, (_, reading) in self._heartbeats(ready[start : start + _SLICE]).items():
                self.history.put(uid, now_s, reading)
            await asyncio.sleep(0)
        self.history.keep(nodes.keys())
        step, self._step = self._step, int(now_s // (self.history.step_s * WEEK[0] // HOUR[0]))
        if step not in {None, self._step} and (finished := self.history.finished(now_s))[1]:
            with contextlib.suppress(OSError):  # a full disk costs only graphs
                await asyncio.to_thread(self._files.append, *finished)

    async def restore(self) -> None:
        """Read the week from the disk, for the nodes that the cluster has."""
        uids, now_s = {node_bytes(uid): uid for uid in self._cluster.nodes}, self._clock.wall_ms() // 1000
        with contextlib.suppress(OSError):
            for path in await asyncio.to_thread(self._files.paths):
                for at_s, values in records(await asyncio.to_thread(path.read_bytes)):
                    for key in values.keys() & uids.keys() if 0 < at_s <= now_s else ():
                        self.history.restore(uids[key], at_s, values[key])
                    await asyncio.sleep(0)
