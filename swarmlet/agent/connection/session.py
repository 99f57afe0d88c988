"""The state machine of one connection of a member, from dialling to the reason of its end. Pure.

The rules:

1. This file has every rule of a member's protocol; ``session_loop.py`` carries out the actions in order.
2. :data:`TABLE` is complete: an event not listed for a state raises :class:`IllegalEventError`, which names
   both and changes nothing. A fault of the *peer* is never illegal: it ends the session.
3. ``Hello`` is sent only after the challenge, so that cluster time is known first. A certificate that has
   expired by cluster time may only be renewed (C5).
4. A change that does not follow the current desired state is answered with one ``Resync``. Until the snapshot
   arrives, changes that do not follow the generation in it are dropped: each would only cause another
   ``Resync``.
5. An observation is sent once per connection and newer sequence, again when the coordinator could not record
   it, and again on the next connection until it is acknowledged (N2).
6. ``End`` comes exactly once and is the last action ever.
7. Nothing is taken from a coordinator that a restore has outranked, not even its time.
8. A node whose identity a restore gave to another machine sends nothing: its hello or its leave would count
   for that machine.

This module must not import asyncio, read a clock or use files.
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from typing import Any

import msgspec

from swarmlet.agent.connection import events as ev
from swarmlet.agent.connection.batches import batches
from swarmlet.agent.connection.snapshot_parts import Pieces
from swarmlet.errors import Code
from swarmlet.link.close_reasons import EARLIER_COORDINATOR
from swarmlet.link.messages import (
    Challenge,
    Desired,
    Fallback,
    Goodbye,
    Leave,
    MeshBody,
    MeshGrant,
    MeshMeasure,
    Observed,
    ObservedAck,
    Problem,
    Refused,
    Renewed,
    RenewRequest,
    Resync,
    Welcome,
)
from swarmlet.link.network_messages import ConnectRefused, NetworkRows
from swarmlet.link.shared_events import IllegalEventError
from swarmlet.link.stream_messages import (
    ContentNone,
    ContentWant,
    ImageOffer,
    ImageWant,
    LogsOpen,
    SecretSent,
    SecretWant,
    StreamClose,
    StreamOpen,
)
from swarmlet.link.stream_targets import ConnectionTarget
from swarmlet.model.cloud import Cloud
from swarmlet.model.compatibility import may_direct
from swarmlet.model.devices import Lent
from swarmlet.model.engines import EngineReport
from swarmlet.model.restores import Restore, outranks
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Observation

#: Seconds to wait for the answer to a step of the greeting, a renewal or a leave.
REPLY_S = 15.0

#: The reason for the end of a session with a coordinator that a restore has outranked.
OUTRANKED = "outranked"

#: Code of a problem that sending the message again would not solve.
_NOT_UNDERSTOOD = Code.REQUEST_REFUSED


class State(enum.Enum):
    """The state of a member's connection."""

    DIALLED = "dialled"
    OPENED = "opened"  # waiting for the challenge
    GREETED = "greeted"  # hello sent, waiting for the welcome
    READY = "ready"
    RENEWING = "renewing"  # the certificate has expired: only its renewal is possible
    LEAVING = "leaving"  # leave sent, waiting for the goodbye
    ENDED = "ended"


_LIVE = frozenset(State)
_ANY_TIME: dict[type[ev.Event], frozenset[State]] = {
    ev.Closed: frozenset({State.ENDED}),
    ev.StopAsked: frozenset({State.ENDED}),
    ev.TimedOut: _LIVE,
    ev.Unanswered: _LIVE,
    ev.LeaseLapsed: _LIVE,
    ev.LeaveAsked: _LIVE,
    ev.MeshSays: _LIVE,
    ev.Ails: _LIVE,
    ev.LowDataWish: _LIVE,
    ev.EngineSeen: _LIVE,
    ev.CloudSeen: _LIVE,
    ev.Keeps: _LIVE,
    ev.FellBack: _LIVE,
    ev.RenewalDue: _LIVE,
    ev.Observations: _LIVE,
}
_TALKING: dict[type[ev.Event], frozenset[State]] = {**_ANY_TIME, ev.Received: _LIVE, ev.Garbled: _LIVE}
_RENEWABLE: dict[type[ev.Event], frozenset[State]] = {**_TALKING, ev.Requested: _LIVE, ev.Stored: _LIVE}

#: The events that may happen in each state, and the states that may follow.
TABLE: dict[State, dict[type[ev.Event], frozenset[State]]] = {
    State.DIALLED: {**_ANY_TIME, ev.Opened: frozenset({State.OPENED})},
    State.OPENED: _TALKING,
    State.GREETED: _TALKING,
    State.READY: {**_RENEWABLE, ev.Applied: frozenset({State.READY})},
    State.RENEWING: _RENEWABLE,
    State.LEAVING: {**_RENEWABLE, ev.Applied: frozenset({State.LEAVING})},
    State.ENDED: {},
}

#: Reasons for the end of a connection that concern this node, not the network.
_VERDICTS = {
    "revoked": ev.Outcome.REVOKED,
    "certificate-refused": ev.Outcome.REFUSED,
    "superseded-certificate": ev.Outcome.REFUSED,
    "role": ev.Outcome.REFUSED,
    "superseded": ev.Outcome.SUPERSEDED,
}


class Session:
    """One connection. Pass events to :meth:`handle`; carry out the returned actions in order."""

    def __init__(
        self,
        cluster_id: str,
        not_after_ms: int,
        restore: Restore | None = None,
        has_moved: Callable[[Restore], bool] = lambda _restore: False,
    ) -> None:
        """Begin with a connection that is being dialled.

        Args:
            cluster_id: The cluster this node belongs to, hex.
            not_after_ms: When its certificate expires, in cluster time.
            restore: The latest restore of the cluster that this node knows.
            has_moved: Returns whether a restore gave this node's identity to another machine.
        """
        self.state = State.DIALLED
        self._cluster_id = cluster_id
        self._not_after_ms = not_after_ms
        self._restore = restore
        self._has_moved = has_moved
        #: The restore that has displaced this node, once the session has ended for that.
        self.displaced_by: Restore | None = None
        #: The number of nodes that the welcome has named.
        self.cluster_size = 0
        #: Whether that welcome has said that the coordinator answers requests about images.
        self.gets_offers = False
        self._leaving = False
        self._renewing = False
        self._resyncing: int | None = None  # the generation in the last Resync, until its snapshot arrives
        self._parts = Pieces()
        self._unread: dict[tuple[str, int], Observation] = {}
        self._sent: dict[tuple[str, int], int] = {}
        self._asked: frozenset[ContentWant | ImageWant | SecretWant] = frozenset()
        self._ailments: tuple[str, ...] = ()  # as sent over this connection
        self._devices: tuple[Lent, ...] = ()  # likewise
        self.volumes: tuple[Kept, ...] = ()  # likewise, from the hello on
        self.fallbacks: tuple[Fallback, ...] = ()
        self.engine = EngineReport()  # likewise
        self.cloud: Cloud | msgspec.UnsetType = msgspec.UNSET  # likewise
        self.low_data_wish = ""  # likewise
        self._handlers: dict[type[ev.Event], Callable[[Any], list[ev.Action]]] = {
            ev.Opened: self._on_opened,
            ev.Received: self._on_received,
            ev.Garbled: self._on_garbled,
            ev.Closed: self._on_closed,
            ev.TimedOut: self._on_timed_out,
            ev.Applied: self._on_applied,
            ev.Observations: self._on_observations,
            ev.RenewalDue: self._on_renewal_due,
            ev.Requested: self._on_requested,
            ev.Stored: self._on_stored,
            ev.Unanswered: self._on_unanswered,
            ev.LeaseLapsed: self._on_lease_lapsed,
            ev.LeaveAsked: self._on_leave_asked,
            ev.StopAsked: self._on_stop_asked,
            ev.MeshSays: self._on_mesh_says,
            ev.Ails: self._on_ails,
            ev.LowDataWish: self._on_low_data_wish,
            ev.EngineSeen: self._on_engine_seen,
            ev.CloudSeen: self._on_cloud_seen,
            ev.Keeps: self._on_keeps,
            ev.FellBack: self._on_fell_back,
        }
        self._takers: dict[type, Callable[[Any], list[ev.Action]]] = {
            Welcome: lambda message: [ev.Learn(message.time_ms), ev.Settle(message.name, message.settings)],
            Desired: self._take_desired,
            ObservedAck: self._take_ack,
            Renewed: self._take_renewed,
            Refused: self._take_refused,
            LogsOpen: lambda message: [ev.OpenStream(message)],
            StreamOpen: lambda message: [ev.OpenStream(message)],
            StreamClose: lambda message: [ev.CloseStream(message.stream)],
            ContentNone: lambda message: [ev.Answered(message)],
            ImageOffer: lambda message: [ev.Answered(message)],
            SecretSent: self._take_secret,
            MeshGrant: lambda message: [ev.MeshTold(message)],
            MeshBody: lambda message: [ev.MeshTold(message)],
            MeshMeasure: lambda message: [ev.MeshTold(message)],
            NetworkRows: lambda message: [ev.NetworkTold(message)],
            ConnectRefused: lambda message: [ev.NetworkTold(message)],
            Problem: self._take_problem,
        }

    def handle(self, event: ev.Event) -> list[ev.Action]:
        """Handle one event; return the actions, in order.

        Raises:
            IllegalEventError: The event cannot happen in this state; nothing was changed.
        """
        allowed = TABLE[self.state].get(type(event))
        if allowed is None:
            raise IllegalEventError("a session", self.state, event)
        actions = self._handlers[type(event)](event)
        assert self.state in allowed, (type(event).__name__, self.state)  # noqa: S101 - rule 2, checked by the tests
        return actions

    def port_request(self, event: ev.Event) -> StreamOpen | None:
        """Return the request in an event if it is for a connection to a port, which may pass other events."""
        message = event.message if isinstance(event, ev.Received) and self.state is State.READY else None
        return (
            message if isinstance(message, StreamOpen) and isinstance(message.end, ConnectionTarget) else None
        )

    # ---- the greeting

    def _on_opened(self, _event: ev.Opened) -> list[ev.Action]:
        self.state = State.OPENED
        return [ev.SetTimer(REPLY_S)]

    def _on_received(self, event: ev.Received) -> list[ev.Action]:
        message = event.message
        if isinstance(message, Goodbye):
            return self._goodbye(message.reason)
        if self.state is State.OPENED:
            return self._take_challenge(message)
        if self.state is State.GREETED:
            return self._take_welcome(message)
        if self.state is State.RENEWING and not isinstance(message, (Renewed, Refused)):
            return []
        taker = self._takers.get(type(message))
        if taker is None:
            return [ev.Send(Problem(Code.REQUEST_REFUSED, type(message).__name__))]
        self._unread.update((_key(observation), observation) for observation in event.unread)
        return taker(message) + ([ev.Flush()] if event.unread else [])

    def _take_challenge(self, message: object) -> list[ev.Action]:
        if isinstance(message, Refused):
            return self._take_refused(message)
        if not isinstance(message, Challenge):
            return self._broken(
                f"the server sent an unexpected {type(message).__name__} message at the"
                " start of the handshake"
            )
        if message.cluster_id != self._cluster_id:
            return self._broken("the server belongs to a different cluster")
        if outranks(self._restore, message.restore):
            return self._end(ev.Outcome.LOST, OUTRANKED, "", hangup=True)
        if message.restore is not None and self._has_moved(message.restore):
            self.displaced_by = message.restore
            return self._end(ev.Outcome.DISPLACED, "displaced", "", hangup=True)
        return self._greet(message)

    def _greet(self, message: Challenge) -> list[ev.Action]:
        learn = ev.Learn(message.time_ms)
        if message.time_ms >= self._not_after_ms:
            self.state = State.RENEWING
            self._renewing = True
            return [learn, ev.RequestRenewal(), ev.SetTimer(REPLY_S)]
        if self._leaving:  # no hello is needed: a node that leaves accepts no workloads
            return [learn, *self._say_leave()]
        if not may_direct(message.newest):  # the node may still renew its certificate there, and leave
            return [learn, *self._end(ev.Outcome.LOST, EARLIER_COORDINATOR, message.version, hangup=True)]
        self.state = State.GREETED
        return [learn, ev.SayHello(), ev.SetTimer(REPLY_S)]

    def _take_welcome(self, message: object) -> list[ev.Action]:
        if isinstance(message, Refused):
            return self._take_refused(message)
        if isinstance(message, Problem) and message.code in {
            Code.NOT_THE_LEADER,
            Code.LEADER_CHANGED,
        }:  # it has just handed over
            return self._end(ev.Outcome.LOST, "shutdown", "", hangup=True)
        if not isinstance(message, Welcome):
            return self._broken(
                f"the server sent an unexpected {type(message).__name__} message during the handshake"
            )
        self.state, self.cluster_size, self.gets_offers = State.READY, message.nodes, message.offers
        actions: list[ev.Action] = [
            ev.SetTimer(None),
            ev.Learn(message.time_ms),
            ev.Ready(message.name, message.settings),
            ev.Flush(),
        ]
        return actions + (self._say_leave() if self._leaving else [])

    # ---- work

    def _take_desired(self, desired: Desired) -> list[ev.Action]:
        if not desired.full:
            return [ev.Apply(desired)] if self._resyncing in {None, desired.base} else []
        try:
            snapshot = self._parts.add(desired)
        except ValueError as fault:
            return self._broken(str(fault))
        if snapshot is None:
            return []
        self._resyncing = None
        return [ev.Apply(snapshot)]

    def _on_applied(self, event: ev.Applied) -> list[ev.Action]:
        if event.ok or self._resyncing is not None:
            return []
        self._resyncing = event.generation
        return [ev.Send(Resync(event.generation))]

    def _on_observations(self, event: ev.Observations) -> list[ev.Action]:
        if self.state is not State.READY:
            return []
        pending = (*event.unacknowledged, *self._unread.values())
        fresh = [
            observation
            for observation in pending
            if observation.sequence > self._sent.get(_key(observation), -1)
        ]
        self._sent.update((_key(observation), observation.sequence) for observation in fresh)
        wanted = [request for request in event.wants if request not in self._asked]
        self._asked = frozenset(event.wants)
        return [*(ev.Send(Observed(batch)) for batch in batches(fresh)), *map(ev.Send, wanted)]

    def _take_secret(self, sent: SecretSent) -> list[ev.Action]:
        # Another replica may need the same secret before the next list of requests is made.
        self._asked = frozenset(
            request
            for request in self._asked
            if not isinstance(request, SecretWant)
            or (request.name, request.version) != (sent.name, sent.version)
        )
        return [ev.Answered(sent)]

    def _take_ack(self, ack: ObservedAck) -> list[ev.Action]:
        for assignment_id, epoch, sequence in ack.taken:
            if self._sent.get((assignment_id, epoch), sequence + 1) <= sequence:
                del self._sent[assignment_id, epoch]
                self._unread.pop((assignment_id, epoch), None)
        return [ev.Acknowledge(ack.taken)]

    def _on_mesh_says(self, event: ev.MeshSays) -> list[ev.Action]:
        # These messages are optional, and are requested again: without a session they are dropped.
        return [ev.Send(message) for message in event.messages] if self.state is State.READY else []

    def _on_ails(self, event: ev.Ails) -> list[ev.Action]:
        ailments = None if event.ailments == self._ailments else event.ailments
        devices = None if event.devices == self._devices else event.devices
        if self.state is not State.READY or (ailments is None and devices is None):
            return []
        self._ailments, self._devices = event.ailments, event.devices
        return [ev.Send(Observed((), ailments, devices))]

    def _on_low_data_wish(self, event: ev.LowDataWish) -> list[ev.Action]:
        if self.state is not State.READY or event.wish == self.low_data_wish:
            return []
        self.low_data_wish = event.wish
        return [ev.Send(Observed((), low_data=event.wish))]

    def _on_engine_seen(self, event: ev.EngineSeen) -> list[ev.Action]:
        if self.state is not State.READY or event.engine == self.engine:
            return []
        self.engine = event.engine
        return [ev.Send(Observed((), engine=event.engine))]

    def _on_cloud_seen(self, event: ev.CloudSeen) -> list[ev.Action]:
        if self.state is not State.READY or event.cloud == self.cloud:
            return []
        self.cloud = event.cloud
        return [ev.Send(Observed((), cloud=event.cloud))]

    def _on_keeps(self, event: ev.Keeps) -> list[ev.Action]:
        # A size counts only when it has doubled or halved: it changes all the time, and users can request it.
        sent, kept = (
            [msgspec.structs.replace(volume, size=volume.size.bit_length()) for volume in volumes]
            for volumes in (self.volumes, event.volumes)
        )
        if self.state is not State.READY or sent == kept:
            return []
        self.volumes = event.volumes
        return [ev.Send(Observed((), volumes=event.volumes))]

    def _on_fell_back(self, event: ev.FellBack) -> list[ev.Action]:
        if self.state is not State.READY or event.fallbacks == self.fallbacks:
            return []
        self.fallbacks = event.fallbacks
        return [ev.Send(Observed((), fallbacks=event.fallbacks))]

    def _take_problem(self, problem: Problem) -> list[ev.Action]:
        if problem.about == Observed.__name__ and problem.code != _NOT_UNDERSTOOD:
            # The coordinator stored none of these observations; all unacknowledged ones are sent again.
            self._sent.clear()
        return [ev.Note(f"the coordinator rejected the message {problem.about}: {problem.code}")]

    # ---- renewal

    def _on_renewal_due(self, _event: ev.RenewalDue) -> list[ev.Action]:
        if self.state is not State.READY or self._renewing:
            return []
        self._renewing = True
        return [ev.RequestRenewal(), ev.SetTimer(REPLY_S)]

    def _on_requested(self, event: ev.Requested) -> list[ev.Action]:
        wanted = self._renewing and self.state is not State.LEAVING
        return [ev.Send(RenewRequest(event.csr))] if wanted else []

    def _take_renewed(self, renewed: Renewed) -> list[ev.Action]:
        if not self._renewing:
            return [ev.Note("ignored a certificate that this node did not request")]
        if not renewed.chain or renewed.settings.cluster_id != self._cluster_id:
            return self._broken("the renewed certificate is not for this cluster")
        return [ev.SetTimer(None), ev.Learn(renewed.time_ms), ev.Store(renewed)]

    def _on_stored(self, event: ev.Stored) -> list[ev.Action]:
        self._renewing = False
        if self.state is State.LEAVING:
            return []
        if event.ok:
            # A member's connection stays open until the next one is welcomed: a renewal is no absence.
            is_member = self.state is State.READY
            return self._end(ev.Outcome.RENEWED, "renewed", "", hangup=not is_member)
        if self.state is State.RENEWING:
            return self._end(
                ev.Outcome.LOST, "closed", "the renewed certificate could not be saved", hangup=True
            )
        return [ev.Note("the renewed certificate could not be saved; the old one stays in use")]

    # ---- the end

    def _on_unanswered(self, _event: ev.Unanswered) -> list[ev.Action]:
        if self.state is State.READY:
            return self._end(
                ev.Outcome.SILENT, "timed-out", "the coordinator did not respond to a heartbeat", hangup=False
            )
        return []

    def _on_lease_lapsed(self, _event: ev.LeaseLapsed) -> list[ev.Action]:
        if self.state in {State.READY, State.LEAVING}:
            return self._end(
                ev.Outcome.LOST,
                "lease-lapsed",
                "the coordinator stopped responding to heartbeats",
                hangup=True,
            )
        return []

    def _on_leave_asked(self, _event: ev.LeaveAsked) -> list[ev.Action]:
        if self._leaving:
            return []
        self._leaving = True
        return self._say_leave() if self.state is State.READY else []

    def _say_leave(self) -> list[ev.Action]:
        self.state = State.LEAVING
        return [ev.Send(Leave()), ev.SetTimer(REPLY_S)]

    def _on_stop_asked(self, _event: ev.StopAsked) -> list[ev.Action]:
        # The goodbye saves the coordinator from waiting for the end of the lease.
        goodbye: list[ev.Action] = [ev.Send(Goodbye("shutdown"))] if self.state is State.READY else []
        return goodbye + self._end(ev.Outcome.STOPPED, "closed", "", hangup=True)

    def _on_garbled(self, event: ev.Garbled) -> list[ev.Action]:
        if self.state in {State.READY, State.LEAVING}:
            return [
                ev.Note(f"a message was not understood: {event.detail}"),
                ev.Send(Problem(Code.REQUEST_REFUSED, "unknown")),
            ]
        return self._broken(event.detail)

    def _on_timed_out(self, _event: ev.TimedOut) -> list[ev.Action]:
        if self.state is State.READY:
            self._renewing = False
            return [ev.Note("the certificate renewal timed out; retrying later")]
        return self._end(ev.Outcome.LOST, "timed-out", "the connection timed out", hangup=True)

    def _on_closed(self, event: ev.Closed) -> list[ev.Action]:
        return self._end(self._verdict(event.reason, event.detail), event.reason, event.detail, hangup=False)

    def _goodbye(self, reason: str) -> list[ev.Action]:
        named = "revoked" if reason == "left" else reason
        return self._end(
            self._verdict(named, ""), reason, "the coordinator closed the connection", hangup=True
        )

    def _verdict(self, reason: str, detail: str) -> ev.Outcome:
        outcome = _VERDICTS.get(reason, ev.Outcome.LOST)
        if reason == "certificate-refused" and "revoked" in detail:
            outcome = ev.Outcome.REVOKED
        if self.state is State.LEAVING and outcome is ev.Outcome.REVOKED:
            # After any other refusal the node is still a member, perhaps with a newer certificate.
            return ev.Outcome.LEFT
        return outcome

    def _take_refused(self, refused: Refused) -> list[ev.Action]:
        if refused.code == Code.NODE_REVOKED:
            return self._end(ev.Outcome.REVOKED, "revoked", "", hangup=True)
        if self.state is State.READY:
            subject = "the certificate renewal" if self._renewing else "this node's certificate"
            self._renewing = False
            # By this time the certificate may have expired: then it is renewed at the next check.
            learn = [] if refused.time_ms is None else [ev.Learn(refused.time_ms)]
            return [ev.SetTimer(None), *learn, ev.Note(f"the coordinator refused {subject}: {refused.code}")]
        self.state = State.ENDED
        return [
            ev.SetTimer(None),
            ev.Hangup("closed"),
            ev.End(ev.Outcome.LOST, "refused", refused.code, refused.detail),
        ]

    def _broken(self, detail: str) -> list[ev.Action]:
        return self._end(ev.Outcome.LOST, "protocol", detail, hangup=True)

    def _end(self, outcome: ev.Outcome, reason: str, detail: str, *, hangup: bool) -> list[ev.Action]:
        self.state = State.ENDED
        ending: list[ev.Action] = [ev.Hangup("closed")] if hangup else []
        return [ev.SetTimer(None), *ending, ev.End(outcome, reason, detail)]


def _key(observation: Observation) -> tuple[str, int]:
    return observation.assignment_id, observation.epoch
