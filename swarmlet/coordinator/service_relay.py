"""Connects a workload on one node with a replica on another, after checking that it may reach that one.

The proxy of domains reaches the dashboard in the same way.
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Awaitable, Callable

from swarmlet._native import Permit
from swarmlet.coordinator.nodes.connections import Peer
from swarmlet.coordinator.nodes.network_tables import NetworkTables
from swarmlet.coordinator.nodes.port_connections import Backend
from swarmlet.coordinator.port_proxy import PortProxy
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import DASHBOARD
from swarmlet.link.network_messages import PROXY_APP, ConnectRefused, ConnectWant
from swarmlet.link.published_sockets import LimitWarnings
from swarmlet.link.stream_targets import CallerTarget, PortTarget

logger = logging.getLogger(__name__)


class ServiceRelay:
    """Answers the requests of nodes; their connections share the limits of the published ``ports``."""

    def __init__(self, cluster: ClusterState, tables: NetworkTables, ports: PortProxy) -> None:
        self._cluster = cluster
        self._tables = tables
        self._ports = ports
        self._warnings = LimitWarnings(logger)
        #: Takes a connection from the proxy to the dashboard, once the dashboard is served.
        self.on_dashboard: Callable[[socket.socket], Awaitable[None]] | None = None

    async def connect(self, peer: Peer, want: ConnectWant) -> None:
        """Begin to carry a connection, or refuse it."""
        state, record = self._tables.state, self._cluster.assignments.get(want.assignment_id)
        if (want.app, want.assignment_id) == (PROXY_APP, DASHBOARD):
            self._ports.spawn(self._to_dashboard(peer, want.ticket))
        elif record is None or want.port not in (state.ports_of(record, unready=True) or ()):
            peer.send(ConnectRefused(want.ticket))
        elif not state.may_connect(peer.node_uid, want.app, record):
            text, node = (
                "a node tried to connect to a workload that it is not allowed to reach",
                self._cluster.called(peer.node_uid),
            )
            self._warnings.warn(text, want.port, node=node, workload=self._cluster.called(record.workload_id))
            peer.send(ConnectRefused(want.ticket))
        else:
            if state.introduce(peer.node_uid, record.node_uid):
                self._tables.send_soon()
            target = PortTarget(record.assignment_id, want.port, by_name=True, reusable=want.reusable)
            replica = (
                self._ports.backend(record, target) if want.has_others else Backend(record.node_uid, target)
            )
            permit = self._tables.permits.issue() if want.reusable else None
            service = self._cluster.called(record.workload_id)
            self._ports.spawn(self._carry(peer, want.ticket, service, replica, permit))

    async def _to_dashboard(self, peer: Peer, ticket: int) -> None:
        connections, acceptor, service = self._ports.connections, self._ports.acceptor, "the dashboard"
        if self.on_dashboard is None or not self._tables.state.serves_dashboard(peer.node_uid):
            peer.send(ConnectRefused(ticket))
        elif connections.has_room(peer.node_uid, service) and acceptor.shares.has_room(
            service, acceptor.limit
        ):
            acceptor.shares.add(service)
            try:
                await connections.receive(
                    service, Backend(peer.node_uid, CallerTarget(ticket)), self.on_dashboard
                )
            finally:
                acceptor.shares.remove(service)
        else:
            peer.send(ConnectRefused(ticket, is_full=True))

    async def _carry(
        self, peer: Peer, ticket: int, service: str, replica: Backend, permit: Permit | None
    ) -> None:
        connections, acceptor = self._ports.connections, self._ports.acceptor
        ends = Backend(peer.node_uid, CallerTarget(ticket)), replica
        if connections.silence.avoids(replica.node_uid, replica.others):
            peer.send(ConnectRefused(ticket))
            return
        has_room = all(connections.has_room(end.node_uid, service) for end in ends)
        if not (has_room and acceptor.shares.has_room(service, acceptor.limit)):
            peer.send(ConnectRefused(ticket, is_full=True))
            return
        for _ in ends:  # each may hold a window of bytes here
            acceptor.shares.add(service)
        try:
            if not await connections.join(service, *ends, permit):
                peer.send(ConnectRefused(ticket))
        finally:
            for _ in ends:
                acceptor.shares.remove(service)
