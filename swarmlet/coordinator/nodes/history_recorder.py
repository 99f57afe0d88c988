"""Keeps the measurements of nodes, every ten seconds, and those of the week on disk.

A file is named by its first time and its format, and has a day at most. Each record has a time (Unix seconds)
and a count, then for each node its uid and five numbers. A record that was cut ends its file.
"""

from __future__ import annotations

import asyncio
import contextlib
import struct
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.history import HOUR, WEEK, History
from swarmlet.model.health import Reading
from swarmlet.model.membership import NodeState

#: Nodes that are recorded without a pause.
_SLICE: Final = 200

_HEAD: Final = struct.Struct("<QI")
_NODE: Final = struct.Struct("<16s5H")
_DAY_S: Final = 86_400
_FORMAT: Final = ".1"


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


# ---- the files


class HistoryFiles:
    """The files in one folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._begun_s = 0

    def paths(self) -> list[Path]:
        """Return the files, the oldest first."""
        paths = (path for path in self._folder.glob(f"*{_FORMAT}") if path.stem.isdecimal())
        return sorted(paths, key=lambda path: int(path.stem))

    def append(self, at_s: int, values: Mapping[str, Sequence[int]]) -> None:
        """Write the values of one time, and delete files of more than a week ago.

        Raises:
            OSError: The disk does not take them; the next record begins a new file.
        """
        begun_s, self._begun_s = self._begun_s, 0
        if not 0 <= at_s - begun_s < _DAY_S:
            begun_s = at_s
            self._folder.mkdir(mode=0o700, exist_ok=True)
            for path in self.paths():
                if not 0 < at_s - int(path.stem) < 8 * _DAY_S:
                    path.unlink()
        nodes = (_NODE.pack(node_bytes(uid), *numbers) for uid, numbers in values.items())
        with (self._folder / f"{begun_s}{_FORMAT}").open("ab") as file:
            file.write(_HEAD.pack(at_s, len(values)) + b"".join(nodes))
        self._begun_s = begun_s


def records(data: bytes) -> Iterator[tuple[int, dict[bytes, Sequence[int]]]]:
    """Yield the whole records of a file: the time, and the numbers by the bytes of uids."""
    start = 0
    while start + _HEAD.size <= len(data):
        at_s, count = _HEAD.unpack_from(data, start)
        first, start = start + _HEAD.size, start + _HEAD.size + count * _NODE.size
        if start > len(data):
            return
        yield at_s, {node[0]: node[1:] for node in _NODE.iter_unpack(data[first:start])}
