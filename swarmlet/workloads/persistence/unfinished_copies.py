"""Keeps what has arrived of volumes that come to this node, for a day after their transfer ended. Blocks."""

from __future__ import annotations

import contextlib
import fcntl
import os
import threading
import time
from collections.abc import Iterator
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


@contextlib.contextmanager
def holding_draft(transfer: str) -> Iterator[str]:
    """Yield a new directory beside that of a transfer, which no sweep removes before the block ends."""
    folder = f"{transfer}.{os.urandom(4).hex()}.draft"
    Path(folder).mkdir(0o700)
    try:
        with _locking(Path(folder)):
            yield folder
    finally:
        with contextlib.suppress(OSError):
            remove_later(folder)


@contextlib.contextmanager
def _locking(folder: Path) -> Iterator[None]:
    """Hold the lock of a directory during a block; raise ``BlockingIOError`` if it is held."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(handle)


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
            # A volume that waits for its place has the modification time of its original.
            is_old = transfer.suffix != _SPARE and transfer.stat().st_ctime < time.time() - KEPT_S
            if transfer.suffix == ".draft" and is_old:
                with contextlib.suppress(BlockingIOError), _locking(transfer):  # an earlier agent left it
                    _native.remove_tree(str(transfer))
            elif transfer.suffix == ".used" or is_old:
                _native.remove_tree(str(transfer))
