"""Listens on published ports while another coordinator leads, and forwards their traffic to that one.

Only the leader has connections to nodes. A connection that arrives during an election waits for its result.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import select
import socket
from collections.abc import Collection, Iterable, Iterator
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final, NoReturn

from swarmlet import _native
from swarmlet.coordinator.host.local_agent import LocalAgent
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.port_proxy import RelayedPort, forwarded_ports, is_taken_tcp, why_closed
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import SwarmletError
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.interfaces import own_addresses
from swarmlet.link.port_gate import Gate
from swarmlet.link.published_sockets import (
    Acceptor,
    is_broken,
    open_port,
    prepare,
)
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.coordinators import CoordinatorRecord
from swarmlet.system.open_files import most_connections
from swarmlet.system.port_holders import Use, mark

if TYPE_CHECKING:
    from swarmlet.coordinator.peers.group import Group

#: Seconds between two looks at the published ports, and at an open connection.
_LOOK_S: Final = 1.0
#: Most looks at all connections together.
_LOOKS_A_SECOND: Final = 1000
#: Seconds for which a connection waits for a leader that accepts it, for one try, and between two tries.
_LEADER_TIMEOUT_S: Final = 10.0
_CONNECT_S: Final = 2.0
_PAUSE_S: Final = 0.2
#: Most milliseconds until the thread of a UDP port has ended; it usually takes less than one.
_RELEASE_MS: Final = 200
_PIECE: Final = 64 * 1024

logger = logging.getLogger("swarmlet.coordinator.api.group.forwarding")


def shares_ports(bind: str, other_hosts: Iterable[str], own_hosts: Collection[str]) -> bool:
    """Return whether a listener on ``bind`` would take the ports of another coordinator on this machine."""
    is_everywhere = ip_address(bind.partition("%")[0]).is_unspecified
    return any(
        host == bind or (is_everywhere and (is_loopback(host) or host in own_hosts)) for host in other_hosts
    )


class Forwarding:
    """The published ports of a follower.

    Args:
        store: This coordinator's copy of the database.
        group: The coordinators.
        bind: The address to listen on.
        agent: The agent that may hold a port on this machine, and gives it up.
    """

    def __init__(self, store: Store, group: Group, bind: str, agent: LocalAgent) -> None:
        self._agent = agent
        self._store = store
        self._group = group
        self._bind = bind
        self._acceptor = Acceptor(
            min(MOST_CONNECTIONS, most_connections() // 2), logger
        )  # each has two sockets
        self._seen_record = -1
        self._ports: frozenset[RelayedPort] = frozenset()

    async def run(self) -> NoReturn:
        """Serve the published ports until cancelled; they are free again once this has ended."""
        servers: dict[RelayedPort, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                with contextlib.suppress(SwarmletError):  # the ports stay as they are
                    await self._read_ports()
                for closed in servers.keys() - self._ports:
                    servers.pop(closed).cancel()
                for opened in self._ports - servers.keys():
                    servers[opened] = tasks.create_task(self._serve(opened, tasks))
                await asyncio.sleep(_LOOK_S)

    async def _read_ports(self) -> None:
        record = (await self._store.read(queries.head)).seq
        if record == self._seen_record:
            return
        ports = await self._store.read(lambda db: forwarded_ports(queries.workloads(db)))
        if ports:
            coordinators = await self._store.read(queries.coordinators)
            others = [_host(other) for other in coordinators if other.number != self._group.own.number]
            if not others or shares_ports(self._bind, others, [own.address for own in own_addresses()]):
                ports = frozenset()
        self._seen_record, self._ports = record, ports

    async def _serve(self, relayed: RelayedPort, tasks: asyncio.TaskGroup) -> None:
        """Serve a port; one that cannot be opened is tried again and again."""
        port, address, gate = relayed.port, relayed.address, Gate(relayed.clients)
        logged = None
        while True:
            try:
                await (
                    self._pass_datagrams(port.number, address, gate)
                    if port.is_udp
                    else self._accept(port.number, address, gate, tasks)
                )
            except OSError as failure:
                if is_taken_tcp(port, failure) and await self._agent.give_up(self._bind, port.number):
                    continue
                if failure.errno != logged:
                    extra = {"port": port.number, "why": await why_closed(port, self._bind, failure)}
                    logger.warning("a published port is not served", extra=extra)
                logged = failure.errno
                await asyncio.sleep(_LOOK_S)

    async def _accept(self, port: int, address: str, gate: Gate, tasks: asyncio.TaskGroup) -> NoReturn:
        with (
            open_port(self._bind, port, address) as server,
            mark(server.getsockname()[0], port, Use.PUBLISHED),
        ):
            await self._acceptor.run(
                server, port, lambda client: tasks.create_task(self._forward(client, port)), lambda: gate
            )

    async def _pass_datagrams(self, port: int, address: str, gate: Gate) -> NoReturn:
        """Pass datagrams to the same port of each leader in turn, and its answers back."""
        with open_port(self._bind, port, address, is_udp=True) as server:
            while True:
                leader = self._group.leader()
                if leader is not None:
                    loop = asyncio.get_running_loop()
                    addresses = await loop.getaddrinfo(_host(leader), port, type=socket.SOCK_DGRAM)
                    with _relayed(server, gate, str(addresses[0][4][0]), port):
                        while self._group.leader() == leader:  # noqa: ASYNC110 - its address may change too
                            await asyncio.sleep(_PAUSE_S)
                await asyncio.sleep(_PAUSE_S)

    async def _forward(self, client: socket.socket, port: int) -> None:
        """Forward one connection until both sides have ended it, one breaks, or another coordinator leads."""
        with client, contextlib.suppress(OSError):
            prepare(client)
            async with asyncio.timeout(_LEADER_TIMEOUT_S):
                leader, remote = await self._connect(port)
            with remote:
                copies = [asyncio.create_task(_copy(*ends)) for ends in ((client, remote), (remote, client))]
                try:
                    while self._may_lead(leader) and not any(map(is_broken, (client, remote))):
                        look_s = max(_LOOK_S, self._acceptor.shares.total / _LOOKS_A_SECOND)
                        done, pending = await asyncio.wait(
                            copies, timeout=look_s, return_when=asyncio.FIRST_EXCEPTION
                        )
                        if not pending or any(task.exception() for task in done):
                            return
                finally:
                    await cancel_all(copies)

    def _may_lead(self, coordinator: CoordinatorRecord) -> bool:
        return self._group.leadership.role.leader in {0, coordinator.number}

    async def _connect(self, port: int) -> tuple[CoordinatorRecord, socket.socket]:
        """Return the leader and a connection to its port, once there is one that accepts it."""
        while True:
            leader = self._group.leader()
            if leader is not None:
                with contextlib.suppress(OSError):
                    async with asyncio.timeout(_CONNECT_S):
                        return leader, await _dial(_host(leader), port)
            await asyncio.sleep(_PAUSE_S)


def _host(coordinator: CoordinatorRecord) -> str:
    return parse_address(coordinator.api).host


@contextlib.contextmanager
def _relayed(server: socket.socket, gate: Gate, host: str, port: int) -> Iterator[None]:
    """Relay the datagrams of a socket to an address during a block, from one socket for each client."""
    listening, connecting = socket.socketpair()
    with connecting:
        try:
            with listening:
                gate.listen_datagrams(listening, server)
            _native.connect_datagrams(connecting.fileno(), host, port)
            yield
        except _native.NativeError as failure:
            raise OSError(0, str(failure.args[-1])) from None
        finally:
            # The listening thread has a copy of the port, which a new leader opens next: wait for its end.
            connecting.shutdown(socket.SHUT_WR)
            hangup = select.poll()
            hangup.register(connecting, select.POLLHUP)
            hangup.poll(_RELEASE_MS)


async def _dial(host: str, port: int) -> socket.socket:
    remote = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_STREAM)
    try:
        remote.setblocking(False)  # noqa: FBT003 - the parameter has no name
        prepare(remote)
        await asyncio.get_running_loop().sock_connect(remote, (host, port))
    except BaseException:
        remote.close()
        raise
    return remote


async def _copy(source: socket.socket, sink: socket.socket) -> None:
    """Copy all data from a source to a sink, and then its end."""
    loop = asyncio.get_running_loop()
    while data := await loop.sock_recv(source, _PIECE):
        await loop.sock_sendall(sink, data)
        await asyncio.sleep(0)  # neither call yields while both sides keep up
    sink.shutdown(socket.SHUT_WR)
