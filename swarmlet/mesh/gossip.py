"""Starts gossip when the coordinator allows it, and keeps its results.

``native/core/src/mesh`` decides which members are alive, and the agent transfers messages over the
coordinator's connection. Failures in this module are logged, and cost the node only advice.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import NamedTuple
from uuid import UUID

from msgspec.structs import replace

from swarmlet import _native
from swarmlet.link.events import Gossip, GossipBody
from swarmlet.link.messages import (
    MeshAnswer,
    MeshBody,
    MeshGrant,
    MeshHello,
    MeshMeasure,
    MeshMeasured,
    MeshWord,
)
from swarmlet.link.pieces import Assembly, pieces
from swarmlet.mesh.removals import Removals
from swarmlet.model.address import Address, parse_address
from swarmlet.model.mesh import MeshView
from swarmlet.system.port_holders import holder_of

_log = logging.getLogger("swarmlet.mesh.gossiping")

#: The reason before the coordinator grants access: right after connecting, or where gossip is turned off.
NOT_GRANTED = "off: this cluster does not gossip, or has not let this node yet"
LOW_DATA = "off: this node is in low-data mode"

#: Seconds until a node in low-data mode announces that it leaves the mesh, and from then until it stops:
#: a new member first has to learn the others, and one without UDP is heard at its next anti-entropy.
_LEAVE_S, _STOP_S = 3.0, 15.0

#: Events that are logged at the level info; the others are logged at debug.
_TOLD = frozenset({"unreachable", "back", "no-udp", "udp", "twin", "expelled", "missed"})


class MeshIdentity(NamedTuple):
    """The node's identity and port in the mesh.

    Attributes:
        node_uid: The id of the node.
        cluster_id: The id of its cluster, hex.
        port: The UDP port.
        insisted: Whether the user chose the port: then a warning reports the use of another one.
    """

    node_uid: str
    cluster_id: str
    port: int
    insisted: bool


class Gossiping:
    """The mesh of one agent.

    Args:
        engine: The native engine.
        place: The identity and port.
        say: Sends messages to the coordinator.
        removals: The removals that this node received.
    """

    def __init__(
        self,
        engine: _native.Engine,
        place: MeshIdentity,
        say: Callable[[tuple[MeshWord, ...]], None],
        removals: Removals,
    ) -> None:
        self._mesh = _native.Mesh(engine)
        self._keys = _native.MeshKeys()
        self._place = place
        self._say = say
        self.removals = removals
        self._assembly = Assembly()
        self._granted: MeshGrant | None = None
        self._is_low_data = False
        self._leaving: asyncio.TimerHandle | None = None
        #: The address that it listens at, ``ip:port``; ``None`` while it does not.
        self.address: str | None = None
        #: The reason why UDP does not reach this node; empty when it does, or when that is unknown.
        self.trouble = NOT_GRANTED

    # ---- messages from and to the coordinator

    def hello(self) -> MeshHello:
        """Return the request for a grant; a new session begins with it."""
        self._assembly = Assembly()
        return MeshHello(self._keys.signing_key, self._keys.exchange_key)

    def follow(self, *, is_low_data: bool) -> None:
        """Leave the mesh when low-data mode begins, and ask for a grant when it ends."""
        if is_low_data == self._is_low_data:
            return
        self._is_low_data = is_low_data
        if is_low_data and self._granted is not None:
            self._leave_soon()
            return
        self._stop()
        if not is_low_data:
            self._say((self.hello(),))

    def _leave_soon(self) -> None:
        loop = asyncio.get_running_loop()

        def leave() -> None:
            self._leaving = loop.call_later(_STOP_S, self._stop)
            self.leave()

        self._leaving = loop.call_later(_LEAVE_S, leave)

    def _stop(self) -> None:
        if self._leaving is not None:
            self._leaving.cancel()
        if self._granted is not None:
            self._mesh.stop()
        self._granted = self._leaving = self.address = None
        self.trouble = LOW_DATA if self._is_low_data else NOT_GRANTED

    def handle(self, message: MeshAnswer) -> None:
        """Handle a message of the coordinator."""
        if isinstance(message, MeshBody):
            body = self._assembly.add(message)
            if body is not None:
                self._mesh.body(0, body)
            return
        if isinstance(message, MeshMeasure):
            self._say((self._measured(message),))
            return
        if self._leaving is not None:
            return
        try:
            self._apply_grant(message)
            if self._is_low_data:
                self._leave_soon()
        except (_native.NativeError, ValueError) as fault:
            self._granted, self.trouble = None, str(fault.args[-1])
            _log.warning("gossip is off on this node: %s", self.trouble)

    def _measured(self, request: MeshMeasure) -> MeshMeasured:
        member = next(
            (view for view in self.members() if view.node_uid == str(UUID(bytes=request.node))), None
        )
        return MeshMeasured(
            request.number, "" if member is None else member.state, 0 if member is None else member.rtt_us
        )

    def _apply_grant(self, grant: MeshGrant) -> None:
        before, self._granted = self._granted, grant
        node, cluster = UUID(self._place.node_uid).bytes, bytes.fromhex(self._place.cluster_id)
        if before is not None and self.address is not None and _differs_in_epochs_only(before, grant):
            self._mesh.refresh(self._keys, node, cluster, grant.grant, grant.exchange, grant.time_ms)
            return
        if before is not None:
            # Other members have the old keys with the old address, and expect a new process at a new one.
            self._mesh.stop()
        self.address = self._mesh.join(
            self._keys,
            node=node,
            cluster_id=cluster,
            grant=grant.grant,
            coordinator=(grant.signing, grant.exchange),
            address=str(Address(grant.host, self._place.port)),
            movable=True,
            cluster_ms=grant.time_ms,
            probe_ms=grant.probe_ms,
            watched=grant.watched,
        )
        self._mesh.recall(self.removals.newest(grant.time_ms))
        if self.address is None:
            self.trouble = (
                f"the cluster sees this node at {grant.host}, which is not an address of this device (NAT?)"
            )
            _log.info("other nodes cannot reach this node by UDP: %s", self.trouble)
            return
        self.trouble = ""
        port = parse_address(self.address).port
        _log.info("gossiping", extra={"address": self.address})
        if self._place.insisted and port != self._place.port:
            warning = f"UDP port {self._place.port} is in use{holder_of(self._place.port, udp=True)}"
            _log.warning("%s; other nodes reach this node on port %d instead", warning, port)

    # ---- events of the mesh

    def happened(self, event: Gossip | GossipBody) -> None:
        """Handle an event of the native module."""
        if isinstance(event, GossipBody):
            self._say(tuple(pieces(event.body)))
            return
        if event.what == "removed":
            self.removals.add(event.detail)
        elif event.what == "no-udp":
            self.trouble = "no other node responds over UDP: a firewall or a router blocks it"
        elif event.what == "udp":
            self.trouble = ""
        # The coordinator logs its own decisions; a new member receives one for each member that is down.
        is_decision = event.why == "coordinator"
        level = logging.INFO if event.what in _TOLD and not is_decision else logging.DEBUG
        extra = {"about": event.about, "why": event.why}
        if event.what == "event":
            level, extra = logging.INFO, {"from": event.about, "text": event.detail.decode(errors="replace")}
        _log.log(level, "gossip event: %s", event.what, extra=extra)

    def members(self) -> tuple[MeshView, ...]:
        """Return all members in the view of this node, itself first."""
        return tuple(map(MeshView.of, self._mesh.members()))

    def leave(self) -> None:
        """Announce to the other members that this node leaves."""
        self._mesh.leave()


def _differs_in_epochs_only(before: MeshGrant, after: MeshGrant) -> bool:
    """Return whether a grant differs from the previous one only in its epochs."""
    return replace(before, grant=after.grant, time_ms=after.time_ms) == after
