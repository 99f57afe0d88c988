"""Connects the clients of published ports to one container, from sockets in its own network.

A connection that the node makes itself comes from the container's gateway, which programs trust as local.
So an outside client arrives under its own address or under a stand-in, or is refused.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
from collections.abc import Callable
from typing import Final

from swarmlet.link import netlink
from swarmlet.link.published_sockets import IP_PKTINFO
from swarmlet.model.admission import PRIVATE, STAND_IN, STAND_INS, is_among
from swarmlet.model.spec import Isolation
from swarmlet.model.workload import WorkloadSpec
from swarmlet.workloads.containers.identity import helper_names
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.socket_helper import FAILURES, TRANSPARENT, SocketHelper, reason_of
from swarmlet.workloads.network.application import RETRY_S, Parts
from swarmlet.workloads.streams.stream_router import connected, open_datagrams

#: The address at which a container sees visitors arrive, which no host has (RFC 7600).
VISITED: Final = "192.0.0.8"
#: Lets the kernel choose a port when it connects, so that it can use one again soon (ip(7)).
_BIND_ADDRESS_NO_PORT: Final = 24
#: Seconds for which private clients wait for a helper; later ones arrive from the gateway until it runs.
_INVITE_S: Final = 3.0
#: The helper's request for a UDP socket, and the sockets of one port: each serves 254 outside clients.
_UDP: Final = b"u"
_UDP_SOCKETS: Final = 4


class Visitors:
    """The way into one running container, until :meth:`close`. The first client starts a helper there."""

    def __init__(self, run: ContainerRun, parts: Parts, changed: Callable[[], None]) -> None:
        self._changed = changed
        self._run = run
        self._parts = parts
        #: Why the helper did not start.
        self.trouble = ""
        self._helper: SocketHelper | None = None
        self._starting: asyncio.Task[None] | None = None
        self._start_after = self._wait_until = 0.0
        self._own_address = VISITED
        self._is_closed = False

    async def connect(self, spec: WorkloadSpec, visitor: str, port: int) -> socket.socket | None:
        """Return a connection for the client with the IPv4 address ``visitor``.

        Return ``None`` for a private client whose address the container cannot see.

        Raises:
            OSError: The container does not accept the connection of an outside client.
        """
        is_private, shows_addresses = is_among(visitor, PRIVATE), _shows_addresses(spec)
        if is_private and not shows_addresses:
            return None
        helper = await self._wait_for_helper(spec, is_patient=not is_private)
        if helper is not None and shows_addresses:
            with contextlib.suppress(OSError):  # the program may listen at its own address alone
                return await connected(await _bind_socket(helper, visitor), (VISITED, port))
        if is_private:
            return None
        if helper is None:
            raise OSError(errno.ENETUNREACH, self.trouble)
        return await connected(await _bind_socket(helper, STAND_IN), (self._own_address, port))

    async def open_datagrams(self, spec: WorkloadSpec, port: int) -> socket.socket:
        """Return a stream that passes datagrams to a port; outside clients get addresses of stand-ins.

        Without a helper the stream serves private clients alone, and ends when it is time for another try.

        Raises:
            SwarmletError: ``SWL-519``: the container has no such port.
        """
        helper, inside = await self._wait_for_helper(spec, is_patient=True), list[int]()
        with contextlib.ExitStack() as sockets:
            with contextlib.suppress(OSError):
                while helper is not None and len(inside) < _UDP_SOCKETS:
                    (descriptor,) = await helper.ask(_UDP)
                    made = sockets.enter_context(socket.socket(fileno=descriptor))
                    made.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
                    inside.append(descriptor)
            stream = await open_datagrams(self._run, port, spec, (inside, self._own_address, port))
        if not inside:
            asyncio.get_running_loop().call_later(RETRY_S[1], _end_stream, stream)
        return stream

    def close(self) -> None:
        """End the helper; one that is starting ends when it has started."""
        self._is_closed = True
        if self._helper is not None:
            self._helper.close()
        self._helper = None

    async def _wait_for_helper(self, spec: WorkloadSpec, *, is_patient: bool) -> SocketHelper | None:
        if self._helper is None or self._helper.ended.done():
            now = asyncio.get_running_loop().time()
            if self._starting is None or self._starting.done():
                if now < self._start_after:
                    return None
                self._starting, self._wait_until = (
                    self._parts.spawn(self._start_helper(spec)),
                    now + _INVITE_S,
                )
            await asyncio.wait(
                [self._starting], timeout=None if is_patient else max(0.0, self._wait_until - now)
            )
        return self._helper

    async def _start_helper(self, spec: WorkloadSpec) -> None:
        holder, (_, name) = (
            self._run.network_of or self._run.container_id,
            helper_names(self._run.container_id),
        )
        self._helper = None
        try:
            with contextlib.ExitStack() as unfinished:
                helper = await self._parts.helpers.beside(holder, name, configures=True)
                unfinished.callback(helper.close)
                await helper.configure(netlink.make_local(VISITED), netlink.make_local(STAND_INS))
                if _shows_addresses(spec):
                    await helper.configure(*netlink.answers_stay_here(VISITED))
                inspected = await self._parts.engine.ask(f"/containers/{holder}/json")
                unfinished.pop_all()
            networks = (inspected["NetworkSettings"].get("Networks") or {}).values()
            self._own_address = next(filter(None, (one.get("IPAddress") for one in networks)), VISITED)
            self._helper, self.trouble = helper, ""
        except FAILURES as failure:
            self.trouble = reason_of(failure)
            self._start_after = asyncio.get_running_loop().time() + RETRY_S[1]
        if self._is_closed:
            self.close()
        self._changed()


def _shows_addresses(spec: WorkloadSpec) -> bool:
    """Return whether a container may get the routing rule by which it sees the addresses of its clients.

    A VPN has rules of its own, and a strict container learns nothing about other hosts.
    """
    has_routes = (spec.container and spec.container.net_admin) or (spec.together and spec.together.network_of)
    return spec.isolation is Isolation.DEFAULT and not has_routes


async def _bind_socket(helper: SocketHelper, address: str) -> socket.socket:
    """Return a TCP socket of the helper's network that has any IPv4 address."""
    with contextlib.ExitStack() as unfinished:
        made = unfinished.enter_context(await helper.tcp_socket(TRANSPARENT))
        made.setsockopt(socket.IPPROTO_IP, _BIND_ADDRESS_NO_PORT, 1)
        made.bind((address, 0))
        unfinished.pop_all()
    return made


def _end_stream(stream: socket.socket) -> None:
    with contextlib.suppress(OSError):  # it is closed already
        stream.shutdown(socket.SHUT_RDWR)
