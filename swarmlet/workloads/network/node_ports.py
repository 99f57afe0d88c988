"""Opens published ports on this node, for the replicas that run here."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import select
import socket
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from swarmlet import _native
from swarmlet.errors import SwarmletError
from swarmlet.link.happy_eyeballs import PAUSE_S
from swarmlet.link.network_messages import NodePort
from swarmlet.link.port_gate import Gate
from swarmlet.link.published_sockets import open_port
from swarmlet.link.stream_targets import DatagramsTarget
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.admission import choose_port_clients
from swarmlet.system.port_holders import Use, holder_of, mark
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.forwarder import Forwarder

#: Seconds until a port that could not be opened is tried again, after a first try that comes sooner.
_RETRY_S: Final = 5.0


class _Closed(NamedTuple):
    """Why a port is not open, and the program that has it."""

    why: str
    holder: str = ""


class NodePorts:
    """The ports of this node; ``changed`` gets the id of a workload when one of its ports opens or fails."""

    def __init__(self, forwarder: Forwarder, spawn: Spawn, changed: Callable[[str], None]) -> None:
        self._forwarder = forwarder
        self._spawn = spawn
        self._changed = changed
        self._servers: dict[str, dict[NodePort, asyncio.Task[None]]] = {}
        #: Why each port that was tried is not open; ``None`` if it is.
        self._states: dict[NodePort, _Closed | None] = {}

    def follow(self, wanted: Mapping[str, Collection[NodePort]]) -> None:
        """Have these ports of some workloads, by their ids, and no others of theirs."""
        for workload_id, rows in wanted.items():  # first, because a port may pass to another workload
            for row in self._servers.get(workload_id, {}).keys() - rows:
                self._servers[workload_id].pop(row).cancel()
                self._states.pop(row, None)
        for workload_id, rows in wanted.items():
            servers = self._servers.pop(workload_id, {})
            if rows:
                self._servers[workload_id] = {
                    row: servers.get(row) or self._spawn(self._serve(row)) for row in dict.fromkeys(rows)
                }

    def opened(self, workload_id: str) -> tuple[int, ...]:
        """Return the open ports of a workload."""
        return tuple(
            sorted({row.port.publish or 0 for row, closed in self._tried(workload_id) if not closed})
        )

    def closed(self, workload_id: str) -> dict[int, str]:
        """Return why those ports of a workload are not open that are the only way to it."""
        tried = self._tried(workload_id)
        return {row.port.publish or 0: closed.why for row, closed in tried if closed and row.is_sole}

    def _tried(self, workload_id: str) -> list[tuple[NodePort, _Closed | None]]:
        rows = sorted(self._servers.get(workload_id, ()), key=lambda row: row.port.publish or 0)
        return [(row, self._states[row]) for row in rows if row in self._states]

    def problems(self, workload_id: str) -> Iterator[str]:
        """Yield a sentence for each port of a workload that takes no connections."""
        for row, closed in self._tried(workload_id):
            if closed:
                other_way = "" if row.is_sole else "; the same port on the coordinator is not affected"
                yield f"port {row.port.publish} is {closed.why}{closed.holder}{other_way}"
            elif self._forwarder.is_full(row.port.publish or 0):
                yield (
                    f"port {row.port.publish} has reached its connection limit on this node,"
                    " and refuses new connections"
                )

    async def _serve(self, row: NodePort) -> None:
        number, port = row.port.publish or 0, row.port
        while True:
            try:
                with open_port(ANY_IPV4, number, port.address or "", is_udp=port.is_udp) as server:
                    self._note(row, None)
                    if port.is_udp:
                        await self._pass_datagrams(server, row)
                    with mark(server.getsockname()[0], number, Use.NODE_PORT):
                        await self._forwarder.accept(
                            server, number, partial(self._forwarder.to_port, row=row), _gate_of(row)
                        )
            except OSError as failure:
                pause_s = _RETRY_S if row in self._states else PAUSE_S
                self._note(row, await asyncio.to_thread(_why_closed, row, failure))
                await asyncio.sleep(pause_s)

    def _note(self, row: NodePort, closed: _Closed | None) -> None:
        self._states[row] = closed
        self._changed(row.workload_id)

    async def _pass_datagrams(self, server: socket.socket, row: NodePort) -> None:
        """Pass datagrams to one replica while that is ready, and then to the next, until cancelled."""
        while True:
            for assignment_id in [*self._forwarder.ready.get(row.workload_id, ())]:
                with contextlib.suppress(SwarmletError, _native.NativeError):
                    await self._pass_to(server, row, assignment_id)
            await asyncio.sleep(PAUSE_S)

    def _is_ready(self, row: NodePort, assignment_id: str) -> bool:
        return assignment_id in self._forwarder.ready.get(row.workload_id, ())

    async def _pass_to(self, server: socket.socket, row: NodePort, assignment_id: str) -> None:
        gate = _gate_of(row)
        target = DatagramsTarget(assignment_id, row.port.port, gate.admits_outsiders())
        async with self._forwarder.open_target(target) as replica:
            assert replica.sink is not None  # noqa: S101 - a port has a socket
            with socket.socket(fileno=os.dup(replica.sink)) as stream:
                try:
                    gate.listen_datagrams(stream, server)
                    hangup = select.poll()
                    hangup.register(stream, select.POLLHUP)
                    while self._is_ready(row, assignment_id) and not hangup.poll(0):  # noqa: ASYNC110 - a restart takes longer
                        await asyncio.sleep(PAUSE_S)
                finally:
                    stream.shutdown(socket.SHUT_RDWR)  # which ends both native threads


def _gate_of(row: NodePort) -> Gate:
    return Gate(choose_port_clients(row.port, is_guarded=True, runs_here=True))


def _why_closed(row: NodePort, failure: OSError) -> _Closed:
    if failure.errno == errno.EADDRINUSE:
        return _Closed(
            "in use", holder_of(row.port.publish or 0, row.port.address or "::", udp=row.port.is_udp)
        )
    if failure.errno == errno.EACCES:
        setting = f"net.ipv4.ip_unprivileged_port_start={row.port.publish}"
        return _Closed(
            "not allowed for the agent's user;"
            f" to allow it, run  sysctl {setting}  or  swarmlet join --at-boot  as root"
        )
    return _Closed(f"closed ({os.strerror(failure.errno or errno.EIO).lower()})")
