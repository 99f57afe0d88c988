"""Creates directories for secrets, and checks that they take files and keep their owners and permissions.

A test file shows this, since the same file system can be mounted with and without permissions.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Callable

from swarmlet.config.places import in_its_place, missing, nearest
from swarmlet.errors import SwarmletError, error
from swarmlet.model.mounts import Mount, mount_of, parse_mounts

FULL = frozenset({errno.ENOSPC, errno.EDQUOT})
_PROBE = ".keeping-check"
#: Bytes that a check writes and syncs: more than both identity slots take.
_PROBE_BYTES = 65_536
#: Puts a fault of a directory into words.
_Why = Callable[[str, OSError], str]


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
        return _probe(directory, 0)
    except OSError:
        return None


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
        refusal = _probe(path, _PROBE_BYTES)
    except OSError as fault:
        raise failure(path, fault, why) from None
    if refusal is not None:
        raise refusal


def _probe(directory: str, size: int) -> SwarmletError | None:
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
    return error("SWL-315", path=directory, system=str(mounted(directory) or "a file system"), detail=change)


def what_is_lost(mode: int, owner: int, user: int) -> str | None:
    """Return how a file that ``user`` made with mode 0600 differs from that, or ``None``."""
    if owner != user:
        squashed = " (root_squash)" if user == 0 else ""
        return f"what user {user} writes belongs to user {owner}{squashed}"
    return f"every file has the permissions {mode:04o}, so that others can read it" if mode & 0o077 else None


def failure(path: str, fault: OSError, why: _Why) -> SwarmletError:
    """Return the error of a directory: ``SWL-302`` full, ``SWL-311`` of another user, else ``SWL-301``."""
    if fault.errno in FULL:
        limit = _other_limit(path, fault)
        return error("SWL-301", path=path, detail=limit) if limit else error("SWL-302", path=path)
    mount = mounted(path)
    if mount is not None and mount.is_far:  # there root has no rights, and no command of this machine helps
        user = f"the system it comes from has to let user {os.geteuid()} write and lock there"
        detail = f"{why(path, fault)}; it is on {mount}, and {user}"
        return error("SWL-301", path=path, detail=detail)
    if fault.errno in {errno.EACCES, errno.EPERM} and (owner := _foreign_owner(path)) is not None:
        ids = {"uid": str(os.geteuid()), "gid": str(os.getegid())}
        return error("SWL-311", path=path, owner=str(owner), **ids)
    return error("SWL-301", path=path, detail=why(path, fault))


def _foreign_owner(path: str) -> int | None:
    """Return the owner of the directory, if it is another user than this one."""
    with contextlib.suppress(OSError):
        owner = os.stat(path).st_uid  # noqa: PTH116 - as above
        return None if owner == os.geteuid() else owner
    return None


def _other_limit(path: str, fault: OSError) -> str:
    """Return which limit was reached on a disk that is not full of data, if any."""
    if fault.errno == errno.EDQUOT:
        return f"user {os.geteuid()} has used up what it may have there (its quota)"
    with contextlib.suppress(OSError):
        disk = os.statvfs(nearest(path))
        if disk.f_files and not disk.f_favail:
            return "its disk holds as many files as it can (inodes), whatever room is left; remove some files"
    return ""
