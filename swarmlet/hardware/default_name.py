"""Makes a device's default name and its fingerprint. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import to_node_name

_CONTAINER_ID = re.compile(r"[0-9a-f]{12}([0-9a-f]{52})?\Z")
#: An address in place of a name, as some networks assign; its first part would be the same everywhere.
_ADDRESS = re.compile(r"[0-9]{1,3}([.-][0-9]{1,3}){3}(\..*)?\Z|.*:", re.DOTALL)
#: Host names without meaning, each on thousands of machines. "raspberrypi" at least names the kind.
_USELESS = frozenset(
    {"localhost", "(none)", "none", "unknown", "debian", "ubuntu", "linux", "archlinux", "alpine"}
)
#: Placeholders of makers for a serial number, in small letters; and the UUID that many boards share.
_NO_SERIAL = frozenset(
    {
        "to be filled by o.e.m.", "default string", "not specified", "not applicable", "not available",
        "none", "unknown", "n/a", "oem", "empty", "invalid", "system serial number", "chassis serial number",
        "base board serial number", "0123456789", "123456789", "03000200-0400-0500-0006-000700080009",
    }
)  # fmt: skip


class Marks(NamedTuple):
    """The values that distinguish one device from others of its kind."""

    serials: tuple[str | None, ...] = ()  # of the board, from device tree, /proc/cpuinfo or DMI
    addresses: tuple[str, ...] = ()  # Ethernet addresses from makers
    machine_id: str | None = None


class Strongest(NamedTuple):
    """The values that a fingerprint is made of."""

    kind: str
    values: tuple[str, ...]


def strongest(marks: Marks) -> Strongest | None:
    """Return the strongest kind of mark: board serials, else Ethernet addresses, else the machine id."""
    serials = sorted({text.lower() for text in marks.serials if text and is_serial(text)})
    if serials:
        return Strongest("serial", tuple(serials))
    if marks.addresses:
        return Strongest("address", marks.addresses)
    if marks.machine_id and re.fullmatch(r"[0-9a-f]{32}", marks.machine_id) and marks.machine_id.strip("0"):
        return Strongest("machine-id", (marks.machine_id,))
    return None


def fingerprint(marks: Marks) -> str | None:
    """Return a hex SHA-256 that stays the same on this device, or ``None`` when it has no marks.

    Only the strongest kind of mark counts. So a wiped card keeps the fingerprint of its board, a second
    network adapter does not change it, and copies of one system image on different boards differ. A
    fingerprint can be forged, so it proves nothing; nor is it unique where makers wrote one serial on many
    boards.
    """
    mark = strongest(marks)
    if mark is None:
        return None
    text = "\n".join(("swarmlet/fingerprint/v1", mark.kind, *mark.values))
    return sha256_hex(text.encode("utf-8", "replace"))


def is_serial(text: str) -> bool:
    """Return whether a text is a real serial number and not a placeholder."""
    plain = text.strip().lower()
    digits = plain.replace("-", "").replace("0x", "")
    return len(plain) >= 4 and plain not in _NO_SERIAL and len(set(digits)) > 1


def default_name(hostname: str | None, kind: str | None, mark: str | None, *, container: bool) -> str:
    """Return the name of a node without a chosen name.

    Args:
        hostname: The host's name; its first label is used unless it is meaningless.
        kind: The device type.
        mark: The fingerprint.
        container: Whether this is a container, whose host name may be its id.
    """
    whole = (hostname or "").strip().lower()
    label = whole.partition(".")[0]
    name = to_node_name(label)
    if (
        name
        and label not in _USELESS
        and not _ADDRESS.match(whole)
        and not (container and _CONTAINER_ID.match(label))
    ):
        return name
    return "-".join(part for part in ("swarmlet", short_kind(kind), (mark or "")[:6]) if part)


def short_kind(kind: str | None) -> str:
    """Return a device type as part of a name: ``rpi4`` for ``raspberry_pi_4``."""
    if not kind:
        return ""
    if kind.startswith("raspberry_pi_"):
        return "rpi" + kind.removeprefix("raspberry_pi_").replace("compute_module_", "cm").replace("_", "")
    return (to_node_name({"virtual_machine": "vm"}.get(kind, kind)) or "")[:32].rstrip("-")
