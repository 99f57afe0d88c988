"""Parses the text of /proc and /sys about graphics processors and network interfaces. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

_CLASS = re.compile(r"0x([0-9a-f]{2})([0-9a-f]{2})[0-9a-f]{2}\Z")
#: Classes of the PCI specification (PCI Code and ID Assignment): display controllers and accelerators.
_DISPLAY, _ACCELERATOR = "03", "12"
#: Encryption controllers: AMD's processors have one beside their own graphics, its cards do not.
_ENCRYPTION = "10"
_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}\Z")
_ROUTE_UP = 0x1
_NVIDIA, _AMD, _INTEL = "0x10de", "0x1002", "0x8086"
#: The slots of an Intel processor's own graphics and neural units; a card of Intel's is behind a bridge.
_INTEL_INTEGRATED, _INTEL_BUS = ":00:02.", ":00:"
#: The first byte of the device ids of processors' graphics, which may be in any slot of a virtual machine.
_IN_PROCESSORS = {
    _INTEL: re.compile(r"0x(0[14acdf]|1[69]|22|3[1e]|4[56ce]|5[9a]|64|7d|8[7a]|9[ab]|a7|b0)"),
    _AMD: re.compile(r"0x(1[134569]|9[6-9])"),
}
#: AMD's processors with graphics as large as a card's: Strix Halo.
_AMD_LARGE = frozenset({"0x1586"})
#: ATI's graphics for the consoles of servers: ES1000, Rage XL and the first Radeon.
_AMD_CONSOLES = frozenset({"0x515e", "0x5969", "0x4752", "0x5159", "0x4c59"})


class PciDevice(NamedTuple):
    """One entry of /sys/bus/pci/devices."""

    slot: str
    device_class: str | None
    vendor: str | None
    device: str | None = None
    virtual: bool = False  # a virtual function of another device


class Interface(NamedTuple):
    """One network interface, with the values that its bandwidth and address depend on."""

    speed: str | None = None  # Mbit/s
    wireless: bool = False
    physical: bool = False  # the interface has a device
    lower: tuple[str, ...] = ()  # the interfaces below a bridge, bond or VLAN
    address: str | None = None
    assigned: str | None = None  # addr_assign_type; 0 is the maker's address
    kind: str | None = None  # ARPHRD type; 1 is Ethernet


def base_class(device_class: str | None) -> str:
    """Return the base class in a PCI class such as ``0x030000``, ``03``; empty for any other text."""
    match = _CLASS.match(device_class or "")
    return match[1] if match else ""


def is_of_interest(device_class: str | None) -> bool:
    """Return whether a PCI class matters for graphics processors and other accelerators."""
    return base_class(device_class) in {_DISPLAY, _ACCELERATOR, _ENCRYPTION}


def is_accelerator(device: PciDevice, encrypting: frozenset[str]) -> bool:
    """Return whether workloads can compute on a device, and not only show pictures.

    Args:
        device: The device. Console chips of servers, virtual displays and units inside most processors do not
            count.
        encrypting: The slots, without their function, that have an encryption controller.
    """
    kind = base_class(device.device_class)
    if device.virtual or kind not in {_DISPLAY, _ACCELERATOR} or is_in_processor(device, encrypting):
        return False
    return kind == _ACCELERATOR or (
        device.vendor in {_NVIDIA, _AMD, _INTEL} and device.device not in _AMD_CONSOLES
    )


def is_in_processor(device: PciDevice, encrypting: frozenset[str]) -> bool:
    """Return whether a device is the small graphics or neural unit of a processor; arguments as above."""
    if device.vendor == _AMD and device.device in _AMD_LARGE:
        return False
    ids = _IN_PROCESSORS.get(device.vendor or "")
    if ids and base_class(device.device_class) == _DISPLAY and ids.match(device.device or ""):
        return True
    if device.vendor == _INTEL:
        is_neural = base_class(device.device_class) == _ACCELERATOR and _INTEL_BUS in device.slot
        return is_neural or _INTEL_INTEGRATED in device.slot
    return device.vendor == _AMD and device.slot.partition(".")[0] in encrypting


def accelerators(pci: tuple[PciDevice, ...] | None) -> tuple[PciDevice, ...]:
    """Return the PCI devices that workloads can compute on."""
    encrypting = frozenset(
        device.slot.partition(".")[0]
        for device in pci or ()
        if base_class(device.device_class) == _ENCRYPTION
    )
    return tuple(device for device in pci or () if is_accelerator(device, encrypting))


def is_nvidia(device: PciDevice) -> bool:
    """Return whether NVIDIA made a device."""
    return device.vendor == _NVIDIA


def has_nvidia(pci: tuple[PciDevice, ...] | None, nvidia: int) -> bool:
    """Return whether it is worth loading NVIDIA's library."""
    return nvidia > 0 or any(
        device.vendor == _NVIDIA and base_class(device.device_class) == _DISPLAY for device in pci or ()
    )


def default_interface(routes: str | None, routes6: str | None) -> str | None:
    """Return the interface of the default route with the least metric; IPv4 (/proc/net/route) before IPv6."""
    best: tuple[int, str] | None = None
    for line in (routes or "").splitlines()[1:]:
        fields = line.split()
        if len(fields) < 8 or fields[1] != "00000000" or fields[7] != "00000000":
            continue
        if is_up(fields[3]) and fields[6].isascii() and fields[6].isdigit():
            best = min(best or (1 << 33, ""), (int(fields[6][:10]), fields[0]))
    if best is None:
        for line in (routes6 or "").splitlines():
            fields = line.split()
            if len(fields) < 10 or fields[0].strip("0") or fields[1] != "00" or fields[9] == "lo":
                continue
            if is_up(fields[8]) and re.fullmatch(r"[0-9a-f]{8}", fields[5]):
                best = min(best or (1 << 33, ""), (int(fields[5], 16), fields[9]))
    return best[1] if best else None


def is_up(flags: str) -> bool:
    """Return whether the hexadecimal flags of a route mark it as in use."""
    return re.fullmatch(r"[0-9A-Fa-f]{4,8}", flags) is not None and bool(int(flags, 16) & _ROUTE_UP)


def bandwidth(name: str | None, interfaces: dict[str, Interface], depth: int = 3) -> float | None:
    """Return the link speed of an interface in Mbit/s.

    A bridge, bond or VLAN is as fast as the fastest device below it. A wireless link changes its rate all the
    time, and a virtual one has no real rate: a veth pair reports 10000 whatever carries it. Both return
    ``None``.
    """
    interface = interfaces.get(name or "")
    if interface is None or interface.wireless or depth == 0:
        return None
    if interface.physical:
        return parse_speed(interface.speed)
    speeds = [
        speed for lower in interface.lower if (speed := bandwidth(lower, interfaces, depth - 1)) is not None
    ]
    return max(speeds, default=None)


def parse_speed(text: str | None) -> float | None:
    """Read a link speed; -1 and 4294967295 mean "unknown"."""
    if text is None or not (text.isascii() and text.isdigit() and len(text) <= 8):
        return None
    return float(text) or None


def hardware_addresses(interfaces: dict[str, Interface]) -> tuple[str, ...]:
    """Return the makers' Ethernet addresses of devices, sorted; without random and configured ones."""
    return tuple(
        sorted(
            {
                interface.address
                for interface in interfaces.values()
                if interface.physical
                and interface.kind == "1"
                and interface.assigned == "0"
                and interface.address
                and _MAC.match(interface.address)
                and interface.address.strip("0:")
            }
        )
    )
