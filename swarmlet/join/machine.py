"""Joining as a state table: from a token to a certificate on disk, by the first address that works. Pure.

The rules:

1. All decisions of a join are in this module; ``join.py`` resolves, dials, signs, saves and keeps one
   timer.
2. :data:`TABLE` is complete: a state that is not listed for an event's type refuses it with
   :class:`IllegalEventError`, which names both and changes nothing. A *peer's* mistake is never illegal: it
   is a failure of that address.
3. :class:`~swarmlet.join.events.SendRequest` is only returned for an open connection (whose pin was checked,
   T3) with a 32-byte exporter and a received challenge; ``Finish`` only after ``Saved``.
4. After a failed address the join tries the next; a refusal by the cluster itself is final. When no address
   is left the join reports the most informative failure, not the last.
5. ``rounds.py`` decides which addresses are tried again, how often and until when. After a request was sent,
   the token may be used up, so silence is no longer a reason to stop early: the same request (same key, T5)
   is sent again. Its key stays on disk for a later run, until ``Saved`` or a final refusal
   (:class:`~swarmlet.join.events.Forget`); if no later run has this token, until the end.
6. Only the coordinator checks the token's expiry (T6): here it only gives a hint.

This module must not import asyncio, read a clock or open a file: ``now`` is an argument, in seconds of any
monotonic clock.
"""

from __future__ import annotations

import enum
import random
from collections.abc import Callable
from typing import Any

from swarmlet.errors import CATALOGUE, Code
from swarmlet.join import events as ev
from swarmlet.join import steps
from swarmlet.join.failures import Failure, failure_of, given_up, refusal, unexpected
from swarmlet.join.plan import Plan, Target
from swarmlet.join.rounds import Rounds
from swarmlet.link.close_reasons import EARLIER_COORDINATOR
from swarmlet.link.messages import Admitted, Challenge, Refused
from swarmlet.link.shared_events import IllegalEventError
from swarmlet.model.compatibility import may_direct
from swarmlet.model.ephemeral import is_ephemeral_uid


class State(enum.Enum):
    """The state of a join."""

    IDLE = "idle"
    RESOLVING = "resolving"
    CONNECTING = "connecting"
    OPEN = "open"  # pin checked, waiting for the challenge
    ASKED = "asked"  # request sent, waiting for the answer
    WAITING = "waiting"  # between rounds
    SAVING = "saving"
    DONE = "done"
    FAILED = "failed"


_ON = frozenset({State.RESOLVING, State.CONNECTING, State.WAITING, State.FAILED})

#: The events that may happen in each state, and the states that may follow.
TABLE: dict[State, dict[type[ev.Event], frozenset[State]]] = {
    State.IDLE: {ev.Started: _ON, ev.LocalFailure: frozenset({State.FAILED})},
    State.RESOLVING: {
        ev.Resolved: _ON,
        ev.Unresolved: _ON,
        ev.TimedOut: _ON,
        ev.LocalFailure: frozenset({State.FAILED}),
    },
    State.CONNECTING: {
        ev.Opened: _ON | {State.OPEN},
        ev.Closed: _ON,
        ev.TimedOut: _ON,
        ev.LocalFailure: frozenset({State.FAILED}),
    },
    State.OPEN: {
        ev.Received: _ON | {State.ASKED},
        ev.Garbled: _ON,
        ev.Closed: _ON,
        ev.TimedOut: _ON,
        ev.LocalFailure: frozenset({State.FAILED}),
    },
    State.ASKED: {
        ev.Received: _ON | {State.SAVING},
        ev.Garbled: _ON,
        ev.Closed: _ON,
        ev.TimedOut: _ON,
        ev.LocalFailure: frozenset({State.FAILED}),
    },
    State.WAITING: {ev.TimedOut: _ON, ev.LocalFailure: frozenset({State.FAILED})},
    State.SAVING: {
        # The join no longer depends on the peer while the disk is written.
        ev.Received: frozenset({State.SAVING}),
        ev.Garbled: frozenset({State.SAVING}),
        ev.Closed: frozenset({State.SAVING}),
        ev.Saved: frozenset({State.DONE}),
        ev.LocalFailure: frozenset({State.FAILED}),
    },
    State.DONE: {},
    State.FAILED: {},
}


#: The most notes about addresses, each shown once: a peer chooses some of the words.
MOST_NOTES = 64


class JoinMachine:
    """One join. Pass events to :meth:`handle`, and carry out the returned actions in order.

    Args:
        plan: The settings of the join.
        dice: Shortens pauses at random, so that many devices do not connect at once; ``None`` keeps them
            whole.
    """

    def __init__(self, plan: Plan, dice: random.Random | None = None) -> None:
        self.state = State.IDLE
        self._plan = plan
        self._rounds = Rounds(plan, dice)
        self._worst: Failure | None = None  # the most informative one
        self._shown_notes: set[str] = set()
        self._target = Target("", "")
        self._resolving = ""
        self._dialled_at = 0.0
        self._opened_at = 0.0
        self._exporter = b""
        self._admitted: Admitted | None = None
        self._handlers: dict[type[ev.Event], Callable[[Any, float], list[ev.Action]]] = {
            ev.Started: self._on_started,
            ev.Resolved: self._on_resolved,
            ev.Unresolved: self._on_unresolved,
            ev.Opened: self._on_opened,
            ev.Received: self._on_received,
            ev.Garbled: self._on_garbled,
            ev.Closed: self._on_closed,
            ev.TimedOut: self._on_timed_out,
            ev.Saved: self._on_saved,
            ev.LocalFailure: self._on_local_failure,
        }

    def handle(self, event: ev.Event, now: float) -> list[ev.Action]:
        """Handle one event and return the next actions.

        Args:
            event: The event.
            now: Seconds on a monotonic clock, never decreasing between calls.

        Returns:
            The actions, to be carried out in order. ``Fail`` and ``Finish`` are the last ever.

        Raises:
            IllegalEventError: The event cannot happen in this state; nothing was changed.
        """
        allowed = TABLE[self.state].get(type(event))
        if allowed is None:
            raise IllegalEventError("a join", self.state, event)
        actions = self._handlers[type(event)](event, now)
        assert self.state in allowed, (type(event).__name__, self.state)  # noqa: S101 - rule 2, checked by the tests
        return actions

    # ---- one handler for each event; the table has already checked the event

    def _on_started(self, event: ev.Started, now: float) -> list[ev.Action]:
        self._rounds.begin(now)
        over_s = event.wall_ms / 1000 - self._plan.expires_s
        hint = (
            "according to this device's clock the token expired {} ago;"
            " trying anyway, because only the cluster's clock counts"
        )
        hints: list[ev.Action] = [ev.Note(hint.format(steps.span(over_s)))] if over_s > 60 else []
        return hints + self._next(now)

    def _on_resolved(self, event: ev.Resolved, now: float) -> list[ev.Action]:
        targets = [Target(self._resolving, address) for address in event.addresses]
        if not targets:
            return self._on_unresolved(ev.Unresolved("no address"), now)
        self._rounds.found(targets)
        return self._next(now)

    def _on_unresolved(self, event: ev.Unresolved, now: float) -> list[ev.Action]:
        self._target = Target(self._resolving, self._resolving)
        return self._give_up(ev.Closed("name-unresolved", event.detail), now)

    def _on_opened(self, event: ev.Opened, now: float) -> list[ev.Action]:
        if len(event.exporter) != 32:
            return self._give_up(unexpected("the TLS session provides no exporter value"), now)
        self.state = State.OPEN
        self._opened_at = now
        self._exporter = event.exporter
        return [ev.SetTimer(self._rounds.within(self._plan.reply_s, now))]

    def _on_received(self, event: ev.Received, now: float) -> list[ev.Action]:
        if self.state is State.SAVING:
            return []
        message = event.message
        if self.state is State.OPEN and isinstance(message, Challenge):
            return self._challenged(message, event.wall_ms, now)
        if self.state is State.ASKED and isinstance(message, Admitted):
            return self._admit(message, now)
        if isinstance(message, Refused):
            return self._refused(message, now)
        return self._give_up(
            unexpected(f"the server sent an unexpected {type(message).__name__} message"), now
        )

    def _on_garbled(self, event: ev.Garbled, now: float) -> list[ev.Action]:
        return [] if self.state is State.SAVING else self._give_up(unexpected(event.detail), now)

    def _on_closed(self, event: ev.Closed, now: float) -> list[ev.Action]:
        return [] if self.state is State.SAVING else self._give_up(event, now)

    def _on_timed_out(self, _event: ev.TimedOut, now: float) -> list[ev.Action]:
        if self.state is State.WAITING:
            return self._next(now)
        if self.state is State.RESOLVING:
            return self._on_unresolved(ev.Unresolved("the DNS lookup timed out"), now)
        return self._give_up(ev.Closed("timed-out", "the connection timed out"), now)

    def _on_saved(self, event: ev.Saved, _now: float) -> list[ev.Action]:
        admitted = self._admitted
        if admitted is None:  # unreachable: SAVING always has it
            return self._fail(Code.INTERNAL, {"detail": "saved what was never admitted"})
        self.state = State.DONE
        actions: list[ev.Action] = [ev.SetTimer(None), ev.Hangup()]
        valid_s = (event.not_after_ms - admitted.time_ms) / 1000
        name = steps.plain(admitted.name, 63)
        actions.append(ev.Report(steps.IDENTITY, steps.identified(name, valid_s, self._plan.data_dir)))
        if admitted.inherits:
            actions.append(ev.Note(f"this device replaces {name}, and takes over its name and labels"))
        elif admitted.name != self._plan.name and not is_ephemeral_uid(admitted.node_uid):
            actions.append(
                ev.Note(
                    f"the name {self._plan.name} is already used in this cluster; this node is named {name}"
                )
            )
        if admitted.replaced:
            actions.append(ev.Note("this device was in the cluster before; its old entry was replaced"))
        suits = tuple(steps.plain(word, 40) for word in admitted.suitability[:16])
        actions.append(ev.Report(steps.CLASS, steps.classified(steps.plain(admitted.node_class, 40), suits)))
        actions.append(ev.Finish(admitted))
        return actions

    def _on_local_failure(self, event: ev.LocalFailure, _now: float) -> list[ev.Action]:
        return self._fail(event.code, event.fields)

    # ---- the course

    def _next(self, now: float) -> list[ev.Action]:
        """Dial or resolve the next address of this round, or begin the next round, or fail."""
        rounds = self._rounds
        if rounds.over(now):
            return self._fail_as_seen()
        target = rounds.next_target()
        if target is not None:
            self._target = target
            self.state = State.CONNECTING
            self._dialled_at = now
            connect_s, greeting_s = rounds.patience(now)
            # The engine has the same deadlines; the timer is a fallback.
            most_s = rounds.within(connect_s + greeting_s, now)
            return [ev.Dial(target.address, connect_s, greeting_s), ev.SetTimer(most_s + 1.0)]
        name = rounds.next_name()
        if name is not None:
            self._resolving = name
            self.state = State.RESOLVING
            return [ev.Resolve(name), ev.SetTimer(rounds.within(self._plan.connect_s[1], now))]
        pause_s = rounds.next_round(now)
        if pause_s is None:
            return self._fail_as_seen()
        self.state = State.WAITING
        if not rounds.is_second:
            return [ev.SetTimer(pause_s)]
        return [
            ev.Note(f"trying again for up to {steps.span(rounds.ends_at() - now)}"),
            ev.SetTimer(pause_s),
        ]

    def _give_up(self, event: ev.Closed, now: float) -> list[ev.Action]:
        """Report the failure of this address, and continue with the next."""
        asked = self._rounds.asked
        failure = failure_of(event, self._target.label, asked=asked, resumes=self._plan.resumes)
        if self._worst is None or failure.rank > self._worst.rank:
            self._worst = failure
        if self.state is State.RESOLVING:
            self._rounds.nameless(self._resolving)
        else:
            self._rounds.failed(self._target, failure)
        actions: list[ev.Action] = [] if self.state is State.RESOLVING else [ev.Hangup()]
        following = self._next(now)
        note = f"{self._target_of(failure)}: {failure.short}"
        if (
            self.state is not State.FAILED
            and note not in self._shown_notes
            and len(self._shown_notes) < MOST_NOTES
        ):
            self._shown_notes.add(note)
            actions.append(ev.Note(note))
        return actions + following

    @staticmethod
    def _target_of(failure: Failure) -> str:
        return failure.fields.get("address") or failure.fields.get("host", "?")

    def _challenged(self, challenge: Challenge, wall_ms: int, now: float) -> list[ev.Action]:
        if not may_direct(challenge.newest):
            return self._give_up(ev.Closed(EARLIER_COORDINATOR, challenge.version), now)
        if challenge.cluster_id != self._plan.cluster_id:
            return self._give_up(
                unexpected("the server belongs to a different cluster with the same key"), now
            )
        self.state = State.ASKED
        self._rounds.record_request(now)
        rtt_ms = (self._opened_at - self._dialled_at) * 1000
        skew_s = (wall_ms - challenge.time_ms) / 1000
        return [
            ev.Report(steps.REACH, steps.reached(self._target.label, rtt_ms, skew_s)),
            ev.Report(steps.TRUST, steps.trusted(self._plan.pins[0])),
            ev.SendRequest(self._exporter),
            ev.SetTimer(self._plan.reply_s),
        ]

    def _admit(self, admitted: Admitted, now: float) -> list[ev.Action]:
        if not admitted.chain or admitted.settings.cluster_id != self._plan.cluster_id:
            return self._give_up(unexpected("the server's response is not for this token's cluster"), now)
        self._admitted = admitted
        self.state = State.SAVING
        return [ev.SetTimer(None), ev.Save(admitted)]

    def _refused(self, refused: Refused, now: float) -> list[ev.Action]:
        wait_s = (refused.retry_after_ms or 0) / 1000
        if self._rounds.may_wait(wait_s, now):
            # The cluster is busy, and the token is valid: wait for the time in the refusal.
            self._rounds.busy(self._target)
            self.state = State.WAITING
            return [
                ev.Hangup(),
                ev.Note(f"the cluster is busy; retrying in {steps.span(wait_s)}"),
                ev.SetTimer(wait_s),
            ]
        code, fields = refusal(refused, self._plan.expires_s, self._plan.name)
        # A refusal with a time is not final: an earlier request with this key may have been granted.
        return [ev.Hangup(), *self._fail(code, fields, decided=refused.retry_after_ms is None)]

    def _fail_as_seen(self) -> list[ev.Action]:
        """Fail with the most informative failure."""
        worst = self._worst
        if worst is None:
            return self._fail(
                Code.UNREACHABLE, {"address": "the cluster", "detail": "no address is configured"}
            )
        if self._plan.timeout_s is not None and self._rounds.insists:
            return self._fail(*given_up(worst, self._target_of(worst), self._plan.timeout_s))
        return self._fail(worst.code, worst.fields)

    def _fail(self, code: str, fields: dict[str, str], *, decided: bool = False) -> list[ev.Action]:
        self.state = State.FAILED
        is_final = decided or (self._rounds.asked and not self._plan.resumes)
        forget: list[ev.Action] = [ev.Forget()] if is_final else []
        return [*forget, ev.SetTimer(None), ev.Fail(code if code in CATALOGUE else Code.INTERNAL, fields)]
