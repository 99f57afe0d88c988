"""Keeps what has arrived of volumes that come to this node, for a day after their transfer ended. Blocks."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from pathlib import Path
from typing import Final

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.workloads.persistence.eviction import KEPT_S

_SPARE: Final = ".spare"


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


def remove_later(transfer: str) -> None:
    """Free the name of a transfer at once, and remove its files in the background.

    That takes a second for each gigabyte. What an exit of the agent leaves goes with the next :func:`sweep`.
    """
    used = Path(f"{transfer}.{os.urandom(4).hex()}.used")
    Path(transfer).rename(used)
    threading.Thread(target=_remove, args=(used,), name="removal", daemon=True).start()


def _remove(used: Path) -> None:
    with contextlib.suppress(OSError):
        _native.remove_tree(str(used))


def note_spare(data_dir: str, volume: str) -> None:
    """Record that a volume of the engine is an unfinished copy, or was replaced, in case of a crash."""
    (make(data_dir) / f"{volume}{_SPARE}").touch()


def forget_spare(data_dir: str, volume: str) -> None:
    """Record that such a volume is in use now, or gone."""
    (_directory(data_dir) / f"{volume}{_SPARE}").unlink(missing_ok=True)


def spare_volumes(data_dir: str) -> list[str]:
    """Return the volumes of :func:`note_spare`."""
    return [note.stem for note in _directory(data_dir).glob(f"*{_SPARE}")]


def sweep(data_dir: str) -> None:
    """Remove the transfers that nobody has continued for a day."""
    with contextlib.suppress(OSError):
        for transfer in _directory(data_dir).iterdir():
            is_old = transfer.suffix != _SPARE and transfer.stat().st_mtime < time.time() - KEPT_S
            if transfer.suffix == ".used" or is_old:
                _native.remove_tree(str(transfer))
