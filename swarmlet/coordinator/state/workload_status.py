"""Computes the state of a workload from its replicas. Pure.

The state is not stored; it follows from the records each time.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from swarmlet.coordinator.state.replicas import ELSEWHERE, ENDED_ITSELF, Replicas, is_live, is_well
from swarmlet.model.causes import NO_CAUSE, Cause, CauseKind, Why, cause_of, names_error
from swarmlet.model.membership import ONLINE, NodeState
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import TERMINAL, AssignmentState, WorkloadState
from swarmlet.model.volumes import LOST
from swarmlet.model.workload import OnPartition

#: The reason of a job that is not run again.
ALREADY_DONE = "it has already succeeded on this data"
_WITHOUT_NODE = frozenset({AssignmentState.LOST, AssignmentState.STOPPED})
_STARTING = frozenset({AssignmentState.ASSIGNED, AssignmentState.PREPARING})
_STARTED = frozenset({*_STARTING, AssignmentState.RUNNING})
_STOPPED = frozenset({WorkloadState.STOPPING, WorkloadState.STOPPED})
_AWAY = frozenset({NodeState.SUSPECT, NodeState.DOWN})


class WorkloadStatus(NamedTuple):
    """The state of a workload, with its start and reason.

    ``running`` and ``succeeded`` count replicas; ``exit_code`` is set once the workload finished by itself.
    ``is_down`` as :func:`is_down` says. ``views/conditions.py`` adds ``condition`` and ``listens``.
    ``unplaced`` has the nodes that lack a daemon's replica, by uid, each with the reason. ``devices`` is
    the size of the fleet, if the workload is a pattern.
    """

    state: WorkloadState
    since_ms: int
    reason: str
    running: int
    exit_code: int | None
    succeeded: int = 0
    is_down: bool = False
    cause: Cause = NO_CAUSE
    condition: str = ""
    listens: bool | None = None
    unplaced: Mapping[str, str] = {}
    devices: int | None = None

    def because(self, reason: str, cause: Cause = NO_CAUSE) -> WorkloadStatus:
        """Return this status with another reason."""
        return self._replace(reason=reason, cause=cause)


def workload_status(
    workload: WorkloadRecord,
    latest: Mapping[int, AssignmentRecord],
    nodes: Mapping[str, NodeRecord],
    records: Iterable[AssignmentRecord] = (),
    failing: Collection[str] = (),
) -> WorkloadStatus:
    """Return the state of a workload, with its start and reason.

    Args:
        workload: The workload's record.
        latest: The newest assignment of each replica that ever had one.
        nodes: All nodes by uid.
        records: All assignments of the workload. They matter for a stopping workload, because older ones may
            still run on absent nodes.
        failing: Uids of nodes that cannot start replicas now.
    """
    current = [latest[replica] for replica in workload.numbers if replica in latest]
    away = unconfirmed(workload, records, nodes)
    state = WorkloadState.STOPPING if away else _state(workload, current)
    changes = [record.state_since_ms for record in current]
    if down := is_down(workload, current, nodes):
        changes += [node.state_since_ms for one in current if (node := nodes.get(one.node_uid))]
    why = Why(f"{_node_phrase(away)} offline") if away else _why_not_run(workload, state)
    why = why or _why(workload, state, current, nodes, failing)
    succeeded = sum(record.state is AssignmentState.SUCCEEDED for record in current)
    return WorkloadStatus(
        state,
        max(changes, default=workload.created_ms),
        why.reason,
        sum(is_well(record, workload.spec, nodes.get(record.node_uid)) for record in current),
        _exit_code(state, current),
        workload.wanted if workload.rollout.inherited else succeeded,
        down,
        why.cause,
    )


def is_down(
    workload: WorkloadRecord, current: Iterable[AssignmentRecord], nodes: Mapping[str, NodeRecord]
) -> bool:
    """Return whether a workload has replicas that have not ended, and all are on nodes that are down."""
    homes = {record.node_uid: nodes.get(record.node_uid) for record in current if is_live(record)}
    may_run = ELSEWHERE in homes or any(node and node.state in ONLINE for node in homes.values())
    return bool(homes) and not (workload.stopping or may_run)


def has_failed_update(workload: WorkloadRecord) -> bool:
    """Return whether the newest version of a workload has failed, and nobody has stopped the workload."""
    return workload.rollout.failed == workload.rollout.newest and not workload.stopping


def state_of(
    workload: WorkloadRecord,
    latest: Mapping[int, AssignmentRecord],
    nodes: Mapping[str, NodeRecord],
    records: Iterable[AssignmentRecord] = (),
) -> WorkloadState:
    """Return only the state of :func:`workload_status`, to count thousands quickly; same arguments."""
    if unconfirmed(workload, records, nodes):
        return WorkloadState.STOPPING
    return _state(workload, [latest[replica] for replica in workload.numbers if replica in latest])


def is_seeking(workload: WorkloadRecord, replicas: Replicas) -> bool:
    """Return whether a workload still starts, though it has failed: another node may have its command."""
    return bool(replicas.seeking) and not workload.stopping


def unconfirmed(
    workload: WorkloadRecord, records: Iterable[AssignmentRecord], nodes: Mapping[str, NodeRecord]
) -> tuple[str, ...]:
    """Return the names of absent nodes that may still run a stopped workload.

    By policy a replica that was declared lost may run on there. A node that returned since has stopped it.
    """
    if not workload.stopping:
        return ()
    runs_on = workload.spec.on_partition is not OnPartition.STOP
    away: set[str] = set()
    for record in records:
        node = nodes.get(record.node_uid)
        if node is None or node.state not in _AWAY:
            continue
        since_outage = node.state is NodeState.DOWN and record.state_since_ms >= node.state_since_ms
        may_run_on = record.state is AssignmentState.LOST and runs_on and since_outage
        if may_run_on or record.state not in TERMINAL:
            away.add(node.name)
    return tuple(sorted(away))


def _node_phrase(nodes: tuple[str, ...]) -> str:
    return f"node {nodes[0]} is" if len(nodes) == 1 else f"nodes {' and '.join(nodes)} are"


def _state(workload: WorkloadRecord, current: list[AssignmentRecord]) -> WorkloadState:
    states = [record.state for record in current]
    # During an exchange there are more replicas than wanted.
    missing = 0 if workload.rollout.inherited else workload.wanted - len(current)
    missing += sum(map(states.count, _WITHOUT_NODE))
    # What ended with an earlier version begins again with this one.
    missing += sum(record.state in ENDED_ITSELF and record.version != workload.version for record in current)
    all_ended = all(state in TERMINAL for state in states)
    if workload.stopping:
        if not all_ended:
            return WorkloadState.STOPPING
        if missing > 0 or not current:
            return WorkloadState.STOPPED
    elif missing > 0 or (not current and workload.spec.mode is Mode.DAEMON):
        return _incomplete(workload, states)
    if all_ended and (current or workload.wanted):
        return WorkloadState.FAILED if AssignmentState.FAILED in states else WorkloadState.SUCCEEDED
    if workload.spec.mode is Mode.CRON and states == [AssignmentState.PREPARING]:
        return WorkloadState.SCHEDULED
    unhealthy = sum(_is_unhealthy(workload, record) for record in current)
    is_running = states.count(AssignmentState.RUNNING) - unhealthy >= workload.wanted or (
        not unhealthy and _STARTING.isdisjoint(states)
    )
    return WorkloadState.RUNNING if is_running else WorkloadState.STARTING


def _is_unhealthy(workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a replica runs but has not passed its health check yet."""
    has_check = workload.spec.health is not None
    return has_check and record.state is AssignmentState.RUNNING and record.healthy_ms is None


def _incomplete(workload: WorkloadRecord, states: list[AssignmentState]) -> WorkloadState:
    """Return the state of an active workload that lacks replicas."""
    if workload.spec.mode is Mode.BATCH and not _STARTED.isdisjoint(states):
        # The remaining tasks follow later.
        return WorkloadState.RUNNING if AssignmentState.RUNNING in states else WorkloadState.STARTING
    # Without a reason the scheduler has not planned the workload yet, which takes only a moment.
    return WorkloadState.PENDING if workload.pending_reason else WorkloadState.STARTING


def _stays(
    workload: WorkloadRecord, current: list[AssignmentRecord], nodes: Mapping[str, NodeRecord]
) -> bool:
    """Return whether a replica runs on a node with a notice of interruption while it waits for another."""
    homes = (nodes.get(record.node_uid) for record in current if is_live(record))
    return bool(workload.pending_reason) and any(home is not None and home.notice for home in homes)


def _why_not_run(workload: WorkloadRecord, state: WorkloadState) -> Why | None:
    """Return why the cluster does not run a workload that nobody has stopped."""
    rollout = workload.rollout
    if state in _STOPPED and rollout.failed == rollout.newest == 1 and rollout.reason:
        cause = Cause(CauseKind.ROLLED_BACK, fields={"failure": rollout.reason})
        return Why(f"its deployment was rolled back, because {rollout.reason}", cause)
    return Why(ALREADY_DONE) if rollout.inherited and not workload.stopping else None


def _why(
    workload: WorkloadRecord,
    state: WorkloadState,
    current: list[AssignmentRecord],
    nodes: Mapping[str, NodeRecord],
    failing: Collection[str],
) -> Why:
    pending = workload.pending_reason
    if pending and names_error(pending, LOST):
        return Why(pending, Cause(code=LOST))
    if state is WorkloadState.PENDING or _stays(workload, current, nodes):
        return Why(pending)
    failed = next((record for record in current if record.state is AssignmentState.FAILED), None)
    if failed is not None:
        return Why(failed.reason and f"replica {failed.replica} failed: {failed.reason}", cause_of(failed))
    if away := _on_nodes_away(current, nodes):
        return _with_online_trouble(away, current, nodes)
    if hidden := next((one for one in current if one.node_uid == ELSEWHERE and is_live(one)), None):
        return Why(
            f"replica {hidden.replica} is on a node that you may no longer use, so its state is hidden"
        )
    return _of_replicas(workload, current, nodes, failing)


def _with_online_trouble(
    away: str, current: Iterable[AssignmentRecord], nodes: Mapping[str, NodeRecord]
) -> Why:
    """Return the text about offline nodes, after the reason why a replica on another node is not running."""
    for record in current:
        node = nodes.get(record.node_uid)
        if record.state in _STARTING and record.reason and node and node.state is NodeState.READY:
            return Why(f"replica {record.replica}: {record.reason}; {away}", cause_of(record))
    return Why(away)


def _of_replicas(
    workload: WorkloadRecord,
    current: list[AssignmentRecord],
    nodes: Mapping[str, NodeRecord],
    failing: Collection[str],
) -> Why:
    for record in current:
        node = nodes.get(record.node_uid)
        if (
            record.state in _STARTING
            and record.node_uid in failing
            and node is not None
            and not record.reason
        ):
            return Why(f"replica {record.replica} is waiting until {node.name} can write to its disk again")
    if told := next((record for record in current if record.reason), None):
        return Why(told.reason, cause_of(told))
    if unhealthy := next((record for record in current if _is_unhealthy(workload, record)), None):
        return Why(f"replica {unhealthy.replica} has not passed its health check yet")
    waits = workload.rollout.why and workload.rollout.active and not workload.stopping
    return Why(f"version {workload.version} is waiting: {workload.rollout.why}" if waits else "")


def _on_nodes_away(current: Iterable[AssignmentRecord], nodes: Mapping[str, NodeRecord]) -> str:
    """Return a text about the replicas on absent nodes, with the reason of one, down nodes first."""
    away = [
        (node.state is not NodeState.DOWN, record.replica, node)
        for record in current
        if record.state not in TERMINAL
        and (node := nodes.get(record.node_uid)) is not None
        and node.state is not NodeState.READY
    ]
    if not away:
        return ""
    _, replica, node = min(away, key=lambda entry: entry[:2])
    state = node.state.in_words
    if len(away) == 1:
        return f"replica {replica} is on {node.name}, which is {state}: {node.state_reason}"
    return f"{len(away)} replicas are on nodes that are offline: {node.name} is {state}, {node.state_reason}"


def _exit_code(state: WorkloadState, current: list[AssignmentRecord]) -> int | None:
    if state is WorkloadState.SUCCEEDED:
        return 0
    if state is not WorkloadState.FAILED:
        return None
    codes = [record.exit_code for record in current if record.state is AssignmentState.FAILED]
    return next((code for code in codes if code), None)  # a replica that never ran has a reason but no code
