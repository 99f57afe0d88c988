"""Chooses the versions that a backup contains, so that the restored app starts. Pure.

A restored app has no earlier version to roll back to. So until a deployment has succeeded, a backup contains
what a rollback would bring back, and like a rollback it does not give converted data to an older image.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.application_revert import exact_image, writes_data
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.transfers.application_lookup import Application
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.states import AssignmentState
from swarmlet.model.warning_classes import Harmless, Tolerated, WarningText
from swarmlet.model.workload import WorkloadSpec, with_current_domains, with_schedule_of


def for_backup(cluster: ClusterState, application: Application) -> Application:
    """Return an application with the versions of its services, and the runs of its tasks, that worked."""
    rows = [cluster.workloads.get(row.workload_id, row) for row in application.workloads]
    changes = [(row, _rolled_back(cluster, row)) for row in _in_open_deployment(rows)]
    staying = {exact_image(new.spec) for new, old in changes if _may_have_converted(cluster, new, old)}
    chosen = {row.spec.name: row for row in rows}
    for new, old in changes:
        chosen[old.spec.name] = _with_new_image(new, old) if exact_image(new.spec) in staying else old
    if instance := rows[0].instance:
        runs = Dependencies(cluster, instance).last_successes(chosen.values())
        chosen |= {run.spec.name: run for run in runs}
    return application._replace(workloads=tuple(chosen.values()))


def whole_spec_of(cluster: ClusterState, row: WorkloadRecord) -> WorkloadSpec:
    """Return the specification of a chosen version, with the workload's current domains and schedule."""
    spec, current = cluster.whole_spec(row.workload_id, row.version), cluster.workloads[row.workload_id]
    if row.version != current.version:
        spec = with_schedule_of(with_current_domains(spec, current.spec), current.spec)
        spec = replace(spec, pulled=row.spec.pulled)
    return replace(spec, replicas=max(1, current.wanted))


def is_updating(application: Application) -> bool:
    """Return whether an update is in progress, and waits for nothing but its images."""
    rollouts = (row.rollout for row in application.workloads if _is_unfinished(row))
    return any(rollout.active and rollout.obstacle in {None, Obstacle.IMAGE} for rollout in rollouts)


def data_images(cluster: ClusterState, application: Application) -> dict[str, str]:
    """Return the image of each workload that writes data, by the workload's own name."""
    specs = (row.spec for row in application.workloads if writes_data(cluster, row.spec))
    return {spec.own_name: image for spec in specs if (image := exact_image(spec))}


def version_warnings(cluster: ClusterState, application: Application) -> Iterator[WarningText]:
    """Yield a sentence for each chosen version that is not the newest one, or is not known to work."""
    for row in application.workloads:
        name, current = row.spec.own_name, cluster.workloads[row.workload_id]
        runs = (cluster.workloads[one] for one in cluster.names.named(row.spec.name))
        if row.version != current.version:
            yield Harmless.STATE.note(
                f"the backup contains version {row.version} of {name}, because the deployment of version"
                f" {current.version} has not succeeded so far"
            )
        elif _is_unfinished(row):
            yield Tolerated.PARTIAL_BACKUP.note(
                f"the backup contains version {row.version} of {name}, whose update has not finished;"
                " back up again after the update"
            )
        elif any(run.created_ms > row.created_ms and run.spec.app == row.spec.app for run in runs):
            yield Harmless.STATE.note(f"the backup contains {name} as it was in its last successful run")


def _is_unfinished(row: WorkloadRecord) -> bool:
    rollout = row.rollout
    is_through = rollout.through and rollout.failed != row.version
    return rollout.phase is not Phase.SETTLED and rollout.good is not None and not is_through


def _in_open_deployment(rows: Sequence[WorkloadRecord]) -> Iterator[WorkloadRecord]:
    """Yield the workloads whose updates are unfinished, and those that were updated with them."""
    undecided = (row for row in rows if _is_unfinished(row) or row.rollout.failed == row.rollout.newest)
    times_ms = {row.rollout.deployed_ms for row in undecided if row.spec.together} - {0}
    for row in rows:
        is_new = row.spec.together and row.version == row.rollout.newest
        if _is_unfinished(row) or (is_new and row.rollout.deployed_ms in times_ms):
            yield row


def _with_new_image(new: WorkloadRecord, old: WorkloadRecord) -> WorkloadRecord:
    """Return the new version; or the old one with the new image, if only one of them pins the same tag."""
    tag = new.spec.image
    is_repinned = old.spec.image == tag and tag in {exact_image(new.spec), exact_image(old.spec)}
    if is_repinned and new.spec.pushed == old.spec.pushed:
        return replace(old, spec=replace(old.spec, pulled=new.spec.pulled))
    return new


def _rolled_back(cluster: ClusterState, row: WorkloadRecord) -> WorkloadRecord:
    earlier = cluster.version(row.workload_id, row.rollout.good or row.rollout.previous)
    spec = replace(earlier.spec, replicas=row.spec.replicas)
    return replace(row, version=earlier.version, spec=spec, env=earlier.env)


def _may_have_converted(cluster: ClusterState, new: WorkloadRecord, old: WorkloadRecord) -> bool:
    """Return whether a new image works on a workload's data, and has not failed so far."""
    if exact_image(new.spec) == exact_image(old.spec) or not writes_data(cluster, new.spec):
        return False
    if not _is_unfinished(new):
        return True
    records = (one for one in cluster.latest(new.workload_id).values() if one.version == new.version)
    is_running = any(one.state is AssignmentState.RUNNING and not one.restarts for one in records)
    return is_running and new.rollout.failed != new.version
