"""Joins two connections of this machine. The native extension moves the bytes."""

from __future__ import annotations

import asyncio
import itertools
import socket
from collections.abc import Callable
from typing import NamedTuple

from swarmlet import _native
from swarmlet.link.published_sockets import reset
from swarmlet.link.stream_descriptors import Reuse

#: Gets a connection that a shortcut could not take, and whether only a spare socket was lacking.
Take = Callable[[socket.socket, bool], None]


class Shortcut(NamedTuple):
    """Lets the native thread join ``callers`` with ``targets``.

    It reaches an address by the spare sockets of a ``network``, and a name by the idle streams of that name.
    """

    network: int
    callers: tuple[str, ...]
    targets: tuple[tuple[str, int] | str, ...]


class Splices:
    """The joined connections on the running event loop; the first one starts a thread."""

    def __init__(self, most_by_shortcuts: int = 0) -> None:
        self._most_by_shortcuts = most_by_shortcuts
        self._splicer: _native.Splicer | None = None
        self._ends: dict[int, asyncio.Future[None]] = {}
        self._free: list[int] = []
        self._takers: dict[int, Take] = {}
        #: Returns a number for a listener or a network.
        self.new_key = itertools.count().__next__

    def join(self, one: int, other: int) -> asyncio.Future[None]:
        """Copy between two sockets until both have ended; the caller may close its descriptors at once.

        Raises:
            NativeError: ``carry-failed``.
        """
        number = self._free[-1] if self._free else len(self._ends)
        self._started().add(number, one, other)
        del self._free[-1:]
        ended = self._ends[number] = asyncio.get_running_loop().create_future()
        return ended

    def set_shortcut(self, key: int, server: socket.socket, shortcut: Shortcut, take: Take) -> None:
        """Accept the connections of a socket without Python; raises as :meth:`join`."""
        self._started().set_shortcut(key, server.fileno(), *shortcut)
        self._takers[key] = take

    def remove_shortcut(self, key: int, *, for_good: bool = False) -> None:
        """Stop accepting. Unless it is ``for_good``, connections that are still connecting may be passed."""
        if self._splicer is not None:
            self._splicer.remove_shortcut(key)
        if for_good:
            self._takers.pop(key, None)

    def add_spare(self, network: int, spare: socket.socket) -> None:
        """Give the shortcuts of a network a copy of an unconnected socket; raises as :meth:`join`."""
        if self._splicer is not None:
            self._splicer.add_spare(network, spare.fileno())

    def pooled(self, name: str) -> Reuse:
        """Return what makes a stream wait for the next connection of the shortcuts with this target."""
        return None if self._splicer is None else (self._splicer, name)

    def has_recent(self, address: str, age_s: float) -> bool:
        """Return whether a shortcut has a connection to an address that is younger than ``age_s``."""
        return self._splicer is not None and self._splicer.has_recent(address, int(age_s * 1000))

    def close(self) -> None:
        """End all connections."""
        if self._splicer is not None:
            asyncio.get_running_loop().remove_reader(self._splicer.event_fd)
            self._splicer = None

    def _started(self) -> _native.Splicer:
        if self._splicer is None:
            self._splicer = _native.Splicer(self._most_by_shortcuts)
            asyncio.get_running_loop().add_reader(self._splicer.event_fd, self._settle, self._splicer)
        return self._splicer

    def _settle(self, splicer: _native.Splicer) -> None:
        for number in splicer.take_ended():
            self._free.append(number)
            if not (ended := self._ends.pop(number)).done():
                ended.set_result(None)
        for key, descriptor, lacks_socket in splicer.take_passed():
            client = socket.socket(fileno=descriptor)
            if key in self._takers:
                self._takers[key](client, lacks_socket)
            else:
                reset(client)
