"""Measures the free space of file systems."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable

from swarmlet.model.health import Space


def count_free_bytes(status: os.statvfs_result) -> int:
    """Return the bytes that new files can take: none without a free inode."""
    has_no_inodes = status.f_files and not status.f_favail  # btrfs counts none
    return 0 if has_no_inodes else status.f_bavail * status.f_frsize


def measure_disks(folders: Iterable[str]) -> tuple[Space, ...]:
    """Return each disk once that holds one of ``folders``, under the first of them. Blocks."""
    disks: dict[int, Space] = {}
    for path in folders:
        with contextlib.suppress(OSError):
            status = os.statvfs(path)
            space = Space(path, count_free_bytes(status), status.f_blocks * status.f_frsize)
            disks.setdefault(os.stat(path).st_dev, space)  # noqa: PTH116 - a path is text in the settings
    return tuple(disks.values())
