"""Reads the marks that distinguish devices with the same fingerprint (``model/device_marks.py``)."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from swarmlet.hardware.default_name import is_serial, strongest
from swarmlet.hardware.facts import DeviceFiles
from swarmlet.hardware.parse_devices import hardware_addresses
from swarmlet.hardware.reader import Reader
from swarmlet.model.device_marks import ADDRESS, DISK, MACHINE
from swarmlet.model.digest import sha256_hex

#: The most marks of one kind; a server may have dozens of disks.
_MOST: Final = 8
#: The files with a disk's serial number: of a memory card, NVMe, SCSI and SATA, and a virtual machine's.
_DISK_SERIALS: Final = ("device/cid", "device/serial", "device/wwid", "serial")
_NO_DISKS: Final = re.compile(r"(loop|ram|zram|dm-|md|sr|fd|nbd)\d")
#: Docker derives these from the container's IP address: the first container of every host has the same.
_BY_DOCKER: Final = "02:42:"


def read_marks(reader: Reader, facts: DeviceFiles) -> tuple[str, ...]:
    """Return the marks of a device, except the one that its fingerprint is made of.

    A container with its own system (LXC) has its own interfaces and shares the host's disks; a container
    without one (Docker) has new interfaces each time, and the host's disks identify its machine.
    """
    machine_id = facts.marks.machine_id
    own_system = facts.signs.container and machine_id is not None
    addresses = _built_in(reader, facts) or (_assigned(reader) if own_system else ())
    marks = {
        ADDRESS: addresses,
        DISK: () if own_system else _disks(reader),
        MACHINE: (machine_id,) if machine_id else (),
    }
    used = strongest(facts.marks)
    return tuple(
        f"{kind}:{_hashed(kind, value)}"
        for kind, values in marks.items()
        if used is None or not set(values) & set(used.values)
        for value in sorted(values)[:_MOST]
    )


def _hashed(kind: str, value: str) -> str:
    return sha256_hex(f"swarmlet/mark/v1\n{kind}\n{value.lower()}".encode("utf-8", "replace"))[:16]


def _built_in(reader: Reader, facts: DeviceFiles) -> tuple[str, ...]:
    """Return the makers' addresses; those of USB adapters, which move between devices, only if alone."""
    fixed = {
        name: interface
        for name, interface in facts.interfaces.items()
        if not reader.exists(f"/sys/class/net/{name}/device/bInterfaceNumber")  # of USB
    }
    return hardware_addresses(fixed) or hardware_addresses(facts.interfaces)


def _assigned(reader: Reader) -> tuple[str, ...]:
    """Return the addresses that a container's settings gave its interfaces."""
    base = "/sys/class/net"
    names = [name for name in reader.names(base) or () if name != "lo"][:_MOST]
    addresses = (reader.text(f"{base}/{name}/address") for name in names)
    return tuple(
        address
        for address in addresses
        if address and address.strip("0:") and not address.startswith(_BY_DOCKER)
    )


def _disks(reader: Reader) -> tuple[str, ...]:
    base = "/sys/block"
    names = [name for name in reader.names(base) or () if not _NO_DISKS.match(name)][: 4 * _MOST]
    return tuple(_serials(reader, (f"{base}/{name}" for name in names)))


def _serials(reader: Reader, disks: Iterable[str]) -> set[str]:
    serials = (
        next(filter(None, (reader.text(f"{disk}/{file}") for file in _DISK_SERIALS)), "") for disk in disks
    )
    return {serial for serial in serials if is_serial(serial)}
