"""Finds the symptoms of workloads. A workload has one until it works again. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.scheduling.daemons import combined_reason
from swarmlet.coordinator.state.cluster_state import ClosedPorts, ClusterState
from swarmlet.coordinator.state.names import is_replaced
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live, is_well, was_in_place
from swarmlet.coordinator.state.workload_status import WorkloadStatus, has_failed_update
from swarmlet.coordinator.views.conditions import (
    LISTEN_MS,
    Condition,
    counted_down,
    is_unhealthy,
    why_looping,
)
from swarmlet.coordinator.views.problems.after_restore import find_barred_version
from swarmlet.coordinator.views.problems.symptoms import AWAY, Stranded, Symptom
from swarmlet.coordinator.views.schedules import last_failure, missed_run
from swarmlet.coordinator.views.workloads import explain_failed_update
from swarmlet.errors import Code
from swarmlet.model.causes import CRASHES, NO_CAUSE, Cause, CauseKind, cause_of, is_unseen
from swarmlet.model.names import few
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.problems import AffectedWorkload, ProblemKind
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import Obstacle, Phase, Running
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.volumes import LOST
from swarmlet.model.workload import ends_by_itself, is_service, keeps_running, served_ports

#: Milliseconds after which a workload that is still starting counts as waiting.
START_MS: Final = 300_000
#: The same for a replica whose start has failed, and is tried again.
_RETRIES_MS: Final = 30_000
#: The start of the group of workloads that one node has interrupted.
ON_NODE: Final = "on-node:"
_QUIET: Final = frozenset({WorkloadState.SUCCEEDED, WorkloadState.STOPPED, WorkloadState.STOPPING})
#: The causes that come from nodes in contact, so that no outage explains them.
_OF_PRESENT: Final = frozenset({CauseKind.NO_NAMES, CauseKind.NOT_LISTENING})
_BLOCKED: Final = "The update of {} is blocked"
_LOGS, _WHY = "see its logs:  stratoswarm logs", "stratoswarm why"


class _Trouble(NamedTuple):
    """What is wrong with a workload itself; ``group`` is set if others may have the same cause."""

    kind: ProblemKind
    detail: str
    command: str
    cause: Cause = NO_CAUSE
    summary: str = ""
    group: str = ""


def of_addresses(
    row: WorkloadRecord,
    status: WorkloadStatus,
    broken: Iterable[tuple[str, str]],
    now_ms: int,
) -> Iterator[Symptom]:
    """Yield a symptom for each address, with its reason, that does not lead to a workload that runs."""
    if status.state is not WorkloadState.RUNNING or now_ms - status.since_ms < LISTEN_MS:
        return
    workload = _affected(row, status)
    for address, why in dict(broken).items():
        yield Symptom(
            f"address:{row.workload_id}:{address}",
            ProblemKind.WORK_UNREACHABLE,
            why,
            why,
            f"{_WHY} {workload.name}",
            workload=workload,
        )


def of_unplaced(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, own: Sequence[Symptom | Stranded]
) -> Iterator[Symptom | Stranded]:
    """Yield what a daemon lacks on nodes that have no replica, unless its ``own`` symptoms say so."""
    if not status.unplaced:
        return
    workload, key = _affected(row, status), f"unplaced:{row.workload_id}"
    if away := frozenset(uid for uid in status.unplaced if cluster.nodes[uid].state in AWAY):
        yield Stranded(workload, away)
    is_reason = status.state is WorkloadState.PENDING or status.cause.code == LOST
    is_told = is_reason and any(isinstance(one, Symptom) and one.cause == status.cause for one in own)
    if not is_told and (reasons := [why for uid, why in status.unplaced.items() if uid not in away]):
        detail, step = combined_reason(reasons), f"{_WHY} {workload.name}"
        yield Symptom(key, ProblemKind.WORK_AILING, key, detail, step, workload=workload)


def of_workload(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, now_ms: int
) -> Iterator[Symptom | Stranded]:
    """Yield the symptoms of a workload, unless somebody has stopped or replaced it."""
    if row.stopping or is_replaced(cluster, row):
        return
    workload = _affected(row, status)
    failed = row.rollout.failed if has_failed_update(row) else None  # the cause for that version's replicas
    if failed is not None:  # also after the version that came back has run to its end
        yield _of_update(cluster, row, workload)
    elif status.state is WorkloadState.SUCCEEDED and _should_serve(row):
        yield _of_exit(row, status, workload)
    if status.state in _QUIET:
        return
    latest = cluster.latest(row.workload_id)
    current = [latest[number] for number in row.numbers if number in latest]
    away = {one.node_uid for one in current if one.state not in ENDED_ITSELF and _is_away(cluster, one)}
    if away:
        yield Stranded(workload, frozenset(away))
    if row.rollout.restored and (
        barred := find_barred_version(
            workload, row.spec.app, ((one, cluster.called(one.node_uid)) for one in current)
        )
    ):
        yield barred
        return
    if row.spec.mode is Mode.CRON:
        yield from _of_schedule(cluster, row, workload, now_ms, is_stranded=bool(away))
    present = [record for record in current if record.node_uid not in away and record.version != failed]
    present = [one for one in present if one.version == row.version or one.state not in ENDED_ITSELF]
    is_of_update = any(record.version == failed for record in current)
    trouble = _of_replicas(row, status, present, now_ms)
    trouble = trouble or (None if is_of_update else _of_condition(status))
    is_told = (away and status.cause.kind not in _OF_PRESENT) or status.condition == Condition.FAILING
    trouble = trouble or (None if is_told else _of_waiting(row, status, now_ms))
    trouble = trouble or _of_daemon(cluster, row, present, now_ms) or _of_retries(row, present, now_ms)
    trouble = trouble or _of_old_dns(cluster, present)
    if trouble is None:
        return
    key = f"work:{row.workload_id}:{row.version}:{status.state is WorkloadState.FAILED:d}"
    is_partly_closed = any(record.assignment_id in cluster.closed_ports for record in present)
    if is_partly_closed and trouble.cause.kind == CauseKind.NOT_LISTENING:
        key = ClosedPorts.key_of(row.workload_id)
    yield Symptom(
        key,
        trouble.kind,
        trouble.group or key,
        trouble.detail + _failing_nodes(cluster, row, present, now_ms),
        f"{trouble.command} {workload.name}",
        _waits_since_ms(row, status, present)
        if trouble.kind is ProblemKind.WORK_WAITS
        else _onset_ms(trouble.cause, status, present, now_ms),
        workload=workload,
        summary=trouble.summary.format(workload.name),
        cause=trouble.cause,
    )


def _failing_nodes(
    cluster: ClusterState, row: WorkloadRecord, present: Sequence[AssignmentRecord], now_ms: int
) -> str:
    """Return where a daemon fails, as an addition to its reason, which names only one replica's number."""
    names = sorted(
        cluster.called(one.node_uid)
        for one in (present if row.spec.mode is Mode.DAEMON else ())
        if one.node_uid in cluster.nodes
        if one.state is AssignmentState.FAILED
        or is_unhealthy(one)
        or (one.exits and one.exits.is_recent(now_ms))
    )
    return f"; failing on {few(names, 5)}" if names else ""


def _onset_ms(
    cause: Cause, status: WorkloadStatus, present: Sequence[AssignmentRecord], now_ms: int
) -> int | None:
    """Return when a trouble began, if that is known. The age of a replica that runs does not say it."""
    if status.state is WorkloadState.FAILED:
        return status.since_ms
    if began := [one.exits.began_ms for one in present if one.exits and one.exits.is_recent(now_ms)]:
        return min(began) or None
    is_unknown = status.state is WorkloadState.RUNNING or any(one.restarts for one in present)
    return cause.since_ms or (None if is_unknown else status.since_ms)


def _waits_since_ms(
    row: WorkloadRecord, status: WorkloadStatus, present: Sequence[AssignmentRecord]
) -> int | None:
    """Return since when the first replica waits, if that is known; the other replicas do not count."""
    if not present:
        return status.since_ms
    waiting = [one for one in present if one.state not in ENDED_ITSELF and not was_in_place(one, row.spec)]
    if status.state is WorkloadState.PENDING:
        return min((one.state_since_ms for one in waiting if not is_live(one)), default=None)
    first = min(waiting, key=lambda one: one.state_since_ms, default=None)
    return None if first is None or first.restarts else first.state_since_ms


def is_starting(status: WorkloadStatus, now_ms: int) -> bool:
    """Return whether it is too early to say that a workload works."""
    is_new = status.state is WorkloadState.RUNNING and now_ms - status.since_ms < LISTEN_MS
    return is_new or status.state is WorkloadState.STARTING


def _affected(row: WorkloadRecord, status: WorkloadStatus) -> AffectedWorkload:
    wanted = row.wanted + len(status.unplaced)
    return AffectedWorkload(row.workload_id, row.spec.full_name, status.running, wanted)


def _is_away(cluster: ClusterState, record: AssignmentRecord) -> bool:
    node = cluster.nodes.get(record.node_uid)
    return node is not None and node.state in AWAY


def _of_update(cluster: ClusterState, row: WorkloadRecord, workload: AffectedWorkload) -> Symptom:
    rollout, records = row.rollout, cluster.latest(row.workload_id).values()
    versions = [one.version for one in records if is_well(one, row.spec, cluster.nodes.get(one.node_uid))]
    has_gone_back = versions and row.version != rollout.failed
    culprit = cause_of(rollout).other
    return Symptom(
        f"update:{row.workload_id}:{rollout.failed}",
        ProblemKind.UPDATE_FAILED,
        row.spec.app or row.workload_id,
        explain_failed_update(cluster, row),
        f"stratoswarm why {row.spec.app}/{culprit}" if culprit else f"{_LOGS} --previous {workload.name}",
        rollout.since_ms,
        workload=workload,
        cause=cause_of(rollout),
        running=Running(workload.name, tuple(versions), row.version, row.wanted) if has_gone_back else None,
    )


def of_setbacks(cluster: ClusterState) -> Iterator[Symptom]:
    """Yield a symptom for each deployment that has failed with a workload which it had added."""
    for instance in map(cluster.apps.instances.__getitem__, cluster.apps.list_ordinary()):
        if (setback := instance.setback) and (row := cluster.workloads.get(setback.workload_id)):
            yield Symptom(
                f"update:{row.workload_id}:{row.version}",
                ProblemKind.UPDATE_FAILED,
                row.spec.app,
                setback.reason,
                f"{_LOGS} {row.spec.full_name}",
                setback.at_ms,
                workload=AffectedWorkload(row.workload_id, row.spec.full_name, 0, 0),
            )


def _should_serve(row: WorkloadRecord) -> bool:
    spec = row.spec
    return bool(row.wanted and keeps_running(spec) and not spec.one_off and served_ports(spec))


def _of_exit(row: WorkloadRecord, status: WorkloadStatus, workload: AffectedWorkload) -> Symptom:
    key, name = f"exit:{row.workload_id}:{row.version}", workload.name
    return Symptom(
        key,
        ProblemKind.WORK_DOWN,
        key,
        "the service exited with code 0 and is not restarted, so nothing listens on its ports",
        f"{_LOGS} {name};  if it is meant to exit:  stratoswarm stop {name}",
        status.since_ms,
        workload=workload,
    )


def _of_schedule(
    cluster: ClusterState, row: WorkloadRecord, workload: AffectedWorkload, now_ms: int, *, is_stranded: bool
) -> Iterator[Symptom]:
    """Yield the symptom of a schedule until one of its runs succeeds; a node that is away runs it unseen."""
    missed = None if is_stranded else missed_run(cluster, row, now_ms)
    if (setback := missed or last_failure(cluster, row)) is None:
        return
    key, name = f"schedule:{row.workload_id}", workload.name
    yield Symptom(
        key,
        ProblemKind.WORK_FAILED,
        key,
        setback.reason,
        f"{_WHY} {name}" if missed else f"{_LOGS} {name};  to try again now:  stratoswarm trigger {name}",
        setback.since_ms,
        workload=workload,
        summary=f"{name} has missed a scheduled run" if missed else f"The last run of {name} failed",
    )


def _of_replicas(
    row: WorkloadRecord, status: WorkloadStatus, present: Sequence[AssignmentRecord], now_ms: int
) -> _Trouble | None:
    """Return the trouble of a workload with a replica that has failed, or is between two runs."""
    is_cron = row.spec.mode is Mode.CRON
    is_down = keeps_running(row.spec) and not status.running
    if status.state is WorkloadState.FAILED:
        kind = ProblemKind.WORK_DOWN if is_down and present else ProblemKind.WORK_FAILED
        return _Trouble(kind, status.reason, _LOGS, status.cause)
    for record in present:
        if is_unseen(record):
            detail, group = f"replica {record.replica}: {record.reason}", ON_NODE + record.node_uid
            return _Trouble(ProblemKind.WORK_AILING, detail, _WHY, cause_of(record), group=group)
        is_restarting = record.state is AssignmentState.PREPARING and record.restarts and not is_cron
        if is_restarting or record.state is AssignmentState.FAILED:
            kind, cause = ProblemKind.WORK_DOWN if is_down else ProblemKind.WORK_AILING, cause_of(record)
            is_looping = status.condition == Condition.RESTARTING
            reason = counted_down(record.reason, record, now_ms)
            detail = f"replica {record.replica}: {reason or 'restarting'}"
            if is_looping and not record.reason:
                detail, cause = why_looping(record, now_ms)
            is_own = is_looping or cause.kind in CRASHES or (cause.code and cause.code not in NODE_FAULTS)
            summary = "{} keeps restarting" if is_looping else ""
            command = _WHY if cause.code == Code.ENGINE_MISSING else _LOGS
            return _Trouble(
                kind, detail, command, cause, summary, "" if is_own else ON_NODE + record.node_uid
            )
    return None


def _of_condition(status: WorkloadStatus) -> _Trouble | None:
    """Return the trouble of a workload whose replicas run, and do not work."""
    kind, reason, cause = ProblemKind.WORK_AILING, status.reason, status.cause
    match status.condition:
        case Condition.RESTARTING:
            kind = ProblemKind.WORK_DOWN if status.listens is False else kind
            return _Trouble(kind, reason, _LOGS, cause, "{} keeps restarting")
        case Condition.UNHEALTHY:
            kind = kind if status.running else ProblemKind.WORK_DOWN
            return _Trouble(kind, reason, _LOGS, cause, "{} is unhealthy")
        case Condition.UNREACHABLE:
            return _Trouble(ProblemKind.WORK_UNREACHABLE, reason, _LOGS, cause)
    return None


def _of_daemon(
    cluster: ClusterState, row: WorkloadRecord, present: Sequence[AssignmentRecord], now_ms: int
) -> _Trouble | None:
    """Return a daemon's trouble on one node, which outages and restarts of other nodes must not hide."""
    if row.spec.mode is not Mode.DAEMON:
        return None
    if row.rollout.active and row.rollout.obstacle in {Obstacle.NO_FIT, Obstacle.TROUBLE}:
        return _Trouble(ProblemKind.WORK_AILING, row.rollout.why, _WHY, summary=_BLOCKED)
    for record in present:
        spec, node = cluster.version(row.workload_id, record.version).spec, cluster.nodes.get(record.node_uid)
        if node is None or not is_live(record) or record.stop or was_in_place(record, spec):
            continue
        if now_ms - max(record.state_since_ms, node.state_since_ms) > START_MS:
            detail = f"replica {record.replica} on {node.name}: {record.reason or 'still starting'}"
            return _Trouble(ProblemKind.WORK_WAITS, detail, _WHY, cause_of(record))
    return None


def _of_retries(row: WorkloadRecord, present: Sequence[AssignmentRecord], now_ms: int) -> _Trouble | None:
    """Return the trouble of a service with a replica that has never run, because each start fails."""
    for record in present if keeps_running(row.spec) and not row.rollout.active else ():
        is_late = record.state is AssignmentState.PREPARING and now_ms - record.created_ms > _RETRIES_MS
        if is_late and (cause := cause_of(record)).code and cause.retry_s is not None:
            detail = f"replica {record.replica}: {counted_down(record.reason, record, now_ms)}"
            return _Trouble(ProblemKind.WORK_WAITS, detail, _WHY, cause)
    return None


def _of_old_dns(cluster: ClusterState, present: Sequence[AssignmentRecord]) -> _Trouble | None:
    """Return the trouble of a workload whose containers get their nodes' DNS servers only by a restart."""
    old = [one for one in present if is_live(one) and cause_of(one).kind == CauseKind.OLD_DNS]
    if not old:
        return None
    nodes = few(sorted({cluster.called(one.node_uid) for one in old}), 5)
    summary = f"{{}} uses an old DNS server on {nodes}"
    return _Trouble(ProblemKind.WORK_AILING, old[0].reason, "stratoswarm restart", cause_of(old[0]), summary)


def _of_waiting(row: WorkloadRecord, status: WorkloadStatus, now_ms: int) -> _Trouble | None:
    """Return the trouble of a workload that waits, or of which its node or its update says something."""
    is_old = now_ms - status.since_ms > START_MS
    is_reverting = row.rollout.phase is Phase.REVERTING and not has_failed_update(row)
    if is_reverting and not status.running and is_service(row.spec) and row.wanted:
        return _Trouble(ProblemKind.WORK_DOWN, f"rolling back to version {row.version}", _WHY)
    if status.state is WorkloadState.PENDING or (status.state is WorkloadState.STARTING and is_old):
        return _Trouble(ProblemKind.WORK_WAITS, status.reason, _WHY, status.cause, group=status.reason)
    is_early = (status.cause.kind == CauseKind.CHECK_PENDING and not is_old) or (
        status.cause.kind == CauseKind.NOT_LISTENING and now_ms - status.since_ms < LISTEN_MS
    )
    is_steady = status.state is WorkloadState.RUNNING and not (ends_by_itself(row.spec) or row.rollout.active)
    if is_early or not status.reason or not (is_steady or row.rollout.obstacle):
        return None
    if is_steady and (status.cause.code == Code.ENGINE_MISSING or status.cause.kind == CauseKind.OLD_DNS):
        return None  # its containers run, and these causes have their own problems
    if status.cause.kind == CauseKind.NO_NAMES:
        summary = "{} cannot reach other services"
        return _Trouble(ProblemKind.WORK_AILING, status.reason, _WHY, status.cause, summary, status.reason)
    summary = _BLOCKED if row.rollout.obstacle else ""
    return _Trouble(ProblemKind.WORK_AILING, status.reason, _WHY, status.cause, summary)
