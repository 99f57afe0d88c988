"""Writes files durably."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Iterator
from pathlib import Path

from swarmlet.errors import Code, error
from swarmlet.system.private_files import sync as sync  # noqa: PLC0414 - the coordinator takes it from here


@contextlib.contextmanager
def refused(directory: Path) -> Iterator[None]:
    """Convert disk errors into errors of the catalogue.

    Raises:
        SwarmletError: ``SWL-302`` if the disk is full, ``SWL-301`` for any other error.
    """
    try:
        yield
    except OSError as failure:
        code = Code.DISK_FULL if failure.errno in {errno.ENOSPC, errno.EDQUOT} else Code.DATA_DIR_UNWRITABLE
        raise error(code, path=str(directory), detail=failure.strerror or "?") from failure


def replace(path: Path, data: bytes) -> None:
    """Replace the content of a private file atomically and durably.

    Raises:
        SwarmletError: ``SWL-302`` if the disk is full, ``SWL-301`` for any other error.
    """
    draft = path.with_name(path.name + ".new")
    with refused(path.parent):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        draft.unlink(missing_ok=True)
        append(draft, data)
        sync(draft)
        draft.rename(path)
        sync(path.parent)


def append(path: Path, data: bytes) -> None:
    """Append to a file; create it as a private file if it is missing.

    Raises:
        OSError: The file cannot be written.
    """
    handle = os.open(path, os.O_CREAT | os.O_APPEND | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    with open(handle, "wb") as file:  # noqa: PTH123 - a descriptor, not a path
        file.write(data)
