"""Creates the data directory, checks it before a token is used, and locks it for one agent at a time.

This module has no rules about the content. An agent that is already a member runs on a full or read-only disk
(N9); only a join needs to write.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
from typing import NamedTuple

from swarmlet.agent.host.durability import refusal
from swarmlet.errors import Code, error
from swarmlet.report.local import LOCK_NAME
from swarmlet.system import directories

#: Number of attempts to lock a file that other agents remove meanwhile.
_AGAIN = 16


class Claim(NamedTuple):
    """The directory, locked for this process.

    Args:
        path: The directory.
        lock: The descriptor that holds the lock; closing it frees the directory.
        file: The lock's file, if this process created it.
        made: The directories that this process created, innermost first.
    """

    path: str
    lock: int
    file: str | None
    made: tuple[str, ...]

    def undo(self) -> None:
        """Remove what this process created: for a device that did not become a member.

        Call this only while the lock is held. Directories with other files stay.
        """
        with contextlib.suppress(OSError):
            if self.file is not None:
                os.unlink(self.file)  # noqa: PTH108
            for path in self.made:
                os.rmdir(path)  # noqa: PTH106


def claim(path: str) -> Claim:
    """Create and lock the directory; errors as :func:`directories.make` and :func:`lock`."""
    created = directories.make(path, refusal)
    lock_fd, file = _take(path, "swarmlet agent")
    return Claim(path, lock_fd, file, created)


def check_writable(path: str) -> None:
    """Check the directory before a join uses its token; errors as :func:`directories.check_writable`."""
    directories.check_writable(path, refusal)


def lock(path: str, program: str = "swarmlet agent") -> int:
    """Lock the directory for this process; the kernel unlocks it when the process ends.

    On a read-only file system the directory itself is locked.

    Returns:
        The descriptor that holds the lock; closing it frees the directory.

    Raises:
        LocalError: ``SWL-306``, with the process that has it.
        StateError: ``SWL-301``; the directory is missing or cannot be opened.
    """
    return _take(path, program)[0]


def _take(path: str, program: str) -> tuple[int, str | None]:
    """Return the descriptor that holds the lock, and the lock's file if this process created it."""
    for _ in range(_AGAIN):
        fd, name, is_new = _open_lock(path)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as fault:
            pid = _read_pid(fd)
            os.close(fd)
            if fault.errno in {errno.EWOULDBLOCK, errno.EACCES}:
                raise error(Code.ALREADY_RUNNING, program=program, path=path, pid=pid) from None
            raise directories.failure(path, fault, refusal) from None
        if _is_same_file(name, fd):
            _sign(fd)
            return fd, name if is_new else None
        os.close(fd)  # another agent removed the file before this process locked it
    raise error(Code.ALREADY_RUNNING, program=program, path=path, pid="?")


def _sign(fd: int) -> None:
    with contextlib.suppress(OSError):  # the lock works without the pid in the file
        os.ftruncate(fd, 0)
        os.pwrite(fd, b"%d\n" % os.getpid(), 0)


def _is_same_file(name: str, fd: int) -> bool:
    """Return whether ``name`` is still the file that was opened."""
    try:
        return os.path.samestat(os.stat(name), os.fstat(fd))  # noqa: PTH116 - as above
    except OSError:
        return False


def _open_lock(path: str) -> tuple[int, str, bool]:
    """Return a descriptor to lock, its path, and whether the file is new."""
    name = f"{path}/{LOCK_NAME}"
    flags = os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
    try:
        with contextlib.suppress(FileExistsError):
            return os.open(name, flags | os.O_EXCL, 0o600), name, True
        return os.open(name, flags, 0o600), name, False
    except OSError as fault:
        if fault.errno not in {errno.EROFS, *directories.FULL}:
            raise directories.failure(path, fault, refusal) from None
    try:
        return os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC), path, False
    except OSError as fault:
        raise directories.failure(path, fault, refusal) from None


def _read_pid(fd: int) -> str:
    try:
        return os.pread(fd, 20, 0).decode("ascii", "replace").strip() or "?"
    except OSError:
        return "?"
