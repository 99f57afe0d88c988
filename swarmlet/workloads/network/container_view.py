"""Reaches into the network of one running container: its ports, its hosts file, and its visitors."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Callable, Collection, Mapping
from typing import Final

from swarmlet.link import netlink
from swarmlet.system.socket_table import SocketTable
from swarmlet.workloads.containers import socket_helper
from swarmlet.workloads.containers.identity import helper_names
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.socket_helper import FAILURES, SocketHelper, reason_of
from swarmlet.workloads.network.addresses import MIRROR, with_first_number, with_names
from swarmlet.workloads.network.application import RETRY_S, Parts
from swarmlet.workloads.network.visitors import Visitors

#: The container can write to its hosts file; a larger one is left alone.
_MOST_HOSTS: Final = 256 * 1024


class ContainerView:
    """What the agent has of a container's network, until :meth:`close`; news of it call ``changed``."""

    def __init__(self, run: ContainerRun, parts: Parts, changed: Callable[[], None]) -> None:
        self._changed = changed
        self._run = run
        self._parts = parts
        self._holder = run.network_of or run.container_id
        self._is_closed = self.is_ending = False
        #: The container's address in each network; ``None`` until that is known.
        self.addresses: dict[str, str] | None = None
        self.sockets: SocketTable | None = None
        #: Why the agent cannot look into it.
        self.trouble = ""
        self._hosts: int | None = None
        self._routed = frozenset[str]()
        #: The names outside the cluster that its hosts file has had.
        self.external_names: set[str] = set()
        self._written: Mapping[str, str] | None = None
        self._looking: asyncio.Task[None] | None = None
        self.visitors = Visitors(run, parts, changed)

    def look(self, *, inside: bool, networks: frozenset[str] = frozenset()) -> None:
        """Begin to find its addresses; with ``inside`` also its sockets and its hosts file.

        It gets a route to each of ``networks``, whose addresses the helper of its application has.
        """
        unrouted = frozenset() if self._run.network_of else networks - self._routed
        is_due = self.addresses is None or (inside and self.sockets is None) or unrouted
        if is_due and (self._looking is None or self._looking.done()):
            self._looking = self._parts.spawn(self._look(unrouted, inside=inside or bool(unrouted)))

    def write_names(self, names: Mapping[str, str], ours: Collection[str]) -> None:
        """Bring its hosts file up to date, in place: the engine has mounted that very file."""
        if self._hosts is None or names == self._written:
            return
        with contextlib.suppress(OSError):  # a full disk; the next look tries again
            before = os.pread(self._hosts, _MOST_HOSTS, 0)
            ours, own = {*ours, *self.external_names}, (self.addresses or {}).values()
            after = with_names(before.decode("latin-1"), names, ours, own).encode("latin-1")
            if after != before and len(before) < _MOST_HOSTS:
                os.ftruncate(self._hosts, os.pwrite(self._hosts, after, 0))
            self._written = names

    def close(self) -> None:
        """Let go of the network. A helper that is starting ends when it has started."""
        self._is_closed = True
        self.visitors.close()
        if self.sockets is not None:
            self.sockets.close()
        if self._hosts is not None:
            os.close(self._hosts)
        self.sockets = self._hosts = None

    async def _look(self, networks: frozenset[str], *, inside: bool) -> None:
        pause_s = RETRY_S[0]
        while not self._is_closed:
            try:
                inspected = await self._parts.engine.ask(f"/containers/{self._holder}/json")
                joined = inspected["NetworkSettings"].get("Networks") or {}
                self.addresses = {name: str(one.get("IPAddress") or "") for name, one in joined.items()}
                self._changed()
                if inside:
                    await self._look_inside(networks)
            except FAILURES as failure:
                self.trouble = reason_of(failure) if pause_s > RETRY_S[0] else ""  # it may just have ended
                await asyncio.wait([self._run.ended], timeout=pause_s)
                pause_s = min(2 * pause_s, RETRY_S[1])
            else:
                self.trouble = ""
                break
        self._settle()

    async def _look_inside(self, networks: frozenset[str]) -> None:
        name, _ = helper_names(self._run.container_id)
        with contextlib.closing(
            await self._parts.helpers.beside(self._holder, name, configures=bool(networks))
        ) as helper:
            with contextlib.suppress(OSError):  # it still has its names
                await self._route(helper, networks)
            self._routed |= networks
            if self.sockets is None:
                (kernel,) = await helper.ask(socket_helper.DIAGNOSIS)
                self.sockets = SocketTable(socket.socket(fileno=kernel))
            if self._hosts is None and not self._run.network_of:
                with contextlib.suppress(OSError):  # it keeps the names that it began with
                    (self._hosts,) = await helper.ask(socket_helper.HOSTS)
        await self._parts.engine.remove(name)
        self._written = None  # Podman rewrites the file when a container leaves

    async def _route(self, helper: SocketHelper, networks: Collection[str]) -> None:
        own = next(filter(None, (self.addresses or {}).values()), "")
        source = with_first_number(own, MIRROR) if networks and own and self._parts.engine.podman else ""
        if source:
            await helper.configure(netlink.further_address(netlink.LOOPBACK, source))
        for network in networks:
            await helper.configure(netlink.on_link(await helper.interface(), network, source))

    def _settle(self) -> None:
        if self._is_closed:
            self.close()
        self._changed()
