"""From the devices of a Compose file to those that owners lend. Pure."""

from __future__ import annotations

import re
from typing import Final

from swarmlet.manifests.compose.storage.host_paths import is_device
from swarmlet.manifests.compose.storage.mounts import mount_of
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.devices import ASKED

#: What the container may do with a device, behind its paths.
_RIGHTS: Final = r":[rwm]{1,3}\Z"


def device_of(entry: Value) -> str | None:
    """Return a device as workloads name it: ``zigbee``, ``/dev/ttyUSB0`` or ``/dev/ttyUSB0:/dev/ttyACM0``.

    Paths by which systems name the port of a device may have colons.
    """
    parts = parts_of(entry)
    if parts:
        source, target = text_of(parts.get("source")), text_of(parts.get("target"))
    else:
        source, colon, target = re.sub(_RIGHTS, "", text_of(entry)).partition(":/")
        target = f"/{target}" if colon else ""
    device = source if target in {"", source} else f"{source}:{target}"
    return device if re.search(ASKED, device) else None


def is_read_only(entry: Value) -> bool:
    """Return whether an entry of ``devices`` names rights, and writing is not among them."""
    rights = re.search(_RIGHTS, text_of(entry) or f":{text_of(parts_of(entry).get('permissions'))}")
    return rights is not None and "w" not in rights[0]


def with_mounted_devices(keys: dict[str, Value]) -> dict[str, Value]:
    """Return the keys of a service with the devices that it has in ``volumes`` moved to ``devices``."""
    mounts = [mount_of(entry) for entry in items_of(keys.get("volumes"))]
    moved = [mount for mount in mounts if is_device(mount.source) and mount.target.startswith("/dev/")]
    if not moved:
        return keys
    devices = (mount.where._replace(content=f"{mount.source}:{mount.target}") for mount in moved)
    return keys | {
        "volumes": keys["volumes"]._replace(content=[mount.where for mount in mounts if mount not in moved]),
        "devices": keys.get("devices", keys["volumes"])._replace(
            content=[*items_of(keys.get("devices")), *devices]
        ),
    }
