"""The paths of a host system that Compose files mount, and what becomes of them without privileges. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from swarmlet.model.container_setup import ZONE_FILES
from swarmlet.model.paths import is_in

ENGINE: Final = (
    "the container engine's socket would give the service full control of the node. Instead, publish "
    "services with  ports  and  x-domain,  view them with  stratoswarm ui  and update them with  "
    "stratoswarm deploy --pull --every night"
)
_MEASURED: Final = (
    "this system path is not available to containers. To monitor nodes, use  stratoswarm top  or the "
    "cluster's Prometheus metrics"
)
_OF_ENGINE: Final = (
    "these files belong to the container engine. Instead, use  stratoswarm logs  for logs, and  stratoswarm "
    "top  for resource usage"
)
_ORDINARY: Final = "is ignored: every container already has this device"
#: Paths that containers do without, with what changes.
LEFT_OUT: Final = {
    **dict.fromkeys(("/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"), _ORDINARY),
}
#: Paths that no container needs here: the node finds devices, and the kernel loads its own parts.
NEEDLESS: Final = {"/run/udev": "devices", "/lib/modules": "kernel modules"}
#: Paths that only privileged containers get, with what takes their place.
CLOSED: Final = {
    "/run/docker.sock": ENGINE,
    "/run/podman": ENGINE,
    "/run/containerd": ENGINE,
    "/var/lib/docker": _OF_ENGINE,
    "/var/lib/containers": _OF_ENGINE,
    "/var/lib/containerd": _OF_ENGINE,
    "/dev": (
        "/dev cannot be mounted. List single devices in  devices,  and set the size of /dev/shm with  "
        "shm_size"
    ),
    "/run/dbus": "the node's D-Bus, which Bluetooth needs, is available only to privileged apps",
    "/proc": _MEASURED,
    "/sys": _MEASURED,
}
#: The paths below ``/dev`` that are no devices, or lead to whole disks.
_NO_DEVICE: Final = r"/dev(\Z|/(shm|mqueue|pts|log|hugepages|disk|mapper|fd|std\w+|null|u?random|zero)(/|\Z))"
#: A volume of an engine, which holds the data of an application.
_VOLUME: Final = r"/var/lib/(docker|containers/storage)/volumes/."


def reason(path: str, table: Mapping[str, str]) -> str:
    """Return the words about a path, or a path above it; empty when the table has none."""
    if path == "/" or is_socket(path):
        return table.get("/proc" if path == "/" else "/run/docker.sock", "")
    path = path.removeprefix("/var") if is_in(path, "/var/run") else path
    if path == "/run":  # has the sockets of engines
        return table.get("/run/docker.sock", "")
    return next((why for place, why in table.items() if is_in(path, place)), "")


def is_socket(path: str) -> bool:
    """Return whether a path is the socket of Docker or Podman."""
    return path.endswith(("/docker.sock", "/podman.sock"))


def is_of_system(path: str) -> bool:
    """Return whether a path is a part of the host system, and no folder with an application's files."""
    return path in ZONE_FILES or any(reason(path, table) for table in (NEEDLESS, LEFT_OUT, CLOSED))


def is_of_host(path: str) -> bool:
    """Return whether a privileged container gets the host's own files for a path."""
    return is_of_system(path) and path not in ZONE_FILES and not reason(path, LEFT_OUT)


def is_device(path: str) -> bool:
    """Return whether a path can stand in ``devices`` too."""
    return is_in(path, "/dev") and not re.match(_NO_DEVICE, path)


def holds_data(path: str) -> bool:
    """Return whether a path of the host system leads into a volume."""
    return re.match(_VOLUME, path) is not None
