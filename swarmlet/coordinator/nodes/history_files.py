"""Appends the five-minute values of nodes to files, and reads them after a start.

A file is named by its first time and its format, and has a day at most. Each record has a time (Unix seconds)
and a count, then for each node its uid and five numbers. A record that was cut ends its file.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from swarmlet.coordinator.nodes.connections import node_bytes

_HEAD: Final = struct.Struct("<QI")
_NODE: Final = struct.Struct("<16s5H")
_DAY_S: Final = 86_400
_FORMAT: Final = ".1"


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
