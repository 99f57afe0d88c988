"""Decides whether a new version, or the new copy of a replica that moves, has failed. Pure.

A version fails only for what it did itself. Its replicas are judged while their nodes are connected and able
to run them, and each reason names the replica and its node. Of a daemon only the replicas are judged that
worked before (``devices.py``).
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.replica_evaluation import Copy, Now, copies_of
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.errors import Code
from swarmlet.model.causes import CRASHES, Cause, CauseKind, Why, cause_of, without_retry
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import Phase, read_set
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState

#: Restarts after which a replica of a new version counts as failed.
MOST_RESTARTS: Final = 3
#: The errors that an update waits out. A process that cannot be spawned may be the version's own fault.
_OF_THE_NODE: Final = {
    *NODE_FAULTS,
    Code.OVER_LIMIT,
    Code.DEVICE_MISSING,
    Code.PRIVILEGED_NOT_ALLOWED,
    Code.NOT_ISOLATED,
    Code.VOLUME_LOST,
} - {Code.SPAWN_FAILED}


def failure(workload: WorkloadRecord, copies: list[Copy], observed: Now) -> Why | None:
    """Return why the wanted version fails; ``None`` while it may succeed."""
    copies = _list_judged(workload, copies, observed.now_ms)
    if fault := _first_fault(workload, copies, observed, workload.version):
        return fault
    for copy, end_ms in deadlines(workload, copies):
        if observed.now_ms > end_ms:
            reason = f"no replica made progress in {_patience_s(workload):g} s; {unhealthy_reason(copy)}"
            return Why(reason, _cause(copy))
    return None


def _list_judged(workload: WorkloadRecord, copies: list[Copy], now_ms: int) -> list[Copy]:
    """Return the copies whose failure is their version's: of a daemon its witnesses, unless all fail."""
    if workload.spec.mode is not Mode.DAEMON:
        return copies
    fails_everywhere = not workload.rollout.proven_ms and all(
        copy.record and copy.record.version == workload.version and is_hopeless(workload, copy, now_ms)
        for copy in copies
    )
    witnesses = read_set(workload.rollout.witnesses)
    return copies if fails_everywhere else [copy for copy in copies if copy.number in witnesses]


def is_failing(record: AssignmentRecord, now_ms: int) -> bool:
    """Return whether a replica has failed, cannot start, keeps exiting or fails its health check."""
    kind = cause_of(record).kind
    return (
        record.state is AssignmentState.FAILED
        or kind in {CauseKind.ERROR, CauseKind.CHECK_FAILED, CauseKind.UNSEEN}
        or (kind in CRASHES and record.restarts >= MOST_RESTARTS)
        or bool(record.exits and record.exits.is_loop(now_ms))
    )


def is_hopeless(workload: WorkloadRecord, copy: Copy, now_ms: int) -> bool:
    """Return whether a new copy is failing, or has not become healthy in the time that it had."""
    if copy.record is None:
        return False
    return is_failing(copy.record, now_ms) or (not copy.well and now_ms > find_overdue_ms(workload, copy))


def find_overdue_ms(workload: WorkloadRecord, copy: Copy) -> float:
    """Return by when a new copy should be healthy, whatever others do meanwhile, in Unix milliseconds."""
    if copy.record is None or copy.node is None:
        return math.inf
    return max(copy.record.created_ms, copy.node.state_since_ms) + _patience_s(workload) * 1000


def _cause(copy: Copy) -> Cause:
    if copy.is_silent or copy.record is None:
        return Cause(CauseKind.NOT_LISTENING if copy.is_silent else "")
    cause = replace(cause_of(copy.record), retry_s=None)
    return Cause(output=cause.output) if cause.other else cause  # in a rollout a name is that of the culprit


def deadlines(workload: WorkloadRecord, copies: list[Copy]) -> Iterator[tuple[Copy, float]]:
    """Yield the new copies whose time runs, each with its end in Unix milliseconds."""
    for copy in copies:
        record, node = copy.record, copy.node
        if copy.well or copy.stale or record is None or node is None or not copy.ready:
            continue
        if not is_live(record) or record.stop or is_proven(workload, copy):
            continue
        if hindrance(workload, copy) or _awaits_image(workload, record) or copy.needs.ready_ms is None:
            continue
        began_ms = record.state_since_ms if record.state is AssignmentState.RUNNING else record.created_ms
        start_ms = max(workload.rollout.since_ms, node.state_since_ms, began_ms, copy.needs.ready_ms)
        yield copy, start_ms + _patience_s(workload) * 1000


def _patience_s(workload: WorkloadRecord) -> float:
    """Return the seconds that a copy has to become healthy: not fewer than its check allows for the start."""
    check = workload.spec.health
    return max(workload.spec.update.deadline_s, 0 if check is None else check.start_s)


def _awaits_image(workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a container is being prepared while the old copy still serves."""
    is_first = record.state is AssignmentState.PREPARING and not record.restarts and not record.reason
    return is_first and workload.spec.kind.needs_engine and record.replica not in workload.rollout.reserved


def is_proven(workload: WorkloadRecord, copy: Copy) -> bool:
    """Return whether a copy was healthy when the update began to wait for others: it is not judged again."""
    return copy.record is not None and 0 < copy.record.created_ms <= workload.rollout.proven_ms


def hindrance(workload: WorkloadRecord, copy: Copy) -> str:
    """Return the trouble of a node that keeps a copy from starting; an empty text when there is none."""
    record = copy.record
    if record is None or not is_live(record) or record.stop:
        return ""
    if copy.needs.trouble and not copy.well:
        return f"{copy.name}: {copy.needs.trouble}"
    if record.state is AssignmentState.RUNNING:
        return unhealthy_reason(copy) if cause_of(record).code == Code.ENGINE_MISSING else ""
    # Where the old copy has ended, its version is the way out of a registry that does not answer.
    costs_nothing = copy.number not in workload.rollout.reserved
    code = cause_of(record).code
    if code in _OF_THE_NODE or (costs_nothing and code == Code.IMAGE_NOT_FOUND):
        return unhealthy_reason(copy)
    return ""


def unhealthy_reason(copy: Copy) -> str:
    """Return the replica, its node, and why it is not healthy."""
    record = copy.record
    if record is None:
        return f"{copy.name}: no node can run it"
    if copy.sidecar:
        return f"{copy.name}: its sidecar {copy.sidecar} is not healthy"
    if copy.is_silent:
        return f"{copy.name}: not listening on its ports"
    is_running = record.state is AssignmentState.RUNNING
    silent = "the health check has not passed" if is_running else f"the replica is {record.state}"
    return f"{copy.name}: {without_retry(record) or silent}"


def fault_of(workload: WorkloadRecord, observed: Now, version: int) -> Why | None:
    """Return why a replica of a version fails; ``None`` while all may become healthy."""
    copies = _list_judged(workload, copies_of(workload, observed), observed.now_ms)
    return _first_fault(workload, copies, observed, version)


def runs_nothing(workload: WorkloadRecord, observed: Now) -> bool:
    """Return whether no replica ever started, or all that did have failed repeatedly since."""
    deadline_ms = workload.spec.update.deadline_s * 1000
    return all(
        copy.record is None
        or (
            not copy.record.stop
            and (copy.record.state is AssignmentState.FAILED or _restarts_often(workload, copy.record))
            and not copy.away
            and observed.now_ms - copy.record.created_ms < deadline_ms * (copy.record.restarts + 1)
        )
        for copy in copies_of(workload, observed)
    )


def _first_fault(workload: WorkloadRecord, copies: list[Copy], observed: Now, version: int) -> Why | None:
    candidates = (
        copy
        for copy in copies
        if not copy.well
        and copy.record is not None
        and copy.record.version == version
        and not is_proven(workload, copy)
    )
    return next(filter(None, (_fault(workload, copy, observed) for copy in candidates)), None)


def _fault(workload: WorkloadRecord, copy: Copy, observed: Now) -> Why | None:
    """Return why a copy fails; ``None`` while it may become healthy."""
    record = copy.record
    if record is None or record.stop:
        return None
    if workload.rollout.phase is Phase.SETTLED and cause_of(record).kind == CauseKind.INTERRUPTED:
        return None  # a power cut says nothing against a version that has worked
    if record.state is not AssignmentState.FAILED:
        if not _is_its_own_doing(workload, copy, record, observed):
            return None
        if not (_crashes(workload, record) or _has_failed_its_check(workload, record, observed)):
            return None
    return Why(f"{copy.name}: {without_retry(record) or 'it does not go on running'}", _cause(copy))


def _is_its_own_doing(workload: WorkloadRecord, copy: Copy, record: AssignmentRecord, observed: Now) -> bool:
    """Return whether a copy came into its state while its node, and what it depends on, were there."""
    served_ms, ready_ms = observed.served_ms, copy.needs.ready_ms
    if copy.node is None or not copy.ready or served_ms is None or ready_ms is None:
        return False
    since_ms = max(copy.node.state_since_ms, served_ms, ready_ms)
    return is_live(record) and record.state_since_ms >= since_ms and not hindrance(workload, copy)


def _restarts_often(workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    return record.restarts >= MOST_RESTARTS and workload.spec.mode is not Mode.CRON  # those do by intent


def _crashes(workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a copy has ended by itself once more; a boot of its node counts as a restart, too."""
    has_ended = record.exit_code is not None or cause_of(record).retry_s is not None
    return has_ended and _restarts_often(workload, record)


def _has_failed_its_check(workload: WorkloadRecord, record: AssignmentRecord, observed: Now) -> bool:
    """Return whether a copy whose predecessor has ended gets no second chance to pass its health check.

    A check that only tells also fails while a program migrates its data, which must not be cut off.
    """
    check = workload.spec.health
    if record.replica not in workload.rollout.reserved:
        return False
    runs_on = not check or (check.readiness if record.state is AssignmentState.RUNNING else check).only_tells
    return cause_of(record).kind == CauseKind.CHECK_FAILED and not (runs_on and observed.has_data)


def faults_of_moves(workload: WorkloadRecord, copies: list[Copy], observed: Now) -> dict[int, str]:
    """Return why new copies of moving replicas fail, by number."""
    surplus = len(copies) - workload.wanted
    if surplus <= 0 or not any(copy.stale for copy in copies):
        return {}
    deadline_s = workload.spec.update.deadline_s
    is_late = observed.now_ms - workload.rollout.since_ms > deadline_s * 1000
    faults: dict[int, str] = {}
    for copy in sorted((copy for copy in copies if not copy.stale), key=_newest_first)[:surplus]:
        if copy.well:
            continue
        if fault := _fault(workload, copy, observed):
            faults[copy.number] = fault.reason
        elif is_late:
            faults[copy.number] = (
                f"the new replica did not become healthy in {deadline_s:g} s; {unhealthy_reason(copy)}"
            )
    return faults


def _newest_first(copy: Copy) -> tuple[bool, int]:
    """Return the key that sorts copies without a node first, then the latest ones."""
    return (False, 0) if copy.record is None else (True, -copy.record.created_ms)
