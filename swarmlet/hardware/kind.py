"""Decides the kind of a device from all signs, the most reliable first, and names the deciding sign. Pure.

A virtual machine declares itself; a device tree names its board; firmware's chassis number comes last, since
makers often leave a preset value there. The board has precedence over the container around it: a swarmlet in
a container on a Raspberry Pi runs on a ``raspberry_pi_4``. The kind is ``container`` when nothing of the
machine below is visible, or when the container has a part of a machine whose whole size would mislead.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from swarmlet.hardware.parse_board import Signs, board_type, is_virtual

#: Chassis types of the SMBIOS specification (DSP0134, table 17), with the common name of such a machine.
CHASSIS = {
    **dict.fromkeys((8, 9, 10, 11, 14, 30, 31, 32), "laptop"),
    **dict.fromkeys((3, 4, 5, 6, 7, 13, 15, 16, 24, 35, 36), "desktop"),
    **dict.fromkeys((17, 23, 25, 28, 29), "server"),
    **dict.fromkeys((33, 34), "embedded_pc"),
}
#: The values in firmware that nobody set: "other", "unknown" and "desktop".
_UNCHOSEN = frozenset({None, "", "1", "2", "3"})
#: The ``chassis-type`` of a device tree (Devicetree Specification, "Root node"); other values are boards.
FORMS = {
    "laptop": "laptop", "convertible": "laptop", "tablet": "laptop", "desktop": "desktop",
    "all-in-one": "desktop", "server": "server",
}  # fmt: skip

#: Makers' names of machines that have a device tree but are no boards.
_PORTABLE = re.compile(r"book\b|laptop|thinkpad|mnt reform|yoga|surface", re.IGNORECASE)
_DESKTOP = re.compile(r"\b(imac|mac (mini|studio|pro))\b", re.IGNORECASE)
#: Names that only servers have, in product, board or vendor.
_SERVER = re.compile(
    r"server|poweredge|proliant|primergy|thinksystem|system x3|sun fire|\bucs[bcx]-|asrock ?rack|"
    r"\bsys-[a-z]?\d|\bas -\d|apollo \d|synergy \d",
    re.IGNORECASE,
)
#: Processors that are made for servers, and small processors that no server has.
_SERVER_CPU = re.compile(
    r"epyc|xeon\(r\) (platinum|gold|silver|bronze|6\d{3})|neoverse|thunderx", re.IGNORECASE
)
_SMALL_CPU = re.compile(
    r"celeron|pentium|atom\(tm\)( cpu +| processor )?[dnxz]|\bn\d{2,3}\b|athlon", re.IGNORECASE
)
#: Machines whose limited containers count as containers. A container on a laptop counts as the laptop, since
#: it disappears with the laptop.
_DIVIDED = frozenset({"server", "desktop"})


class DeviceKind(NamedTuple):
    """A kind of device, ``None`` when it is unknown.

    ``reason`` describes the deciding sign; empty for a board, whose model is its name.
    """

    name: str | None
    reason: str = ""


def judge(signs: Signs) -> DeviceKind:
    """Return the kind of device, such as ``raspberry_pi_4``, ``laptop`` or ``virtual_machine``."""
    decided = next((kind for rule in _RULES if (kind := rule(signs)) is not None), DeviceKind(None))
    if decided.name in _DIVIDED and signs.container and signs.part:
        return DeviceKind("container", f"limited to part of a {decided.name}")
    return decided


def _virtual(signs: Signs) -> DeviceKind | None:
    if is_virtual(signs):
        return DeviceKind("virtual_machine", "reported by the firmware")
    return DeviceKind("virtual_machine", "the CPU reports a hypervisor") if signs.hypervisor else None


def _board(signs: Signs) -> DeviceKind | None:
    """Return the kind of a machine that names its board."""
    board = board_type(signs.model, signs.compatible) if signs.model else None
    if board is None:
        return None
    return (None if board.startswith(("raspberry_pi", "jetson")) else _other_than_board(signs)) or DeviceKind(
        board
    )


def _other_than_board(signs: Signs) -> DeviceKind | None:
    """Return the kind of a device with a device tree that is no board; a battery alone makes no laptop."""
    if signs.form is not None:
        kind = FORMS.get(signs.form)
        return None if kind is None else DeviceKind(kind, "reported by the device tree")
    if _DESKTOP.search(signs.model or ""):
        return DeviceKind("desktop", "based on the product name")
    if not signs.battery:
        return None
    if signs.lid:
        return DeviceKind("laptop", "it has a battery and a lid")
    is_portable = _PORTABLE.search(signs.model or "") or any(
        name.startswith("google,") for name in signs.compatible
    )
    if is_portable or chassis_type(signs.chassis) == "laptop":
        return DeviceKind("laptop", "it has a battery and a laptop's product name")
    return None


def _battery(signs: Signs) -> DeviceKind | None:
    """Return the kind of a personal computer with a battery: a laptop, even if its firmware contradicts."""
    is_server = signs.packages > 1 or _is_named_server(signs) or _SERVER_CPU.search(signs.cpu or "")
    if not signs.battery or is_server:
        return None
    chassis = chassis_type(signs.chassis)
    contradiction = "" if chassis in {"laptop", None} else f", although the firmware reports {chassis}"
    return DeviceKind("laptop", f"it has a battery{contradiction}")


def _named_server(signs: Signs) -> DeviceKind | None:
    return DeviceKind("server", "based on the product name") if _is_named_server(signs) else None


def _is_named_server(signs: Signs) -> bool:
    return any(_SERVER.search(name) for name in signs.dmi)


def _chassis(signs: Signs) -> DeviceKind | None:
    """Return the kind by the chassis in firmware, unless another sign contradicts."""
    kind = chassis_type(signs.chassis)
    if kind == "laptop" and signs.battery is False and not (signs.mains or signs.lid):
        return DeviceKind("desktop", "it has no battery and no lid, although the firmware reports laptop")
    if kind == "server" and signs.packages == 1 and _SMALL_CPU.search(signs.cpu or ""):
        return DeviceKind("desktop", "it has a low-end CPU, although the firmware reports server")
    if signs.dmi and signs.chassis in _UNCHOSEN and _SERVER_CPU.search(signs.cpu or ""):
        return DeviceKind("server", "it has a server CPU")
    return None if kind is None else DeviceKind(kind, "reported by the firmware")


def _sockets(signs: Signs) -> DeviceKind | None:
    return DeviceKind("server", "it has more than one CPU package") if signs.packages > 1 else None


def _in_container(signs: Signs) -> DeviceKind | None:
    """Return the kind inside a container: only phones and boards have certain cores."""
    if not signs.container:
        return None
    if re.search(r"cortex-a", signs.cpu or "", re.IGNORECASE) and not signs.dmi:
        return DeviceKind("board", "its CPU is typical of single-board computers")
    return DeviceKind("container", "the container hides the hardware")


_RULES: tuple[Callable[[Signs], DeviceKind | None], ...] = (
    _virtual, _board, _battery, _named_server, _chassis, _sockets, _in_container,
)  # fmt: skip


def chassis_type(text: str | None) -> str | None:
    """Return the kind of device for a chassis number, or ``None`` when the number says nothing."""
    is_number = text is not None and text.isascii() and text.isdigit() and len(text) <= 3
    return CHASSIS.get(int(text)) if text and is_number else None
