"""Makes space for files that the cluster sends, within the node's limits, by removing unused files.

The oldest unused files are removed first, and never a file that a replica needs for its next start. The
outputs of ended tasks follow last, since nobody can send them again. Blocks on the disk.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple, Protocol

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.model.pulls import SPARE
from swarmlet.workloads.limits import STORAGE_KEY, Limits

#: Seconds for which an unused file is kept: the next version often needs most of them again.
KEPT_S = 86_400.0
_PART = ".part"
#: Files of one directory that are counted; beyond that a measurement is a lower bound.
_MEASURED_MOST = 200_000


class _Kept(NamedTuple):
    used: float
    size: int
    path: Path


class Evictable(Protocol):
    """Stored files that give way to running work.

    ``usage`` is a measurement of the bytes of each assignment. Outputs are left out if their originals are
    part of it, or they would count twice.
    """

    def used(self, usage: Mapping[str, int]) -> int:
        """Return the bytes that they take."""
        ...

    def evict(self, wanted: int, usage: Mapping[str, int]) -> int:
        """Free ``wanted`` bytes, if that is possible; return the freed bytes."""
        ...


class Room:
    """Limits the size of a directory of files."""

    def __init__(self, limits: Limits, beside: Callable[[], Mapping[str, int]]) -> None:
        """Stay within ``limits``; ``beside`` returns the bytes that each assignment uses of them."""
        self._limits = limits
        self._beside = beside
        #: The outputs of ended tasks, once this node has any.
        self.results: Evictable | None = None

    def make(self, directory: Path, missing: int, needed: Collection[str]) -> None:
        """Make space for ``missing`` more bytes.

        Raises:
            SwarmletError: ``SWL-506`` this is more than the node lends, ``SWL-302`` the disk is full.
        """
        status = os.statvfs(directory)
        missing_space = missing + SPARE - status.f_bavail * status.f_frsize
        if missing_space > 0 and self._free(directory, missing_space, needed, {}) < missing_space:
            raise error(Code.DISK_FULL, path=str(directory))
        if self._limits.storage_gb is not None:
            lent, usage = int(self._limits.storage_gb * 1e9), self._beside()
            excess = sum(usage.values()) + self._outputs(usage) + used(directory) + missing - lent
            if excess > 0 and self._free(directory, excess, needed, usage) < excess:
                beside = f"other files on the node use {(lent - missing + excess) / 1e6:.1f} MB"
                wanted = f"the workload's files need {missing / 1e6:.1f} MB more while {beside}"
                raise error(Code.OVER_LIMIT, wanted=wanted, limit=f"{lent / 1e6:g} MB", key=STORAGE_KEY)

    def fit(self, directory: Path, limit: int, needed: Collection[str], usage: Mapping[str, int]) -> int:
        """Remove unused files and outputs until all take less than ``limit`` bytes; return their bytes."""
        outputs = self._outputs(usage)
        total = outputs + fit(directory, max(0, limit - outputs), needed)
        if self.results and total >= limit:
            total -= self.results.evict(total - limit + 1, usage)
        return total

    def _outputs(self, usage: Mapping[str, int]) -> int:
        return self.results.used(usage) if self.results else 0

    def _free(self, directory: Path, wanted: int, needed: Collection[str], usage: Mapping[str, int]) -> int:
        freed = _free(directory, wanted, needed)
        return freed + self.results.evict(wanted - freed, usage) if self.results and freed < wanted else freed


def used(directory: Path) -> int:
    """Return the bytes that the files of a directory take."""
    return sum(file.size for file in _listed(directory))


def used_below(directory: Path) -> int:
    """Return the bytes on disk of all files below a directory; links are not followed."""
    return measure_below(directory)[0]


def measure_below(directory: Path | str) -> tuple[int, int]:
    """Return the bytes on disk of all files below a directory, and about the bytes of their content."""
    return _native.measure_tree(str(directory), _MEASURED_MOST)


def fit(directory: Path, limit: int, needed: Collection[str]) -> int:
    """Remove unused files until all take at most ``limit`` bytes; return the bytes that they take."""
    total = used(directory)
    return total - _free(directory, total - limit, needed)


def sweep(directory: Path, needed: Collection[str]) -> None:
    """Remove files that were unused for a while."""
    for file in _listed(directory):
        if file.used < time.time() - KEPT_S and file.path.name.removesuffix(_PART) not in needed:
            file.path.unlink(missing_ok=True)


def _free(directory: Path, wanted: int, needed: Collection[str]) -> int:
    """Remove the oldest unused files until ``wanted`` bytes are free; return the freed bytes."""
    freed = 0
    for file in sorted(_listed(directory)):
        if freed >= wanted:
            break
        if file.path.name.removesuffix(_PART) not in needed:
            file.path.unlink(missing_ok=True)
            freed += file.size
    return freed


def _listed(directory: Path) -> Iterator[_Kept]:
    with contextlib.suppress(FileNotFoundError), os.scandir(directory) as entries:
        for entry in entries:
            with contextlib.suppress(FileNotFoundError):
                status = entry.stat()
                yield _Kept(status.st_mtime, status.st_blocks * 512, Path(entry.path))
