"""Runs the coordinator's part in gossip: gives members their keys, and declares nodes as down.

A shell: gossip is advice (G5), and nothing here decides what a node may run. A node requests its keys over
its connection, and gets a credential and the keys of the epoch, sealed for it. After a removal the epoch
changes, and all nodes except the removed one get the next keys (G4).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from swarmlet import _native
from swarmlet.clock import Clock
from swarmlet.coordinator.host.counters import read_number, write_number
from swarmlet.coordinator.mesh.node_events import Happenings
from swarmlet.coordinator.mesh.round_trips import Measuring
from swarmlet.coordinator.nodes.connections import Handler, Peer, node_bytes
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.store.commands import (
    AnyCommand,
    NodeTransition,
    RecallRemovals,
    SuspectNodes,
    UpdateNode,
)
from swarmlet.coordinator.store.results import Apply, Result
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link import messages as m
from swarmlet.link.events import Gossip, GossipBody
from swarmlet.link.pieces import Assembly, pieces
from swarmlet.model.address import Address, is_ip, is_loopback, parse_address
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.model.membership import NodeState
from swarmlet.model.mesh import MeshView, MeshViews
from swarmlet.model.notes import Note
from swarmlet.model.records import NodeRecord

logger = logging.getLogger("swarmlet.coordinator.hub")

KEY_FILE = "mesh.key"
EPOCH_FILE = "mesh-epoch"
#: Length of an epoch, and life of a credential: an agent gets a new one at each connection and epoch.
EPOCH_S = 86_400.0
_DAY_MS = 86_400_000
CREDENTIAL_MS = 7 * _DAY_MS
#: A week of a busy group's removals would fill the members' tables; the next epoch excludes the node anyway.
EPHEMERAL_REMOVAL_MS = 3_600_000
#: Events of the mesh that users see, and the texts for their origins.
_SHOWN_EVENTS = frozenset({"joined", "suspect", "unreachable", "back", "left", "event"})
_SAID_BY = {
    "itself": "the node announced it",
    "members": "other nodes cannot reach the node",
    "coordinator": "no heartbeat arrived in time",
}
#: Most keys of user events that are kept, to send each event once.
_MOST_EVENT_KEYS = 256
#: Epochs to skip after a removal: the removed node has the key of the next epoch too, and members accept the
#: keys of two adjacent epochs.
AFTER_REMOVAL = 3
#: Seconds from the start until all members are back, so that a new epoch reaches them together.
SETTLED_S = 60.0
#: Seconds in which reported removals are gathered, to be recorded together.
GATHER_S = 0.1
#: Grants that are sent before other tasks may run.
_BATCH = 32


class Terms(NamedTuple):
    """The settings of the cluster's mesh.

    Attributes:
        directory: The directory of the root key and the epoch number.
        cluster_id: The cluster's id in hex.
        probe_ms: Milliseconds between probes; ``None`` turns the mesh off.
    """

    directory: Path
    cluster_id: str
    probe_ms: int | None


class Peers(NamedTuple):
    """Access to connections: the current ones of members by uid, and any one by its number."""

    speaking: Callable[[], Mapping[str, Peer]]
    connection: Callable[[int], Peer | None]
    #: Returns the reason for the state of a node.
    reason: Callable[[str], str]


class Hub:
    """Runs the coordinator's part of the mesh.

    Raises:
        SwarmletError: The root key cannot be read or created.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        engine: _native.Engine,
        terms: Terms,
        clock: Clock,
        tasks: asyncio.TaskGroup,
        peers: Peers,
        apply: Apply | None = None,
    ) -> None:
        self._apply = apply
        self._mesh = _native.Mesh(engine)
        self._terms = terms
        self._clock = clock
        self._tasks = tasks
        self._peers = peers
        self._authority: _native.MeshAuthority | None = None
        self._epoch = 1
        self._host = ""
        self._uid = bytes.fromhex(terms.cluster_id)
        self._measuring = Measuring(peers.speaking)
        self._event_keys: deque[str] = deque(maxlen=_MOST_EVENT_KEYS)
        #: Recorded removals, and removals that members reported and that are not recorded yet.
        self._removed_nodes: set[str] = set()
        self._unrecorded: set[str] = set()
        #: Removals whose events wait until the cluster state has their reasons.
        self._unlisted: dict[str, str] = {}
        self.happenings = Happenings(clock.wall_ms())
        self._notes: tuple[Note, ...] = ()

    def notes(self) -> tuple[Note, ...]:
        """Return why gossip is off or limited."""
        return self._notes

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each gossip message of a member."""
        return {
            m.MeshHello: self._hello,
            m.MeshBody: self._body,
            m.MeshMeasured: self._measuring.answered,
        }

    # ---- start and epochs

    def begin(self, endpoint: str, own: str) -> None:
        """Start gossip at the cluster's address.

        Args:
            endpoint: The address that nodes connect to, ``host:port``.
            own: This machine's address on its default route, used if ``endpoint`` has a host name.
        """
        if self._terms.probe_ms is None:
            return
        address = parse_address(endpoint)
        self._host = address.host if is_ip(address.host) else own
        try:
            self._start_mesh(str(Address(self._host, address.port)), self._terms.probe_ms)
        except _native.NativeError as fault:
            self._authority = None
            self._notes = (
                Note(
                    "part:members do not gossip",
                    "gossip (direct status exchange between nodes) is not running",
                    fault.args[-1],
                ),
            )
        for note in self._notes:
            logger.warning("%s", note)

    def _start_mesh(self, address: str, probe_ms: int) -> None:
        directory = self._terms.directory
        self._epoch = epoch_after(read_number(directory / EPOCH_FILE, 1 << 62), self._clock.wall_ms())
        write_number(directory / EPOCH_FILE, self._epoch)
        authority = _native.MeshAuthority.load_or_create(str(directory / KEY_FILE), self._uid)
        bound = self._mesh.lead(
            authority,
            hub=self._uid,
            epoch=self._epoch,
            address=address,
            movable=True,
            cluster_ms=self._clock.wall_ms(),
            probe_ms=probe_ms,
        )
        self._authority = authority
        if bound is None:
            key, why = (
                "part:members gossip without the coordinator",
                f"{address} is not an address of this machine",
            )
            self._notes = (
                Note(
                    key,
                    "the coordinator does not take part in gossip (direct status exchange between nodes)",
                    why,
                ),
            )
        else:
            logger.info("the coordinator joined the gossip network", extra={"address": bound})

    async def run(self) -> None:
        """Change the epoch each day; the first change skips all epochs that are missing after a restore."""
        await asyncio.sleep(SETTLED_S)
        self.turn(max(1, epoch_after(None, self._clock.wall_ms()) - self._epoch))
        while True:
            await asyncio.sleep(EPOCH_S)
            self.turn()

    def turn(self, by: int = 1) -> None:
        """Begin another epoch, which excludes all nodes without its key."""
        if self._authority is None:
            return
        self._epoch += by
        write_number(self._terms.directory / EPOCH_FILE, self._epoch)
        self._mesh.turn_epoch(self._authority, self._uid, self._epoch, self._clock.wall_ms())
        self._tasks.create_task(self._grant_all())

    async def _grant_all(self) -> None:
        for number, peer in enumerate(list(self._peers.speaking().values())):
            if peer.phase is Phase.MEMBER and peer.mesh is not None:
                self._grant(peer, peer.mesh)
            if number % _BATCH == _BATCH - 1:
                await asyncio.sleep(0)

    # ---- messages of members

    async def _hello(self, peer: Peer, hello: m.MeshHello) -> None:
        if self._authority is None:
            return
        peer.mesh = hello
        peer.assembly = Assembly()
        self._grant(peer, hello)

    def _grant(self, peer: Peer, hello: m.MeshHello) -> None:
        if self._authority is None or self._terms.probe_ms is None:
            return
        if peer.low_data:
            # Members would probe its last process for ever. With one more grant the node says that it left.
            view = self.members([peer.node_uid]).get(peer.node_uid)
            if view is None or view.state in {"left", "gone"}:
                return
            peer.mesh = None
        now_ms = self._clock.wall_ms()
        try:
            grant = self._authority.grant(
                node_bytes(peer.node_uid),
                hello.signing,
                hello.exchange,
                now_ms,
                now_ms + CREDENTIAL_MS,
                self._epoch,
            )
        except (_native.NativeError, ValueError) as fault:
            logger.warning(
                "failed to admit a node to the gossip network",
                extra={"node": peer.node_uid, "why": str(fault.args[-1])},
            )
            return
        authority = self._authority
        peer.send(
            m.MeshGrant(
                grant,
                authority.signing_key,
                authority.exchange_key,
                reached_at(peer.seen, self._host),
                self._terms.probe_ms,
                now_ms,
                watched=True,
            )
        )

    async def _body(self, peer: Peer, piece: m.MeshBody) -> None:
        body = peer.assembly.add(piece) if peer.assembly is not None else None
        if body is not None:
            self._mesh.body(peer.conn, body)

    # ---- events of the mesh

    def happened(self, event: Gossip | GossipBody) -> None:
        """Handle an event of the native engine."""
        if isinstance(event, GossipBody):
            peer = self._peers.connection(event.conn)
            if peer is not None and peer.phase is Phase.MEMBER:
                _send_all(peer, event.body)
            return
        logger.debug("gossip event: %s", event.what, extra={"about": event.about, "why": event.why})
        if event.what == "removed" and event.about not in self._removed_nodes:
            self._note_removal(event.about)
        peer = self._peers.speaking().get(event.about)
        if peer is not None and peer.low_data:
            if peer.mesh is not None and event.what in {"joined", "suspect", "unreachable"}:
                self._grant(peer, peer.mesh)
            return
        detail = (
            event.detail.decode(errors="replace") if event.what == "event" else _SAID_BY.get(event.why, "")
        )
        # After a restart the coordinator meets all members anew.
        is_repeated = event.what == "joined" and self.happenings.had_joined(event.about)
        if event.what in _SHOWN_EVENTS and not is_repeated:
            self.happenings.add(self._clock.wall_ms(), "gossip", event.what, event.about, detail)

    def _note_removal(self, node_uid: str) -> None:
        """Record a removal that a member reported: it may be missing in a restored database."""
        if not self._unrecorded:
            self._tasks.create_task(self._record_removals())
        self._unrecorded.add(node_uid)

    async def _record_removals(self) -> None:
        await asyncio.sleep(GATHER_S)
        removed, self._unrecorded = self._unrecorded, set()
        self._removed_nodes |= removed
        if self._apply is None:
            return
        command = RecallRemovals(
            at_ms=self._clock.wall_ms(), actor="coordinator", gone=tuple(sorted(removed))
        )
        try:
            await self._apply(command)
        except SwarmletError as failure:
            extra = {"code": failure.code, "nodes": command.gone}
            logger.warning(
                "failed to record node removals that other nodes reported: remove these nodes again",
                extra=extra,
            )

    def members(self, nodes: Sequence[str] | None = None) -> Mapping[str, MeshView]:
        """Return the mesh's view of these nodes, or of all members, by uid."""
        uids = None if nodes is None else [node_bytes(node_uid) for node_uid in nodes]
        with contextlib.suppress(_native.NativeError):
            return MeshViews(self._mesh.members(uids))
        return {}

    async def measure(self, node: NodeRecord, other: NodeRecord) -> m.MeshMeasured:
        """Return one node's view of another.

        Raises:
            SwarmletError: ``SWL-616`` if the node does not answer.
        """
        return await self._measuring.query(node.node_uid, other.node_uid, node.name)

    # ---- messages to members

    def broadcast(self, text: str, key: str) -> None:
        """Send an event to every member, unless its key was used recently.

        Raises:
            SwarmletError: ``SWL-617`` if the mesh is off, or the text is too long.
        """
        if key in self._event_keys:
            return
        if self._authority is None:
            raise error(Code.EVENT_UNTOLD, detail="gossip between nodes is turned off in this cluster")
        payload = text.encode()
        if not self._mesh.broadcast(payload):
            raise error(Code.EVENT_UNTOLD, detail=f"the event has {len(payload)} bytes, and the limit is 512")
        self._event_keys.append(key)
        self.happenings.add(self._clock.wall_ms(), "gossip", "event", "", text)

    def changed(self, command: AnyCommand, result: Result) -> None:
        """Handle recorded changes of nodes' states."""
        self._removed_nodes.difference_update(result.gone_nodes)
        for node_uid in result.nodes if self._unlisted else ():
            if what := self._unlisted.pop(node_uid, ""):
                reason = self._peers.reason(node_uid)
                self.happenings.add(self._clock.wall_ms(), "lease", what, node_uid, reason)
        if isinstance(command, NodeTransition):
            self.became(command.node_uid, command.state, command.reason)
        elif isinstance(command, SuspectNodes):
            for node_uid in command.nodes:
                self.became(node_uid, NodeState.SUSPECT, command.reason)
        elif isinstance(command, UpdateNode) and command.profile.cloud:
            self.happenings.add_notice(command.at_ms, command.node_uid, command.profile.cloud.notice)

    def became(self, node_uid: str, state: NodeState, reason: str) -> None:
        """Add a recorded state to the events, and declare a node as down to all members."""
        self.happenings.add(self._clock.wall_ms(), "lease", state, node_uid, reason)
        if self._authority is not None and state is NodeState.DOWN:
            self._mesh.declare("down", node_bytes(node_uid), 0)

    def volume_event(self, what: str, node_uid: str, detail: str) -> None:
        """Add the loss of a node's volume to the events, or the end of that loss."""
        # Each start finds the lost volumes anew.
        if what != "volume-lost" or not self.happenings.was_restored(what, node_uid, detail):
            self.happenings.add(self._clock.wall_ms(), "volumes", what, node_uid, detail)

    def update_event(self, what: str, node_uid: str, detail: str) -> None:
        """Add a step in the update of a node's agent to the events."""
        self.happenings.add(self._clock.wall_ms(), "updates", what, node_uid, detail)

    def image_event(self, what: str, detail: str) -> None:
        """Add the failure of a pull at a set time to the events."""
        self.happenings.add(self._clock.wall_ms(), "images", what, "", detail)

    def removed(self, removed: list[str], left: bool) -> None:
        """Declare removed nodes, and begin an epoch that excludes them (G4)."""
        self._removed_nodes.update(removed)
        self._unlisted.update(dict.fromkeys(removed, "left" if left else "revoked"))
        if self._authority is None:
            return
        for node_uid in removed:
            until_ms = self._clock.wall_ms() + removal_lasts_ms(node_uid)
            self._mesh.declare("removed" if left else "revoked", node_bytes(node_uid), until_ms)
        self.turn(AFTER_REMOVAL)


def removal_lasts_ms(node_uid: str) -> int:
    """Return for how long members remember the removal of a node."""
    return EPHEMERAL_REMOVAL_MS if is_ephemeral_uid(node_uid) else CREDENTIAL_MS


def _send_all(peer: Peer, body: bytes) -> None:
    """Send a gossip body to a node in pieces while there is room; the node requests the rest again."""
    for piece in pieces(body):
        if not peer.send(piece):
            return


def reached_at(seen: str, own: str) -> str:
    """Return the IP address at which members reach a node seen at ``seen`` (``ip:port``).

    A node on the coordinator's machine has the coordinator's address, as others cannot reach its loopback.
    """
    host = parse_address(seen).host
    return own if is_loopback(host) else host


def epoch_after(before: int | None, now_ms: int) -> int:
    """Return the first epoch after a start: the next one, so that epochs also change with frequent restarts.

    Args:
        before: The last stored epoch; members that are not back yet have the key of the next one too. For
            ``None`` the time becomes the number, which is greater than all before: no key serves two epochs.
        now_ms: The cluster time.
    """
    return now_ms if before is None else before + 1
