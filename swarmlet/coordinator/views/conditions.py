"""Finds what a workload's state does not show: crash loops, failing checks and runs, closed ports. Pure."""

from __future__ import annotations

import enum
from typing import Final

from msgspec.structs import replace

from swarmlet.clock import spoken
from swarmlet.coordinator.state.cluster_state import ClosedPorts, ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.workload_status import WorkloadStatus
from swarmlet.coordinator.views.schedules import last_failure, missed_run
from swarmlet.model.causes import CRASHES, Cause, CauseKind, Why, cause_of, is_unseen
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.workload import WorkloadSpec, served_ports

#: Milliseconds that a program has to open its ports before it counts as unreachable.
LISTEN_MS: Final = 20_000
#: Milliseconds after which the reason says that it does not listen yet.
_MENTION_MS: Final = 3_000
#: A program without ports that exits with 0 after so many milliseconds may be meant to.
_BY_DESIGN_MS: Final = 60_000
_ACTIVE: Final = frozenset({WorkloadState.STARTING, WorkloadState.RUNNING})


class Condition(enum.StrEnum):
    """What a workload shows in place of ``running``, ``starting`` or ``scheduled``."""

    RESTARTING = "restarting"
    UNHEALTHY = "unhealthy"
    UNREACHABLE = "unreachable"
    FAILING = "failing"  # the last run of its schedule has failed, or one is overdue
    UNKNOWN = "unknown"  # no replica is seen to run, because a container engine is away


def with_condition(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, now_ms: int
) -> WorkloadStatus:
    """Return a status with its condition, and with the reason for that."""
    if row.is_pattern:
        return status
    if status.cause.kind == CauseKind.UNSEEN and status.state in _ACTIVE and not status.running:
        return status._replace(condition=Condition.UNKNOWN)
    if row.spec.mode is Mode.CRON:
        return _of_schedule(cluster, row, status, now_ms)
    is_service = status.state in _ACTIVE and row.spec.mode is not Mode.BATCH
    return _of_service(cluster, row, status, now_ms) if is_service else status


def _of_service(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, now_ms: int
) -> WorkloadStatus:
    present = present_replicas(cluster, row)
    if waiting := next((one for one in present if one.reason and one.cause == status.cause), None):
        status = status._replace(reason=counted_down(status.reason, waiting, now_ms))
    tried = [
        (one, cluster.listening.get(one.assignment_id))
        for one in present
        if one.state is AssignmentState.RUNNING and not is_unseen(one)
    ]
    closed = {
        one.assignment_id: cluster.closed_ports.get(one.assignment_id, ClosedPorts()) for one, _ in tried
    }
    silent = [one for one, listens in tried if listens is False or closed[one.assignment_id].missed]
    serving = [one for one, listens in tried if listens and one not in silent]
    if silent and not serving:
        status = status._replace(listens=False)
    elif any(not closed[one.assignment_id].numbers for one in serving):
        status = status._replace(listens=True)
    if looping := next((one for one in present if is_looping(one, row.spec, now_ms)), None):
        status = status._replace(condition=Condition.RESTARTING)
        return (
            status if cause_of(looping).retry_s is not None else status.because(*why_looping(looping, now_ms))
        )
    if unhealthy := min(filter(is_unhealthy, present), key=lambda one: cause_of(one).since_ms, default=None):
        return status.because(unhealthy.reason, cause_of(unhealthy))._replace(condition=Condition.UNHEALTHY)
    if not silent:
        return status
    record = max(silent, key=lambda one: _waited_ms(one, now_ms))
    numbers = closed[record.assignment_id].missed or served_ports(row.spec) or [row.spec.port]
    cause = Cause(CauseKind.NOT_LISTENING, since_ms=cluster.whole.closed_ms.get(record.assignment_id, 0))
    unnamed = "its port" if row.spec.kind.has_own_network else "$SWARM_PORT"
    named = few([str(number) for number in numbers if number], 3)
    reason = f"replica {record.replica} does not listen on {f'port {named}' if named else unnamed}"
    return _with_silent(status, Why(reason, cause), _waited_ms(record, now_ms))


def _of_schedule(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, now_ms: int
) -> WorkloadStatus:
    if present_replicas(cluster, row) and (missed := missed_run(cluster, row, now_ms)):
        return status.because(missed.reason)._replace(condition=Condition.FAILING)
    if status.state is not WorkloadState.SCHEDULED or not (failure := last_failure(cluster, row)):
        return status
    if not any(one.runs for one in cluster.latest(row.workload_id).values()):
        before = f"an earlier version failed in {failure.reason}, and this one has not run yet"
        status = status.because("; ".join(filter(None, (status.reason, before))))
    return status._replace(condition=Condition.FAILING)


def shown_since_ms(status: WorkloadStatus) -> int:
    """Return when the state or the condition that a workload shows began."""
    is_dated = status.condition in {Condition.UNHEALTHY, Condition.UNREACHABLE}
    return (is_dated and status.cause.since_ms) or status.since_ms


def present_replicas(cluster: ClusterState, row: WorkloadRecord) -> list[AssignmentRecord]:
    """Return the wanted replicas that have not ended, on nodes that are in contact."""
    latest = filter(None, map(cluster.latest(row.workload_id).get, row.numbers))
    live = ((one, cluster.nodes.get(one.node_uid)) for one in latest if is_live(one) and not one.stop)
    return [record for record, node in live if node and node.state in ONLINE]


def counted_down(text: str, record: AssignmentRecord, now_ms: int) -> str:
    """Return a text that quotes a replica's reason, with the time that is left until its next start."""
    cause = cause_of(record)
    if not cause.retry_s or cause.kind not in CRASHES or cause.step:  # these do not begin with the state
        return text
    left_s = max(1, cause.retry_s - max(0, now_ms - record.state_since_ms) // 1000)
    return text.replace(cause.retry_text, replace(cause, retry_s=left_s).retry_text)


def is_looping(record: AssignmentRecord, spec: WorkloadSpec, now_ms: int) -> bool:
    """Return whether a replica keeps exiting, and is not meant to."""
    exits = record.exits
    if exits is None or not exits.is_loop(now_ms):
        return False
    serves = spec.ports or spec.domains or spec.health
    return bool(serves) or exits.exit_code != 0 or exits.ran_ms < _BY_DESIGN_MS


def why_looping(record: AssignmentRecord, now_ms: int) -> Why:
    """Return how often a replica has exited, and how it did last."""
    if (exits := record.exits) is None:
        return Why()
    last = f"last {spoken(max(0, now_ms - exits.at_ms) / 1000)} ago" + (exits.reason and f": {exits.reason}")
    times = "once" if exits.count == 1 else f"{exits.count} times"
    return Why(
        f"replica {record.replica} exited {times}, {last}", Cause(exits.cause.kind, output=exits.cause.output)
    )


def is_unhealthy(record: AssignmentRecord) -> bool:
    """Return whether a replica runs on although its health check has used up its retries."""
    return record.state is AssignmentState.RUNNING and cause_of(record).kind == CauseKind.CHECK_FAILED


def _waited_ms(record: AssignmentRecord, now_ms: int) -> int:
    has_exited = record.exits is not None and record.exits.is_recent(now_ms)
    return now_ms - (record.created_ms if has_exited else record.state_since_ms)


def _with_silent(status: WorkloadStatus, why: Why, waited_ms: int) -> WorkloadStatus:
    """Return the status of a workload with a replica that does not listen on some ports."""
    if waited_ms < _MENTION_MS:
        return status
    is_late = waited_ms >= LISTEN_MS
    reason = why.reason if is_late else f"{why.reason} yet"
    status = status.because("; ".join(filter(None, (reason, status.reason))), why.cause)
    return status._replace(condition=Condition.UNREACHABLE) if is_late and status.listens is False else status
