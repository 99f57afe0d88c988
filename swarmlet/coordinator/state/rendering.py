"""Turns the target of an instance into the specifications of its workloads. Pure."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import (
    find_pull_schedule,
    is_job,
    may_pull,
    with_learnt_digest,
    with_pull_schedule,
)
from swarmlet.coordinator.apps.records import Definition, DefinitionKey, Instance, PullSchedule, Target
from swarmlet.coordinator.apps.targets import find_definition_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.device_values import fill_in
from swarmlet.coordinator.state.instances import find_latest, list_members
from swarmlet.model.records import InstanceId, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec, with_schedule_of, with_settings_change


def render(cluster: ClusterState, instance: Instance, target: Target) -> dict[str, WorkloadSpec]:
    """Return what each service and job of a target runs, with its variables and today's settings.

    It leaves out those that a restricted user may not see.
    """
    pulls = find_pulls(cluster, instance.instance_id)
    specs = {name: render_service(cluster, instance, name, one) for name, one in target.services.items()}
    return {name: with_pull_schedule(spec, pulls) for name, spec in specs.items() if spec}


def render_service(
    cluster: ClusterState, instance: Instance, service: str, revision: int
) -> WorkloadSpec | None:
    """Return one definition with the replicas, the domains and the backup schedule that its service has now.

    Domains that came with the present definition go with it.
    """
    if (definition := find_definition(cluster, instance, service, revision)) is None:
        return None
    row = find_latest(cluster, instance.instance_id, service)
    if row is None or row.rollout.dropped:
        return _open_definition(cluster, instance, definition)
    if not is_job(definition) and (version := find_version(cluster, instance, row, revision)):
        spec = cluster.whole_spec(row.workload_id, version)
    else:
        present = find_definition(cluster, instance, service, find_definition_of(instance, row, row.version))
        spec = _open_definition(cluster, instance, definition)
        spec = with_settings_change(spec, present.record.spec, row.spec) if present else spec
    spec = with_learnt_digest(spec, row.spec)
    is_everywhere = Mode.DAEMON in {spec.mode, row.spec.mode}
    return replace(with_schedule_of(spec, row.spec), replicas=spec.replicas if is_everywhere else row.wanted)


def _open_definition(cluster: ClusterState, instance: Instance, definition: Definition) -> WorkloadSpec:
    """Return a definition with its variables; on a device of a fleet, with those of that device."""
    spec, node = (
        cluster.unseal(definition.record),
        instance.device and cluster.nodes[instance.device.node_uid],
    )
    return fill_in(cluster.keys, cluster.apps.fleets[instance.app_id], node, spec, set()) if node else spec


def find_definition(
    cluster: ClusterState, instance: Instance, service: str, revision: int
) -> Definition | None:
    """Return a definition, if it is kept and the user may see it."""
    definition = cluster.apps.definitions.get(DefinitionKey(instance.app_id, service, revision))
    return definition if definition and cluster.may_show(definition.record.spec) else None


def find_version(cluster: ClusterState, instance: Instance, row: WorkloadRecord, revision: int) -> int | None:
    """Return the version in which a workload has a definition now, or had it last."""
    rollout = row.rollout
    numbers = filter(None, (rollout.next, row.version, rollout.good, rollout.previous))
    kept = (number for number in numbers if cluster.version(row.workload_id, number).version == number)
    return next((number for number in kept if find_definition_of(instance, row, number) == revision), None)


def find_pulls(cluster: ClusterState, instance_id: InstanceId) -> PullSchedule:
    """Return when an instance pulls its images."""
    if (instance := cluster.apps.instances.get(instance_id)) and instance.pulls is not None:
        return instance.pulls
    # A stopped service may have missed a change.
    rows = [row for row in list_members(cluster, instance_id) if may_pull(row.spec)]
    return find_pull_schedule(row.spec for row in [row for row in rows if not row.stopping] or rows)
