"""Finds the coordinator's socket for administrators."""

from __future__ import annotations

import errno
import os
import stat

from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths


def check_directory(path: str) -> None:
    """Refuse a data directory that is no directory; accept a missing one like an empty one.

    Raises:
        SwarmletError: ``SWL-301``.
    """
    try:
        mode = os.stat(path).st_mode  # noqa: PTH116
    except NotADirectoryError as failure:
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=failure.strerror or "?") from None
    except OSError:
        return  # the command that uses it reports the failure
    if not stat.S_ISDIR(mode):
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=os.strerror(errno.ENOTDIR))


def socket_of(directory: str) -> str:
    """Return the socket of the coordinator with this data directory."""
    real = os.path.realpath(directory)
    try:
        owner = os.stat(real).st_uid  # noqa: PTH116
    except OSError:
        owner = os.geteuid()
    return coordinator_paths.admin_socket(real, owner)
