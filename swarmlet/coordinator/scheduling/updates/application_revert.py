"""Takes back all of a deployment of which one part has failed, and says what stays new. Pure.

A deployment fails with a new version or service, with a task that others wait for, or with a version that
dies soon after its update is through, also if a later one has failed meanwhile. The instance then gets its
safe target (``state/safe_target.py``).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim, Instance, Purpose, Setback, Target
from swarmlet.coordinator.apps.targets import compare, find_definition_of, overlay
from swarmlet.coordinator.scheduling.updates import failures
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.scheduling.updates.way_back import WayBack
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, has_run
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.rendering import render
from swarmlet.coordinator.state.replicas import ENDED_ITSELF
from swarmlet.coordinator.state.safe_target import SafeTarget, find_safe_target
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import Adjust, Deploy, Steer
from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind, Why, cause_of
from swarmlet.model.names import few
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import PROBATION_MS, Phase, read_set
from swarmlet.model.spec import Condition, Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import OnFailure
from swarmlet.model.workload import ends_by_itself, keeps_running

#: Most workloads that a reason names for one cause.
_NAMED: Final = 8
#: Milliseconds after which a program counts as one that keeps running: Compose files do not mark jobs.
_LASTING_MS: Final = 300_000

Observe = Callable[[WorkloadRecord], Now]


class Culprit(NamedTuple):
    """The workload with which a deployment fails, and why."""

    row: WorkloadRecord
    why: Why


def revert_of(application: Dependencies, observe: Observe, now_ms: int) -> Deploy | None:
    """Return the command that takes back a failed deployment of an application, if there is one."""
    found = _find_culprit(application, observe, now_ms)
    if found is None:
        return None
    (failure, updated), cluster, instance = found, application.cluster, application.instance
    if instance is None:
        steer = _steer(failure.row, _why(failure.row, failure), "", now_ms)
        steer = _after_later_failure(cluster.workloads[steer.workload_id], steer)
        return Deploy(at_ms=now_ms, actor=ACTOR, app=failure.row.spec.app, steer=(steer,))
    safe = find_safe_target(cluster, instance, failure.row)
    command = give_up(application, instance, failure, updated, safe, now_ms)
    return command if command.aim or command.steer else None


def find_culprit(application: Dependencies, observe: Observe, now_ms: int) -> Culprit | None:
    """Return the workload with which a watched deployment of an application has failed."""
    found = _find_culprit(application, observe, now_ms)
    return found and found[0]


def _find_culprit(
    application: Dependencies, observe: Observe, now_ms: int
) -> tuple[Culprit, list[WorkloadRecord]] | None:
    """Return that workload, and those whose updates can be taken back."""
    cluster = application.cluster
    resumed = (_on_probation_again(cluster, row, now_ms) for row in application.members)
    updated = [row for row in resumed if _is_revertible(row)]
    # Without stored records only the steps of updated workloads can end a deployment.
    created = _list_created(application, updated) if updated or cluster.keeps_apps else []
    if not (updated or created) or any(row.workload_id in cluster.holds for row in application.members):
        return None
    failure = next(_failed_versions(cluster, updated, observe, now_ms), None)
    failure = failure or next(_failed_dependencies(application, updated, created, observe), None)
    failure = failure or next(_failed_additions(application, created, observe, now_ms), None)
    return failure and (failure, updated)


def _list_created(application: Dependencies, updated: Sequence[WorkloadRecord]) -> list[WorkloadRecord]:
    """Return the workloads that watched deployments have created, and that have no version to go back to."""
    trials = application.instance.trials if application.instance else ()
    ids = {key for trial in trials for key in trial.created} - {row.workload_id for row in updated}
    return [
        row
        for row in application.members
        if row.workload_id in ids and row.spec.together and row.version == 1
    ]


def give_up(  # noqa: PLR0913, PLR0917 - the instance, what has failed there, and where it goes
    application: Dependencies,
    instance: Instance,
    failure: Culprit,
    updated: Sequence[WorkloadRecord],
    safe: SafeTarget,
    now_ms: int,
) -> Deploy:
    """Return the command that gives an instance a safe target; the ``updated`` workloads may step back."""
    cluster = application.cluster
    parts = {row.spec.own_name: row for row in application.members if row.spec.own_name in safe.good}
    remarks = "".join(f"; {text}" for text in _list_remarks(cluster, safe, parts, failure.row))
    steers = {}
    for row in (row for row in updated if row.spec.own_name in parts):
        why = None if row.spec.own_name in safe.staying else _why(row, failure)
        steer = _steer(row, why, remarks, now_ms)
        steers[row.spec.own_name] = _after_later_failure(cluster.workloads[row.workload_id], steer)
    wanted = safe.target.services
    left = {name: one for name, one in compare(instance.target, safe.target).items() if one}
    for name in steers.keys() & wanted.keys():  # a step mostly leads to the safe definition already
        reached = find_definition_of(instance, parts[name], steers[name].version) or wanted[name]
        left[name] = 0 if reached == wanted[name] else wanted[name]
    text = f"{failure.row.spec.own_name} failed: {failure.why.reason}"
    aim = Aim(Purpose.GIVE_UP, target=safe.target, trial=safe.trial, failure=text)
    if failure.row.spec.own_name not in wanted and not any(one.rollout.reason for one in steers.values()):
        aim = replace(aim, setback=Setback(failure.row.workload_id, text + remarks, now_ms))
    way = WayBack(cluster, instance, aim, now_ms)
    ending = {row.workload_id for row in way.stopped}
    way.bring(
        render(cluster, instance, overlay(Target(), dict(sorted(left.items())))),
        {name: steer for name, steer in steers.items() if steer.workload_id not in ending},
    )
    way.keep_old_names(safe.good)
    command = way.make_command(ACTOR)
    notes = (_tried(application, row) for row in way.stopped if row.spec.own_name in safe.target.services)
    return replace(command, adjust=(*command.adjust, *filter(None, notes)))


def _on_probation_again(cluster: ClusterState, row: WorkloadRecord, now_ms: int) -> WorkloadRecord:
    """Return a workload as it was before a failed update, if the version that came back can still fail."""
    rollout, probation = row.rollout, row.rollout.probation
    if probation is None or probation.version != row.version or rollout.deployed_ms or not _has_failed(row):
        return row
    is_kept = cluster.version(row.workload_id, probation.previous).version == probation.previous
    if rollout.phase is Phase.PAUSED or not is_kept or now_ms - probation.deployed_ms >= PROBATION_MS:
        return row
    before = replace(
        rollout,
        phase=Phase.SETTLED,
        newest=row.version,
        previous=probation.previous,
        failed=None,
        deployed_ms=probation.deployed_ms,
    )
    return replace(row, rollout=before)


def _after_later_failure(row: WorkloadRecord, steer: Steer) -> Steer:
    """Return a step that was made for :func:`_on_probation_again` as one for the real workload."""
    rollout = row.rollout
    if steer.rollout.newest == rollout.newest:
        return steer
    if steer.version == row.version:
        return replace(steer, rollout=replace(rollout, revision=steer.rollout.revision, probation=None))
    reason = f"version {row.version} also failed after the rollback: {steer.rollout.reason}"
    reverted = replace(
        steer.rollout, newest=rollout.newest, failed=rollout.failed, reason=reason, probation=None
    )
    return replace(steer, rollout=reverted)


def _is_revertible(row: WorkloadRecord) -> bool:
    """Return whether a workload's last update was part of a deployment, and no person has steered it."""
    rollout = row.rollout
    if not rollout.deployed_ms or rollout.phase is Phase.PAUSED or rollout.next is not None:
        return False
    may_revert = row.spec.update.on_failure is OnFailure.REVERT and (rollout.good or rollout.previous)
    return _has_failed(row) or (row.version == rollout.newest and bool(may_revert))


def _has_failed(row: WorkloadRecord) -> bool:
    return row.rollout.failed == row.rollout.newest


def _failed_versions(
    cluster: ClusterState, updated: Sequence[WorkloadRecord], observe: Observe, now_ms: int
) -> Iterator[Culprit]:
    """Yield the versions whose updates have failed, or that die soon after them."""
    for row in updated:
        is_through = row.rollout.through or not row.is_unproven  # but for replicas on nodes that are down
        is_watched = is_through and now_ms - row.rollout.deployed_ms < PROBATION_MS
        if _has_failed(row):
            yield Culprit(row, Why(row.rollout.reason, cause_of(row.rollout)))
        elif is_watched and (fault := _early_end(cluster, row, observe)):
            yield Culprit(row, Why(f"soon after its update, {fault.reason}", fault.cause))


def _failed_dependencies(
    application: Dependencies,
    updated: Sequence[WorkloadRecord],
    created: Sequence[WorkloadRecord],
    observe: Observe,
) -> Iterator[Culprit]:
    """Yield the tasks and the new services for which a part of a deployment would wait for ever."""
    cluster = application.cluster
    unproven = {row.workload_id for row in updated if row.is_unproven}
    new = {row.workload_id for row in created}
    for row in application.members:
        for dependency in application.of(row):
            task, other = application.failed_task(dependency), dependency.row
            if task is not None and (row.workload_id in unproven or task.workload_id in new):
                yield Culprit(task, _end_of(cluster, task))
            elif row.workload_id in unproven and other.workload_id in new:
                never_comes = dependency.condition is Condition.HEALTHY or not has_run(cluster, other)
                if never_comes and (fault := failures.fault_of(other, observe(other), other.version)):
                    yield Culprit(other, fault)


def _failed_additions(
    application: Dependencies, created: Sequence[WorkloadRecord], observe: Observe, now_ms: int
) -> Iterator[Culprit]:
    """Yield the new services that crash soon after their deployment. Kubernetes keeps trying its pods."""
    cluster = application.cluster
    for row in created if cluster.keeps_apps else ():
        if row.spec.mode is not Mode.SERVICE or row.spec.pod or now_ms - row.created_ms >= PROBATION_MS:
            continue
        records = cluster.latest(row.workload_id).values()
        has_crashed = any(
            one.state is AssignmentState.FAILED or (one.restarts and one.exit_code) for one in records
        )
        if has_crashed and (fault := failures.fault_of(row, observe(row), row.version)):
            yield Culprit(row, fault)


def _early_end(cluster: ClusterState, row: WorkloadRecord, observe: Observe) -> Why | None:
    """Return how a version has died; a program may end well by design, if its earlier version did so too.

    One replica among many healthy ones does not fail a version: its device is the likelier cause.
    """
    records = cluster.of_workload(row.workload_id)
    earlier = [record for record in records if record.version == row.rollout.previous]
    is_usual = any(one.restarts >= failures.MOST_RESTARTS or one.state in ENDED_ITSELF for one in earlier)
    new = [record for record in records if record.version == row.version]
    if row.spec.mode is Mode.DAEMON:
        new = [record for record in new if record.replica in read_set(row.rollout.witnesses)]
    if 2 * sum(bool(one.restarts) or one.state in ENDED_ITSELF for one in new) < min(row.wanted, len(new)):
        return None
    for record in new:
        if record.state is AssignmentState.SUCCEEDED and not is_usual:
            if row.spec.ports:
                return Why(f"replica {record.replica} exited, so nothing listens on its ports")
            if _is_early(row, record, earlier):
                stop = f"stratoswarm stop {shown_name(cluster, row.spec)}"
                return Why(
                    f"replica {record.replica} exited with code 0, but the previous version kept running (if"
                    f" it is meant to exit, run  {stop}  and deploy again)"
                )
        if record.state is AssignmentState.FAILED or (record.restarts and (record.exit_code or not is_usual)):
            unproven = replace(row, rollout=replace(row.rollout, proven_ms=0))
            return failures.fault_of(unproven, observe(row), row.version)
    return None


def _is_early(row: WorkloadRecord, ended: AssignmentRecord, earlier: Sequence[AssignmentRecord]) -> bool:
    """Return whether a service has exited early: the version before ran for long, and for longer than it."""
    before_ms = max((row.rollout.deployed_ms - one.created_ms for one in earlier), default=0)
    return keeps_running(row.spec) and before_ms > max(_LASTING_MS, ended.state_since_ms - ended.created_ms)


def _end_of(cluster: ClusterState, task: WorkloadRecord) -> Why:
    failed = (one for one in cluster.latest(task.workload_id).values() if one.state is AssignmentState.FAILED)
    return next((Why(one.reason, cause_of(one)) for one in failed), Why("the workload was stopped"))


def _tried(application: Dependencies, task: WorkloadRecord) -> Adjust | None:
    """Return the note on the earlier run of a withdrawn task that keeps pulls from trying its image again."""
    earlier = [run for run in application.earlier_runs(task) if not run.stopping]
    if not earlier or not task.spec.pulled:
        return None
    old, new = earlier[-1].spec.pulled or Pulled(), task.spec.pulled
    return Adjust.of_pulled(earlier[-1], replace(old, tried=new.digest, checked_ms=new.checked_ms))


def _why(row: WorkloadRecord, failure: Culprit) -> Why:
    if _has_failed(row):
        return Why(row.rollout.reason, cause_of(row.rollout))
    if row.workload_id == failure.row.workload_id:
        return failure.why
    name, (reason, cause) = failure.row.spec.own_name, failure.why
    return Why(
        f"{name} failed: {reason}", Cause(CauseKind.BLOCKED, fields={"name": name}, output=cause.output)
    )


def _list_remarks(
    cluster: ClusterState, safe: SafeTarget, parts: Mapping[str, WorkloadRecord], failed: WorkloadRecord
) -> Iterator[str]:
    """Yield what stays new, why, and the command that takes it back."""
    others = {name: row for name, row in parts.items() if row.workload_id != failed.workload_id}
    staying = {name: why for name, why in safe.staying.items() if name in others}
    earlier = {name: others[name].rollout.good or others[name].rollout.previous for name in staying}
    for cause in dict.fromkeys(why for name, why in staying.items() if earlier[name]):
        names = (name for name, why in staying.items() if why is cause and earlier[name])
        shown = {shown_name(cluster, others[name].spec): earlier[name] for name in names}
        # The sentence stays after the command, and without the version a second one would undo the first.
        back = f"stratoswarm rollback {min(shown)} --to {shown[min(shown)]}"
        yield f"{few(sorted(shown), _NAMED)} kept the new version, since {cause} (to roll back: {back})"
    tasks = {name for name, row in others.items() if ends_by_itself(row.spec) and has_run(cluster, row)}
    if tasks:
        yield f"changes made by {few(sorted(tasks), _NAMED)} are not undone unless you restore a backup"
    for cause in dict.fromkeys(
        why for name, why in staying.items() if not earlier[name] and name not in tasks
    ):
        kept = sorted(name for name, why in staying.items() if why is cause and not earlier[name])
        yield f"{few(kept, _NAMED)} was kept, since {cause}"
    if added := sorted(name for name in others.keys() - staying.keys() - tasks if not safe.good[name]):
        yield f"{few(added, _NAMED)} was stopped, since this deployment added it"


def _steer(row: WorkloadRecord, why: Why | None, remarks: str, now_ms: int) -> Steer:
    """Return the change that ends a workload's part in its deployment; with ``why`` it goes back."""
    reason, cause = (why.reason + remarks, why.cause) if why else ("", NO_CAUSE)
    rollout = replace(row.rollout, deployed_ms=0, reason=reason, cause=cause)
    if why is None or _has_failed(row):
        return Steer(row.workload_id, row.version, replace(rollout, revision=rollout.revision + 1))
    rollout = replace(rollout, failed=row.version, good=rollout.good or rollout.previous)
    step = go_back(replace(row, rollout=rollout), now_ms)
    return Steer(row.workload_id, step.version, step.rollout or rollout)
