"""Links granted files and directories into a process's own directory. Blocks on the disk.

An earlier run may have left anything in that directory, so no link in it is followed.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterable

from swarmlet.workloads.resources.grants import HostPath

_FOLDER = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


class OccupiedError(Exception):
    """Another file is at the path of a link; the text names that path."""


def furnish(directory: str, places: Iterable[HostPath], uid: int | None) -> None:
    """Create the links of a replica, and make it the owner of what it may write.

    Args:
        directory: The replica's own directory.
        places: The granted places; a place without a target needs no link.
        uid: The user, and group, that the replica runs as; ``None`` for the agent's own.

    Raises:
        OccupiedError: The directory has another file at the path of a link.
        OSError: The disk cannot be read or written.
    """
    for place in places:
        if place.writable and uid is not None:
            set_owner(place.source, uid)
        if place.target:
            _link(directory, place, uid)


def _link(directory: str, place: HostPath, uid: int | None) -> None:
    *folders, last = filter(None, place.target.split("/"))
    parent = os.open(directory, _FOLDER)
    try:
        for name in folders:
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, 0o755, dir_fd=parent)
                if uid is not None:
                    os.chown(name, uid, uid, dir_fd=parent, follow_symlinks=False)
            child = os.open(name, _FOLDER, dir_fd=parent)
            os.close(parent)
            parent = child
        with contextlib.suppress(OSError):  # there is no file, or it is no link
            if os.readlink(last, dir_fd=parent) == place.source:
                return
            os.unlink(last, dir_fd=parent)
        with contextlib.suppress(OSError):  # as above; and a folder that is not empty stays
            os.rmdir(last, dir_fd=parent)
        os.symlink(place.source, last, dir_fd=parent)
    except OSError as failure:
        if failure.errno in {errno.EEXIST, errno.ENOTDIR, errno.ELOOP}:
            raise OccupiedError(place.target) from failure
        raise
    finally:
        os.close(parent)


def set_owner(path: str, uid: int) -> None:
    """Make a user the owner of a directory, and of all in it that belonged to its previous owner.

    Files of other users may have hard links elsewhere: they stay as they are. The directory itself comes
    last, so that the next start continues where this one ended. The previous owner may be root, to whom
    systemd gives all data when a unit changes to root.
    """
    old_owner = os.stat(path, follow_symlinks=False).st_uid  # noqa: PTH116 - as below
    if old_owner == uid:
        return
    for _, folders, files, folder_fd in os.fwalk(path, follow_symlinks=False):
        for name in (*folders, *files):
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(name, dir_fd=folder_fd, follow_symlinks=False)
                if status.st_uid == old_owner:
                    os.chown(name, uid, uid, dir_fd=folder_fd, follow_symlinks=False)
                    if not stat.S_ISDIR(status.st_mode) and status.st_mode & (stat.S_ISUID | stat.S_ISGID):
                        _set_mode(name, folder_fd, status)  # a new owner clears these bits
    os.chown(path, uid, uid, follow_symlinks=False)


def _set_mode(name: str, folder: int, status: os.stat_result) -> None:
    """Give a file the mode of ``status`` again, unless another file has its name by now."""
    with contextlib.suppress(OSError):
        file = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)
        try:
            if os.path.samestat(os.fstat(file), status):
                os.chmod(f"/proc/self/fd/{file}", stat.S_IMODE(status.st_mode))  # noqa: PTH101 - a text
        finally:
            os.close(file)
