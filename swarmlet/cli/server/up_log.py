"""``up.log``, the log of ``up`` and its processes when ``up`` runs in the background.

The coordinator, the node and ``up`` share one open file, their standard error, and the node may run as
another user by now, who cannot open the log. So ``up`` copies a long log to ``up.log.1`` and empties it, and
all processes go on at its new end.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from typing import Final

#: Bytes at which the log begins anew; with the previous log, twice as much lies on the disk.
MOST: Final = 4 * 1024 * 1024


def path_in(directory: str) -> str:
    """Return the path of the log in a cluster's directory."""
    return f"{directory}/up.log"


def begin(directory: str) -> int:
    """Return the descriptor of a new log, whose users all append to it.

    Raises:
        OSError: It cannot be made.
    """
    flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND | os.O_NOFOLLOW
    return os.open(path_in(directory), flags, 0o600)


def shorten(directory: str, handle: int = 2, most: int = MOST) -> None:
    """Begin the log of ``directory`` anew once it is long, and keep the previous one until the next time.

    Args:
        directory: The cluster's directory.
        handle: The standard error of this process; left alone when it is not the log.
        most: Bytes at which the log begins anew.
    """
    log = os.fstat(handle)
    if log.st_size < most:
        return
    if log.st_nlink:  # a removed log still takes room while it is open
        if not _is_at(path_in(directory), log):
            return
        _keep(path_in(directory))
    with contextlib.suppress(OSError):  # on a full disk the log cannot grow either
        os.ftruncate(handle, 0)


def _is_at(path: str, file: os.stat_result) -> bool:
    try:
        return os.path.samestat(os.lstat(path), file)
    except OSError:
        return False


def _keep(path: str) -> None:
    """Copy a log beside itself; on a full disk drop it, because its limit matters more than its text."""
    previous = f"{path}.1"
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(previous)  # noqa: PTH108
        handle = os.open(previous, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
        with open(path, "rb") as current, os.fdopen(handle, "wb") as copy:  # noqa: PTH123
            shutil.copyfileobj(current, copy)
    except OSError:
        with contextlib.suppress(OSError):
            os.unlink(previous)  # noqa: PTH108
