"""The state machine of one assignment on this node, as a table. Its rules come first.

The rules:

1. Only this file decides what an assignment does next; the supervisor only carries out actions.
2. ``TABLE`` lists, for each phase, the events that may happen and the phases that may follow. Any other event
   raises :class:`IllegalTransitionError`, which names event and phase, and changes nothing.
3. An event that carries an ``attempt`` other than the replica's own belongs to an earlier attempt (a late
   timer, a cancelled pull) and changes nothing.
4. The sequence of observations only grows, also over a crash: numbers are reserved on disk in blocks, and
   :func:`recover` continues behind the block. An ended replica stays ended.
5. ``Journal`` stands before actions that need the replica on disk: its preparation, the report that it ended,
   and the start of each run of a schedule, so that no run begins twice. Signals and timers never wait for a
   disk. When the journal cannot be written, only new replicas wait (``workloads/supervisor.py``).
6. Steps run as the program does, each as an attempt of its own, and are reported as preparation. The number
   of a step is on disk before the step starts. After any other end than a step's success all steps run again.

Pure: time and jitter are arguments, as :class:`~swarmlet.workloads.lifecycle.replica.Now`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind, cause_of
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.states import AssignmentState
from swarmlet.model.steps import steps_of, title_of
from swarmlet.model.workload import Assignment, RestartPolicy, stays_failed
from swarmlet.workloads.exit_reasons import cause_of_exit, describe, shell_code, span
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import schedule_runs, transitions
from swarmlet.workloads.lifecycle.replica import IDLE, RESERVE, Ending, Now, Phase, Replica
from swarmlet.workloads.lifecycle.restarts import backoff_s, restarts_after, starts_with_node, was_interrupted
from swarmlet.workloads.lifecycle.transitions import INTERRUPTED, LAPSED, Step

#: Seconds within which the agent learns that an adopted container has ended.
HEARD_S = 10.0
#: Seconds between two SIGKILLs to a replica that does not end.
KILL_AGAIN_S = 10.0


class IllegalTransitionError(Exception):
    """An event came in a phase where it cannot happen: a fault of the supervisor, never of a user."""


def _phases(*phases: Phase) -> frozenset[Phase]:
    return frozenset(phases)


#: Phases after a run of a schedule: the next run is due already, or later.
_NEXT_RUN = (Phase.WAITING, Phase.RESTING)

#: phase -> event -> phases that may follow. The events of the loop below never move a replica.
TABLE: dict[Phase, dict[type[ev.Event], frozenset[Phase]]] = {
    Phase.ADOPTING: {
        ev.Adopted: _phases(Phase.RUNNING, Phase.STOPPING),
        ev.NotFound: _phases(Phase.WAITING, Phase.BACKING_OFF, Phase.RESTING, Phase.ENDED),
        ev.AdoptFailed: _phases(Phase.ADOPTING),
        ev.AdoptDue: _phases(Phase.ADOPTING),
        ev.Sighted: _phases(Phase.ADOPTING),
        ev.StopAsked: _phases(Phase.ADOPTING),
        ev.Dropped: _phases(Phase.ADOPTING),
        ev.LeaseLapsed: _phases(Phase.ADOPTING),
    },
    Phase.WAITING: {
        ev.Hold: _phases(Phase.WAITING),
        ev.Rest: _phases(Phase.WAITING, Phase.RESTING),
        ev.Begin: _phases(Phase.PREPARING, Phase.RESTING),
        ev.Refuse: _phases(Phase.ENDED),
        ev.StopAsked: _phases(Phase.ENDED),
        ev.Dropped: _phases(Phase.ENDED),
        ev.LeaseLapsed: _phases(Phase.WAITING),
    },
    Phase.PREPARING: {
        ev.Coming: _phases(Phase.PREPARING),
        ev.Prepared: _phases(Phase.STARTING),
        ev.Failed: _phases(Phase.BACKING_OFF, *_NEXT_RUN, Phase.ENDED),
        ev.StopAsked: _phases(Phase.ENDED),
        ev.Dropped: _phases(Phase.ENDED),
        ev.LeaseLapsed: _phases(Phase.PREPARING, Phase.WAITING),
    },
    Phase.STARTING: {
        ev.Started: _phases(Phase.RUNNING, Phase.STOPPING),
        ev.Failed: _phases(Phase.BACKING_OFF, *_NEXT_RUN, Phase.ENDED),
        ev.StopAsked: _phases(Phase.STARTING),
        ev.Dropped: _phases(Phase.STARTING),
        ev.LeaseLapsed: _phases(Phase.STARTING),
    },
    Phase.RUNNING: {
        ev.Exited: _phases(Phase.STARTING, Phase.BACKING_OFF, *_NEXT_RUN, Phase.ENDED),
        ev.Healthy: _phases(Phase.RUNNING),
        ev.Unhealthy: _phases(Phase.RUNNING),
        ev.Remarked: _phases(Phase.RUNNING),
        ev.Sighted: _phases(Phase.RUNNING),
        ev.ServersRead: _phases(Phase.RUNNING),
        ev.GivenUp: _phases(Phase.STOPPING),
        ev.Overdue: _phases(Phase.STOPPING),
        ev.StopAsked: _phases(Phase.STOPPING),
        ev.Dropped: _phases(Phase.STOPPING),
        ev.LeaseLapsed: _phases(Phase.RUNNING, Phase.STOPPING),
    },
    Phase.BACKING_OFF: {
        ev.RestartDue: _phases(Phase.PREPARING, Phase.WAITING),
        ev.StopAsked: _phases(Phase.ENDED),
        ev.Dropped: _phases(Phase.ENDED),
        ev.LeaseLapsed: _phases(Phase.BACKING_OFF, Phase.WAITING),
    },
    Phase.RESTING: {
        ev.RunDue: _phases(Phase.RESTING, Phase.WAITING),
        ev.StopAsked: _phases(Phase.ENDED),
        ev.Dropped: _phases(Phase.ENDED),
        ev.LeaseLapsed: _phases(Phase.RESTING),
    },
    Phase.STOPPING: {
        ev.StopDue: _phases(Phase.STOPPING),
        ev.Exited: _phases(Phase.BACKING_OFF, *_NEXT_RUN, Phase.ENDED),
        ev.GraceOver: _phases(Phase.KILLING),
        ev.Healthy: _phases(Phase.STOPPING),
        ev.Unhealthy: _phases(Phase.STOPPING),
        ev.Remarked: _phases(Phase.STOPPING),
        ev.Sighted: _phases(Phase.STOPPING),
        ev.ServersRead: _phases(Phase.STOPPING),
        ev.GivenUp: _phases(Phase.STOPPING),
        ev.Overdue: _phases(Phase.STOPPING),
        ev.StopAsked: _phases(Phase.STOPPING),
        ev.Dropped: _phases(Phase.STOPPING),
        ev.LeaseLapsed: _phases(Phase.STOPPING),
    },
    Phase.KILLING: {
        ev.Exited: _phases(Phase.BACKING_OFF, *_NEXT_RUN, Phase.ENDED),
        ev.GraceOver: _phases(Phase.KILLING),
        ev.Healthy: _phases(Phase.KILLING),
        ev.Unhealthy: _phases(Phase.KILLING),
        ev.Remarked: _phases(Phase.KILLING),
        ev.Sighted: _phases(Phase.KILLING),
        ev.ServersRead: _phases(Phase.KILLING),
        ev.GivenUp: _phases(Phase.KILLING),
        ev.Overdue: _phases(Phase.KILLING),
        ev.StopAsked: _phases(Phase.KILLING),
        ev.Dropped: _phases(Phase.KILLING),
        ev.LeaseLapsed: _phases(Phase.KILLING),
    },
    Phase.ENDED: {
        ev.StopAsked: _phases(Phase.ENDED),
        ev.Dropped: _phases(Phase.ENDED),
        ev.LeaseLapsed: _phases(Phase.ENDED),
    },
}
for _phase, _row in TABLE.items():
    _row[ev.Acknowledged] = _phases(_phase)
    _row[ev.Reordered] = _phases(_phase)
    _row[ev.HandsOver] = _phases(_phase)
    _row[ev.Relisted] = _phases(_phase)
    _row[ev.Claimed] = _phases(_phase)
    _row[ev.Renewed] = _phases(_phase, *(_NEXT_RUN if _phase is Phase.RESTING else ()))


def new_replica(assignment: Assignment, now: Now, *, journal_is_new: bool = False) -> Replica:
    """Return the replica of a new assignment; it must be on disk before any action.

    With a new journal, the cluster may have observations with higher numbers from a lost journal. So numbers
    then begin at cluster time in milliseconds, which no replica reaches by counting.
    """
    sequence = now.ms if journal_is_new else 0
    return Replica(assignment=assignment, since_ms=now.ms, sequence=sequence, reserved=sequence + RESERVE)


def step(replica: Replica, event: ev.Event, now: Now) -> Step:
    """Return ``replica`` after ``event``, and the actions to carry out, in order.

    Raises:
        IllegalTransitionError: ``event`` cannot happen in this phase; nothing changed.
    """
    if isinstance(event, ev.Attempted) and event.attempt != replica.attempt:
        return replica, ()
    allowed = TABLE[replica.phase].get(type(event))
    if allowed is None:
        raise IllegalTransitionError(f"{type(event).__name__} in phase {replica.phase}")
    after, actions = _HANDLERS[type(event)](replica, event, now)
    if after.phase not in allowed:
        raise IllegalTransitionError(f"{type(event).__name__} led from {replica.phase} to {after.phase}")
    return after, actions


def recover(replica: Replica, now: Now) -> Step:
    """Return a replica from the journal as it is after this agent's restart, and the actions to carry out.

    A process died with the agent; a container may run on, so the agent looks for it. A replica that was being
    stopped is not started again. Sequences continue behind the reserved block (rule 4), or at cluster time: a
    disk that could not be written reserved no block.
    """
    if replica.ended:
        acknowledged = replica.acknowledged >= replica.sequence
        actions: tuple[ev.Action, ...] = () if acknowledged else (ev.Observe(replica.observation()),)
        if replica.leaving:
            actions = (*actions, ev.Remove(), *((ev.Forget(),) if acknowledged else ()))
        return replica, actions
    ready = replace(
        replica,
        attempt=replica.attempt + 1,
        sequence=max(replica.reserved, now.ms),
        suspended=False,
        recovered=True,
    )
    if replica.assignment.spec.kind.outlives_agent and not _is_between_runs(ready):
        adopting = replace(ready, phase=Phase.ADOPTING)
        return adopting, (ev.Adopt(adopting.attempt),)
    after, actions = _after_lost_run(replace(ready, started=0.0), now)
    if after.state in {AssignmentState.RUNNING, AssignmentState.STOPPING}:
        # The first report has the restart, and only with that does the cluster let a state go back.
        after = replace(after, state=AssignmentState.PREPARING, since_ms=now.ms, reason="", healthy_ms=None)
    return after, actions


def _is_between_runs(replica: Replica) -> bool:
    """Return whether the replica has a schedule and no run of it can have begun."""
    return _is_scheduled(replica) and replica.phase in IDLE


def _is_scheduled(replica: Replica) -> bool:
    return replica.assignment.spec.schedule is not None


# ---- one handler for each event


def _hold(replica: Replica, event: ev.Hold, now: Now) -> Step:
    fresh = replica.state is AssignmentState.ASSIGNED
    state = AssignmentState.ASSIGNED if fresh else AssignmentState.PREPARING
    return transitions.observed(replica, now, state, event.reason, event.cause)


def _begin(replica: Replica, _event: ev.Begin, now: Now) -> Step:
    if _is_scheduled(replica):
        ready = schedule_runs.begin(replica, now)
        return (
            schedule_runs.follow_schedule(replica, now) if ready is None else transitions.prepare(ready, now)
        )
    after, actions = transitions.prepare(replica, now)
    return after, transitions.journal_first(actions)


def _refuse(replica: Replica, event: ev.Refuse, now: Now) -> Step:
    return transitions.end(replica, now, _failure(event.reason, event.cause))


def _coming(replica: Replica, event: ev.Coming, now: Now) -> Step:
    return transitions.observed(replica, now, AssignmentState.PREPARING, event.reason)


def _prepared(replica: Replica, _event: ev.Prepared, _now: Now) -> Step:
    if replica.assignment.spec.before:
        return _start_step(replace(replica, started=0.0), 1)
    start = ev.Start(replica.attempt)
    # On disk first, so that no run of a schedule begins twice.
    actions = (ev.Journal(), start) if _is_scheduled(replica) else (start,)
    return replace(replica, phase=Phase.STARTING), actions


def _start_step(replica: Replica, number: int) -> Step:
    """Start the step of this number, or the program behind the last step."""
    number %= len(steps_of(replica.assignment.spec)) + 1
    after = replace(replica, phase=Phase.STARTING, attempt=replica.attempt + 1, step=number)
    return after, (ev.Journal(), ev.Start(after.attempt))


def _step_name(replica: Replica) -> str:
    return title_of(replica.assignment.spec, replica.step)


def _started(replica: Replica, event: ev.Started | ev.Adopted, now: Now) -> Step:
    goes_on = isinstance(event, ev.Adopted) or replica.assignment.spec.before  # a run begins with its steps
    is_older = goes_on and 0 < replica.started < now.boot
    started = replica.started if is_older else now.boot
    running = replace(replica, phase=Phase.RUNNING, started=started, obstacle="", obstacle_cause=NO_CAUSE)
    if running.ending or running.suspended or running.failing:
        return transitions.terminate(running, now)
    if running.step:
        reason, cause = f"{_step_name(running)} runs", Cause(CauseKind.STEP_RUNS, step=running.step)
        after, actions = transitions.observed(running, now, AssignmentState.PREPARING, reason, cause)
        return after, (*actions, *_deadline(after, now))
    # An adopted container keeps the health that it had before this agent.
    after, actions = transitions.observed(
        running, now, AssignmentState.RUNNING, event.note, event.cause, healthy_ms=replica.healthy_ms
    )
    return after, (*actions, *_deadline(after, now))


def _deadline(replica: Replica, now: Now) -> tuple[ev.Action, ...]:
    """Set the timer that ends a run which takes too long; a run that ended unseen is noticed first."""
    spec = replica.assignment.spec
    if spec.deadline_s is None:
        return ()
    left = replica.started + spec.deadline_s - now.boot
    timer = ev.SetTimer(ev.Timer.DEADLINE, replica.attempt, max(left, min(spec.deadline_s, HEARD_S)))
    return (timer, ev.Journal()) if spec.kind.outlives_agent else (timer,)


def _healthy(replica: Replica, event: ev.Healthy, now: Now) -> Step:
    return _judged(replica, now, event.note, event.cause, replica.healthy_ms or now.ms)


def _unhealthy(replica: Replica, event: ev.Unhealthy, now: Now) -> Step:
    return _judged(replica, now, event.reason, event.cause, None)


def _remarked(replica: Replica, event: ev.Remarked, now: Now) -> Step:
    return _judged(replica, now, event.reason, NO_CAUSE, replica.healthy_ms)


def _sighted(replica: Replica, event: ev.Sighted, now: Now) -> Step:
    """Report what the node sees of a run. Its state stays: only an end lets another run begin."""
    if replica.state is AssignmentState.ASSIGNED or replica.sight is event.sight:
        return replica, ()
    cause = cause_of(replica)
    has_check = replica.assignment.spec.health is not None or cause.kind == CauseKind.CHECK_PENDING
    if has_check and replica.healthy_ms is None and not event.sight:
        replica = replace(replica, since_ms=now.ms)  # an update gives it the whole time to pass its check
    return transitions.observed(
        replica,
        now,
        replica.state,
        replica.reason,
        cause,
        exit_code=replica.exit_code,
        healthy_ms=replica.healthy_ms,
        sight=event.sight,
    )


def _servers_read(replica: Replica, event: ev.ServersRead, _now: Now) -> Step:
    """Remember the first DNS servers of a run, and report while the node has only others."""
    if replica.servers is None:
        return replace(replica, servers=event.servers), (ev.Journal(),)
    text = ""
    if event.servers and set(event.servers).isdisjoint(replica.servers):
        old, new = " and ".join(replica.servers) or "none", " and ".join(event.servers)
        text = f"the node's DNS server has changed from {old} to {new} since the container started"
    return (replica, ()) if text == replica.old_dns else transitions.report(replace(replica, old_dns=text))


def _judged(replica: Replica, now: Now, reason: str, cause: Cause, healthy_ms: int | None) -> Step:
    """Record since when a running replica is healthy, or why it is not; a step has no health."""
    if replica.phase is not Phase.RUNNING or replica.step:
        return replica, ()
    after, actions = transitions.observed(
        replica, now, AssignmentState.RUNNING, reason, cause, healthy_ms=healthy_ms
    )
    # A container outlives this agent, and the next agent needs its health.
    outlives = bool(actions) and replica.assignment.spec.kind.outlives_agent
    return after, (*actions, ev.Journal()) if outlives else actions


def _given_up(replica: Replica, event: ev.GivenUp, now: Now) -> Step:
    if replica.phase is not Phase.RUNNING:
        return replica, ()
    failing = replace(replica, failing=event.reason, failing_cause=event.cause)
    after, actions = transitions.terminate(failing, now)
    # On disk before the report: the next agent has to continue to end the replica.
    return after, transitions.journal_first(actions)


def _overdue(replica: Replica, event: ev.Overdue, now: Now) -> Step:
    longest = span(replica.assignment.spec.deadline_s or 0)
    overdue = ev.GivenUp(event.attempt, f"took longer than {longest}", Cause(CauseKind.OVER_LIMIT))
    return _given_up(replica, overdue, now)


#: A task waits a minute with a fault of this node, in which another node takes it.
_TRIES_UNTIL_MOVED = 6


def _failed(replica: Replica, event: ev.Failed, now: Now) -> Step:
    if replica.ending:
        return transitions.end_as_asked(replica, now)
    if replica.suspended:
        return transitions.wait(replica, now, LAPSED)
    # A replica that ran here before is not given up because an engine starts late after a boot.
    patient = replica.recovered or replica.assignment.spec.restart is not RestartPolicy.NEVER
    patient |= stays_failed(replica.assignment.spec)
    patient |= event.cause.code in NODE_FAULTS and replica.failures < _TRIES_UNTIL_MOVED
    failure = _unstarted(replica, event.reason, event.cause)
    more = replica.failed < replica.assignment.spec.retries
    if event.waits or (event.passing and (patient or more)):
        failed = replica.failed + int(more and not event.waits)
        hindered = replace(replica, obstacle=failure.reason, obstacle_cause=failure.cause, failed=failed)
        return transitions.back_off(hindered, now, failure.reason, failure.cause)
    return _end_run(replica, now, failure)


def _failure(reason: str, cause: Cause) -> Ending:
    return Ending(AssignmentState.FAILED, reason, cause)


def _unstarted(replica: Replica, reason: str, cause: Cause) -> Ending:
    """Return the failure of a start."""
    reason = f"{reason}; in {_step_name(replica)}" if replica.step else reason
    return _failure(reason, replace(cause, kind=CauseKind.ERROR, step=replica.step))


def _exited(replica: Replica, event: ev.Exited, now: Now) -> Step:
    if replica.ending or replica.suspended:
        if replica.ending is None and _is_scheduled(replica):
            why = "stopped because this node lost contact with the cluster"
            return _end_run(replica, now, _failure(why, INTERRUPTED))
        if replica.ending is None:
            return transitions.wait(replica, now, LAPSED)
        if replica.phase is Phase.KILLING:
            why = f"{replica.ending.reason}; the replica did not exit in time and was killed"
            replica = replace(replica, ending=replace(replica.ending, reason=why))
        return transitions.end_as_asked(replica, now, event.exit)
    cause = replica.failing_cause if replica.failing else cause_of_exit(event.exit)
    if event.exit.unstarted:
        return _end_run(replica, now, _unstarted(replica, event.exit.unstarted, cause))
    why, success = replica.failing or describe(event.exit), event.exit.success and not replica.failing
    if replica.step:
        if success:
            return _start_step(replica, replica.step + 1)
        why, cause = f"{_step_name(replica)} failed: {why}", replace(cause, step=replica.step)
    ending = Ending(AssignmentState.SUCCEEDED if success else AssignmentState.FAILED, why, cause)
    return _over(replica, now, ending, exit_code=shell_code(event.exit), unseen=event.exit.unseen)


def _over(
    replica: Replica, now: Now, ending: Ending, *, exit_code: int | None = None, unseen: bool = False
) -> Step:
    """Continue after a run that nobody asked to end: start another run, or end.

    A run that ended ``unseen``, with its device or its engine, is no failure of a service: that starts again.
    """
    spec, success = replica.assignment.spec, ending.state is AssignmentState.SUCCEEDED
    if unseen:  # a boot resets the clock, so this run would look like one more quick end
        replica = replace(replica, failures=0)
    returns = stays_failed(spec) and was_interrupted(replica, now, exit_code)
    if unseen and starts_with_node(spec):
        failed = 0
    elif returns or restarts_after(spec, success=success, failed=replica.failed):
        failed = replica.failed + int(not success)
    else:
        return _end_run(replica, now, ending, exit_code=exit_code)
    again = replace(replica, failed=failed)
    return transitions.back_off(again, now, ending.reason, ending.cause, exit_code=exit_code)


def _end_run(replica: Replica, now: Now, ending: Ending, *, exit_code: int | None = None) -> Step:
    """End the replica for good, or rest until the next run of its schedule."""
    end = schedule_runs.over if _is_scheduled(replica) else transitions.end
    return end(replica, now, ending, exit_code=exit_code)


def _restart_due(replica: Replica, _event: ev.RestartDue, now: Now) -> Step:
    together, order = replica.assignment.spec.together, replica.assignment.order
    if ((together and together.after) or (order and order.daemons)) and not _is_scheduled(replica):
        return replace(replica, phase=Phase.WAITING), ()
    return transitions.prepare(replica, now)


def _grace_over(replica: Replica, _event: ev.GraceOver, _now: Now) -> Step:
    again = ev.SetTimer(ev.Timer.GRACE, replica.attempt, KILL_AGAIN_S)
    return replace(replica, phase=Phase.KILLING), (ev.Kill(), again)


def _not_found(replica: Replica, _event: ev.NotFound, now: Now) -> Step:
    return _after_lost_run(replica, now)


def _after_lost_run(replica: Replica, now: Now) -> Step:
    """Continue after a run that ended with an earlier agent, or while no agent ran."""
    if replica.ending:
        return transitions.end_as_asked(replica, now)
    if replica.failing:
        return _over(replica, now, _failure(replica.failing, replica.failing_cause))
    if _is_scheduled(replica) and not _is_between_runs(replica):
        return _over(transitions.lost(replica), now, schedule_runs.CUT_OFF)
    return transitions.lost(replica), ()


def _adopt_failed(replica: Replica, _event: ev.AdoptFailed, now: Now) -> Step:
    delay = backoff_s(replica.failures, now.jitter)
    after = replace(replica, failures=replica.failures + 1)
    return after, (ev.SetTimer(ev.Timer.ADOPT, after.attempt, delay),)


def _adopt_due(replica: Replica, _event: ev.AdoptDue, _now: Now) -> Step:
    return replica, (ev.Adopt(replica.attempt),)


def _stop(replica: Replica, now: Now, ending: Ending) -> Step:
    """End the replica because the cluster or the node asked; the first reason stays."""
    if replica.ended or replica.ending:
        return replica, ()
    stopping = replace(replica, ending=ending)
    match stopping.phase:
        case Phase.RUNNING:
            after, actions = transitions.terminate(stopping, now)
            return after, (*actions, ev.Journal())
        case Phase.STARTING | Phase.ADOPTING | Phase.STOPPING | Phase.KILLING:
            after, actions = transitions.observed(
                stopping, now, AssignmentState.STOPPING, ending.reason, ending.cause
            )
            return after, (*actions, ev.Journal())
        case _:
            after, actions = transitions.end_as_asked(stopping, now)
            return after, (ev.Cancel(), *actions)


def _stop_asked(replica: Replica, event: ev.StopAsked, now: Now) -> Step:
    if event.failed and _is_scheduled(replica) and replica.phase is Phase.RUNNING:
        # Later runs follow.
        return _given_up(replica, ev.GivenUp(replica.attempt, event.reason, event.cause), now)
    state = AssignmentState.FAILED if event.failed else AssignmentState.STOPPED
    return _stop(replica, now, Ending(state, event.reason, event.cause))


def _dropped(replica: Replica, event: ev.Dropped, now: Now) -> Step:
    if replica.ended:
        # If the cluster still waits for the news of its end, the acknowledgement of that forgets it.
        is_owed = event.is_awaited and replica.acknowledged < replica.sequence
        removal: tuple[ev.Action, ...] = () if replica.leaving else (ev.Remove(),)
        return replace(replica, leaving=True), removal if is_owed else (*removal, ev.Forget())
    leaving = replace(replica, leaving=True)
    after, actions = _stop(leaving, now, Ending(AssignmentState.STOPPED, event.reason))
    return after, actions or (ev.Journal(),)


def _relisted(replica: Replica, _event: ev.Relisted, _now: Now) -> Step:
    return replace(replica, leaving=False), ()


def _reordered(replica: Replica, event: ev.Reordered, _now: Now) -> Step:
    return replace(replica, assignment=replace(replica.assignment, order=event.order)), ()


def _hands_over(replica: Replica, event: ev.HandsOver, _now: Now) -> Step:
    return replace(replica, assignment=replace(replica.assignment, hands_over=event.is_wanted or UNSET)), ()


def _acknowledged(replica: Replica, event: ev.Acknowledged, _now: Now) -> Step:
    acknowledged = max(replica.acknowledged, min(event.sequence, replica.sequence))
    after = replace(replica, acknowledged=acknowledged)
    if after.rota.runs and acknowledged >= after.sequence:
        after = replace(after, rota=replace(after.rota, runs=()))
    is_over = after.ended and after.leaving and acknowledged >= after.sequence
    return after, (ev.Forget(),) if is_over else ()


_HANDLERS: dict[type[ev.Event], Callable[[Replica, Any, Now], Step]] = {
    ev.Hold: _hold,
    ev.Rest: lambda replica, _event, now: schedule_runs.follow_schedule(replica, now),
    ev.RunDue: lambda replica, _event, now: schedule_runs.start_due(replica, now),
    ev.Renewed: lambda replica, event, now: schedule_runs.renewed(replica, event.schedule, now),
    ev.Begin: _begin,
    ev.Refuse: _refuse,
    ev.Coming: _coming,
    ev.Prepared: _prepared,
    ev.Started: _started,
    ev.Adopted: _started,
    ev.Failed: _failed,
    ev.Healthy: _healthy,
    ev.Unhealthy: _unhealthy,
    ev.Remarked: _remarked,
    ev.Sighted: _sighted,
    ev.ServersRead: _servers_read,
    ev.GivenUp: _given_up,
    ev.Overdue: _overdue,
    ev.Exited: _exited,
    ev.RestartDue: _restart_due,
    ev.GraceOver: _grace_over,
    ev.NotFound: _not_found,
    ev.AdoptFailed: _adopt_failed,
    ev.AdoptDue: _adopt_due,
    ev.StopAsked: _stop_asked,
    ev.Dropped: _dropped,
    ev.Relisted: _relisted,
    ev.Claimed: lambda replica, _event, _now: transitions.report(replica),
    ev.Reordered: _reordered,
    ev.HandsOver: _hands_over,
    ev.StopDue: lambda replica, _event, _now: transitions.signal(replica),
    ev.LeaseLapsed: lambda replica, _event, now: transitions.lapse(replica, now),
    ev.Acknowledged: _acknowledged,
}
