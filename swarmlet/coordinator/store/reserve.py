"""Reserves disk space for commands that must work on a full disk (N9).

The reserve is a fully allocated file beside the database. When the disk is full, the file is truncated step
by step to make room for urgent commands (``commands.URGENT``): refusals, states of nodes, and their
certificates. Every other command is refused until the file has its full size again, so that no other data of
the coordinator uses the freed space. Other programs may use it, so the steps are small.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import shutil
from pathlib import Path
from typing import Final

from swarmlet.clock import Clock

#: Size of the largest write-ahead log, so that a checkpoint always has room.
RESERVE: Final = 4 * 1024 * 1024
#: A coordinator's disk counts as full with fewer free bytes.
NEEDED_BYTES: Final = 2 * RESERVE
_STEP: Final = 512 * 1024
_RETRY_S: Final = 1.0
_UNSUPPORTED: Final = frozenset({errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL})
_NO_ROOM: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})

logger = logging.getLogger(__name__)


class Reserve:
    """The reserve file. One thread uses it; any thread may read :attr:`whole` and :attr:`held`.

    Args:
        path: The path of the file, on the database's disk.
        clock: The clock for the pauses between attempts to refill the reserve.
        size: The size in bytes; 0 turns the reserve off.
    """

    def __init__(self, path: Path, clock: Clock, size: int) -> None:
        self._path = path
        self._clock = clock
        self._size = size
        self._tried_s = -_RETRY_S
        self._was_full = False
        self.held = _size_of(path) if size else 0

    @property
    def whole(self) -> bool:
        """Return whether the file has its full size."""
        return self.held >= self._size

    def fill(self) -> bool:
        """Refill the reserve if there is room; return whether it has its full size."""
        if self.whole:
            return True
        now_s = self._clock.boot()
        if now_s - self._tried_s < _RETRY_S:
            return False
        self._tried_s = now_s
        try:
            _allocate(self._path, self.held, self._size)
        except OSError as failure:
            if failure.errno not in _NO_ROOM:
                # The database may still work, so continue without a reserve. A full disk then stops all
                # writes.
                logger.warning("failed to reserve emergency disk space", extra={"why": failure.strerror})
                self._size = 0
            self._was_full = True
            with contextlib.suppress(OSError):
                os.truncate(self._path, self.held)
            return self.whole
        self.held = self._size
        logger.info("the emergency disk space is fully reserved", extra={"bytes": self._size})
        if self._was_full:
            logger.warning("the disk has free space again")
        self._was_full = False
        return True

    def release(self) -> bool:
        """Release one step of the reserve; return false when nothing is left."""
        if self.held <= 0:
            return False
        if self.whole:
            logger.error("the disk is full: only essential changes are recorded, using reserved space")
        self.held, self._was_full = max(0, self.held - _STEP), True
        with contextlib.suppress(OSError):
            os.truncate(self._path, self.held)
        return True


def lacks_room(directory: Path) -> bool:
    """Return whether the disk of a coordinator's directory is full, even if its reserve is still whole."""
    try:
        return shutil.disk_usage(directory).free < NEEDED_BYTES
    except OSError:
        return False


def _size_of(path: Path) -> int:
    try:
        return path.stat(follow_symlinks=False).st_size
    except OSError:
        return 0


def _allocate(path: Path, held: int, size: int) -> None:
    """Allocate blocks for the file from ``held`` to ``size``.

    Raises:
        OSError: The disk has no room, or cannot be written.
    """
    handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        try:
            os.posix_fallocate(handle, held, size - held)
        except OSError as failure:
            if failure.errno not in _UNSUPPORTED:
                raise
            # Without fallocate, write zeros; only compressing file systems do not allocate blocks for them.
            for offset in range(held, size, _STEP):
                os.pwrite(handle, bytes(min(_STEP, size - offset)), offset)
        os.fsync(handle)
    finally:
        os.close(handle)
