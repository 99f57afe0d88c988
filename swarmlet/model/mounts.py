"""The mounted file systems in ``/proc/self/mountinfo``. Pure; the file's format: proc(5)."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

_ESCAPE = r"\\([0-7]{3})"
#: File systems of layers: files are written to the upper layer, whose own file system is unknown.
LAYERED: Final = frozenset({"overlay", "aufs", "fuse.fuse-overlayfs", "fuse-overlayfs", "vfs"})
IN_MEMORY: Final = frozenset({"tmpfs", "ramfs", "devtmpfs", "rootfs"})
#: File systems over a network or from another system: no two hosts see the same state of a file.
_FAR: Final = frozenset(
    {"nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "fuse.sshfs", "ceph", "fuse.glusterfs", "afs"}
)
#: The root of WSL's first version, which runs no engine.
_OF_WSL: Final = frozenset({"wslfs", "lxfs"})
#: Docker names the file systems of a container by the container's id.
_ENGINES_OWN = r"/[0-9a-f]{64}(-init)?\Z"
#: The names of some file systems for people.
_NAMES: Final = {
    **dict.fromkeys(("nfs", "nfs4"), "NFS"),
    **dict.fromkeys(("cifs", "smb3", "smbfs"), "a Windows share"),
    **dict.fromkeys(("vfat", "msdos"), "a FAT disk"),
    **dict.fromkeys(("ntfs", "ntfs3"), "an NTFS disk"),
    "9p": "a folder shared by another system, such as a Windows drive",
    "drvfs": "a Windows drive",
    "exfat": "an exFAT disk",
    "fuseblk": "an NTFS or exFAT disk",
    "fuse.sshfs": "a folder of another machine",
}
#: File systems of :data:`_NAMES` that store permissions.
_WITH_MODES: Final = frozenset({"nfs", "nfs4", "fuse.sshfs"})


class Mount(NamedTuple):
    """A mounted file system: its mounted part (``root``), its path (``point``), its kind and its source.

    ``options`` are the options of the file system, separated by commas.
    """

    root: str
    point: str
    kind: str
    source: str = ""
    options: str = ""

    @property
    def is_far(self) -> bool:
        """Whether the files are on another machine."""
        return self.kind in _FAR

    @property
    def is_without_modes(self) -> bool:
        """Whether the file system usually stores no permissions; some can be mounted so that they do."""
        return self.kind in _NAMES and self.kind not in _WITH_MODES

    def __str__(self) -> str:
        """Return the name for people, with the system's name."""
        name = _NAMES.get(self.kind)
        return f"{name} ({self.kind})" if name else self.kind


def parse_mounts(text: str) -> tuple[Mount, ...]:
    """Return the mounts in ``text``, in order; invalid lines are skipped."""
    mounts = []
    for line in text.splitlines():
        left, separator, right = line.partition(" - ")
        fields, (kind, source, options, *_) = left.split(" "), (*right.split(" "), "", "")
        if separator and kind and len(fields) >= 6:
            mounts.append(Mount(unescape(fields[3]), unescape(fields[4]), kind, unescape(source), options))
    return tuple(mounts)


def mount_of(mounts: tuple[Mount, ...], path: str) -> Mount | None:
    """Return the mount that holds ``path``: the deepest, and the last of several at one path."""
    deepest: Mount | None = None
    for mount in mounts:
        inside = path == mount.point or path.startswith(mount.point.rstrip("/") + "/")
        if inside and (deepest is None or len(mount.point) >= len(deepest.point)):
            deepest = mount
    return deepest


def has_own_disk(mountinfo: str | None) -> bool:
    """Return whether the root is a disk of its own; a container's root is a folder on a disk.

    Virtual machines and WSL distributions that were made from an exported container still have its
    ``/.dockerenv``.
    """
    root = mount_of(parse_mounts(mountinfo or ""), "/")
    if root is None:
        return False
    if (
        root.kind == "btrfs"
    ):  # a machine mounts a part, such as /@ or /root; those that an engine makes lie deeper
        return root.root.count("/") == 1
    if root.kind == "zfs":
        return re.search(_ENGINES_OWN, root.source) is None
    return root.root == "/" and (root.source.startswith("/dev/") or root.kind in _OF_WSL)


def unescape(text: str) -> str:
    """Return a field of mountinfo or fstab without its octal escapes."""
    return re.sub(_ESCAPE, lambda match: chr(int(match.group(1), 8)), text)
