"""Transitions that several events of a replica share, each with the actions to carry out. Pure.

``machine.py`` defines which transition may follow which event.
"""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind
from swarmlet.model.container_setup import PRE_STOP_S
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import OnPartition
from swarmlet.workloads.exit_reasons import Exit, shell_code
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.replica import RESERVE, Ending, Now, Phase, Replica, Sight
from swarmlet.workloads.lifecycle.restarts import STEADY_S, backoff_s

#: Grace on a lapsed lease, in seconds: the replica must be gone before another node may start it (N4).
LAPSE_GRACE_S = 2.0
#: The longest grace, in seconds, whatever a spec asks.
GRACE_MAX_S = 600.0

LAPSED = "stopped because this node lost contact with the cluster; restarts once the cluster confirms it"
INTERRUPTED = Cause(CauseKind.INTERRUPTED)

Step = tuple[Replica, tuple[ev.Action, ...]]


def observed(  # noqa: PLR0913 - the fields of an observation
    replica: Replica,
    now: Now,
    state: AssignmentState,
    reason: str = "",
    cause: Cause = NO_CAUSE,
    *,
    exit_code: int | None = None,
    healthy_ms: int | None = None,
    sight: Sight = Sight.WATCHED,
) -> Step:
    """Record an observation when it differs from the last one."""
    reported = (replica.state, replica.reason, replica.exit_code, replica.healthy_ms, replica.sight)
    if reported == (state, reason, exit_code, healthy_ms, sight) and replica.sequence > 0:
        return replica, ()
    since = replica.since_ms if replica.state is state and replica.sequence > 0 else now.ms
    after = replace(
        replica,
        state=state,
        since_ms=since,
        reason=reason,
        cause=cause if reason else UNSET,
        exit_code=exit_code,
        healthy_ms=healthy_ms,
        sight=sight,
    )
    return report(after)


def report(replica: Replica) -> Step:
    """Record the replica as it is as a new observation; reserve numbers when they run out."""
    sequence = replica.sequence + 1
    after = replace(replica, sequence=sequence)
    actions: tuple[ev.Action, ...] = (ev.Observe(after.observation()),)
    if sequence > replica.reserved:
        after = replace(after, reserved=sequence + RESERVE)
        actions = (ev.Journal(), *actions)
    return after, actions


def counted(replica: Replica) -> Replica:
    """Count a restart when a run, or a step, is over: only then may the state go back (may_advance)."""
    has_run = replica.state in {AssignmentState.RUNNING, AssignmentState.STOPPING}
    has_run |= replica.step > 0 and replica.phase is Phase.RUNNING
    return replace(replica, restarts=replica.restarts + int(has_run), step=0)


def lost(replica: Replica) -> Replica:
    """Return a recovered replica whose run is gone, ready to run again.

    The cluster may have a report that it runs although the journal has none. Restarts are on disk before they
    are reported, so one more restart is more than was ever reported. The recovery raised the attempt once.
    """
    awaits_turn = replica.state is AssignmentState.ASSIGNED and _has_turn(replica)
    has_begun = replica.attempt > 1 and not awaits_turn
    return replace(
        replica, phase=Phase.WAITING, suspended=False, restarts=replica.restarts + int(has_begun), step=0
    )


def journal_first(actions: tuple[ev.Action, ...]) -> tuple[ev.Action, ...]:
    """Return ``actions`` with one journal write before all others."""
    return (ev.Journal(), *(action for action in actions if not isinstance(action, ev.Journal)))


def end(replica: Replica, now: Now, ending: Ending, *, exit_code: int | None = None) -> Step:
    """End the replica for good: write it to disk, then report the end, then clean up."""
    ended = replace(replica, phase=Phase.ENDED, attempt=replica.attempt + 1, suspended=False)
    # A journalled end must be reported even when a crash cut off the report: rule 4 holds since it is on
    # disk.
    after, actions = observed(ended, now, ending.state, ending.reason, ending.cause, exit_code=exit_code)
    return after, (*journal_first(actions), ev.Remove() if replica.leaving else ev.Clean())


def end_as_asked(replica: Replica, now: Now, outcome: Exit | None = None) -> Step:
    """End the replica for good, with the reason of the request to end it."""
    ending = replica.ending or Ending(AssignmentState.STOPPED, "stopped")
    code = None if outcome is None else shell_code(outcome)
    return end(replica, now, ending, exit_code=code)


def wait(replica: Replica, now: Now, reason: str) -> Step:
    """Go back to waiting; all that is under way now belongs to an earlier attempt."""
    idle = replace(
        counted(replica), phase=Phase.WAITING, attempt=replica.attempt + 1, suspended=False, failing=""
    )
    after, actions = observed(idle, now, AssignmentState.PREPARING, reason, INTERRUPTED)
    return after, journal_first(actions)


def back_off(replica: Replica, now: Now, why: str, cause: Cause, *, exit_code: int | None = None) -> Step:
    """Start the replica again after a pause, which grows with each quick end."""
    quick = replica.started == 0.0 or now.boot - replica.started < STEADY_S
    failures = replica.failures if quick else 0
    delay = backoff_s(failures, now.jitter)
    paused = replace(
        counted(replica),
        phase=Phase.BACKING_OFF,
        attempt=replica.attempt + 1,
        failures=failures + 1,
        started=0.0,
        failing="",
    )
    cause = replace(cause, retry_s=max(1, round(delay)))
    reason = why + cause.retry_text
    after, actions = observed(paused, now, AssignmentState.PREPARING, reason, cause, exit_code=exit_code)
    return after, (ev.SetTimer(ev.Timer.RESTART, after.attempt, delay), *journal_first(actions))


def terminate(replica: Replica, now: Now) -> Step:
    """Ask a running replica to end within its grace; in an application it waits for its turn."""
    reason, cause = (replica.failing, replica.failing_cause) if replica.failing else (LAPSED, INTERRUPTED)
    if replica.ending:
        reason, cause = replica.ending.reason, replica.ending.cause
    stopping, actions = observed(
        replace(replica, phase=Phase.STOPPING), now, AssignmentState.STOPPING, reason, cause
    )
    if replica.ending and _has_turn(replica) and not replica.suspended:
        return replace(stopping, outlasts=True), actions
    after, signals = signal(stopping)
    return after, (*signals, *actions)


def _has_turn(replica: Replica) -> bool:
    """Return whether a replica starts and stops in the order of its application."""
    return bool(replica.assignment.spec.together or replica.assignment.order)


def signal(replica: Replica) -> Step:
    """Send a stopping replica its signal, and start its grace."""
    grace = min(max(replica.assignment.spec.stop_grace_s, 0.0), GRACE_MAX_S)
    if (options := replica.assignment.spec.container) and options.pre_stop:
        grace += PRE_STOP_S  # the container's run keeps the grace itself, from the end of its hooks on
    if replica.suspended and (replica.ending is None or replica.outlasts):
        grace = min(grace, LAPSE_GRACE_S)
    timer = ev.SetTimer(ev.Timer.GRACE, replica.attempt, grace)
    return replace(replica, outlasts=False), (ev.Terminate(), timer)


def prepare(replica: Replica, now: Now) -> Step:
    """Begin a new attempt."""
    ready = replace(replica, phase=Phase.PREPARING, attempt=replica.attempt + 1, servers=None, old_dns="")
    # A registry that does not answer is given up after minutes only: the reason stays visible meanwhile.
    cause = replace(replica.obstacle_cause, retry_s=0) if replica.obstacle else NO_CAUSE
    reason = replica.obstacle and replica.obstacle + cause.retry_text
    after, actions = observed(ready, now, AssignmentState.PREPARING, reason, cause)
    return after, (*actions, ev.Prepare(after.attempt))


def lapse(replica: Replica, now: Now) -> Step:
    """Stop a replica that may run only under this node's lease."""
    if replica.ended or replica.assignment.spec.on_partition is not OnPartition.STOP:
        return replica, ()
    match replica.phase:
        case Phase.PREPARING | Phase.BACKING_OFF:
            after, actions = wait(replica, now, LAPSED)
            return after, (ev.Cancel(), *actions)
        case Phase.STARTING | Phase.ADOPTING:
            return replace(replica, suspended=True), ()
        case Phase.RUNNING:
            return terminate(replace(replica, suspended=True), now)
        case Phase.STOPPING | Phase.KILLING:
            return _hurried(replace(replica, suspended=True))
        case _:
            return replica, ()


def _hurried(replica: Replica) -> Step:
    """Shorten the grace of a replica that was stopping when the lease lapsed."""
    if replica.phase is Phase.KILLING:
        return replica, ()
    sooner = ev.SetTimer(ev.Timer.GRACE, replica.attempt, LAPSE_GRACE_S)
    return signal(replica) if replica.outlasts else (replica, (sooner,))
