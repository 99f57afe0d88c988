"""Turns rows and decisions into the views of workloads that users see. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.scheduling.daemons import combined_reason, unplaced_on, why_left_out
from swarmlet.coordinator.scheduling.pending_reasons import Prospect, remedy
from swarmlet.coordinator.scheduling.updates.application_order import may_be_withheld, why_withheld
from swarmlet.coordinator.sealing.copied_values import masked
from swarmlet.coordinator.sealing.environment import shown_spec
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.devices import find_place
from swarmlet.coordinator.state.instances import is_renamed, is_taken_back, list_members
from swarmlet.coordinator.state.lost_volumes import loss_on, why_lost
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import is_live, was_in_place
from swarmlet.coordinator.state.workload_status import (
    WorkloadStatus,
    has_failed_update,
    is_seeking,
    workload_status,
)
from swarmlet.coordinator.views.conditions import shown_since_ms
from swarmlet.coordinator.views.fleets import describe_pattern
from swarmlet.model.brief_views import PlaceRow, RunRow, UpdateRow, WorkloadRow
from swarmlet.model.causes import NO_CAUSE, Cause, cause_of
from swarmlet.model.coordinators import NO_ROOM
from swarmlet.model.health import Health
from swarmlet.model.membership import ONLINE, NodeState
from swarmlet.model.names import few
from swarmlet.model.records import AssignmentRecord, NodeRecord, VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Dropped, Phase, UpdateView, read
from swarmlet.model.spec import Mode
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import AssignmentView, PlacementView, WorkloadView
from swarmlet.model.volumes import LOST
from swarmlet.model.workload import OnPartition, WorkloadSpec, ends_by_itself

#: Most services that a reason names.
_NAMED = 8
#: The scores of decisions are only in memory: decisions can be repeated, and nothing depends on the scores.
_NOT_KEPT = (
    "the reason for this placement is no longer known: the coordinator keeps scores only until it restarts,"
    " and only for the newest 1000 workloads"
)
_STOP_UNRECORDED = (
    "the coordinator's disk is full: the node stops the workload, but that is recorded only once disk space"
    " is freed"
)
_EVERYWHERE = (
    "the workload runs one replica on every node that fits (--global, mode: daemon), so no nodes were"
    " compared"
)


def current_status(cluster: ClusterState, workload: WorkloadRecord) -> WorkloadStatus:
    """Return the current status of a workload; that of one that runs names a volume that has vanished."""
    if workload.is_pattern:
        return describe_pattern(cluster, workload)
    return _describe_replicas(find_place(cluster, workload), workload)


def _describe_replicas(cluster: ClusterState, workload: WorkloadRecord) -> WorkloadStatus:
    status = workload_status(
        workload,
        cluster.latest(workload.workload_id),
        cluster.nodes,
        cluster.of_workload(workload.workload_id) if workload.stopping else (),
        {uid for uid, health in cluster.health.items() if health is Health.FAILING},
    )
    if unplaced := unplaced_on(cluster, workload):
        status = status._replace(unplaced=unplaced)
    if is_seeking(workload, cluster.whole.replicas(workload.workload_id)):
        status = status.because("")._replace(state=WorkloadState.STARTING, exit_code=None)
    if status.state is WorkloadState.STARTING and not status.reason and cluster.whole.is_disk_full():
        return status.because(f"the coordinator's disk is full: {NO_ROOM}")
    if status.state is WorkloadState.STOPPING and not status.reason and cluster.whole.is_disk_full():
        return status.because(_STOP_UNRECORDED)
    if (
        status.state is WorkloadState.STARTING
        and not workload.fleet_role
        and may_be_withheld(cluster, workload)
    ):
        withheld = why_withheld(Dependencies(cluster, workload.instance), workload)
        status = status.because(*withheld) if withheld else status
    if workload.spec.on_partition is OnPartition.STOP:
        for record in cluster.latest(workload.workload_id).values():
            node = cluster.nodes.get(record.node_uid)
            if node is not None and node.state is NodeState.READY and (reason := cluster.why_held(record)):
                return status.because(reason)
    if status.state is not WorkloadState.RUNNING or workload.spec.name not in cluster.homes.lost():
        return status
    live = (record for record in cluster.latest(workload.workload_id).values() if is_live(record))
    found = ((record, loss_on(cluster, workload, record.replica, record.node_uid)) for record in live)
    loss = next((loss for record, loss in found if loss and loss.node_uid == record.node_uid), None)
    return status if loss is None else status.because(why_lost(cluster, loss), Cause(code=LOST))


def _shown_reason(status: WorkloadStatus, reason: str) -> str:
    """Return a reason with the nodes that lack a daemon's replica, unless it is about those already."""
    if not status.unplaced or status.state is WorkloadState.PENDING or status.cause.code == LOST:
        return reason
    return "; ".join(filter(None, (reason, combined_reason([*status.unplaced.values()]))))


def _whole(cluster: ClusterState, record: WorkloadRecord | VersionRecord) -> WorkloadSpec:
    return record.spec if record.env is None else cluster.whole_spec(record.workload_id, record.version)


def workload_view(  # noqa: PLR0913 - listings leave some out
    cluster: ClusterState,
    workload: WorkloadRecord,
    placement: tuple[PlacementView, ...],
    status: WorkloadStatus | None = None,
    prospect: Prospect | None = None,
    *,
    is_admin: bool = False,
) -> WorkloadView:
    """Return the view of one workload.

    Args:
        cluster: The state of the cluster.
        workload: The record of the workload.
        placement: The last decision about its replicas.
        status: The current status, if the caller has it already.
        prospect: The reason why a replica without a node waits; listings leave it out.
        is_admin: Whether commands are shown with the values of variables that were copied into them.
    """
    cluster, status = find_place(cluster, workload), status or current_status(cluster, workload)
    records = _current_first(cluster, workload.workload_id)
    next_version = cluster.next_version(workload.workload_id)
    return WorkloadView(
        workload_id=workload.workload_id,
        name=shown_name(cluster, workload.spec),
        state=status.state,
        since_ms=shown_since_ms(status),
        reason=_shown_reason(status, status.reason),
        wanted=workload.wanted if status.devices is None else status.devices,
        is_fleet=workload.is_pattern or UNSET,
        unplaced=len(status.unplaced),
        taken_back=is_taken_back(cluster, workload) or UNSET,
        running=status.running,
        exit_code=status.exit_code,
        created_ms=workload.created_ms,
        created_by=workload.created_by,
        spec=shown_spec(_whole(cluster, next_version or workload), with_copies=is_admin),
        assignments=tuple(show_assignment(cluster, record) for record in records),
        placement=placement,
        placement_note=_placement_note(workload) if records and not placement else "",
        succeeded=status.succeeded,
        waits_for=UNSET if prospect is None else prospect.waits_for,
        remedy=UNSET if prospect is None else prospect.remedy,
        version=(next_version or workload).version,
        update=update_view(cluster, workload),
        leaving=workload.rollout.leaving,
        stuck=workload.rollout.stuck,
        down=status.is_down,
        cause=status.cause,
        condition=status.condition,
        listens=status.listens,
        dropped=workload.rollout.dropped or (Dropped.PRUNED if is_renamed(cluster, workload) else UNSET),
    )


def with_left_out(view: WorkloadView, cluster: ClusterState, workload: WorkloadRecord) -> WorkloadView:
    """Return the view of a daemon workload with the reasons of the nodes that have no replica."""
    reasons = why_left_out(cluster, workload)
    if reasons and view.state is WorkloadState.PENDING and not workload.wanted:
        advice = remedy(cluster, demand_of(workload.spec), in_file=bool(workload.spec.app))
        return replace(view, reason=reasons, remedy=advice)
    return (
        replace(view, placement_note=f"{_EVERYWHERE}. These nodes do not fit: {reasons}") if reasons else view
    )


def _placement_note(workload: WorkloadRecord) -> str:
    """Return why a workload with replicas has no scores of nodes."""
    if workload.is_on_device:
        return "each device of a fleet runs all of its services"
    return _EVERYWHERE if workload.spec.mode is Mode.DAEMON else _NOT_KEPT


def update_view(cluster: ClusterState, workload: WorkloadRecord) -> UpdateView | None:
    """Return the progress of the update to the workload's version; ``None`` if it is the first one."""
    rollout, latest = workload.rollout, cluster.latest(workload.workload_id)
    if rollout.newest == 1 or workload.is_pattern:  # a fleet has one rollout for all of its services
        return None
    next_version = cluster.next_version(workload.workload_id)
    target = next_version or workload
    updated = sum(
        (record := latest.get(number)) is not None
        and record.version == target.version
        and was_in_place(record, target.spec)
        for number in workload.numbers
    )
    return UpdateView(
        phase=_phase_of(cluster, workload),
        version=target.version,
        updated=updated,
        wanted=workload.wanted,
        since_ms=rollout.since_ms or workload.created_ms,
        good=workload.version if next_version else rollout.good,
        failed=rollout.failed,
        reason=explain_failed_update(cluster, workload),
        opens_ms=rollout.opens_ms or None,
        obstacle=rollout.obstacle if rollout.active else None,
        why=rollout.why if rollout.active else "",
        cause=cause_of(rollout) if rollout.failed else UNSET,
        late=read(rollout.latecomers) or UNSET,
    )


def _phase_of(cluster: ClusterState, workload: WorkloadRecord) -> Phase:
    """Return the phase of an update; a version that waits for its window counts as paused."""
    return Phase.PAUSED if cluster.next_version(workload.workload_id) else workload.rollout.phase


def workload_row(
    cluster: ClusterState, workload: WorkloadRecord, status: WorkloadStatus, *, is_admin: bool = False
) -> WorkloadRow:
    """Return the table row of one workload; ``is_admin`` as for :func:`workload_view`."""
    cluster = find_place(cluster, workload)
    whole, nodes = _whole(cluster, workload), cluster.nodes
    spec = whole if is_admin else masked(whole)
    return WorkloadRow(
        workload_id=workload.workload_id,
        name=shown_name(cluster, spec),
        state=status.state,
        since_ms=shown_since_ms(status),
        reason=_shown_reason(status, status.reason or _why_taken_back(cluster, workload)),
        wanted=workload.wanted if status.devices is None else status.devices,
        is_fleet=workload.is_pattern or UNSET,
        unplaced=len(status.unplaced),
        taken_back=is_taken_back(cluster, workload) or UNSET,
        running=status.running,
        spec=RunRow(spec.command, spec.image, spec.app, spec.mode, spec.restart),
        assignments=tuple(
            PlaceRow(
                _name_of(record.node_uid, nodes),
                record.state,
                _state_of(record.node_uid, nodes),
                record.restarts,
            )
            for record in _current_first(cluster, workload.workload_id)
        ),
        succeeded=status.succeeded,
        down=status.is_down,
        condition=status.condition,
        update=UNSET if (phase := _phase_of(cluster, workload)) is Phase.SETTLED else UpdateRow(phase),
    )


def _why_taken_back(cluster: ClusterState, workload: WorkloadRecord) -> str:
    """Return why a workload lacks its newest version, which may fail after ``deploy`` ended."""
    rollout = workload.rollout
    if not has_failed_update(workload) or rollout.failed == workload.version:
        return ""
    return f"version {rollout.failed} was rolled back: {explain_failed_update(cluster, workload)}"


def explain_failed_update(cluster: ClusterState, row: WorkloadRecord) -> str:
    """Return why the last update of a workload failed.

    The stored reason also says which other services kept their new versions. Once one of those has changed,
    the failure is taken from the app's revision, and the services that still have that revision are named.
    """
    reason, instance = row.rollout.reason, cluster.apps.instances.get(row.instance)
    if instance is None or not has_failed_update(row):
        return reason
    prefix = "" if cause_of(row.rollout).other else f"{row.spec.own_name} failed: "
    revisions = (one for one in cluster.apps.apps[instance.app_id].revisions[::-1] if one.failure)
    revision = next((one for one in revisions if f"{prefix}{reason}".startswith(one.failure)), None)
    if revision is None:
        return reason
    number = revision.target.revision
    changed = [
        other
        for other in list_members(cluster, row.instance)
        if revision.target.services.get(other.spec.own_name) == number and not ends_by_itself(other.spec)
    ]
    kept = [other for other in changed if instance.target.services.get(other.spec.own_name) == number]
    # Those that went back with the deployment have a failed update, or did so without one.
    if not any(
        other not in kept and other.rollout.since_ms > revision.failed_ms and not has_failed_update(other)
        for other in changed
    ):
        return reason
    names = few(sorted(other.spec.full_name for other in kept), _NAMED)
    return revision.failure.removeprefix(prefix) + (f"; {names} kept the new version" if kept else "")


def _current_first(cluster: ClusterState, workload_id: str) -> list[AssignmentRecord]:
    """Return the newest assignment of each replica, then the older ones."""
    records = cluster.of_workload(workload_id)  # by replica, the newest first
    newest = {record.replica: record for record in reversed(records)}
    if len(newest) == len(records):
        return records
    return sorted(records, key=lambda record: newest[record.replica] is not record)


def _name_of(node_uid: str, nodes: Mapping[str, NodeRecord]) -> str:
    node = nodes.get(node_uid)
    return node_uid if node is None else node.name


def _state_of(node_uid: str, nodes: Mapping[str, NodeRecord]) -> NodeState | None:
    node = nodes.get(node_uid)
    return None if node is None else node.state


def show_assignment(cluster: ClusterState, record: AssignmentRecord) -> AssignmentView:
    """Return the view of one replica on its node."""
    nodes, spec = cluster.nodes, cluster.version(record.workload_id, record.version).spec
    node = nodes.get(record.node_uid)
    is_current = not is_live(record) or node is None or node.state in ONLINE
    return AssignmentView(
        assignment_id=record.assignment_id,
        replica=record.replica,
        epoch=record.epoch,
        node=_name_of(record.node_uid, nodes),
        node_uid=record.node_uid,
        state=record.state,
        since_ms=record.state_since_ms,
        reason=record.reason
        if node is None or is_current
        else f"last reported before the node was {node.state.in_words}",
        exit_code=record.exit_code,
        restarts=record.restarts,
        stop=record.stop,
        node_state=None if node is None else node.state,
        version=record.version,
        healthy=record.healthy_ms is not None or (None if spec.health is None else False),
        runs=record.runs,
        cause=cause_of(record) if is_current else NO_CAUSE,
        exits=record.exits,
    )
