"""Looks up the hosts to which the ``ExternalName`` of Kubernetes leads: a hosts file has addresses alone."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Collection
from typing import Final

from swarmlet.workloads.drivers import Spawn

#: Seconds between two lookups of a host, and for which the start of a container waits for the first one.
_AGAIN_S: Final = 30.0
_WAIT_S: Final = 2.0


class ExternalNames:
    """The addresses of some hosts; ``changed`` is called after each lookup."""

    def __init__(self, spawn: Spawn, changed: Callable[[], None]) -> None:
        self._spawn = spawn
        self._changed = changed
        #: The last address of each host; it stays while lookups fail.
        self.addresses: dict[str, str] = {}
        self._lookups: dict[str, tuple[asyncio.Task[None], asyncio.Event]] = {}

    def follow(self, hosts: Collection[str]) -> None:
        """Keep the addresses of these hosts, and of no others."""
        for host in self._lookups.keys() - hosts:
            self._lookups.pop(host)[0].cancel()
            self.addresses.pop(host, None)
        for host in hosts - self._lookups.keys():
            tried = asyncio.Event()
            self._lookups[host] = self._spawn(self._keep(host, tried)), tried

    async def settled(self) -> None:
        """Wait a moment until each host was looked up once."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_WAIT_S):
                for _, tried in [*self._lookups.values()]:
                    await tried.wait()

    def is_unknown(self, host: str) -> bool:
        """Return whether a host was looked up in vain."""
        return host in self._lookups and self._lookups[host][1].is_set() and host not in self.addresses

    async def _keep(self, host: str, tried: asyncio.Event) -> None:
        loop = asyncio.get_running_loop()
        while True:
            with contextlib.suppress(OSError):  # as bytes, it needs no codec
                answers = await loop.getaddrinfo(host.encode(), None, family=socket.AF_INET)
                found = [str(answer[4][0]) for answer in answers]
                if self.addresses.get(host) not in found:
                    self.addresses[host] = found[0]
            tried.set()
            self._changed()
            await asyncio.sleep(_AGAIN_S)
