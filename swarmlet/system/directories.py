"""Creates directories for secrets, checks them before anything depends on them, and measures their disks."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Callable, Iterable

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.health import Space
from swarmlet.system.path_access import in_its_place, missing, nearest
from swarmlet.system.permissions import mounted, try_file

FULL = frozenset({errno.ENOSPC, errno.EDQUOT})
#: Bytes that a check writes and syncs: more than both identity slots take.
_PROBE_BYTES = 65_536
#: Puts a fault of a directory into words.
_Why = Callable[[str, OSError], str]


def why_refused(path: str, fault: OSError) -> str:
    """Return why a directory cannot be created or written, in the system's words if they are clear."""
    if fault.errno in {errno.EEXIST, errno.ENOTDIR, errno.ELOOP} and (other := in_its_place(path)):
        return other
    return (fault.strerror or str(fault)).lower()


def make(path: str, why: _Why = why_refused) -> tuple[str, ...]:
    """Create a directory, private to this user; return the created directories, innermost first.

    Raises:
        StateError: As :func:`failure`.
    """
    created = missing(path)
    try:
        os.makedirs(path, mode=0o700, exist_ok=True)  # noqa: PTH103 - pathlib costs milliseconds at every start
    except OSError as fault:
        raise failure(path, fault, why) from None
    return created


def check_writable(path: str, why: _Why = why_refused) -> None:
    """Write, sync and remove a small file, so that a command fails before it uses a token or makes keys.

    Raises:
        StateError: As :func:`failure`; ``SWL-315`` when others could read files that are written there.
    """
    try:
        refusal = try_file(path, _PROBE_BYTES)
    except OSError as fault:
        raise failure(path, fault, why) from None
    if refusal is not None:
        raise refusal


def failure(path: str, fault: OSError, why: _Why = why_refused) -> SwarmletError:
    """Return the error of a directory: ``SWL-302`` full, ``SWL-311`` of another user, else ``SWL-301``."""
    if fault.errno in FULL:
        limit = _other_limit(path, fault)
        return (
            error(Code.DATA_DIR_UNWRITABLE, path=path, detail=limit)
            if limit
            else error(Code.DISK_FULL, path=path)
        )
    mount = mounted(path)
    if mount is not None and mount.is_far:  # there root has no rights, and no command of this machine helps
        user = (
            f"the machine that serves this file system must allow user {os.geteuid()} to write and lock files"
        )
        detail = f"{why(path, fault)}; the directory is on {mount}, and {user}"
        return error(Code.DATA_DIR_UNWRITABLE, path=path, detail=detail)
    if fault.errno in {errno.EACCES, errno.EPERM} and (owner := _foreign_owner(path)) is not None:
        ids = {"uid": str(os.geteuid()), "gid": str(os.getegid())}
        return error(Code.DATA_DIR_OWNER, path=path, owner=str(owner), **ids)
    return error(Code.DATA_DIR_UNWRITABLE, path=path, detail=why(path, fault))


def _foreign_owner(path: str) -> int | None:
    """Return the owner of the directory, if it is another user than this one."""
    with contextlib.suppress(OSError):
        owner = os.stat(path).st_uid  # noqa: PTH116 - as above
        return None if owner == os.geteuid() else owner
    return None


def _other_limit(path: str, fault: OSError) -> str:
    """Return which limit was reached on a disk that is not full of data, if any."""
    if fault.errno == errno.EDQUOT:
        return f"user {os.geteuid()} has exceeded the disk quota"
    with contextlib.suppress(OSError):
        disk = os.statvfs(nearest(path))
        if disk.f_files and not disk.f_favail:
            return "the disk has run out of inodes; remove some files"
    return ""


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
