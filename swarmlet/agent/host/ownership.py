"""Makes the agent's user the owner of the data directory and of root's files in it. Needs root.

Another user may have created links there before: symbolic links are not followed, and a file with hard links
stays as it is, as it may belong to another user elsewhere. Files of other users, such as directories of
workloads, stay as they are. Other file systems mounted below are not entered.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterable

from swarmlet.agent.host.durability import refusal
from swarmlet.errors import Code, error
from swarmlet.system import privilege
from swarmlet.system.permissions import unfit
from swarmlet.system.privilege import User, unusable_directory

_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


def own(path: str, user: User) -> None:
    """Create ``path`` if necessary, and make ``user`` the owner of root's files in it; skip a read-only disk.

    Raises:
        StateError: ``SWL-301``; the directory cannot be created, is a link or belongs to the system.
            ``SWL-315``; its file system does not store owners.
        LocalError: ``SWL-312``; its owner cannot be changed.
    """
    unusable = unusable_directory(path)
    if unusable:
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=unusable)
    try:
        os.makedirs(path, mode=0o700, exist_ok=True)  # noqa: PTH103 - pathlib costs milliseconds at every start
        directory = os.open(path, _DIRECTORY)
    except OSError as fault:
        detail = refusal(path, fault)
        if fault.errno in {errno.ELOOP, errno.ENOTDIR} and os.path.islink(path):  # noqa: PTH114
            detail = "the path is a symbolic link; specify the directory that it points to"
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=detail) from None
    try:
        if _is_of_system(directory):
            raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=privilege.OF_SYSTEM)
        _give_tree(directory, user)
    except OSError as fault:
        if fault.errno != errno.EROFS:
            refused = unfit(path)
            if refused is not None:
                raise refused from None
            detail = f"failed to change the owner of {path}: {(fault.strerror or str(fault)).lower()}"
            raise error(Code.USER_UNCHANGEABLE, user=str(user), detail=detail) from None
    finally:
        os.close(directory)


def _is_of_system(top: int) -> bool:
    """Return whether an open directory belongs to the system, under any name (``//etc``)."""
    current = os.fstat(top)
    if _file_id(current) in _file_ids(privilege.SYSTEM):
        return True
    system_trees, path = _file_ids(privilege.SYSTEM_TREES), ".."
    while True:
        parent = os.stat(path, dir_fd=top)
        if _file_id(parent) in system_trees:
            return True
        if _file_id(parent) == _file_id(current):
            return False  # the root is its own parent
        current, path = parent, f"{path}/.."


def _file_ids(paths: Iterable[str]) -> set[tuple[int, int]]:
    ids = set()
    for path in paths:
        with contextlib.suppress(OSError):
            ids.add(_file_id(os.stat(path)))  # noqa: PTH116 - as above
    return ids


def _file_id(status: os.stat_result) -> tuple[int, int]:
    return status.st_dev, status.st_ino


def _give_tree(top: int, user: User) -> None:
    """Change the owner of the open directory ``top``, of its entries, and of the entries of its directories.

    The agent has no files below that depth. There a workload of the same user may have created any number.
    """
    if os.fstat(top).st_uid == 0:
        os.fchown(top, *user)
    device = os.fstat(top).st_dev
    for name in os.listdir(top):
        with contextlib.suppress(FileNotFoundError):  # it was removed meanwhile
            status = os.stat(name, dir_fd=top, follow_symlinks=False)
            _give(top, name, status, device, user)
            if stat.S_ISDIR(status.st_mode) and status.st_dev == device and status.st_uid in {0, user.uid}:
                _give_entries(top, name, device, user)


def _give_entries(top: int, name: str, device: int, user: User) -> None:
    directory = os.open(name, _DIRECTORY, dir_fd=top)
    try:
        for inner in os.listdir(directory):  # noqa: PTH208 - by descriptor
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(inner, dir_fd=directory, follow_symlinks=False)
                _give(directory, inner, status, device, user)
    finally:
        os.close(directory)


def _give(directory: int, name: str, status: os.stat_result, device: int, user: User) -> None:
    has_one_name = stat.S_ISDIR(status.st_mode) or status.st_nlink == 1
    if status.st_uid == 0 and status.st_dev == device and has_one_name:
        os.chown(name, *user, dir_fd=directory, follow_symlinks=False)
