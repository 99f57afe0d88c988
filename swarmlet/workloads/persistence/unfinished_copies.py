"""Keeps what has arrived of volumes that come to this node, for a day after their transfer ended. Blocks."""

from __future__ import annotations

import contextlib
import time
from pathlib import Path

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.workloads.persistence.eviction import KEPT_S


def _directory(data_dir: str) -> Path:
    """Return the directory of the transfers: on the disk of the volumes, whose place they take."""
    return Path(data_dir, "volumes", "transfers")


def make(data_dir: str) -> Path:
    """Return the directory of the transfers, which is created if it is missing.

    Raises:
        SwarmletError: ``SWL-301``: it cannot be created.
    """
    directory = _directory(data_dir)
    try:
        directory.parent.mkdir(exist_ok=True)
        directory.parent.chmod(0o711)  # processes pass it to their own volumes
        directory.mkdir(mode=0o700, exist_ok=True)
    except OSError as failure:
        raise error(
            Code.DATA_DIR_UNWRITABLE, path=str(directory), detail=failure.strerror or str(failure)
        ) from failure
    return directory


def sweep(data_dir: str) -> None:
    """Remove the transfers that nobody has continued for a day."""
    with contextlib.suppress(OSError):
        for transfer in _directory(data_dir).iterdir():
            if transfer.stat().st_mtime < time.time() - KEPT_S:
                _native.remove_tree(str(transfer))
