"""Stores values that are only for display in a file of limited size. Losing the file does no other harm.

New records are appended without a sync, and from time to time the file is replaced by the current values.
Each record is its length, a CRC-32 that also covers the cluster's id, and the value in MessagePack.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import struct
import zlib
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, Generic, TypeVar

import msgspec

from swarmlet.coordinator.host.tasks import finish_in_thread
from swarmlet.system import private_files

_Record = TypeVar("_Record")
_HEAD: Final = struct.Struct("<II")
#: No such file grows to this many bytes.
_MOST_BYTES: Final = 64 * 1024 * 1024

logger = logging.getLogger(__name__)


class RecordFile(Generic[_Record]):
    """One file, which one task uses. No method raises because of the disk.

    Args:
        path: The file.
        kind: The type of its records.
        cluster_id: The cluster; the records of an earlier cluster in the same directory are ignored.
        most_appended: The number of appended records after which the file is replaced.
    """

    def __init__(self, path: Path, kind: Any, cluster_id: str, most_appended: int) -> None:
        self._path = path
        self._kind = kind
        self._seed = zlib.crc32(cluster_id.encode())
        self._most_appended = most_appended
        #: The records that may still be appended. None may follow a record that might be incomplete.
        self._room = 0
        self._has_failed = False

    async def read(self) -> list[_Record]:
        """Return the undamaged records, oldest first."""
        try:
            return await asyncio.to_thread(self._read)
        except OSError:
            return []

    async def write(self, new: Sequence[_Record] | None, whole: Callable[[], Sequence[_Record]]) -> bool:
        """Append ``new`` records, or replace the file by ``whole``; return whether that worked.

        Without ``new`` the file is always replaced.
        """
        room, self._room = self._room, 0
        try:
            if new is not None and len(new) <= room:
                await finish_in_thread(partial(self._append, new))
                self._room = room - len(new)
            else:
                await finish_in_thread(partial(self._replace, whole()))
                self._room = self._most_appended
        except OSError as failure:
            if not self._has_failed:
                logger.warning(
                    "failed to save history for the dashboard, so a restart may lose it",
                    extra={"path": str(self._path), "why": failure.strerror},
                )
            self._has_failed = True
        else:
            self._has_failed = False
        return not self._has_failed

    def _read(self) -> list[_Record]:
        with self._path.open("rb") as file:
            data = memoryview(file.read(min(os.fstat(file.fileno()).st_size, _MOST_BYTES)))
        found, end = [], 0
        while end + _HEAD.size <= len(data):
            length, checksum = _HEAD.unpack_from(data, end)
            start, end = end + _HEAD.size, end + _HEAD.size + length
            if zlib.crc32(data[start:end], self._seed) == checksum:
                with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):
                    found.append(msgspec.msgpack.decode(data[start:end], type=self._kind))
        return found

    def _append(self, records: Sequence[_Record]) -> None:
        with open(os.open(self._path, os.O_WRONLY | os.O_APPEND), "wb") as file:  # noqa: PTH123 - must exist
            file.write(self._packed(records))

    def _replace(self, records: Sequence[_Record]) -> None:
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        private_files.save(self._path, self._packed(records))

    def _packed(self, records: Sequence[_Record]) -> bytes:
        values = map(msgspec.msgpack.encode, records)
        return b"".join(_HEAD.pack(len(value), zlib.crc32(value, self._seed)) + value for value in values)
