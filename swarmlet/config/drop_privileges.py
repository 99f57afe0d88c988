"""Changes this process to the user that ``system/privilege.py`` chose. The change itself is native."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence

from swarmlet import _native
from swarmlet.config.load import move_home
from swarmlet.errors import Code, error, from_native
from swarmlet.system.path_access import nearest
from swarmlet.system.privilege import Credentials, Socket, User, counts_filters


def engine_socket(paths: Sequence[str]) -> Socket | None:
    """Return the first of ``paths`` that is a socket."""
    for path in paths:
        try:
            status = os.stat(path)  # noqa: PTH116 - pathlib costs milliseconds at every start
        except OSError:
            continue
        if stat.S_ISSOCK(status.st_mode):
            return Socket(path, status.st_uid, status.st_gid, status.st_mode)
    return None


def agents_user(data_dir: str) -> User | None:
    """Return the user of the last agent of ``data_dir``, by the owner of its lock file."""
    try:
        status = os.lstat(f"{data_dir}/agent.lock")
    except OSError:
        return None
    return User(status.st_uid, status.st_gid)


def become(credentials: Credentials, data_dir: str, *, for_good: bool) -> list[str]:
    """Change to the user of ``credentials``, which cannot be undone.

    Args:
        credentials: The new user and its groups.
        data_dir: The new home directory.
        for_good: Whether this is the agent: it keeps the right to listen below port 1024, and programs that
            it starts gain no privileges.

    Returns:
        Parts of the change that failed without becoming a danger.

    Raises:
        LocalError: ``SWL-312``; the process must end.
    """
    user = credentials.user
    no_new_privileges = for_good and counts_filters(_own_status())
    # A module may be in an archive, whose path is checked then.
    programs = {"this program": nearest(__file__), "its Python installation": nearest(os.__file__)}
    try:
        unfinished = _native.become_user(
            user.uid, user.gid, credentials.groups, no_new_privileges=no_new_privileges, low_ports=for_good
        )
    except _native.NativeError as failure:
        raise from_native(*failure.args, user=str(user)) from None
    for name, path in programs.items():
        if not os.access(path, os.R_OK, effective_ids=True):
            # Most modules load when they are needed: an error here is better than one in the middle of an
            # action.
            raise error(
                Code.USER_UNCHANGEABLE,
                user=str(user),
                detail=f"that user cannot read {path} ({name})",
            )
    move_home(data_dir)
    return unfinished


def _own_status() -> str:
    try:
        with open("/proc/self/status", encoding="ascii", errors="replace") as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return ""
