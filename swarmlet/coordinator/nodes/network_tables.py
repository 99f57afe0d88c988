"""Sends each node the changes of its table of names and ports, and takes its reports."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

import msgspec

from swarmlet._native import Permits
from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.link.network_messages import MOST_NEIGHBOURS, NetworkHello, NetworkReport, NetworkRows, Row

#: The bytes of a message with several rows: a frame holds 16,384 values, and a port may take one byte.
_PART_BYTES: Final = 16_000
#: Changes are collected for this many times the time that the last round over all nodes took.
_REST: Final = 10
_MOST_REST_S: Final = 1.0
#: Seconds after which a round lets the event loop do other work.
_TURN_S: Final = 0.005


class _Sent:
    """The table that a node has from one connection; a row of ``None`` has an unknown content."""

    def __init__(self) -> None:
        self.rows: dict[str, Row | None] = {}
        self.version = -1
        self.is_begun = self.is_whole = False

    def next_message(self, table: Mapping[str, Row]) -> NetworkRows | None:
        """Return the next changes towards a table that fit into one message, if there are any."""
        changes: dict[str, Row | None] = dict.fromkeys(self.rows.keys() - table.keys())
        changes |= {key: row for key, row in table.items() if self.rows.get(key) != row}
        if self.is_whole and not changes:
            return None
        part: dict[str, Row | None] = {}
        room = _PART_BYTES
        for key, row in changes.items():
            room -= len(msgspec.msgpack.encode((key, row)))
            if room < 0 and part:
                break
            part[key] = row
        return NetworkRows(part, anew=not self.is_begun, more=len(part) < len(changes))

    def note(self, message: NetworkRows) -> None:
        """Record a message that was sent."""
        self.is_begun, self.is_whole = True, not message.more
        for key, row in message.rows.items():
            if row is None:
                del self.rows[key]
            else:
                self.rows[key] = row


class NetworkTables:
    """The tables of the nodes in ``peers``, which has the current connection of each."""

    def __init__(self, peers: Mapping[str, Peer], cluster: ClusterState) -> None:
        self._peers = peers
        self.state = NetworkState(cluster)
        #: For connections between nodes; any change of the tables revokes them.
        self.permits = Permits()
        self._sent: dict[Peer, _Sent] = {}
        self._is_due = self._is_sending = False
        self._rest_s = 0.0

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each message about tables."""
        return {NetworkHello: self._hello, NetworkReport: self._report}

    def send(self, peer: Peer) -> bool:
        """Send a member what it lacks of its table; return false when its connection has no room for all."""
        sent = self._sent.get(peer)
        if sent is not None and sent.version == self.state.version:
            return True
        table = self.state.table_of(peer.node_uid)
        if sent is None:
            if not table:
                return True
            sent = self._sent[peer] = _Sent()
        while (message := sent.next_message(table)) is not None:
            if not peer.send(message):
                return False
            sent.note(message)
        sent.version = self.state.version
        return True

    def send_soon(self) -> None:
        """Send all nodes their changes, together with those of the next moment."""
        self.permits.revoke()
        if not (self._is_due or self._is_sending):
            asyncio.get_running_loop().call_later(self._rest_s, self._begin_round)
        self._is_due = True

    def closed(self, peer: Peer) -> None:
        """Forget a connection that ended."""
        self._sent.pop(peer, None)

    def _begin_round(self) -> None:
        self._is_due, self._is_sending, self._rest_s = False, True, 0.0
        self._go_on([*{peer.node_uid for peer in self._sent} | self.state.nodes()])

    def _go_on(self, waiting: list[str]) -> None:
        """Send some of the waiting nodes their changes, and the others in later turns of the event loop."""
        loop = asyncio.get_running_loop()
        began = loop.time()
        try:
            while waiting and loop.time() - began < _TURN_S:
                peer = self._peers.get(waiting.pop())
                if peer is not None and peer.welcomed and peer.phase is Phase.MEMBER:
                    self.send(peer)
        finally:
            self._rest_s = min(_MOST_REST_S, self._rest_s + _REST * (loop.time() - began))
            self._is_sending = bool(waiting)
            if waiting:
                loop.call_soon(self._go_on, waiting)
            elif self._is_due:
                loop.call_later(self._rest_s, self._begin_round)

    async def _hello(self, peer: Peer, hello: NetworkHello) -> None:
        sent = self._sent.setdefault(peer, _Sent())
        sent.rows = dict.fromkeys(uid[:64] for uid in hello.neighbours[:MOST_NEIGHBOURS]) | sent.rows
        self.state.put_hello(peer.node_uid, hello)
        self.send_soon()

    async def _report(self, peer: Peer, report: NetworkReport) -> None:
        self.state.put_report(peer.node_uid, report)
        self.send_soon()
