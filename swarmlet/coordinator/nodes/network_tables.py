"""Sends each node the changes of its table of names and ports, and takes its reports."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from swarmlet._native import Permits
from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.network_state import NetworkState, TableChanges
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
        self._rows: dict[str, Row | None] = {}
        #: The keys of each section of the table that the node should have.
        self._sections: dict[str, tuple[str, ...]] = {}
        #: The rows in which that table differs; ``None`` for one that it lacks.
        self._unsent: dict[str, Row | None] = {}
        self.version = -1
        #: Whether the node has a table or should get one.
        self.is_needed = False
        self._is_begun = self._is_whole = False

    def put_known(self, keys: Iterable[str]) -> None:
        """Record that the node has a table from an earlier connection, of which it keeps these rows."""
        self.is_needed = True
        for key in keys:
            if key not in self._rows:
                self._rows[key] = None
                self._unsent.setdefault(key)

    def put_changes(self, changes: TableChanges) -> None:
        """Change the table that the node should have."""
        replaced = [*(self._sections if changes.is_whole else changes.sections)]
        wanted: dict[str, Row | None] = {
            key: None for name in replaced for key in self._sections.pop(name, ())
        }
        for name, rows in changes.sections.items():
            if rows:
                self._sections[name], self.is_needed = (*rows,), True
                wanted |= rows
        for key, row in wanted.items():
            if key in self._rows if row is None else self._rows.get(key) != row:
                self._unsent[key] = row
            else:
                self._unsent.pop(key, None)

    def next_message(self) -> NetworkRows | None:
        """Return the next changes that fit into one message, if there are any."""
        changes = self._unsent
        if not self.is_needed or (self._is_whole and not changes):
            return None
        part: dict[str, Row | None] = {}
        room = _PART_BYTES
        for key, row in changes.items():
            room -= len(msgspec.msgpack.encode((key, row)))
            if room < 0 and part:
                break
            part[key] = row
        return NetworkRows(part, anew=not self._is_begun, more=len(part) < len(changes))

    def note(self, message: NetworkRows) -> None:
        """Record a message that was sent."""
        self._is_begun, self._is_whole = True, not message.more
        for key, row in message.rows.items():
            del self._unsent[key]
            if row is None:
                del self._rows[key]
            else:
                self._rows[key] = row


class NetworkTables:
    """The tables of the nodes in ``peers``, which has the current connection of each."""

    def __init__(self, peers: Mapping[str, Peer], cluster: ClusterState) -> None:
        self._peers = peers
        self.state = NetworkState(cluster)
        #: For connections between nodes; any change of the tables revokes them.
        self.permits = Permits()
        self._sent: dict[Peer, _Sent] = {}
        self._is_due = self._is_sending = False
        self._round_version = -1
        self._rest_s = 0.0

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each message about tables."""
        return {NetworkHello: self._hello, NetworkReport: self._report}

    def send(self, peer: Peer) -> bool:
        """Send a member what it lacks of its table; return false when its connection has no room for all."""
        if self._peers.get(peer.node_uid) is not peer:  # the changes belong to the node's new connection
            return False
        if peer not in self._sent and peer.node_uid not in self.state.nodes():
            return True
        sent = self._sent.get(peer) or self._sent.setdefault(peer, _Sent())
        if sent.version < 0:
            self.state.unfollow_node(peer.node_uid)
        if sent.version != self.state.version or peer.node_uid in self.state.touched:
            self.state.touched.discard(peer.node_uid)
            sent.put_changes(self.state.take_changes(peer.node_uid))
            sent.version = self.state.version
        while (message := sent.next_message()) is not None:
            if not peer.send(message):
                return False
            sent.note(message)
        return True

    def send_soon(self) -> None:
        """Send all nodes their changes, together with those of the next moment."""
        self.permits.revoke()
        if not (self._is_due or self._is_sending):
            asyncio.get_running_loop().call_later(self._rest_s, self._begin_round)
        self._is_due = True

    def closed(self, peer: Peer) -> None:
        """Forget a connection that ended."""
        if self._sent.pop(peer, None) and self._peers.get(peer.node_uid) is peer:
            self.state.unfollow_node(peer.node_uid)

    def _begin_round(self) -> None:
        self._is_due, self._is_sending, self._rest_s = False, True, 0.0
        self.state.touched.intersection_update([uid for uid in self.state.touched if self._has_table(uid)])
        waiting = {*self.state.touched}
        if self._round_version != self.state.version:
            waiting.update((peer.node_uid for peer in self._sent), self.state.nodes())
        self._round_version = self.state.version
        self._go_on([*waiting])

    def _has_table(self, node_uid: str) -> bool:
        """Return whether a connected node has a table or needs one; any other gets a whole one later."""
        peer = self._peers.get(node_uid)
        return peer is not None and (peer in self._sent or node_uid in self.state.nodes())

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
        sent.put_known(uid[:64] for uid in hello.neighbours[:MOST_NEIGHBOURS])
        self.state.put_hello(peer.node_uid, hello)
        self.send_soon()

    async def _report(self, peer: Peer, report: NetworkReport) -> None:
        self.state.put_report(peer.node_uid, report)
        self.send_soon()
