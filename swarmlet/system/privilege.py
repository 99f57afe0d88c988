"""Chooses the user and groups for a program that was started as root. Pure.

``cli/device/user_switch.py`` and ``agent/host/startup.py`` make the change. Root is needed for three things
only: to read a token file of root, to own the data directory, and to learn the group of the container
engine's socket.
"""

from __future__ import annotations

import stat
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from swarmlet.model.engines import OPEN_TO_SERVICE

# ruff: noqa: S108 - this module refuses to use them
#: Directories of a system: giving one to another user would break the machine, or open it.
SYSTEM = frozenset(
    {
        "/", "/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/lib32", "/lib64", "/media", "/mnt", "/opt",
        "/proc", "/root", "/run", "/sbin", "/snap", "/srv", "/sys", "/tmp", "/usr", "/usr/bin", "/usr/lib",
        "/usr/local", "/usr/sbin", "/usr/share", "/var", "/var/cache", "/var/lib", "/var/log", "/var/run",
        "/var/tmp",
    }
)  # fmt: skip
#: All directories below these are refused, too.
SYSTEM_TREES = ("/proc", "/sys", "/dev")
#: The reason against giving such a directory away, in a sentence about "it".
OF_SYSTEM = "this is a system directory; choose a dedicated directory for this program"
#: The users that systemd makes for units with ``DynamicUser``; they have no account.
_DYNAMIC_USERS = range(61184, 65520)


class User(NamedTuple):
    """A user and its group."""

    uid: int
    gid: int

    def __str__(self) -> str:
        """Return the user in the form of ``SWARM_RUN_AS``."""
        return f"{self.uid}:{self.gid}"


class Socket(NamedTuple):
    """The socket of a container engine: its path, its owner, its group and its mode."""

    path: str
    uid: int
    gid: int
    mode: int


class Credentials(NamedTuple):
    """The user and groups to change to, with notes for the user."""

    user: User
    groups: tuple[int, ...] = ()
    notes: tuple[str, ...] = ()


def user_of(run_as: str | None) -> User | None:
    """Return the user in a checked ``SWARM_RUN_AS``."""
    if run_as is None:
        return None
    uid, _, gid = run_as.partition(":")
    return User(int(uid), int(gid))


def agent_credentials(wanted: User, socket: Socket | None, devices: Sequence[int] = ()) -> Credentials:
    """Return the user and groups that the agent changes to; ``devices`` are the groups of lent devices.

    The agent gets the group of the engine's socket, since a mounted socket means that containers should run.
    This includes group 0, as Podman's and Docker Desktop's sockets have no other, with a note to the user:
    the agent can then read files that root's group may read.
    """
    credentials = _by_socket(wanted, socket)
    return credentials._replace(groups=tuple(sorted({*credentials.groups, *devices})))


def _by_socket(wanted: User, socket: Socket | None) -> Credentials:
    if socket is None or stat.S_IMODE(socket.mode) & stat.S_IWOTH:
        return Credentials(wanted)
    owner_may = socket.uid == wanted.uid and socket.mode & stat.S_IWUSR
    if owner_may or (socket.gid == wanted.gid and socket.mode & stat.S_IWGRP):
        return Credentials(wanted)
    if not socket.mode & stat.S_IWGRP:
        return Credentials(wanted)  # no group would help; the first use of the socket reports the problem
    if socket.gid == 0:
        note = (
            f"{socket.path} belongs to group 0 (root), so this agent stays in group 0,"
            " but does not run as the root user"
        )
        return Credentials(wanted, (0,), (note,))
    return Credentials(wanted, (socket.gid,))


def callers_user(wanted: User, agents: User | None) -> User:
    """Return the user for a command about the agent: that of the directory's last agent.

    That user may differ from ``wanted`` (``docker run --user``). The agent's socket answers only its own user
    and root, and the agent could not replace a file that root left there.
    """
    return agents if agents is not None and agents.uid != 0 else wanted


def counts_filters(status: str) -> bool:
    """Return whether the kernel counts a process's system call filters, from ``/proc/self/status``.

    Kernels before Linux 5.9 do not. There only ``no_new_privs`` identifies a workload, so the agent itself
    must not have it: ``system/caller.py`` compares the two.
    """
    return "\nSeccomp_filters:" in status


def unusable_directory(path: str) -> str:
    """Return why a directory must not get another owner, in a sentence about "it"; empty when it may."""
    if path in SYSTEM or path.startswith(tuple(f"{tree}/" for tree in SYSTEM_TREES)):
        return OF_SYSTEM
    return ""


def home_variables(environ: Mapping[str, str], data_dir: str) -> dict[str, str]:
    """Return the variables that lead programs and libraries to the new home instead of root's."""
    changed = {"HOME": data_dir}
    return changed | {name: "swarmlet" for name in ("USER", "LOGNAME") if name in environ}


def lacking(uid: int, gids: Sequence[int], socket: Socket, *, in_container: bool) -> str:
    """Return why an agent may not use the engine's socket, with the fix.

    Args:
        uid: The agent's user.
        gids: The agent's groups.
        socket: The engine's socket.
        in_container: Whether the agent runs in a container.
    """
    if not socket.mode & stat.S_IWGRP or socket.gid in gids:
        fix = (
            f"give the socket a group with write access: chgrp docker {socket.path}; chmod g+w {socket.path}"
        )
    elif in_container:
        fix = f"start the container with  --group-add {socket.gid},  or without --user"
    elif uid in _DYNAMIC_USERS:
        fix = (
            f"run  sudo systemctl edit swarmlet,  add  SupplementaryGroups={socket.gid}  under [Service],"
            " and restart the service"
        )
    else:
        fix = f"sudo usermod -aG docker $(id -un {uid}), then log in again"
    return _forbidden(uid, socket.path, fix)


def lacking_in_unit(uid: int, path: str) -> str:
    """Return why the agent of ``swarmlet.service`` may not use the engine's socket, with the fix."""
    return _forbidden(uid, path, OPEN_TO_SERVICE)


def _forbidden(uid: int, path: str, fix: str) -> str:
    return f"user {uid} has no permission to use {path}: this agent cannot run containers.  fix: {fix}"
