"""Asks NetworkManager and systemd-networkd about the connection, over the system's bus (D-Bus 0.43)."""

from __future__ import annotations

import os
import socket
import struct
from typing import Final, NamedTuple

_SOCKET: Final = "/run/dbus/system_bus_socket"
_PATIENCE_S: Final = 1.0
_MOST: Final = 65536
#: NMMetered: 1 and 3 are "yes", set or guessed; 2 and 4 "no"; 0 is "unknown".
_IS_METERED: Final = {1: True, 2: False, 3: True, 4: False}
_BUS, _MANAGER = "org.freedesktop.DBus", "org.freedesktop.NetworkManager"
_NETWORKD: Final = "org.freedesktop.network1"
_REPLY: Final = 2
#: Without this flag the bus starts a missing service for a call.
_NO_AUTO_START: Final = 2


class _Call(NamedTuple):
    """A method call; ``types`` and ``body`` are its arguments."""

    to: str
    path: str
    interface: str
    method: str
    types: bytes = b""
    body: bytes = b""


def is_metered(path: str = _SOCKET) -> bool | None:
    """Return NetworkManager's answer about the connection; ``None`` if it does not run or does not know."""
    arguments = _text(_MANAGER) + _text("Metered", len(_text(_MANAGER)))
    get = _Call(_MANAGER, "/org/freedesktop/NetworkManager", f"{_BUS}.Properties", "Get", b"ss", arguments)
    reply = _reply(get, path)
    return _IS_METERED.get(int.from_bytes(reply[4:], "little")) if reply[:4] == b"\x01u\0\0" else None


def describe_link(index: int, path: str = _SOCKET) -> str:
    """Return what systemd-networkd knows of an interface, as JSON; nothing if it does not run.

    From systemd 261 on that includes the options of a DHCP lease, in hexadecimal.
    """
    manager, number = f"{_NETWORKD}.Manager", struct.pack("<i", index)
    reply = _reply(_Call(_NETWORKD, "/org/freedesktop/network1", manager, "DescribeLink", b"i", number), path)
    return reply[4:-1].decode(errors="replace")


def _reply(call: _Call, path: str) -> bytes:
    """Return the body of the reply to a call; nothing for a refusal, or without a bus."""
    calls = _encoded(_Call(_BUS, "/org/freedesktop/DBus", _BUS, "Hello"), 1) + _encoded(call, 2)
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as bus:
            bus.settimeout(_PATIENCE_S)
            bus.connect(path)
            bus.sendall(b"\0AUTH EXTERNAL " + str(os.geteuid()).encode().hex().encode() + b"\r\n")
            if not bus.recv(_MOST).startswith(b"OK"):
                return b""
            bus.sendall(b"BEGIN\r\n" + calls)
            return _second_reply(bus)
    except (OSError, struct.error, EOFError):
        return b""


def _second_reply(bus: socket.socket) -> bytes:
    while True:
        order, kind, _, _, size, _, fields = struct.unpack("<4B3I", _exactly(bus, 16))
        if order != ord("l") or size + fields > _MOST:
            return b""
        head, body = _exactly(bus, fields + -fields % 8), _exactly(bus, size)
        # The reply to this very call: field 5 of a head, a number.
        if b"\x05\x01u\0\x02\0\0\0" in head:
            return body if kind == _REPLY else b""


def _exactly(bus: socket.socket, size: int) -> bytes:
    received = b""
    while len(received) < size:
        part = bus.recv(size - len(received))
        if not part:
            raise EOFError
        received += part
    return received


def _text(value: str, at: int = 0) -> bytes:
    """Return a string in the form of a message, ``at`` bytes after a multiple of four."""
    return bytes(-at % 4) + struct.pack("<I", len(value)) + value.encode() + b"\0"


def _encoded(call: _Call, serial: int) -> bytes:
    """Return a call as a message."""
    head = b""
    header_fields = (
        (1, b"o", call.path),
        (2, b"s", call.interface),
        (3, b"s", call.method),
        (6, b"s", call.to),
    )
    for code, kind, value in header_fields:
        head += bytes(-len(head) % 8) + bytes([code, 1]) + kind + b"\0" + _text(value)
    if call.types:
        head += bytes(-len(head) % 8) + b"\x08\x01g\0" + bytes([len(call.types)]) + call.types + b"\0"
    start = struct.pack("<4B3I", ord("l"), 1, _NO_AUTO_START, 1, len(call.body), serial, len(head))
    return start + head + bytes(-len(head) % 8) + call.body
