"""Joins two connections of this machine. The native extension moves the bytes."""

from __future__ import annotations

import asyncio

from swarmlet import _native


class Splices:
    """The joined connections on the running event loop; the first one starts a thread."""

    def __init__(self) -> None:
        self._splicer: _native.Splicer | None = None
        self._ends: dict[int, asyncio.Future[None]] = {}
        self._free: list[int] = []

    def join(self, one: int, other: int) -> asyncio.Future[None]:
        """Copy between two sockets until both have ended; the caller may close its descriptors at once.

        Raises:
            NativeError: ``carry-failed``.
        """
        loop = asyncio.get_running_loop()
        if self._splicer is None:
            self._splicer = _native.Splicer()
            loop.add_reader(self._splicer.event_fd, self._settle, self._splicer)
        number = self._free[-1] if self._free else len(self._ends)
        self._splicer.add(number, one, other)
        del self._free[-1:]
        ended = self._ends[number] = loop.create_future()
        return ended

    def close(self) -> None:
        """End all connections."""
        if self._splicer is not None:
            asyncio.get_running_loop().remove_reader(self._splicer.event_fd)
            self._splicer = None

    def _settle(self, splicer: _native.Splicer) -> None:
        for number in splicer.take_ended():
            self._free.append(number)
            if not (ended := self._ends.pop(number)).done():
                ended.set_result(None)
