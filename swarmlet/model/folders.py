"""Folders that an owner shares with containers: films, papers, pictures. Pure.

The owner lists them with ``swarmlet share``, or in ``SWARM_FOLDERS``. A container that asks for a name finds
that folder, and nothing else of the device.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from typing import Final, NamedTuple

from swarmlet.model.paths import is_in

#: The most folders in an owner's list.
MOST: Final = 32
#: What no container gets: the kernel's own files, and all by which an engine can be told to start anything.
_KERNEL: Final = ("/proc", "/sys", "/dev")
_ENGINES: Final = (
    "/run/docker.sock", "/run/podman", "/run/containerd", "/run/user", "/var/lib/containerd",
    "/var/lib/containers", "/var/lib/docker", "/var/run",
)  # fmt: skip
#: SELinux's types of files that containers may use; those of NFS and FUSE cannot be changed.
_OPEN_TYPES: Final = frozenset({"container_file_t", "svirt_sandbox_file_t", "nfs_t", "fusefs_t"})
#: The types of file systems whose files have no labels of their own.
_UNLABELLED: Final = frozenset({"cifs_t", "dosfs_t", "iso9660_t"})
_HOME_TYPES: Final = frozenset({"user_home_dir_t", "admin_home_t", "home_root_t"})


class ListedFolder(NamedTuple):
    """One entry of an owner's list; a ``common`` folder is storage that other nodes have too."""

    name: str
    path: str
    read_only: bool = False
    common: bool = False

    def __str__(self) -> str:
        """Return the entry as it is written in ``SWARM_FOLDERS``."""
        return f"{self.name}={self.path}" + (":ro" if self.read_only else ":common" if self.common else "")


class FoundFolder(NamedTuple):
    """What the agent sees of a lent folder.

    Attributes:
        trouble: Why containers cannot use it.
        fix: The owner's remedy for the trouble.
        group: The group that opens it to containers, if they need one.
        unseen: Whether only the engine can see it.
        label: Its label, where SELinux confines containers; only the doctor reads it.
        is_away: Whether the trouble is that its disk is not mounted.
        is_missing: Whether the trouble is that it does not exist.
    """

    trouble: str = ""
    fix: str = ""
    group: int | None = None
    unseen: bool = False
    label: str = ""
    is_away: bool = False
    is_missing: bool = False


def share_command(*entries: str) -> str:
    """Return the command that shares folders on a node; an entry is ``[NAME=]PATH[:ro]``."""
    return shlex.join(["swarmlet", "share", *entries])


def why_denied(folder: ListedFolder, label: str) -> tuple[str, str] | None:
    """Return why SELinux keeps containers from a folder with ``label``, and the fix; else ``None``."""
    kind, _, level = label.partition(":")[2].partition(":")[2].partition(":")
    is_open = kind in _OPEN_TYPES or (folder.read_only and kind == "container_ro_file_t")
    if not kind or (is_open and ":" not in level):  # with categories it belongs to one container
        return None
    why = f"SELinux blocks containers from accessing {folder.path}, whose label is {label}"
    if kind in _UNLABELLED:
        return why, "mount the file system with the option  context=system_u:object_r:container_file_t:s0"
    if kind in _HOME_TYPES and folder.path.count("/") <= 1 + (kind == "user_home_dir_t"):
        return why, "share a subfolder instead: relabelling a whole home directory would break SSH logins"
    return why, f"sudo chcon -R -t container_file_t -l s0 {shlex.quote(folder.path)}"


def why_closed(path: str, own: Iterable[str] = ()) -> str:
    """Return why no container may have a folder; empty when the owner may lend it.

    Args:
        path: The absolute path of the folder.
        own: Further paths that stay closed, such as the agent's data directory.
    """
    if path == "/" or any(is_in(path, place) for place in _KERNEL):
        return "the folder would give containers control of the whole machine"
    for place in _ENGINES:
        if is_in(path, place) or is_in(place, path):
            return f"the folder contains {place}, which gives control of the whole machine"
    for place in own:
        if is_in(path, place) or is_in(place, path):
            return f"the folder contains {place}, which is private to the agent"
    return ""
