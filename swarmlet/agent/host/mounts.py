"""Decides whether files in a directory last, from ``/proc/self/mountinfo``. Pure.

Only mounts outlive a container. A file system in memory is lost with its container or device.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from swarmlet.model.mounts import IN_MEMORY, LAYERED, mount_of, parse_mounts

#: Docker and Podman give a volume without a name 64 hexadecimal digits.
_ANONYMOUS = re.compile(r"/volumes/[0-9a-f]{64}/_data(/|\Z)")

VOLUME = "-v /opt/swarmlet:/data"
_ON_DISK = "set SWARM_DATA_DIR to a directory on a disk"


class Fleeting(NamedTuple):
    """The reason why files in a directory will be lost, and the fix."""

    why: str
    fix: str
    unmounted: bool = False  # the directory is on no mount at all

    def __str__(self) -> str:
        """Return the reason and the fix as one warning."""
        return f"{self.why}.  fix: {self.fix}"


def fleeting(mountinfo: str | None, path: str, *, in_container: bool) -> Fleeting | None:
    """Return why the data directory ``path`` will be lost, or ``None`` when it lasts or when that is unknown.

    Args:
        mountinfo: The text of ``/proc/self/mountinfo``.
        path: An absolute path without links.
        in_container: Whether this process runs in a container.
    """
    mount = mount_of(parse_mounts(mountinfo or ""), path)
    if mount is None:
        return None
    volume = VOLUME if path == "/data" else f"-v /opt/swarmlet:{path}"
    fix = f"start the container with  {volume}" if in_container else _ON_DISK
    if mount.point == "/" and in_container:
        why = f"{path} is not a volume: this device's identity will be lost with this container"
    elif mount.kind in IN_MEMORY:
        event = "stops" if in_container else "reboots"
        owner = "this container" if in_container else "this device"
        why = f"{path} is in memory ({mount.kind}): this device's identity will be lost when {owner} {event}"
    elif mount.point == "/" and mount.kind in LAYERED:
        why = (
            f"{path} is on a layered file system ({mount.kind}):"
            " this device's identity is lost if that layer is discarded"
        )
        fix = f"in a container, add  {volume};  otherwise {_ON_DISK}"
    elif in_container and _ANONYMOUS.search(mount.root):
        why = f"{path} is an anonymous volume: a new container will not find this device's identity"
    else:
        return None
    return Fleeting(why, fix, mount.point == "/")
