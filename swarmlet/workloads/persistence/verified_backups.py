"""Remembers which backups in host folders this node has read back whole. Blocks on the disk.

The record is in the node's data directory. It has the size and the modification time of each file, so a
backup that was changed, replaced or copied here from elsewhere does not count.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.system import private_files

FILE: Final = "verified-backups.json"
#: The most backups that are remembered; the ones that were verified last stay.
_MOST: Final = 5000
#: The size and the modification time, in nanoseconds, of each file by its path.
_Stamps = dict[str, tuple[int, int]]


class VerifiedBackups:
    """The record of one node; several threads may use it."""

    def __init__(self, data_dir: str | Path) -> None:
        self._path = Path(data_dir, FILE)
        self._lock = threading.Lock()
        self._stamps: _Stamps | None = None

    def among(self, folder: str, files: Mapping[str, os.stat_result]) -> set[str]:
        """Return the names of those files of a folder that are verified."""
        with self._lock:
            stamps = self._loaded()
            return {
                name for name, status in files.items() if stamps.get(_key(folder, name)) == _stamp(status)
            }

    def add(self, folder: str, name: str, status: os.stat_result) -> None:
        """Record that a file was found whole."""
        with self._lock:
            stamps = self._loaded()
            before = stamps.pop(_key(folder, name), None)
            stamps[_key(folder, name)] = _stamp(status)
            if len(stamps) > _MOST:
                del stamps[next(iter(stamps))]
            if before != _stamp(status):
                self._save()

    def forget(self, folder: str, names: Iterable[str]) -> None:
        """Record that some files are damaged, or were deleted."""
        with self._lock:
            if [name for name in names if self._loaded().pop(_key(folder, name), None)]:
                self._save()

    def _loaded(self) -> _Stamps:
        if self._stamps is None:
            self._stamps = {}
            with contextlib.suppress(OSError, msgspec.MsgspecError, UnicodeDecodeError):
                self._stamps = msgspec.json.decode(self._path.read_bytes(), type=_Stamps)
        return self._stamps

    def _save(self) -> None:
        try:
            private_files.save(self._path, msgspec.json.encode(self._stamps))
        except OSError:  # the old file might name a damaged backup
            with contextlib.suppress(OSError):
                self._path.unlink()


def _key(folder: str, name: str) -> str:
    return os.fsencode(f"{folder}/{name}").decode(errors="backslashreplace")


def _stamp(status: os.stat_result) -> tuple[int, int]:
    return status.st_size, status.st_mtime_ns
