"""Chooses the versions that a backup contains, so that the restored app starts. Pure.

A restored app has no earlier version to roll back to, so a backup has the safe target of its instance. Each
job is in it as it last succeeded on the data.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import exact_image, fingerprint_job, is_job, with_pull_schedule
from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest, list_members
from swarmlet.coordinator.state.job_results import find_done, returns_as_done
from swarmlet.coordinator.state.lost_volumes import loss_of
from swarmlet.coordinator.state.rendering import (
    find_definition,
    find_pulls,
    find_version,
    render,
    render_service,
)
from swarmlet.coordinator.state.safe_target import (
    SafeTarget,
    Staying,
    find_safe_target,
    has_opened_data,
    is_failing,
    is_unfinished,
    writes_data,
)
from swarmlet.coordinator.state.stored_specs import Sealer
from swarmlet.coordinator.transfers.application_lookup import Application, node_of
from swarmlet.model.membership import NodeState
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Obstacle
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, keeps_running, with_current_domains, with_schedule_of


def for_backup(cluster: ClusterState, application: Application) -> Application:
    """Return an application with the versions of its services, and the runs of its jobs, that worked.

    Its stopped services are among them.
    """
    rows = [cluster.workloads.get(row.workload_id, row) for row in application.workloads]
    instance = cluster.apps.instances.get(rows[0].instance)
    if instance is None or not instance.target.services:
        return application._replace(workloads=tuple(_choose_alone(cluster, row) for row in rows))
    stopped = (row for row in list_members(cluster, instance.instance_id) if row.stopping and row not in rows)
    rows += (row for row in stopped if keeps_running(row.spec) and _can_be_read(cluster, row))
    return application._replace(workloads=tuple(_choose_of_instance(cluster, instance, rows)) or tuple(rows))


def _can_be_read(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether all data of a stopped service is at hand; if not, that must not prevent a backup."""
    nodes = filter(None, (node_of(cluster, row, number) for number in row.numbers))
    is_lost = any(loss_of(cluster, row, number) for number in row.numbers)
    return not is_lost and all(node.state is NodeState.READY for node in nodes)


def _choose_alone(cluster: ClusterState, row: WorkloadRecord) -> WorkloadRecord:
    if not is_unfinished(row) or (good := row.rollout.good) is None:
        return row
    earlier = cluster.whole_spec(row.workload_id, good)
    if has_opened_data(cluster, row, earlier) and not is_failing(cluster, row):
        return row
    return _with_spec(cluster, row, earlier, good)


def _choose_of_instance(
    cluster: ClusterState, instance: Instance, rows: list[WorkloadRecord]
) -> Iterator[WorkloadRecord]:
    """Yield the chosen workloads: those of ``rows``, and those that an unfinished deployment has pruned."""
    safe, by_name = find_safe_target(cluster, instance), {row.spec.name: row for row in rows}
    included = {row.spec.own_name for row in rows} | (safe.good.keys() - instance.target.services.keys())
    for service, spec in render(cluster, instance, safe.target).items():
        revision = safe.target.services[service]
        definition, run = (
            find_definition(cluster, instance, service, revision),
            find_done(cluster, instance, service),
        )
        row = find_latest(cluster, instance.instance_id, service) or by_name.get(spec.name)
        if run and definition and is_job(definition):
            yield run
        elif (
            row
            and service in included
            and row.rollout.next
            and revision == instance.target.services.get(service)
        ):
            yield row  # the version that waits for its window has not run on the data
        elif row and service in included:
            version = find_version(cluster, instance, row, revision)
            yield _with_spec(
                cluster, row, _with_kept_pin(cluster, instance, safe, spec), version or row.version
            )


def _with_kept_pin(
    cluster: ClusterState, instance: Instance, safe: SafeTarget, new: WorkloadSpec
) -> WorkloadSpec:
    """Return a kept version; or the one before with its image, if only one of them pins the same tag."""
    if safe.staying.get(new.own_name) is not Staying.DATA:
        return new
    old = render_service(cluster, instance, new.own_name, safe.good[new.own_name])
    is_repinned = old and old.image == new.image and new.image in {exact_image(new), exact_image(old)}
    return replace(old, pulled=new.pulled) if old and is_repinned and new.pushed == old.pushed else new


def _with_spec(
    cluster: ClusterState, row: WorkloadRecord, spec: WorkloadSpec, version: int
) -> WorkloadRecord:
    """Return a workload as if it had another specification, with today's domains and backup schedule."""
    if not row.rollout.dropped:
        spec = with_schedule_of(with_current_domains(spec, row.spec), row.spec)
    sealed = Sealer(cluster.keys).asked(row.workload_id, replace(spec, replicas=row.spec.replicas))
    return replace(row, version=version, spec=sealed.spec, env=sealed.env)


def whole_spec_of(cluster: ClusterState, row: WorkloadRecord) -> WorkloadSpec:
    """Return the specification of a chosen workload, with its variables and its app's pull schedule."""
    spec = replace(cluster.unseal(row), replicas=max(1, row.wanted))
    return with_pull_schedule(spec, find_pulls(cluster, row.instance)) if row.instance else spec


def list_done(cluster: ClusterState, application: Application) -> dict[str, str]:
    """Return the fingerprint of each chosen job that has succeeded on the data."""
    if (instance := cluster.apps.instances.get(application.workloads[0].instance)) is None:
        return {}
    safe = find_safe_target(cluster, instance).target
    runs = (
        row
        for row in application.workloads
        if row.workload_id in instance.done.values()
        or returns_as_done(cluster, instance, safe, row.spec.own_name)
    )
    return {run.spec.own_name: fingerprint_job(cluster.unseal(run)) for run in runs}


def is_updating(application: Application) -> bool:
    """Return whether an update is in progress, and waits for nothing but its images."""
    rollouts = (row.rollout for row in application.workloads if is_unfinished(row))
    return any(rollout.active and rollout.obstacle in {None, Obstacle.IMAGE} for rollout in rollouts)


def data_images(cluster: ClusterState, application: Application) -> dict[str, str]:
    """Return the image of each workload that writes data, by the workload's own name."""
    specs = (row.spec for row in application.workloads if writes_data(cluster, row.spec))
    return {spec.own_name: image for spec in specs if (image := exact_image(spec))}


def version_warnings(cluster: ClusterState, application: Application) -> Iterator[WarningText]:
    """Yield a sentence for each chosen version that is not the newest one, or is not known to work."""
    for row in application.workloads:
        name, current = row.spec.own_name, cluster.workloads[row.workload_id]
        latest = find_latest(cluster, row.instance, name) or row
        if row.version < current.version:
            yield Harmless.STATE.note(
                f"the backup contains version {row.version} of {name}, because the deployment of version"
                f" {current.version} has not succeeded so far"
            )
        elif is_unfinished(row) and row.version == current.version:
            yield Harmless.STATE.note(
                f"the backup contains version {row.version} of {name}, whose update has not finished;"
                " back up again after the update"
            )
        elif latest.workload_id != row.workload_id:
            yield Harmless.STATE.note(f"the backup contains {name} as it was in its last successful run")
