"""Takes back all of a deployment of which one part has failed, and says what stays new. Pure.

A deployment fails with a new version, with a task or a new service that others wait for, or with a version
that dies soon after its update is through, also if a later one has failed meanwhile. Data is never given to
an older image for the fault of another program: the newer image may have converted it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates import failures
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, has_run, is_unproven
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.replicas import ENDED_ITSELF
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
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, keeps_running, pinned_image

#: Most workloads that a reason names for one cause.
_NAMED: Final = 8
#: Milliseconds after which a program counts as one that keeps running: Compose files do not mark jobs.
_LASTING_MS: Final = 300_000

Observe = Callable[[WorkloadRecord], Now]


class _Failure(NamedTuple):
    """The workload with which the deployment of a certain time fails, and why."""

    row: WorkloadRecord
    why: Why
    deployed_ms: int


def revert_of(application: Dependencies, observe: Observe, now_ms: int) -> Deploy | None:
    """Return the command that takes back a failed deployment of an application, if there is one."""
    cluster = application.cluster
    resumed = (_on_probation_again(cluster, row, now_ms) for row in application.members)
    updated = [row for row in resumed if _is_revertible(row)]
    if not updated or any(row.workload_id in cluster.holds for row in application.members):
        return None
    failure = next(_failed_versions(cluster, updated, observe, now_ms), None)
    failure = failure or next(_failed_dependencies(application, updated, observe), None)
    if failure is None:
        return None
    # A later deployment builds on this one for as long as it is not through.
    rows = [
        row
        for row in updated
        if row.rollout.deployed_ms == failure.deployed_ms
        or (is_unproven(row) and row.spec.together and failure.row.spec.together)
    ]
    since_ms = min(row.rollout.deployed_ms for row in rows)
    created = [row for row in application.members if row.created_ms >= since_ms and row.rollout.newest == 1]
    withdrawn = [row for row in created if _is_pending_task(application, row)]
    staying = {row.workload_id: why for row in rows if (why := _why_staying(cluster, row, failure.row))}
    others = [row for row in created if row not in withdrawn and row is not failure.row]
    remarks = "".join(f"; {text}" for text in _remarks(cluster, staying, others))
    steers = (
        _steer(row, None if row.workload_id in staying else _why(row, failure), remarks, now_ms)
        for row in rows
    )
    return Deploy(
        at_ms=now_ms,
        actor=ACTOR,
        app=failure.row.spec.app,
        stop=tuple(row.workload_id for row in withdrawn),
        steer=tuple(_after_later_failure(cluster.workloads[one.workload_id], one) for one in steers),
        adjust=tuple(note for row in withdrawn if (note := _tried(application, row))),
    )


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
) -> Iterator[_Failure]:
    """Yield the versions whose updates have failed, or that die soon after them."""
    for row in updated:
        deployed_ms = row.rollout.deployed_ms
        is_through = row.rollout.through or not is_unproven(row)  # but for replicas on nodes that are down
        is_watched = is_through and now_ms - deployed_ms < PROBATION_MS
        if _has_failed(row):
            yield _Failure(row, Why(row.rollout.reason, cause_of(row.rollout)), deployed_ms)
        elif is_watched and (fault := _early_end(cluster, row, observe)):
            yield _Failure(row, Why(f"soon after its update, {fault.reason}", fault.cause), deployed_ms)


def _failed_dependencies(
    application: Dependencies, updated: Sequence[WorkloadRecord], observe: Observe
) -> Iterator[_Failure]:
    """Yield the tasks and the new services for which a part of a deployment would wait for ever."""
    cluster = application.cluster
    times_ms = {row.rollout.deployed_ms for row in updated}
    unproven = {row.workload_id for row in updated if is_unproven(row)}
    for row in application.members:
        for dependency in application.of(row):
            task, other = application.failed_task(dependency), dependency.row
            if task is not None and row.workload_id in unproven:
                yield _Failure(task, _end_of(cluster, task), row.rollout.deployed_ms)
            elif task is not None and not task.stopping and task.created_ms in times_ms:
                yield _Failure(task, _end_of(cluster, task), task.created_ms)
            elif row.workload_id in unproven and other.created_ms == row.rollout.deployed_ms:
                never_comes = dependency.condition is Condition.HEALTHY or not has_run(cluster, other)
                if never_comes and (fault := failures.fault_of(other, observe(other), other.version)):
                    yield _Failure(other, fault, other.created_ms)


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


def _is_pending_task(application: Dependencies, row: WorkloadRecord) -> bool:
    """Return whether a task that others wait for has not begun: it must not run beside the old versions."""
    cluster = application.cluster
    if not ends_by_itself(row.spec) or has_run(cluster, row) or is_over(cluster, row):
        return False
    needed = (dependency for other in application.members for dependency in application.of(other))
    return any(item.row is row and item.condition is Condition.SUCCEEDED for item in needed)


def _tried(application: Dependencies, task: WorkloadRecord) -> Adjust | None:
    """Return the note on the earlier run of a withdrawn task that keeps pulls from trying its image again."""
    earlier = [run for run in application.earlier_runs(task) if not run.stopping]
    if not earlier or not task.spec.pulled:
        return None
    old, new = earlier[-1].spec.pulled or Pulled(), task.spec.pulled
    return Adjust.of_pulled(earlier[-1], replace(old, tried=new.digest, checked_ms=new.checked_ms))


def _why_staying(cluster: ClusterState, row: WorkloadRecord, failed: WorkloadRecord) -> str:
    """Return why a workload keeps its new version; empty if it goes back."""
    if row is failed or _has_failed(row):
        return ""
    if not row.spec.together or not failed.spec.together:
        return "workloads that do not run together are updated separately"
    earlier = cluster.version(row.workload_id, row.rollout.good or row.rollout.previous).spec
    faulty = cluster.version(failed.workload_id, failed.rollout.newest).spec
    is_other_image = exact_image(row.spec) not in {exact_image(earlier), exact_image(faulty)}
    if is_other_image and writes_data(cluster, row.spec) and has_run(cluster, row, row.version):
        return "a new image may have converted the data"
    return ""


def exact_image(spec: WorkloadSpec) -> str | None:
    """Return a workload's image, with its digest if that is known."""
    return pinned_image(spec) if spec.pushed is None else spec.pushed.digest


def writes_data(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a workload can write to a volume or a host folder."""
    writes = any(not one.read_only for one in spec.volumes) or any(
        not one.read_only for one in spec.folders or ()
    )
    return writes or bool(cluster.homes.last_used(spec.name, 0))


def _why(row: WorkloadRecord, failure: _Failure) -> Why:
    if _has_failed(row):
        return Why(row.rollout.reason, cause_of(row.rollout))
    if row is failure.row:
        return failure.why
    name, (reason, cause) = failure.row.spec.own_name, failure.why
    return Why(
        f"{name} failed: {reason}", Cause(CauseKind.BLOCKED, fields={"name": name}, output=cause.output)
    )


def _remarks(
    cluster: ClusterState, staying: dict[str, str], created: Sequence[WorkloadRecord]
) -> Iterator[str]:
    """Yield what stays new, why, and the command that takes it back."""
    for cause in dict.fromkeys(staying.values()):
        rows = (cluster.workloads[key] for key, why in staying.items() if why == cause)
        earlier = {shown_name(cluster, row.spec): row.rollout.good or row.rollout.previous for row in rows}
        # The sentence stays after the command, and without the version a second one would undo the first.
        back = f"stratoswarm rollback {min(earlier)} --to {earlier[min(earlier)]}"
        yield f"{few(sorted(earlier), _NAMED)} kept the new version, since {cause} (to roll back: {back})"
    tasks = {row.spec.own_name for row in created if ends_by_itself(row.spec) and has_run(cluster, row)}
    if tasks:
        yield f"changes made by {few(sorted(tasks), _NAMED)} are not undone unless you restore a backup"
    if added := {row.spec.own_name for row in created} - tasks:
        yield f"{few(sorted(added), _NAMED)} was kept, because there is no earlier version to roll back to"


def _steer(row: WorkloadRecord, why: Why | None, remarks: str, now_ms: int) -> Steer:
    """Return the change that ends a workload's part in its deployment; with ``why`` it goes back."""
    reason, cause = (why.reason + remarks, why.cause) if why else ("", NO_CAUSE)
    rollout = replace(row.rollout, deployed_ms=0, reason=reason, cause=cause)
    if why is None or _has_failed(row):
        return Steer(row.workload_id, row.version, replace(rollout, revision=rollout.revision + 1))
    rollout = replace(rollout, failed=row.version, good=rollout.good or rollout.previous)
    step = go_back(replace(row, rollout=rollout), now_ms)
    return Steer(row.workload_id, step.version, step.rollout or rollout)
