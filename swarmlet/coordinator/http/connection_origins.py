"""Records who opened a connection, from before its first byte to its end.

aiohttp does everything else. On the admin socket, the kernel names the user.
"""

from __future__ import annotations

import asyncio
import os
import pwd
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from aiohttp import web

from swarmlet.clock import SystemClock
from swarmlet.coordinator.control.access.roles import Access, Role, role_of
from swarmlet.errors import Code, error
from swarmlet.system.caller import Caller, judge

boot = SystemClock().boot
#: Seconds for which the name of a user is cached: there may be many requests a second.
_NAMED_S = 60


class Accepted(asyncio.Protocol):
    """Passes one connection's events on to aiohttp.

    Args:
        runner: The runner of the application, which was set up.
        who: Returns the client of a connection from its socket; by default, the user that the kernel names.
    """

    def __init__(self, runner: web.BaseRunner, who: Callable[[Any], object] | None = None) -> None:
        assert runner.server is not None  # noqa: S101 - see the argument
        self._http = runner.server()
        self._find_opener = who or judge
        self.opener: object = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Find who opened the connection, then pass it on."""
        self.opener = self._find_opener(transport.get_extra_info("socket"))
        self._http.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        """Pass data on."""
        self._http.data_received(data)

    def eof_received(self) -> None:
        """Pass on the end of the data."""
        self._http.eof_received()

    def pause_writing(self) -> None:
        """Pass on that the client reads slowly."""
        self._http.pause_writing()

    def resume_writing(self) -> None:
        """Pass on that the client has caught up."""
        self._http.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        """Pass on the end of the connection."""
        self._http.connection_lost(exc)


def opener(request: web.Request) -> object:
    """Return who opened the connection of a request, as found when the connection was accepted."""
    accepted = None if request.transport is None else request.transport.get_protocol()
    return accepted.opener if isinstance(accepted, Accepted) else None


def local_user(request: web.Request) -> Access:
    """Return the access of the local user who opened the connection of a request."""
    caller = opener(request)
    if not isinstance(caller, Caller):
        raise error(Code.FORBIDDEN, user="(unknown, because the client has exited)", role="admin")
    role = Role.NONE if caller.confined else role_of(caller.uid, os.geteuid())
    name = _name(caller.uid, int(boot() // _NAMED_S))
    shown = f"{name} in a sandbox" if caller.confined else name
    return Access(f"uid:{caller.uid}", shown, role, exec=True, is_local=True)


@lru_cache(maxsize=64)
def _name(uid: int, _while: int) -> str:
    """Return the name of a user, which is looked up once for each value of ``_while``."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
