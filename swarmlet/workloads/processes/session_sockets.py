"""Finds out whether the agent's user has a session with sockets: an SSH agent, a session bus, a display.

A process that runs as that user could act as the user through them, so its sandbox has to keep it from them.
"""

from __future__ import annotations

import functools
import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.config.load import foreign_variable

#: Variables that name a socket of the session.
_VARIABLES: Final = ("SSH_AUTH_SOCK", "DBUS_SESSION_BUS_ADDRESS", "DISPLAY")
#: The abstract sockets of session buses and of X11, as the end of a line in ``/proc/net/unix``.
_ABSTRACT: Final = re.compile(r"(?m) @/tmp/(dbus-|\.X11-unix/|\.ICE-unix/)\S*$")


class SessionSockets(NamedTuple):
    """Whether a session has sockets with a path, and whether it has abstract ones, which no mount hides."""

    named: bool = False
    abstract: bool = False


def classify_sockets(addresses: tuple[str, ...], table: str, *, is_logged_in: bool) -> SessionSockets:
    """Return the kinds of sockets in a user's session. Pure.

    Args:
        addresses: The values of the variables that name such sockets.
        table: The text of ``/proc/net/unix``.
        is_logged_in: Whether the user has a directory in ``/run/user``.
    """
    if not is_logged_in and not addresses:
        return SessionSockets()
    is_named = any(address.startswith("@") or "abstract=" in address for address in addresses)
    return SessionSockets(named=True, abstract=is_named or _ABSTRACT.search(table) is not None)


@functools.lru_cache(maxsize=1)
def find_session_sockets(_second: int) -> SessionSockets:
    """Return the kinds of sockets in the session of this process's user; calls in one second share a look."""
    addresses = tuple(filter(None, map(foreign_variable, _VARIABLES)))
    is_logged_in = os.path.isdir(f"/run/user/{os.geteuid()}")  # noqa: PTH112 - a unit closes /run/user
    try:
        table = Path("/proc/net/unix").read_text(errors="replace") if addresses or is_logged_in else ""
    except OSError:
        table = ""
    return classify_sockets(addresses, table, is_logged_in=is_logged_in)
