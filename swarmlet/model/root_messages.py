"""The messages between an agent and its root helper, before the parts of ``model/exec_frames.py``. Pure.

The helper is the installed program, and the agent may be a later update of it. So these messages keep their
meaning in all versions. Each is JSON after its length (4 bytes, big endian).
"""

from __future__ import annotations

import struct
from typing import Final

import msgspec

#: Where systemd listens for the helper.
SOCKET: Final = "/run/swarmlet-root.sock"
#: Makes ``swarmlet`` the helper. The next argument is its caller: a unit of systemd, or :data:`PARENT`.
AS_HELPER: Final = "--as-root-helper"
PARENT: Final = "parent"
LENGTH: Final = struct.Struct(">I")
MOST_BYTES: Final = 4 * 1024 * 1024


class Greeting(msgspec.Struct, frozen=True, omit_defaults=True):
    """The helper's first message. The caller repeats ``challenge``, which is empty if it is refused."""

    challenge: bytes = b""


class RootRequest(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """What the helper does as root.

    Attributes:
        command: A program and its arguments; none starts root's login shell.
        terminal: Rows and columns of the command's terminal; without them the command has pipes.
        reboot: Whether to reboot the machine instead.
    """

    command: tuple[str, ...] = ()
    terminal: tuple[int, int] | None = None
    reboot: bool = False


def pack_message(message: Greeting | RootRequest) -> bytes:
    """Return a message with its length."""
    data = msgspec.json.encode(message)
    return LENGTH.pack(len(data)) + data


def read_length(head: bytes) -> int:
    """Return the length of the next message; raises ``ValueError`` for other bytes, or too long a message."""
    if len(head) != LENGTH.size or (length := int(LENGTH.unpack(head)[0])) > MOST_BYTES:
        raise ValueError("the message has an invalid length")
    return length
