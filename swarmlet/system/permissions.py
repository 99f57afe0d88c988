"""Checks whether a file system keeps owners and permissions, which secret files need.

A test file shows this, since the same file system can be mounted with and without permissions.
"""

from __future__ import annotations

import contextlib
import os
import stat

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.mounts import Mount, mount_of, parse_mounts

_PROBE = ".keeping-check"


def mountinfo() -> str | None:
    """Return the kernel's complete list of mounted file systems, which is long with many containers."""
    try:
        with open("/proc/self/mountinfo", encoding="utf-8", errors="replace") as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return None


def mounted(path: str) -> Mount | None:
    """Return the file system that holds ``path``, as far as the kernel reports it."""
    return mount_of(parse_mounts(mountinfo() or ""), os.path.realpath(path))


def unfit(directory: str) -> SwarmletError | None:
    """Return why a directory cannot keep a secret (``SWL-315``), by a test file that is removed again.

    Other functions report a directory that is not writable.
    """
    try:
        return try_file(directory, 0)
    except OSError:
        return None


def try_file(directory: str, size: int) -> SwarmletError | None:
    """Write, sync and remove a file of ``size`` bytes; return as :func:`lost`, or raise ``OSError``."""
    probe = f"{directory}/{_PROBE}"
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC | os.O_NOFOLLOW
    with contextlib.suppress(OSError):
        os.unlink(probe)  # noqa: PTH108 - left by a killed process
    try:
        with open(os.open(probe, flags, 0o600), "wb") as file:  # noqa: PTH123 - a descriptor
            if size:
                file.write(bytes(size))
                file.flush()
                os.fsync(file.fileno())
        return lost(probe)
    finally:
        with contextlib.suppress(OSError):
            os.unlink(probe)  # noqa: PTH108


def lost(path: str) -> SwarmletError | None:
    """Return why a file that this process just made for itself is not private, or ``None``."""
    status = os.stat(path)  # noqa: PTH116 - pathlib costs milliseconds at every start
    change = what_is_lost(stat.S_IMODE(status.st_mode), status.st_uid, os.geteuid())
    if change is None:
        return None
    directory = os.path.dirname(path)  # noqa: PTH120
    return error(
        Code.DATA_DIR_UNFIT, path=directory, system=str(mounted(directory) or "a file system"), detail=change
    )


def what_is_lost(mode: int, owner: int, user: int) -> str | None:
    """Return how a file that ``user`` made with mode 0600 differs from that, or ``None``."""
    if owner != user:
        squashed = " (root_squash)" if user == 0 else ""
        return f"files that user {user} creates are owned by user {owner}{squashed}"
    return f"every file has the permissions {mode:04o}, so that others can read it" if mode & 0o077 else None
