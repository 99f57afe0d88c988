"""Keeps a new replica from its node while that would take an old copy for the one to wait for. Pure.

An update of an application thus goes in this order, which ``tests/sim/test_applications.py`` checks:

1. the node fetches all new images, while the old copies run (``scheduling/successors.py``);
2. the old copies are stopped by one plan, and the node ends those first that depend on others;
3. each new copy is placed after those that it depends on, and the node starts it when they are ready.
"""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.coordinator.scheduling.colocation import members_of
from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, is_unproven
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.causes import Cause, CauseKind, Why
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Obstacle, Phase
from swarmlet.model.workload import ends_by_itself


def may_be_withheld(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a workload lacks replicas that have a place in the order of its application."""
    has_place = row.spec.together and (row.spec.together.after or ends_by_itself(row.spec))
    return bool(has_place and not row.rollout.inherited and cluster.replicas(row.workload_id).unsettled)


def with_dependents(cluster: ClusterState, workload_ids: Iterable[str]) -> set[str]:
    """Return the ids of some workloads, with those of their applications that may wait for them."""
    ids = set(workload_ids)
    instances = {row.instance for row in map(cluster.workloads.get, ids) if row and row.spec.together}
    rows = (row for instance in instances for row in members_of(cluster, instance))
    ids |= {row.workload_id for row in rows if row.changing or may_be_withheld(cluster, row)}
    with_daemons = {cluster.workloads[key].instance for key in ids if key in cluster.daemons}
    rows = (row for instance in with_daemons for row in list_unstopped(cluster, instance))
    return ids | {row.workload_id for row in rows if row.spec.after and row.changing}


def why_withheld(application: Dependencies, row: WorkloadRecord) -> Why | None:
    """Return why the missing replicas of a workload are not placed yet; ``None`` if they may be."""
    is_task = ends_by_itself(row.spec)
    for name, _, other in application.through_tasks(row):
        if row.rollout.phase is Phase.REVERTING and ends_by_itself(other.spec):
            continue
        if _pod_of(other) == _pod_of(row):  # its update goes on only when this replica runs
            continue
        # A service is down while it waits, and the room that an update lacks may come from this one.
        is_stuck = other.rollout.obstacle in ({Obstacle.NO_FIT} if is_task else {*Obstacle})
        if not is_stuck and _has_old_copy(application, other):
            is_unplaced = other.pending_reason and not other.rollout.why
            state = f"is pending: {other.pending_reason}" if is_unplaced else f"restarts{_delay(other)}"
            reason = f"waits for {name}, which {state}"
            return Why(reason, Cause(CauseKind.WAITING, fields={"name": name}))
    for other in application.members if is_task else ():
        is_pending = (
            is_untouched(application.cluster, other) and other.rollout.obstacle is not Obstacle.NO_FIT
        )
        if is_pending and any(
            item.row.workload_id == row.workload_id for item in application.through_tasks(other)
        ):
            return Why(f"waits until the old replica of {other.spec.own_name} has stopped{_delay(other)}")
    return None


def _delay(row: WorkloadRecord) -> str:
    return f"; its update is waiting: {row.rollout.why}" if row.rollout.why else ""


def is_untouched(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a deployment has to stop the old copies of a workload first, and none has ended."""
    if not is_unproven(row) or row.rollout.phase not in EXCHANGING or starts_first(row.spec):
        return False
    records = [*map(cluster.latest(row.workload_id).get, row.numbers)]
    return bool(records) and all(
        one and one.version != row.version and _has_data(row, one) for one in records
    )


def _has_data(row: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a copy may still use its replica's data; a restore leaves one on a lost node behind."""
    moved = row.rollout.moved.get(record.replica)
    is_left_behind = moved is not None and moved.epoch >= record.epoch and moved.node_uid != record.node_uid
    return is_live(record) and not is_left_behind


def _pod_of(row: WorkloadRecord) -> str:
    """Return the name that a main workload and its sidecars have in common."""
    return row.spec.sidecar_of or row.spec.own_name


def _has_old_copy(application: Dependencies, row: WorkloadRecord) -> bool:
    """Return whether a node may have a copy or a run of a workload whose successor is not placed yet."""
    if row.stopping or not row.wanted or row.rollout.inherited:
        return False
    cluster = application.cluster
    if latest := cluster.latest(row.workload_id):
        old = (record for record in map(latest.get, row.numbers) if record and record.version != row.version)
        return row.rollout.phase in EXCHANGING and any(old)
    earlier = (cluster.latest(run.workload_id).values() for run in application.earlier_runs(row))
    return any(record.state in ENDED_ITSELF for records in earlier for record in records)
