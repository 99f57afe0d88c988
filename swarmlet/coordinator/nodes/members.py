"""Handles each message of a node, and keeps the current connection of each node.

A shell: the pure parts interpret a message, the state writer puts the result on disk, and the answer follows
after that. A node has one connection: when it connects again, the older connection is closed.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import NamedTuple, Protocol, TypeVar

import msgspec

from swarmlet import __version__, _native
from swarmlet.clock import Clock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.host.limiter import Pace, Rate
from swarmlet.coordinator.nodes.agent_versions import judge_hello, refuse_agent
from swarmlet.coordinator.nodes.clones import Clones
from swarmlet.coordinator.nodes.connections import Greeting, Handler, Peer, node_bytes, resettle
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.nodes.grouped_log import GroupedLog
from swarmlet.coordinator.nodes.lease_grants import LeaseGrants, Terms
from swarmlet.coordinator.nodes.network_tables import NetworkTables
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.nodes.relay import Stream
from swarmlet.coordinator.nodes.reports import Reports, with_restart, without_sealed
from swarmlet.coordinator.nodes.session import Phase, confirms_next, plain_serial
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.nodes.volume_records import cloud_command, engine_command, volumes_command
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.old_copies import rank_copies
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import (
    AnyCommand,
    ConfirmCertificate,
    LabelNode,
    RemoveNode,
    SuspectClone,
    UpdateNode,
)
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import ReportObserved
from swarmlet.errors import Code, SwarmletError
from swarmlet.link import messages as m
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_targets import AnyTarget
from swarmlet.model.agent_facts import apply_engine_facts
from swarmlet.model.engines import EngineReport
from swarmlet.model.health import Reading
from swarmlet.model.log_lines import Range
from swarmlet.model.membership import NodeState
from swarmlet.model.node_conditions import plain
from swarmlet.model.records import NodeRecord
from swarmlet.model.workload import Observation

logger = logging.getLogger("swarmlet.coordinator.members")

#: Bytes that are recorded for one member per second, and in one burst. A node of a thousand crashing replicas
#: needs less, and a week of the log stays below five gigabytes per node.
RECORDED = Rate(8192.0, 4 * 1024 * 1024.0)
#: Longest wait before one record, in seconds.
MOST_WAIT_S = 60.0
#: Errors of the coordinator's own disk: not writable, full, too slow.
_DISK = frozenset({Code.DATA_DIR_UNWRITABLE, Code.DISK_FULL, Code.TIMED_OUT})

_encoder = msgspec.msgpack.Encoder()
_Part = TypeVar("_Part")


class Enrollment(Protocol):
    """Admits devices and issues certificates: ``joining/enrollment.py``, which layers above own."""

    async def join(self, request: m.JoinRequest, exporter: bytes, seen: str) -> m.Admitted | m.Refused:
        """Answer a request for admission, durably."""
        ...

    async def renew(self, node: NodeRecord, request: m.RenewRequest) -> m.Renewed | m.Refused:
        """Answer a member's request for a new certificate, durably."""
        ...

    def updated(self, node: NodeRecord, hello: m.Hello, seen: str) -> UpdateNode:
        """Return a member's hello reduced to what its token allows (T8)."""
        ...

    def settings(self, node_uid: str) -> m.Settings:
        """Return the cluster settings for a member."""
        ...


class MembersParts(NamedTuple):
    """The parts that :class:`Members` uses."""

    engine: _native.Engine
    cluster: ClusterState
    state_writer: StateWriter
    registry: NodeStates
    enrollment: Enrollment
    clock: Clock
    content: Content
    terms: Terms = Terms()


class Members:
    """Handles the connected members and their messages."""

    def __init__(self, parts: MembersParts) -> None:
        self._engine = parts.engine
        self._cluster = parts.cluster
        self._state_writer = parts.state_writer
        self._registry = parts.registry
        self._enrollment = parts.enrollment
        self._clock = parts.clock
        self._terms = parts.terms
        self._peers: dict[str, Peer] = {}
        self.streams = Streams(
            self._peers, parts.cluster, parts.clock, parts.content, parts.state_writer.spawn
        )
        self.network = NetworkTables(self._peers, parts.cluster)
        self.grants = LeaseGrants(self._peers, parts.cluster, parts.state_writer, parts.clock, parts.terms)
        self.grants.on_switched = self.resettle
        self._pace = Pace(RECORDED)
        self._reports = Reports(self._record_observations, parts.state_writer.spawn)
        self._clones = Clones()
        self._admitted = GroupedLog(logger, "a node was admitted", "nodes were admitted")
        self._stopping = asyncio.Event()
        self._removal_listeners: list[Callable[[list[str], bool], None]] = []
        #: Called when the devices or the container engine of a node changed: workloads may wait for them.
        self.on_lent: Callable[[], None] = lambda: None
        self.on_welcomed: Callable[[], None] = lambda: None
        parts.state_writer.on_denied(self._denied)
        parts.state_writer.on_changed(self._changed)

    def on_removed(self, listener: Callable[[list[str], bool], None]) -> None:
        """Call ``listener`` with nodes that were removed, and whether they left by themselves."""
        self._removal_listeners.append(listener)

    def connections_by_node(self) -> Mapping[str, Peer]:
        """Return the current connection of each member, by uid."""
        return self._peers

    def resettle(self, node_uid: str | None = None) -> None:
        """Send the newest settings to a node, or to all."""
        peers = {uid: peer for uid, peer in self._peers.items() if node_uid in {None, uid}}
        resettle(peers, self._cluster, self._enrollment.settings, self._clock.wall_ms())

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each message that ``session.py`` allows."""
        return {
            m.JoinRequest: self._join,
            m.Hello: self._hello,
            m.Observed: self._observed,
            m.Resync: self._resync,
            m.RenewRequest: self._renew,
            m.Leave: self._leave,
            m.Goodbye: self._goodbye,
            **self.streams.handlers,
            **self.network.handlers,
            m.Problem: self._problem,
        }

    # ---- messages

    async def _join(self, peer: Peer, request: m.JoinRequest) -> None:
        answer = await self._enrollment.join(request, peer.exporter, peer.seen)
        peer.send(answer)
        if isinstance(answer, m.Admitted):
            self._admitted.add(answer.name, peer=peer.seen)
        else:
            logger.warning("a join was refused", extra={"code": answer.code, "peer": peer.seen})
            peer.hang_up("closed")

    async def _hello(self, peer: Peer, hello: m.Hello) -> None:
        node = self._cluster.nodes[peer.node_uid]
        if (agent := judge_hello(hello)) is None:
            self._refuse_version(peer, hello)
            return
        await self._state_writer.confirm()  # a deposed coordinator must not grant leases
        self._cluster.put_agent(peer.node_uid, agent)
        self._cluster.put_ailments(peer.node_uid, ())  # the node reports its ailments again
        self._cluster.put_devices(peer.node_uid, hello.profile.devices)
        self._cluster.put_fallbacks(peer.node_uid, hello.fallbacks or ())
        peer.most_connections = min(max(0, hello.connections) or MOST_CONNECTIONS, MOST_CONNECTIONS)
        peer.dispatch.greeted(hello.generation)
        peer.low_data_wish = hello.low_data or ""
        acknowledged = await self._record_hello(peer, node, hello)
        await self.grants.prepare(peer)
        if peer.phase is not Phase.MEMBER:
            return
        # The new connection takes over before the old certificate is refused: a renewal is no absence.
        replaced = self._replace_connection(peer)
        self._cluster.put_overdue(peer.node_uid, overdue=False)
        await self._confirm(peer)
        await self._check_clone(peer, hello, replaced=replaced)
        node = self._cluster.nodes[peer.node_uid]
        settings, size = self._enrollment.settings(node.node_uid), len(self._cluster.nodes)
        peer.send(
            m.Welcome(node.name, settings, self._clock.wall_ms(), network=True, nodes=size, offers=True)
        )
        peer.welcomed, peer.greeting = True, Greeting(hello.version, hello.updates, self._clock.boot())
        self.on_welcomed()
        self.grants.follow(node.node_uid)
        if acknowledged:
            peer.send(m.ObservedAck(acknowledged))
        self._send_assignments(peer)

    async def _confirm(self, peer: Peer) -> None:
        """Refuse the previous certificate from now on, because the new one is in use (C4)."""
        node = self._cluster.nodes[peer.node_uid]
        if peer.certificate is not None and confirms_next(peer.certificate, node):
            await self._state_writer.apply(
                ConfirmCertificate(
                    at_ms=self._clock.wall_ms(),
                    actor=_actor(node),
                    node_uid=node.node_uid,
                    serial=node.next_serial or "",
                )
            )

    def _refuse_version(self, peer: Peer, hello: m.Hello) -> None:
        """Refuse a member whose version does not work with this one; send and record the reason."""
        refusal = refuse_agent(hello.version)
        reason = f"the agent has version {refusal.fields['ours']}, which does not work with {__version__}"
        extra = {"node": peer.node_uid, "why": reason, "next": refusal.next}
        logger.warning("refused a node with an incompatible version", extra=extra)
        peer.send(m.Refused(refusal.code, refusal.fields, self._clock.wall_ms(), peer.seen))
        self._registry.closed(peer.node_uid, reason)
        peer.hang_up("protocol-version")

    async def _check_clone(self, peer: Peer, hello: m.Hello, *, replaced: bool) -> None:
        """Record a suspicion that two devices use one identity (C5); both stay connected."""
        now_s = self._clock.boot()
        evidence = self._clones.greeted(peer.node_uid, hello.boot_id, replaced=replaced, now=now_s)
        if evidence is None:
            return
        logger.error("two devices use one identity", extra={"node": peer.node_uid, "why": evidence})
        with contextlib.suppress(SwarmletError):  # the suspicion is logged already
            await self._state_writer.apply(
                SuspectClone(at_ms=self._clock.wall_ms(), actor=ACTOR, node_uid=peer.node_uid, why=evidence)
            )

    def suspicions(self) -> dict[str, str]:
        """Return the nodes whose identity two devices seem to use, each with the evidence."""
        return self._clones.suspected(self._clock.boot())

    async def _record_hello(
        self, peer: Peer, node: NodeRecord, hello: m.Hello
    ) -> tuple[tuple[str, int, int], ...]:
        """Record the contents of a hello; a node keeps its lease also while the disk cannot be written (N9).

        Observations that were not recorded are not acknowledged, so that the node sends them again.
        """
        try:
            volumes = rank_copies(self._cluster, node.node_uid, hello.volumes)
            update = self._enrollment.updated(
                node, msgspec.structs.replace(hello, volumes=volumes), peer.seen
            )
            if _has_changes(update, node):
                await self._record(peer, update)
            return await self._record_observations(peer, hello.observed)
        except SwarmletError as failure:
            if failure.code not in _DISK:
                raise
            extra = {"node": node.node_uid, "code": failure.code}
            logger.warning("a node connected although the coordinator cannot write to its disk", extra=extra)
            return ()

    async def _observed(self, peer: Peer, message: m.Observed) -> None:
        if message.ailments is not None:
            self._cluster.put_ailments(peer.node_uid, plain(message.ailments))
        if message.fallbacks is not msgspec.UNSET:
            self._cluster.put_fallbacks(peer.node_uid, message.fallbacks)
        if message.low_data:
            peer.low_data_wish = message.low_data
            self.grants.follow(peer.node_uid)
        if message.devices is not None:
            self._cluster.put_devices(peer.node_uid, message.devices)
            self.on_lent()
        if message.volumes is not None:
            await self._record_profile(
                peer, volumes_command, rank_copies(self._cluster, peer.node_uid, message.volumes)
            )
        if message.engine is not msgspec.UNSET:
            await self._record_engine(peer, message.engine)
        if message.cloud is not msgspec.UNSET:
            await self._record_profile(peer, cloud_command, message.cloud)
        self._reports.add(peer, message)

    async def _record_engine(self, peer: Peer, engine: EngineReport) -> None:
        """Record that a node's container engine came, went or changed."""
        agent = self._cluster.agent_of(peer.node_uid)
        self._cluster.put_agent(peer.node_uid, agent._replace(facts=apply_engine_facts(agent.facts, engine)))
        self.on_lent()
        await self._record_profile(peer, engine_command, engine)

    async def _record_profile(
        self, peer: Peer, command: Callable[[NodeRecord, _Part, int], UpdateNode], part: _Part
    ) -> None:
        """Record a changed part of a node's profile; after a failure the node's next hello repeats it."""
        with contextlib.suppress(SwarmletError):
            await self._record(peer, command(self._cluster.nodes[peer.node_uid], part, self._clock.wall_ms()))

    async def _record_observations(
        self, peer: Peer, observations: tuple[Observation, ...]
    ) -> tuple[tuple[str, int, int], ...]:
        """Record observations; return the acknowledged ones."""
        if not observations:
            return ()
        result = await self._record(
            peer,
            ReportObserved(
                at_ms=self._clock.wall_ms(),
                actor=f"node:{peer.node_uid}",
                node_uid=peer.node_uid,
                observations=tuple(
                    without_sealed(self._cluster, with_restart(self._cluster, item)) for item in observations
                ),
            ),
        )
        return result.taken

    async def _record(self, peer: Peer, command: UpdateNode | ReportObserved) -> Result:
        """Record a member's report; one that reports far too much waits, so that it cannot fill the disk."""
        wait_s = self._pace.wait_s(peer.node_uid, self._clock.boot())
        if wait_s > 0:
            logger.warning(
                "a node sends reports too often, and is throttled",
                extra={"node": peer.node_uid, "wait_s": round(wait_s, 1)},
            )
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(wait_s, MOST_WAIT_S)):
                    await self._stopping.wait()
        result = await self._state_writer.apply(command)
        if result.changed:
            self._pace.recorded(peer.node_uid, len(_encoder.encode(command)), self._clock.boot())
        return result

    async def _resync(self, peer: Peer, message: m.Resync) -> None:
        peer.dispatch.restart(message.generation)
        self._send_assignments(peer)

    async def _renew(self, peer: Peer, request: m.RenewRequest) -> None:
        peer.asked = self._clock.boot()
        peer.send(await self._enrollment.renew(self._cluster.nodes[peer.node_uid], request))

    async def _leave(self, peer: Peer, _message: m.Leave) -> None:
        await self._state_writer.apply(
            RemoveNode(
                at_ms=self._clock.wall_ms(), actor=f"node:{peer.node_uid}", node_uid=peer.node_uid, left=True
            )
        )
        peer.hang_up("left")

    async def _goodbye(self, peer: Peer, message: m.Goodbye) -> None:
        self._registry.closed(peer.node_uid, f"the agent disconnected: {message.reason[:40]}")
        peer.hang_up("closed")

    async def _problem(self, peer: Peer, message: m.Problem) -> None:
        extra = {"node": peer.node_uid, "code": message.code[:16], "about": message.about[:80]}
        logger.warning("a node failed to process a message", extra=extra)

    # ---- the current connection of each node

    def _replace_connection(self, peer: Peer) -> bool:
        """Make a connection the current one of its node, then close the older one; the node is never absent.

        Returns:
            Whether it replaced a healthy connection with the same certificate.
        """
        older = self._peers.get(peer.node_uid)
        (reading,) = self._engine.readings([node_bytes(peer.node_uid)])
        self._peers[peer.node_uid] = peer
        self._registry.opened(peer.node_uid)
        if older is not None and older is not peer:
            if older.relay is not None:
                older.relay.close()
            # Send this first: the engine closes the older connection when it admits the new one.
            older.send(m.Goodbye("superseded"))
        self.grants.grant(peer)
        if older is None or older is peer:
            return False
        older.hang_up("superseded")
        was_healthy = reading is not None and reading[0] <= self._terms.heartbeat_ms
        return was_healthy and older.certificate == peer.certificate

    def closed(self, peer: Peer, reason: str) -> None:
        """Remove a connection that ended."""
        self.network.closed(peer)
        if peer.relay is not None:
            peer.relay.close()
        if peer.node_uid and self._peers.get(peer.node_uid) is peer:
            del self._peers[peer.node_uid]
            self._registry.closed(peer.node_uid, reason)

    def drained(self, peer: Peer) -> None:
        """Continue sending on a connection that has room again."""
        if peer.relay is not None:
            peer.relay.drained()
        self._send_assignments(peer)

    def send_all_assignments(self) -> None:
        """Send every connected node the assignments that it lacks."""
        for peer in list(self._peers.values()):
            self._send_assignments(peer)

    def say_goodbye(self) -> None:
        """Send a goodbye to all nodes because the coordinator stops, and end all waits."""
        self._stopping.set()
        for peer in list(self._peers.values()):
            peer.send(m.Goodbye("shutdown"))

    # ---- effects of commands

    def _denied(self, command: AnyCommand, result: Result) -> None:
        """Send nodes the reason why their certificate is revoked, then cut their connections at once (C7)."""
        reason = "revoked"
        if isinstance(command, ConfirmCertificate):
            reason = "superseded"
        elif isinstance(command, RemoveNode) and command.left:
            reason = "left"
        denied = {plain_serial(serial) for serial in result.denied}
        for node_uid in result.nodes:
            peer = self._peers.get(node_uid)
            if peer is not None and peer.certificate is not None and peer.certificate.serial in denied:
                peer.end(reason)
        self._engine.deny([bytes.fromhex(serial) for serial in result.denied])
        removed = self._removed_by(command, result, denied)
        for node_uid in removed:
            self._registry.removed(node_uid, self._clock.boot())
            self._engine.forget(node_bytes(node_uid))
            self._pace.drop(node_uid)
        for listener in self._removal_listeners if removed else ():
            listener(removed, reason == "left")

    def _removed_by(self, command: AnyCommand, result: Result, denied: set[str]) -> list[str]:
        """Return the nodes whose current certificate was revoked, by the cluster state before the command."""
        if isinstance(command, ConfirmCertificate):
            return []
        nodes = ((node_uid, self._cluster.nodes.get(node_uid)) for node_uid in result.nodes)
        return [uid for uid, node in nodes if node is not None and plain_serial(node.serial) in denied]

    def _changed(self, command: AnyCommand, result: Result) -> None:
        if isinstance(command, LabelNode):
            self.grants.follow(command.node_uid)
        if result.forgiven:
            self._engine.forgive([bytes.fromhex(serial) for serial in result.forgiven])
        if self.network.state.follow(result):
            self.network.send_soon()
        for node_uid in {*result.generations, *result.nodes}:
            peer = self._peers.get(node_uid)
            # A change of the node's record alone matters only before its first snapshot.
            if peer is not None and (node_uid in result.generations or peer.dispatch.is_due):
                self._send_assignments(peer)

    def _send_assignments(self, peer: Peer) -> None:
        """Send a node its newest assignments, as far as its connection has room.

        A returned node gets nothing until its return is on disk. Until then a plan under way may place its
        replicas elsewhere, and without a snapshot the node starts no singleton (N4).
        """
        if not peer.welcomed or peer.follow(self._clock.wall_ms()) is not Phase.MEMBER:
            return
        # The table goes first: programs look names up when they start.
        if not self.network.send(peer) or self._cluster.nodes[peer.node_uid].state is NodeState.DOWN:
            return
        if self._cluster.singleton_hold and any(
            map(self._cluster.why_held, self._cluster.live_on(peer.node_uid))
        ):
            return
        latest = peer.dispatch.latest
        if latest is None or latest.generation != self._cluster.generations.get(peer.node_uid, 0):
            latest = wanted(self._cluster, peer.node_uid, self._clock.wall_ms(), latest)
            peer.dispatch.latest = latest
        peer.dispatch.send_changes(latest, peer.send)

    # ---- for the API

    def heartbeats(self, nodes: Sequence[str]) -> dict[str, tuple[int, Reading]]:
        """Return age in milliseconds and reading of each node's last heartbeat, where there is one."""
        readings = self._engine.readings([node_bytes(uid) for uid in nodes])
        return {
            uid: (reading[0], Reading(*reading[1]))
            for uid, reading in zip(nodes, readings, strict=True)
            if reading is not None
        }

    def silent_ms(self, node_uid: str) -> float:
        """Return the milliseconds since a node's last heartbeat; infinity if it has sent none."""
        heartbeat = self.heartbeats([node_uid]).get(node_uid)
        return float("inf") if heartbeat is None else heartbeat[0]

    def output(
        self, node_uid: str, name: str, wanted: Range, *, lines: bool = True
    ) -> AbstractContextManager[Stream]:
        """Open the output of a workload or an assignment; see :meth:`Streams.output`."""
        return self.streams.output(node_uid, name, wanted, lines=lines)

    def open_stream(self, node_uid: str, end: AnyTarget) -> AbstractAsyncContextManager[NodeStream]:
        """Open a stream to something on a node; see :meth:`Streams.open_stream`."""
        return self.streams.open_stream(node_uid, end)


def _actor(node: NodeRecord) -> str:
    return f"node:{node.node_uid}"


def _has_changes(update: UpdateNode, node: NodeRecord) -> bool:
    """Return whether a member's hello differs from its record."""
    new = (update.boot_id, update.version, update.profile, update.limits, update.seen)
    return bool(update.clamped) or new != (node.boot_id, node.version, node.profile, node.limits, node.seen)
