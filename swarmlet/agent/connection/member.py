"""Keeps a member connected: connects, runs a session, and reconnects, for as long as the agent runs.

This module has no rules: :mod:`session` decides how a session ends; :mod:`reconnect` decides how long to wait
and which address to try. Workloads run on whatever happens here.
"""

from __future__ import annotations

import asyncio
import logging
import math
import random
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from swarmlet._native import NativeError
from swarmlet.agent.connection import events as ev
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.reconnect import Backoff, Lookout, rotate
from swarmlet.agent.connection.restore_fencing import call_former_coordinators, tell
from swarmlet.agent.connection.session import OUTRANKED, Session
from swarmlet.agent.connection.session_loop import REPLACED, Conversation
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.clock import Clock
from swarmlet.errors import CATALOGUE, Code, SwarmletError, error
from swarmlet.link.close_reasons import EARLIER_COORDINATOR, ending_of
from swarmlet.link.engine import Connection
from swarmlet.link.messages import MeshWord
from swarmlet.model.compatibility import THIS_PROGRAM, mismatch_error
from swarmlet.model.restores import Copied, has_moved
from swarmlet.model.text import printable
from swarmlet.model.volumes import latest
from swarmlet.workloads.supervisor import Supervisor

_log = logging.getLogger("swarmlet.agent.member")

#: Seconds to wait for one name and for one connection.
RESOLVE_S = 5.0
CONNECT_S = 5.0
#: Seconds for which a silent coordinator is skipped, while another one may take over.
SHUNNED_S = 5.0
#: Outcomes after which the node does not reconnect.
FINAL = frozenset({ev.Outcome.LEFT, ev.Outcome.REVOKED, ev.Outcome.DISPLACED, ev.Outcome.STOPPED})
#: Outcomes in which the cluster answers but refuses this connection: the node waits longer.
_UNWANTED = frozenset({ev.Outcome.SUPERSEDED, ev.Outcome.REFUSED})
_NOT_REACHED = frozenset({"connection-refused", "unreachable", "timed-out"})


class MemberParts(NamedTuple):
    """The objects that a member uses; it reports attempts to ``connection_status``."""

    node: Node
    workloads: Supervisor
    connection_status: ConnectionStatus
    clock: Clock
    dice: random.Random


class Member:
    """Keeps the only connection of this node."""

    def __init__(self, parts: MemberParts) -> None:
        self._node = parts.node
        self._workloads = parts.workloads
        self._connection_status = parts.connection_status
        self._clock = parts.clock
        self._dice = parts.dice
        self._backoff = Backoff(parts.dice)
        self._lookout = Lookout(parts.dice)
        self._conversation: Conversation | None = None
        self._previous: Connection | None = None
        self._last_good: str | None = None
        self._shunned_until = -math.inf
        self._cluster_size = 0
        self._leaving = False
        self._stopping = False
        self._takes_work = True
        self._interrupted = asyncio.Event()
        self._workloads.subscribe(self._changed)

    # ---- calls from the agent

    def post(self, event: ev.Event) -> None:
        """Pass an event to the session, if there is one."""
        if self._conversation is not None:
            self._conversation.post(event)

    def mesh_says(self, messages: tuple[MeshWord, ...]) -> None:
        """Send messages of the mesh to the coordinator; without a session they are dropped."""
        if self._conversation is not None:
            self._conversation.mesh_says(messages)

    def leave(self) -> None:
        """Leave the cluster as soon as it can be reached; :meth:`run` returns once the cluster confirmed."""
        self._leaving = True
        self._interrupted.set()
        self.post(ev.LeaveAsked())

    def stay(self) -> None:
        """Cancel a leave that was not sent yet."""
        self._leaving = False

    def take_no_work(self) -> None:
        """Ignore all further desired states: the workloads are ending."""
        self._takes_work = False
        if self._conversation is not None:
            self._conversation.takes_work = False

    def stop(self) -> None:
        """End the session; :meth:`run` returns."""
        self._stopping = True
        self._interrupted.set()
        self.post(ev.StopAsked())

    def lease(self, *, held: bool) -> None:
        """Record whether the node holds its lease, as the native link reports it."""
        self._connection_status.lease = "held" if held else "lapsed"
        self._workloads.lease(held=held)
        if not held:
            self.post(ev.LeaseLapsed())

    def unanswered(self) -> None:
        """Try the other coordinators, if there are any: a heartbeat was not acknowledged in time.

        In low-data mode a new connection is worth trying anyway: a router may have forgotten the old one.
        """
        if len(self._node.names()) > 1 or self._node.is_low_data:
            self.post(ev.Unanswered())

    def remind(self) -> None:
        """Report new observations, volumes, the container engine and the cloud; called regularly."""
        self._changed()
        self.post(ev.EngineSeen(self._node.engine.report))
        if self._node.profile.cloud:
            self.post(ev.CloudSeen(self._node.profile.cloud))

    def engine_changed(self) -> None:
        """Report the container engine, and end the pauses of containers that wait for it."""
        if self._node.engine.report.version is not None:
            self._workloads.engine_answers()
        self.remind()

    def _changed(self) -> None:
        if self._conversation is not None:
            self._conversation.post(ev.FellBack(self._workloads.fallbacks))
            self._conversation.changed()
            # A new replica may have created a volume, and this node may fail in a moment.
            self._conversation.post(ev.Keeps(latest(self._workloads.kept_volumes())))

    # ---- connecting

    async def run(self) -> ev.Outcome:
        """Stay connected until this node leaves, is removed, or the agent stops."""
        calling = asyncio.create_task(call_former_coordinators(self._node, self._dice))
        try:
            return await self._stay_connected()
        finally:
            calling.cancel()

    async def _stay_connected(self) -> ev.Outcome:
        while not self._stopping:
            end = await self._round()
            if end.outcome is ev.Outcome.SILENT:
                self._shunned_until = self._clock.boot() + SHUNNED_S
                _log.info("the coordinator is not responding; trying the other coordinators")
            if end.outcome in REPLACED:
                self._backoff = Backoff(self._dice)  # failures before that session must not delay the next
                continue
            self._close_previous()
            if end.outcome in FINAL:
                return end.outcome
            now = self._clock.boot()
            lasted_s = now - self._connection_status.since if self._connection_status.connected else 0.0
            # Only an attempt that reached no coordinator costs nothing.
            is_cheap = end.reason in _NOT_REACHED and not self._node.is_low_data
            wait_s = self._backoff.after(
                lasted_s,
                now,
                superseded=end.outcome in _UNWANTED,
                dismissed=end.reason == "shutdown",
                nodes=self._cluster_size if is_cheap else 0,
            )
            self._report(end, wait_s)
            if lasted_s or end.outcome in _UNWANTED or end.reason in {"refused", EARLIER_COORDINATOR}:
                self._lookout.answered()
            else:
                self._lookout.missed(now)
            await self._pause(min(wait_s, self._lookout.left(now)))
            if not (self._lookout.left(self._clock.boot()) or self._leaving or self._stopping):
                await self._search()
        return ev.Outcome.STOPPED

    def _order(self) -> tuple[str, ...]:
        """Return the names to try, without a coordinator that has just become silent: it would cost time."""
        names = rotate(self._node.names(), self._last_good, self._backoff.failures)
        is_shunned = self._clock.boot() < self._shunned_until
        others = tuple(name for name in names if name != self._last_good)
        return others if is_shunned and others else names

    async def _round(self) -> ev.End:
        """Try all addresses until a session is established; return how it, or the last attempt, ended."""
        copied = await self._node.copied()
        if copied is not None and copied.displaces(self._node.credentials.memory.node_uid):
            self._node.displaced_to = copied.machine
            return ev.End(ev.Outcome.DISPLACED, "displaced", "")
        end = ev.End(ev.Outcome.LOST, "unreachable", "no coordinator address is configured")
        earlier: tuple[str, ev.End] | None = None
        for name in self._order():
            self._connection_status.connecting(name, self._clock.boot())
            addresses = await self._resolve(name)
            if isinstance(addresses, ev.End):
                end = addresses
                continue
            for address in addresses:
                if self._stopping:
                    return ev.End(ev.Outcome.STOPPED, "closed", "")
                end = await self._attempt(address, copied)
                if self._connection_status.connected:
                    self._last_good = name
                if self._connection_status.connected or end.outcome is not ev.Outcome.LOST:
                    return end
                if end.reason == EARLIER_COORDINATOR:
                    earlier = name, end
        if earlier is not None:  # it tells the user more than an address that did not answer
            self._connection_status.coordinator, end = earlier
        return end

    async def _resolve(self, name: str) -> Sequence[str] | ev.End:
        """Return the addresses of a coordinator's name, or why there are none."""
        try:
            async with asyncio.timeout(RESOLVE_S):
                return await self._node.resolve(name)
        except TimeoutError:
            return ev.End(ev.Outcome.LOST, "name-unresolved", "the DNS lookup timed out")
        except SwarmletError as failure:
            reason = "name-unresolved" if failure.code == Code.NAME_UNRESOLVED else failure.code
            return ev.End(ev.Outcome.LOST, reason, failure.fields.get("detail", failure.what), failure.fields)

    async def _attempt(self, address: str, copied: Copied | None) -> ev.End:
        tls_identity = self._node.tls_identity()
        try:
            connection = self._node.dial(address, tls_identity.tls, CONNECT_S)
        except NativeError as fault:
            return ev.End(ev.Outcome.LOST, fault.args[0], fault.args[1])
        moved = partial(has_moved, self._node.credentials.memory.node_uid, copied)
        session = Session(tls_identity.cluster_id, tls_identity.not_after_ms, self._node.restore, moved)
        conversation = Conversation(session, connection, self._node, self._workloads)
        conversation.takes_work = self._takes_work
        conversation.replaces = self._previous
        self._conversation = conversation
        if self._leaving:
            conversation.post(ev.LeaveAsked())
        try:
            end = await conversation.run()
        finally:
            self._conversation = None
        self._cluster_size = session.cluster_size or self._cluster_size
        if end.outcome in REPLACED:
            self._close_previous()
            self._previous = connection
        elif end.reason == OUTRANKED:
            await tell(self._node, address)
        elif session.displaced_by is not None:
            await self._node.displace(session.displaced_by)
        return end

    async def _search(self) -> None:
        """Search for the cluster at other addresses, until it is found or the agent has to act."""
        self._interrupted.clear()
        search = asyncio.ensure_future(self._node.search())
        interrupted = asyncio.ensure_future(self._interrupted.wait())
        try:
            await asyncio.wait({search, interrupted}, return_when=asyncio.FIRST_COMPLETED)
            address = search.result() if search.done() else None
        finally:
            for pending in (search, interrupted):
                pending.cancel()
            await asyncio.wait({search, interrupted})
        self._lookout.looked(self._clock.boot(), self._node.now_ms() / 1000)
        if address is not None:
            _log.info("found the cluster at another address", extra={"coordinator": address})
            self._last_good, self._backoff.failures = address, 0

    def _close_previous(self) -> None:
        """Close the previous connection, if it is still open."""
        if self._previous is not None:
            self._previous.close()
            self._previous = None

    async def _pause(self, wait_s: float) -> None:
        if self._leaving or self._stopping:
            wait_s = min(wait_s, 1.0)
        self._interrupted.clear()
        try:
            async with asyncio.timeout(wait_s):
                await self._interrupted.wait()
        except TimeoutError:
            return

    def _report(self, end: ev.End, wait_s: float) -> None:
        now = self._clock.boot()
        trouble = trouble_of(end, self._connection_status.coordinator or "the coordinator")
        was_connected = self._connection_status.connected
        is_repeated = (
            self._connection_status.trouble is not None
            and self._connection_status.trouble.code == trouble.code
        )
        self._connection_status.lost(trouble, now + wait_s, now)
        # Warn only when a problem begins or changes: a night without network must not fill the log.
        # A leave reports its own result, and the cluster closes the connection of a node that has left.
        is_news = (was_connected or not is_repeated) and not self._leaving
        level = logging.WARNING if is_news else logging.DEBUG
        extra = {"code": trouble.code, "retry_s": round(wait_s, 1), "next": trouble.next}
        _log.log(level, "not connected: %s", trouble.what, extra=extra)


#: Errors for outcomes that concern the node's membership.
_UNWANTED_CODES = {ev.Outcome.SUPERSEDED: Code.SUPERSEDED, ev.Outcome.REVOKED: Code.NODE_REVOKED}


def trouble_of(end: ev.End, address: str) -> SwarmletError:
    """Return the end of a session as an error of the catalogue, for users."""
    if end.outcome is ev.Outcome.REFUSED:
        return error(Code.CERTIFICATE_REFUSED, detail=end.detail or end.reason)
    if end.outcome in _UNWANTED_CODES:
        return error(_UNWANTED_CODES[end.outcome], address=address)
    if end.reason == OUTRANKED:
        return error(Code.COORDINATOR_OUTRANKED, address=address)
    if end.reason in CATALOGUE:  # a problem of this device; an interface may still appear, as with a modem
        return error(end.reason, **{**end.told, "detail": f"{end.detail}; the agent keeps retrying"})
    if end.reason == "refused":
        return _refusal(end, address)
    ending = ending_of(end.reason, end.detail or end.reason, address, in_use=True)
    return error(ending.code, **ending.fields)


#: Refusals that the coordinator explains.
_EXPLAINED = frozenset({Code.CERTIFICATE_REFUSED, Code.GRACE_OVER, Code.NODE_UNKNOWN})


def _refusal(end: ev.End, address: str) -> SwarmletError:
    """Return the error for a refusal; its code is known to released agents, ``means`` may be more precise."""
    fields = {
        key: printable(text, 300) for key, text in end.told.items() if key in {"detail", "means", "name"}
    }
    code = fields.get("means", end.detail)
    if code == Code.PROTOCOL_VERSION:
        told = {key: printable(end.told.get(key, ""), 300) for key in ("theirs", "instead")}
        return mismatch_error(
            address=address, coordinator=told["theirs"], peer=THIS_PROGRAM.version, step=told["instead"]
        )
    if code in _EXPLAINED and fields.get("detail"):
        return error(code, detail=fields["detail"], name=fields.get("name", "NAME"))
    return error(
        Code.UNREACHABLE, address=address, detail=f"the coordinator refused this node for now ({end.detail})"
    )
