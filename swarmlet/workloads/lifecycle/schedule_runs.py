"""Rules for replicas with a schedule: which run is next, and how to treat missed or overlapping runs. Pure.

Each run is named by its time and begins at most once: the journal records it first. So a run whose end the
agent did not see is over, unless it may be tried again. ``machine.py`` defines which transition may follow
which event.
"""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.model.causes import Cause, CauseKind, without_output
from swarmlet.model.cron import last_run, next_run, run_name
from swarmlet.model.runs import Ran, last_runs
from swarmlet.model.spec import Overlap, Schedule
from swarmlet.model.states import AssignmentState
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.replica import Ending, Now, Phase, Replica, Rota
from swarmlet.workloads.lifecycle.transitions import Step, counted, journal_first, observed

#: The greatest age in seconds at which a missed run is made up for. Of several missed runs only the last one
#: is.
MAKE_UP_S = 86400
#: Seconds between two checks of the clock: it may be set meanwhile, and a device may sleep.
LOOK_S = 60.0

#: Characters kept of the reason for a run's end.
_REASON = 100


CUT_OFF = Ending(
    AssignmentState.FAILED,
    "the run was interrupted when the agent stopped; its exit status is unknown",
    Cause(CauseKind.INTERRUPTED),
)


def start_due(replica: Replica, now: Now) -> Step:
    """Let the run begin that is due, or rest until the next run."""
    schedule, rota, now_s = _schedule(replica), replica.rota, now.ms // 1000
    seen = rota.seen or schedule.since or now_s
    if seen > now_s + MAKE_UP_S:
        seen = now_s  # the clock was wrong then
    oldest = max(seen, now_s - MAKE_UP_S)
    following = next_run(schedule, oldest)
    if following is not None and following <= now_s:
        due = last_run(schedule, oldest, now_s) or following
        ready = replace(replica, phase=Phase.WAITING, rota=replace(rota, seen=due, due=due))
        return ready, ()
    resting = replace(replica, phase=Phase.RESTING, rota=replace(rota, seen=seen, due=0))
    when = "no further runs are scheduled" if following is None else f"next run {run_name(following)}"
    reason = f"{when}; {rota.last}" if rota.last else when
    after, actions = observed(
        resting, now, AssignmentState.PREPARING, reason, exit_code=replica.exit_code if rota.last else None
    )
    left_s = LOOK_S if following is None else min(LOOK_S, max(following - now.ms / 1000, 0.01))
    return after, (ev.SetTimer(ev.Timer.RUN, after.attempt, left_s), *actions)


def follow_schedule(replica: Replica, now: Now) -> Step:
    """Begin to follow the schedule, or continue after a restart of the agent."""
    after, actions = start_due(replica, now)
    return after, journal_first(actions)


def begin(replica: Replica, now: Now) -> Replica | None:
    """Return a replica that may begin its run now; ``None`` when it waited until it was too late.

    Of the runs that became due while the replica waited, only the last one begins.
    """
    schedule, rota, now_s = _schedule(replica), replica.rota, now.ms // 1000
    due = last_run(schedule, max(rota.due, now_s - MAKE_UP_S), now_s) or rota.due
    if not rota.due or now_s - due > MAKE_UP_S:
        return None
    return replace(replica, rota=replace(rota, seen=max(rota.seen, due), due=due))


def over(replica: Replica, now: Now, ending: Ending, *, exit_code: int | None = None) -> Step:
    """Continue after a run that is not tried again."""
    schedule, rota, why = _schedule(replica), replica.rota, without_output(ending.reason, ending.cause)
    success = ending.state is AssignmentState.SUCCEEDED
    last = f"the last run {'succeeded' if success else f'failed: {why}'}"
    runs = (*rota.runs, Ran(rota.due, now.ms, why[:_REASON], exit_code, failed=not success))
    skipped = None
    # A run that ended with its agent blocked no other run: a run that was missed since is made up for.
    if schedule.overlap is Overlap.SKIP and ending.cause is not CUT_OFF.cause:
        skipped = last_run(schedule, rota.seen, now.ms // 1000)
    if skipped is not None:
        last = (
            f"{last}; the run of {run_name(skipped)} was skipped, because the previous run had not finished"
        )
        runs = (*runs, Ran(skipped, now.ms, "skipped, because the previous run had not finished"))
    idle = replace(
        counted(replica),
        phase=Phase.RESTING,
        attempt=replica.attempt + 1,
        rota=Rota(seen=skipped or rota.seen, last=last, runs=last_runs(runs)),
        exit_code=exit_code,
        failures=0,
        failed=0,
        failing="",
        obstacle="",
        started=0.0,
        suspended=False,
    )
    after, actions = start_due(idle, now)
    if after.phase is Phase.WAITING:
        after, actions = observed(after, now, AssignmentState.PREPARING, last, exit_code=exit_code)
    return after, journal_first(actions)


def renewed(replica: Replica, schedule: Schedule, now: Now) -> Step:
    """Apply new clock changes of the schedule, and a run that was asked for; all else stays as it is."""
    spec = replace(replica.assignment.spec, schedule=schedule)
    after = replace(replica, assignment=replace(replica.assignment, spec=spec))
    if after.phase is not Phase.RESTING:
        return after, (ev.Journal(),)
    after, actions = start_due(after, now)
    return after, journal_first(actions)


def _schedule(replica: Replica) -> Schedule:
    schedule = replica.assignment.spec.schedule
    if schedule is None:
        raise ValueError("only a replica with a schedule can wait for its next run")
    return schedule
