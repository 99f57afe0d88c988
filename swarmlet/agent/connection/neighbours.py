"""Connects this node directly with those that the coordinator names, if one of two has ``SWARM_DIRECT_PORT``.

These connections have an engine of their own, so that they never delay or replace the one to the coordinator.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import Final
from uuid import UUID

from swarmlet._native import ClientTls, NativeError, ServerTls
from swarmlet.agent.connection.neighbour_link import NeighbourLink
from swarmlet.agent.connection.node import Node
from swarmlet.errors import Code, error
from swarmlet.link import events as ev
from swarmlet.link.engine import Connection, ConnectionClosedError, Link
from swarmlet.link.interfaces import own_addresses
from swarmlet.link.network_messages import MOST_ADDRESSES, Neighbour, NetworkHello
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.address import ANY_IPV4
from swarmlet.workloads.supervisor import Supervisor
from swarmlet.workloads.tasks import begun

logger = logging.getLogger(__name__)

_CONNECT_S: Final = 3.0
#: The first and the longest pause between two rounds over the addresses of a node, in seconds.
_RETRY_S: Final = (0.5, 60.0)
#: Seconds between two looks at this node's own port, certificate and addresses.
_LOOK_S: Final = 5.0


class Neighbours:
    """The direct connections of a node, which listens for them if it has a ``port``."""

    def __init__(self, node: Node, workloads: Supervisor, port: int | None) -> None:
        self._node = node
        self._workloads = workloads
        self._port = port
        self._link = Link(self._on_event)
        self._group = asyncio.TaskGroup()
        self._rows: Mapping[str, Neighbour] = {}
        self._is_due = asyncio.Event()
        self._links: dict[int, NeighbourLink] = {}
        self._dialling: dict[Neighbour, asyncio.Task[None]] = {}
        self._listener: int | None = None
        self._serial = b""
        self._hello = NetworkHello()
        #: What does not work: this node's port under an empty key, and the way to each other node.
        self._troubles: dict[str, str] = {}
        self._listen()

    async def run(self) -> None:
        """Listen and dial until cancelled."""
        try:
            async with self._group:
                while True:
                    self._is_due.clear()
                    self._listen()
                    self._dial_all()
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self._is_due.wait(), _LOOK_S)
        finally:
            await self._link.stop()

    def follow(self, neighbours: Mapping[str, Neighbour]) -> None:
        """Have connections with these nodes, and with no others."""
        if neighbours == self._rows:
            return
        self._rows = neighbours
        self._is_due.set()
        for link in self._links.values():
            if row := neighbours.get(link.row.node_uid):
                link.row = row
            else:
                link.end()

    def hello(self) -> NetworkHello:
        """Return where this node listens."""
        return self._hello

    def problems(self) -> list[str]:
        """Return sentences about what does not work."""
        troubles = (why for uid, why in self._troubles.items() if not self.reaches(uid))
        return [f"connections are relayed through the coordinator: {why}" for why in troubles]

    def reaches(self, node_uid: str) -> bool:
        """Return whether there is a connection with a node."""
        return self._link_to(node_uid) is not None

    def delivery(self, node_uid: str) -> tuple[int, ...] | None:
        """Return the state of TCP on the connection with a node."""
        link = self._link_to(node_uid)
        return None if link is None else self._link.engine.delivery(link.connection.number)

    def open_stream(self, node_uid: str, target: PortTarget) -> AbstractAsyncContextManager[NodeStream]:
        """Open a stream to a replica of a node, or raise its refusal."""
        if (link := self._link_to(node_uid)) is None:
            raise error(Code.NODE_UNREACHABLE, node=node_uid, detail="the connection to the node was closed")
        return link.open_stream(target)

    def _link_to(self, node_uid: str) -> NeighbourLink | None:
        return next((one for one in self._links.values() if one.is_up and one.row.node_uid == node_uid), None)

    # ---- as a server

    def _listen(self) -> None:
        if not self._port:
            return
        identity, engine = self._node.credentials.identity, self._link.engine
        try:
            if identity.serial != self._serial:
                tls = ServerTls.of_node(identity, self._node.credentials.memory.settings.cluster_id)
                if self._listener is None:
                    self._listener, _ = engine.listen(f"{ANY_IPV4}:{self._port}", tls)
                engine.set_tls(self._listener, tls)
        except NativeError as failure:
            self._troubles[""] = f"SWARM_DIRECT_PORT {self._port} cannot be opened ({failure.args[-1]})"
            return
        self._serial = identity.serial
        self._troubles.pop("", None)
        hosts: list[str] = []
        with contextlib.suppress(OSError):  # the coordinator adds the address from which it sees this node
            hosts = [own.address for own in own_addresses() if not own.inner and ":" not in own.address]
        self._hello = NetworkHello(port=self._port, hosts=tuple(hosts[:MOST_ADDRESSES]))

    def _on_event(self, event: ev.Event) -> None:
        match event:
            case ev.Opened():
                self._begin(self._link.adopt(event.conn), event)
            case ev.Carried() if event.conn in self._links:
                self._links[event.conn].carried(event)
            case ev.Lease(state="lost" | "lapsed") if event.conn in self._links:
                self._links[event.conn].end()

    def _begin(self, connection: Connection, opened: ev.Opened) -> None:
        """Serve a new connection if its certificate is a current one of a neighbour; else close it."""
        peer, engine = opened.peer, self._link.engine
        row = self._rows.get(str(UUID(bytes=peer.uid))) if peer and peer.uid else None
        if not (
            peer
            and row
            and peer.serial.hex().lstrip("0") in row.serials
            and self._node.now_ms() <= peer.not_after_ms
        ):
            connection.close("certificate-refused")
            return
        link = self._links[opened.conn] = NeighbourLink(
            engine, connection, row, has_dialled=not opened.listener
        )
        if opened.listener:
            terms = self._node.credentials.memory.settings
            engine.admit(opened.conn, peer.uid, terms.heartbeat_ms, terms.lease_ms)
            link.greet()
        logger.info("connected with another node", extra={"node": row.node_uid, "peer": opened.address})
        serving = begun(self._group, link.run(self._node, self._workloads))
        serving.add_done_callback(lambda _: self._links.pop(opened.conn))

    # ---- as a client

    def _dial_all(self) -> None:
        """Dial each neighbour that listens, and begin anew after any news of it."""
        wanted = {row for row in self._rows.values() if row.addresses}
        for row in self._dialling.keys() - wanted:
            self._dialling.pop(row).cancel()
            self._troubles.pop(row.node_uid, None)
        for row in wanted - self._dialling.keys():
            self._dialling[row] = begun(self._group, self._keep_dialling(row.node_uid, row.addresses))

    async def _keep_dialling(self, node_uid: str, addresses: tuple[str, ...]) -> None:
        pause_s = _RETRY_S[0]
        while True:
            for address in addresses:
                if any(link.row.node_uid == node_uid for link in self._links.values()):
                    break
                await self._dial(node_uid, address)
            await asyncio.sleep(pause_s)
            pause_s = _LOOK_S if self.reaches(node_uid) else min(2 * pause_s, _RETRY_S[1])

    async def _dial(self, node_uid: str, address: str) -> None:
        identity, terms = self._node.credentials.identity, self._node.credentials.memory.settings
        try:
            tls = ClientTls(
                terms.ca_pins, identity, terms.cluster_id, self._node.now_ms(), UUID(node_uid).bytes
            )
            with contextlib.ExitStack() as unfinished:
                connection = self._link.dial(address, tls, timeout_ms=int(_CONNECT_S * 1000))
                unfinished.callback(connection.close)
                self._begin(connection, await connection.opened(3 * _CONNECT_S))
                unfinished.pop_all()
            self._troubles.pop(node_uid, None)
        except (ConnectionClosedError, NativeError, TimeoutError):
            self._troubles[node_uid] = "this node cannot reach the SWARM_DIRECT_PORT of another node"
