"""Finds out whether this process runs in a container, and whether its files last (``mounts.py``)."""

from __future__ import annotations

import errno
import os

from swarmlet.agent.host.mounts import Fleeting, fleeting
from swarmlet.config.load import in_container
from swarmlet.hardware.gather import is_container
from swarmlet.hardware.reader import Reader
from swarmlet.model.container import MANAGER
from swarmlet.system.directories import why_refused
from swarmlet.system.permissions import mountinfo

#: Managers of containers that are whole systems and last, as in Proxmox.
_OF_SYSTEMS = frozenset({"lxc", "lxc-libvirt", "openvz", "systemd-nspawn"})
#: Inits that `docker run --init`, Podman and others start before a container's program.
_SMALL_INITS = frozenset({"docker-init", "tini", "catatonit", "dumb-init", "podman-init"})


def how_fleeting(data_dir: str) -> Fleeting | None:
    """Return why the data directory will be lost, or ``None`` if it lasts."""
    return fleeting(mountinfo(), os.path.realpath(data_dir), in_container=contained())


def contained() -> bool:
    """Return whether this process runs in a container that is thrown away, not in a system of its own.

    An overlay at the root alone does not prove it.
    """
    reader = Reader()
    if reader.text(MANAGER) in _OF_SYSTEMS:
        return False
    return in_container() or is_container(reader, None, reader.text("/proc/self/cgroup"))


def dies_with_container(*, has_waiter: bool = False) -> bool:
    """Return whether the kernel ends every other process here together with this one, including its guard.

    That is the case for process 1 of a container, and below a small init that ends with its only child.
    With ``has_waiter`` the parent ends with this process, as after an update, so the parent counts.
    """
    reader, pid = Reader(), os.getppid() if has_waiter else os.getpid()
    if pid == 1:
        return True
    is_below_init = (
        "\nPPid:\t1\n" in (reader.text(f"/proc/{pid}/status") or "") if has_waiter else os.getppid() == 1
    )
    parent = reader.text("/proc/1/comm") if is_below_init else None
    return parent is not None and parent.strip() in _SMALL_INITS


def refusal(path: str, fault: OSError) -> str:
    """Return why a directory cannot be created or written, with the fix if it lacks a volume."""
    words = why_refused(path, fault)
    loss = how_fleeting(path) if fault.errno == errno.EROFS else None
    return f"{words}, and it is not a volume: {loss.fix}" if loss and loss.unmounted else words
