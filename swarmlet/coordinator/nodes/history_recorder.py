"""Keeps the measurements of nodes, every ten seconds, and saves those of the hour and of the week.

A file is named by its first time and its format. It has at most a day of the week's values, or in ``hour/`` a
quarter of the hour's. Each record has a time (Unix seconds) and a count, then for each node its uid and five
numbers. A record that was cut ends its file.
"""

from __future__ import annotations

import asyncio
import contextlib
import struct
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.host.tasks import finish_in_thread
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
_HOUR_S: Final = 3600
_FORMAT: Final = ".1"
#: The steps of the hour that are written together, which spares a memory card.
_GATHERED: Final = 3

#: A time, and the packed values of each node.
_Step = tuple[int, Mapping[str, Sequence[int]]]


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
        self._hour_files = HistoryFiles(folder / "hour", _HOUR_S // 4, _HOUR_S)
        self._unsaved: list[_Step] = []
        #: The number of the week's step in which the last readings were recorded.
        self._step: int | None = None

    async def run(self) -> None:
        """Record the last reading of every ready node, at each step until cancelled."""
        await self.restore()
        try:
            while True:
                step_s = self.history.step_s
                await asyncio.sleep(step_s - self._clock.wall_ms() / 1000 % step_s + 1)
                await self.record()
        finally:
            await self._save_hour()

    async def record(self) -> None:
        """Record the last readings, and write the steps of the hour and of the week that are due."""
        nodes, now_s = self._cluster.nodes, self._clock.wall_ms() / 1000
        ready = [uid for uid, node in nodes.items() if node.state is NodeState.READY]
        for start in range(0, len(ready), _SLICE):
            for uid, (_, reading) in self._heartbeats(ready[start : start + _SLICE]).items():
                self.history.put(uid, now_s, reading)
            await asyncio.sleep(0)
        self.history.keep(nodes.keys())
        step, self._step = self._step, int(now_s // (self.history.step_s * WEEK[0] // HOUR[0]))
        if step != self._step and (finished := self.history.finished(now_s))[1]:
            await _save(self._files, [finished])
        if (current := self.history.current(now_s))[1]:
            self._unsaved.append(current)
        if len(self._unsaved) >= _GATHERED or not current[1]:
            await self._save_hour()

    async def _save_hour(self) -> None:
        steps, self._unsaved = self._unsaved, []
        if steps:
            await _save(self._hour_files, steps)

    async def restore(self) -> None:
        """Read the week and the hour from the disk, for the nodes that the cluster has."""
        uids, now_s = {node_bytes(uid): uid for uid in self._cluster.nodes}, self._clock.wall_ms() // 1000
        for files, after_s in (self._files, 0), (self._hour_files, now_s - _HOUR_S):
            for path in await asyncio.to_thread(files.paths):
                for at_s, values in records(await asyncio.to_thread(_content, path)):
                    for key in values.keys() & uids.keys() if after_s < at_s <= now_s else ():
                        self.history.restore(uids[key], at_s, values[key], week=files is self._files)
                    await asyncio.sleep(0)


async def _save(files: HistoryFiles, steps: Sequence[_Step]) -> None:
    with contextlib.suppress(OSError):  # a full disk costs only graphs
        for step in steps:
            await finish_in_thread(partial(files.append, *step))


def _content(path: Path) -> bytes:
    with contextlib.suppress(OSError):
        return path.read_bytes()
    return b""


# ---- the files


class HistoryFiles:
    """The files in one folder; each has the values of ``each_s`` seconds, and all have ``kept_s``."""

    def __init__(self, folder: Path, each_s: int = _DAY_S, kept_s: int = 7 * _DAY_S) -> None:
        self._folder = folder
        self._each_s, self._kept_s = each_s, kept_s
        self._begun_s = 0

    def paths(self) -> list[Path]:
        """Return the files, the oldest first."""
        with contextlib.suppress(OSError):
            paths = (path for path in self._folder.glob(f"*{_FORMAT}") if path.stem.isdecimal())
            return sorted(paths, key=lambda path: int(path.stem))
        return []

    def append(self, at_s: int, values: Mapping[str, Sequence[int]]) -> None:
        """Write the values of one time, and delete the files that are too old.

        Raises:
            OSError: The disk does not take them; the next record begins a new file.
        """
        begun_s, self._begun_s = self._begun_s, 0
        if not 0 <= at_s - begun_s < self._each_s:
            begun_s = at_s
            for folder in self._folder.parent, self._folder:
                folder.mkdir(mode=0o700, exist_ok=True)
            for path in self.paths():
                if not 0 < at_s - int(path.stem) < self._kept_s + self._each_s:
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
