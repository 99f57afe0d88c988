"""Finds running containers without their engine: the control groups of their processes have their ids."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection
from pathlib import Path


def find_running(container_ids: Collection[str]) -> set[str] | None:
    """Return the containers with a process that this agent can see; ``None`` if the search fails. Blocks."""
    groups = set[bytes]()
    try:
        for pid in filter(str.isdigit, os.listdir("/proc")):  # noqa: PTH208 - only the names are needed
            with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                groups.add(Path("/proc", pid, "cgroup").read_bytes())
    except OSError:
        return None
    text = b"".join(groups)
    return {one for one in container_ids if one.encode() in text}
