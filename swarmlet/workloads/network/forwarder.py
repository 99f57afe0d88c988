"""Accepts the connections of service addresses and of ports of this node, and passes each to a replica."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections import Counter
from collections.abc import Callable, Coroutine, Hashable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from itertools import islice
from typing import Any, Final, TypeVar

from swarmlet._native import NativeError
from swarmlet.errors import SwarmletError
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.happy_eyeballs import PAUSE_S, TRIES, Attempt, in_rounds
from swarmlet.link.network_messages import Backend, Endpoint, NodePort, Route, route_ports
from swarmlet.link.port_gate import Gate
from swarmlet.link.port_shares import ShareKey
from swarmlet.link.proxy_protocol import header_of, visitor_of
from swarmlet.link.published_sockets import Acceptor, prepare, reset
from swarmlet.link.silence import SilenceWatch
from swarmlet.link.splice import Splices
from swarmlet.link.stream_descriptors import Reuse, StreamDescriptors
from swarmlet.link.stream_targets import PortTarget, ReplicaTarget
from swarmlet.system.open_files import most_connections
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.addresses import ServicePort
from swarmlet.workloads.network.remote import Direct, Relayed
from swarmlet.workloads.network.table import Table

logger = logging.getLogger(__name__)

#: Seconds for which a node is asked last after it was too slow: it may have lost power.
_SHUNNED_S: Final = 15.0
#: The most ports of a workload that are open before it listens on them.
_MOST_EXPECTED: Final = 128

_T = TypeVar("_T")
OpenTarget = Callable[[ReplicaTarget], AbstractAsyncContextManager[StreamDescriptors]]
Replicas = dict[str, dict[str, tuple[int, ...]]]
Serve = Callable[[socket.socket], Coroutine[Any, Any, None]]


class Forwarder:
    """Chooses replicas by a ``table``; ``open_target`` connects to those of this node."""

    def __init__(self, table: Table, open_target: OpenTarget, spawn: Spawn) -> None:
        self._table = table
        self.open_target = open_target
        self._spawn = spawn
        #: The ready replicas of this node with their ports, by the ids of workload and assignment.
        self.ready: Replicas = {}
        #: The others that run, where a route leads to those too.
        self.unready: Replicas = {}
        self.relayed = Relayed()
        self.direct: Direct | None = None
        limit = min(MOST_CONNECTIONS, most_connections() // 2)  # each may have two sockets
        # These have no share, and use a part of the open files that connections leave to other work.
        self.splices = Splices(most_by_shortcuts=limit // 8)
        self._silence = SilenceWatch(lambda node_uid: self.direct.delivery(node_uid) if self.direct else None)
        self._acceptor = Acceptor(limit, logger, "this node")
        self._turns = Counter[Hashable]()
        self._shunned_until: dict[str, float] = {}

    async def accept(
        self, server: socket.socket, share: ShareKey, serve: Serve, gate: Gate | None = None
    ) -> None:
        """Let ``serve`` handle each connection to a socket that ``gate`` admits, until cancelled."""
        if server.family != socket.AF_UNIX:
            prepare(server)  # its connections inherit that
        while True:
            try:
                await self._acceptor.run(
                    server, share, lambda client: self._spawn(serve(client)), gate and (lambda: gate)
                )
            except OSError:  # no descriptor is left
                await asyncio.sleep(PAUSE_S)

    def admit(self, client: socket.socket, share: ShareKey, serve: Serve) -> None:
        """Let ``serve`` handle a connection that the native thread has accepted."""
        self._acceptor.admit(client, share, lambda client: self._spawn(serve(client)))

    def is_full(self, share: ShareKey) -> bool:
        """Return whether a service or a port has its share of this node's connections."""
        return not self._acceptor.shares.has_room(share, self._acceptor.limit)

    def list_full(self) -> set[ShareKey]:
        """Return the services and ports that have their share of connections; with 0, all of them have."""
        return {share for share in (0, *self._acceptor.shares.open) if self.is_full(share)}

    def served(self, route: Route) -> set[int]:
        """Return the ports of a service at which this node reaches a ready replica."""
        served = set[int]()
        for backend in route.backends:
            elsewhere = (
                one.ports or () for one in backend.endpoints if self.relayed.send or self._is_direct(one)
            )
            served |= route_ports(
                set[int]().union(*self._own(backend).values(), *elsewhere), dict(backend.ports)
            )
        return served & {*route.declared} if route.is_declared_only else served

    def expected(self, route: Route) -> set[int]:
        """Return the declared ports of a workload that listens on one of them, and may open the others soon.

        They accept connections and hold them for a few seconds: an FTP server tells its client of a port
        before any node has seen it.
        """
        declared = set[int]() if route.cluster_ip else {*route.declared[:_MOST_EXPECTED]}
        return declared if len(declared) > 1 and declared & self.served(route) else set()

    def here(self, route: Route, port: int) -> list[tuple[str, int]]:
        """Return the replicas of this node that serve a port of a route, each with its own port."""
        backends = ((backend, backend.target_of(port)) for backend in route.backends)
        return [(name, to) for one, to in backends for name, ports in self._own(one).items() if to in ports]

    def elsewhere(self, route: Route, port: int) -> list[str]:
        """Return the names of the streams to the replicas of other nodes that serve a port of a route."""
        return [
            _stream_name(route, one.assignment_id, to, is_direct=self._is_direct(one))
            for one, to in _endpoints(route, port)
        ]

    def _own(self, backend: Backend) -> Mapping[str, tuple[int, ...]]:
        """Return the replicas of this node that count for a backend, with their ports."""
        own = self.ready.get(backend.workload_id, {})
        if backend.unready:
            own = own | self.unready.get(backend.workload_id, {})
        if backend.replica is None:
            return own
        prefix = f"{backend.workload_id}.{backend.replica}."
        return {name: ports for name, ports in own.items() if name.startswith(prefix)}

    async def to_service(
        self, client: socket.socket, wanted: ServicePort, *, has_shortcut: bool = False
    ) -> None:
        """Pass a connection to a replica of a service: one of this node, else one of another node.

        If its listener ``has_shortcut``, a stream to another node stays for the next connections.
        """
        full: set[str] = set()

        def attempts() -> list[Attempt] | None:
            route = self._table.route(wanted.app, wanted.service)
            if route is None:
                return None
            chosen = [*islice(self._ways(client, route, wanted.port, full, reusable=has_shortcut), TRIES)]
            return None if full and not chosen else chosen

        await self._forward(client, attempts)

    async def to_port(self, client: socket.socket, row: NodePort) -> None:
        """Pass the connection of a visitor to a replica of this node."""

        def attempts() -> list[Attempt]:
            # A program that reads a header trusts it only from its own network.
            header, visitor = (
                (header_of(client), "") if row.port.proxy_protocol else (b"", visitor_of(client))
            )
            replicas = self._in_turn(row.port.publish, [*self.ready.get(row.workload_id, ())])[:TRIES]
            return [
                partial(self._here, client, PortTarget(one, row.port.port, visitor), header)
                for one in replicas
            ]

        await self._forward(client, attempts)

    async def _forward(self, client: socket.socket, attempts: Callable[[], Sequence[Attempt] | None]) -> None:
        try:
            await in_rounds(attempts)
        except (OSError, NativeError) as failure:  # a timeout too
            logger.debug("failed to forward a connection", extra={"why": str(failure)})
        finally:
            if client.fileno() >= 0:  # nobody has taken it
                reset(client)

    def _ways(
        self, client: socket.socket, route: Route, port: int, full: set[str], *, reusable: bool
    ) -> Iterator[Attempt]:
        for assignment_id, to in self._in_turn((route.service, port, "here"), self.here(route, port)):
            yield partial(self._here, client, PortTarget(assignment_id, to, by_name=True), b"")
        now = asyncio.get_running_loop().time()
        others = self._in_turn((route.service, port), _endpoints(route, port))
        for endpoint, to in sorted(others, key=lambda one: self._is_shunned(one[0].node_uid, now)):
            target = PortTarget(endpoint.assignment_id, to, by_name=True, reusable=reusable)
            if self.direct is not None and self._is_direct(endpoint):
                yield partial(self._directly, self.direct, client, route, endpoint.node_uid, target)
            if self.relayed.send and endpoint.node_uid not in full:
                yield partial(self._relayed, client, route, endpoint.node_uid, target, full)

    def _is_shunned(self, node_uid: str, now: float) -> bool:
        return self._silence.is_silent(node_uid) or self._shunned_until.get(node_uid, 0.0) > now

    def _nodes_of(self, route: Route) -> list[str]:
        """Return the other nodes to which a route leads now."""
        backends = (self._table.route(route.app, route.service) or route).backends
        return [one.node_uid for backend in backends for one in backend.endpoints if one.ports]

    def _in_turn(self, key: Hashable, replicas: list[_T]) -> list[_T]:
        if len(replicas) < 2:
            return replicas
        first = self._turns[key] = (self._turns[key] + 1) % len(replicas)
        return replicas[first:] + replicas[:first]

    def _is_direct(self, endpoint: Endpoint) -> bool:
        return self.direct is not None and self.direct.reaches(endpoint.node_uid)

    # ---- attempts

    async def _here(
        self, client: socket.socket, target: PortTarget, header: bytes, accepted: Callable[[], None]
    ) -> None:
        with contextlib.suppress(SwarmletError):
            async with self.open_target(target) as replica:
                assert replica.sink is not None  # noqa: S101 - a port has a socket
                accepted()
                if header:
                    os.write(replica.sink, header)
                ended = self.splices.join(client.fileno(), replica.sink)
                client.close()
                replica.copied()
                await ended

    async def _directly(  # noqa: PLR0913, PLR0917 - the parts of one attempt
        self,
        direct: Direct,
        client: socket.socket,
        route: Route,
        node_uid: str,
        target: PortTarget,
        accepted: Callable[[], None],
    ) -> None:
        self._silence.watch(node_uid)
        with contextlib.suppress(SwarmletError), self._shunned_if_slow(node_uid):
            async with direct.open_stream(node_uid, target) as stream:
                accepted()
                with self._silence.guarding(node_uid, stream, partial(self._nodes_of, route)):
                    await stream.take_over(client, self._reuse(route, target, is_direct=True))

    async def _relayed(  # noqa: PLR0913, PLR0917 - the parts of one attempt
        self,
        client: socket.socket,
        route: Route,
        node_uid: str,
        target: PortTarget,
        full: set[str],
        accepted: Callable[[], None],
    ) -> None:
        has_others = any(other != node_uid for other in self._nodes_of(route))
        reuse = self._reuse(route, target, is_direct=False)
        with self._shunned_if_slow(node_uid):
            refusal = await self.relayed.carry(
                client, route.app, target, accepted, has_others=has_others, reuse=reuse
            )
        if refusal is not None and refusal.is_full:
            full.add(node_uid)

    def _reuse(self, route: Route, target: PortTarget, *, is_direct: bool) -> Reuse:
        name = _stream_name(route, target.assignment_id, target.port or 0, is_direct=is_direct)
        return self.splices.pooled(name) if target.reusable else None

    @contextlib.contextmanager
    def _shunned_if_slow(self, node_uid: str) -> Iterator[None]:
        """Ask a node last for a while if this attempt is cancelled: another replica was faster."""
        try:
            yield
        except asyncio.CancelledError:
            now = asyncio.get_running_loop().time()
            shunned = {uid: until for uid, until in self._shunned_until.items() if until > now}
            self._shunned_until = shunned | {node_uid: now + _SHUNNED_S}
            raise


def _endpoints(route: Route, port: int) -> list[tuple[Endpoint, int]]:
    """Return the replicas of other nodes that serve a port of a route, each with its own port."""
    backends = ((backend, backend.target_of(port)) for backend in route.backends)
    return [(one, to) for backend, to in backends for one in backend.endpoints if to in (one.ports or ())]


def _stream_name(route: Route, assignment_id: str, port: int, *, is_direct: bool) -> str:
    """Return a name that only streams share for which the same checks were made."""
    return repr((route.app, route.service, assignment_id, port, is_direct))
