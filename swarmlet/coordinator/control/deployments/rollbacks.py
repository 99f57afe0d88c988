"""Takes an app, or one of its services, back to stored definitions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import is_job, is_same_definition
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose, Target
from swarmlet.coordinator.apps.targets import compare, find_definition_of, overlay
from swarmlet.coordinator.control.access.name_checks import refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import domain_claims, host_names, old_pins
from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.deployments.host_changes import refuse_going_back
from swarmlet.coordinator.control.deployments.volume_users import refuse_split
from swarmlet.coordinator.control.workloads.kept_versions import make_runnable
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.scheduling.updates.way_back import WayBack
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest, list_members, list_unstopped
from swarmlet.coordinator.state.names import is_over, is_taken, shown_name
from swarmlet.coordinator.state.rendering import find_definition, render, render_service
from swarmlet.coordinator.state.safe_target import find_safe_target, is_restarting
from swarmlet.coordinator.store.results import LostRaceError, Result
from swarmlet.coordinator.store.work_commands import Steer
from swarmlet.coordinator.views.fleets import with_devices
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.names import to_node_name
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.versions import AppRollbackRequest
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, with_current_domains


def find_instance(context: Context, name: str) -> Instance:
    """Return the instance of an app, if the user sees all of its services.

    Raises:
        SwarmletError: ``SWL-504``: there is no such app; ``SWL-608``: a part of it is hidden.
    """
    cluster = context.services.cluster
    instance_id = cluster.apps.find_instance(name) or cluster.apps.find_instance(to_node_name(name) or "")
    if not (members := list_members(cluster, instance_id)):
        raise error(Code.WORKLOAD_NOT_FOUND, name=name[:255])
    if len(members) < len(list_members(cluster.whole, instance_id)):
        detail = f"{members[0].spec.app} also has services that you may not change"
        raise invalid_request(detail, "ask an administrator")
    return cluster.apps.instances[instance_id]


async def roll_back_app(context: Context, name: str, request: AppRollbackRequest) -> DeploymentView:
    """Undo the last deployment of an app, or give it an earlier revision; the data stays, and no job runs.

    Raises:
        SwarmletError: ``SWL-608``: there is nothing to go back to, or a part of that cannot run any more.
    """
    cluster = context.services.cluster
    for tries_left in reversed(range(TRIES)):
        instance = find_instance(context, name)
        target = _choose_target(cluster, instance, request.revision or 0)
        notes = () if request.revision else tuple(_describe_undone(cluster, instance, target))
        try:
            result = await _go_to(
                context, instance, target, context.intent(request), is_undo=not request.revision
            )
        except LostRaceError:
            if not tries_left:
                raise
            continue
        app = cluster.apps.apps[instance.app_id].name
        view = DeploymentView(app=app, items=tuple(_list_changes(cluster, result)), warnings=notes)
        return with_devices(cluster, view)
    raise AssertionError("the last try returns or raises")


def _describe_undone(cluster: ClusterState, instance: Instance, target: Target) -> Iterator[WarningText]:
    """Yield a notice if a rollback undoes an earlier deployment than the last one, which has failed."""
    app = cluster.apps.apps[instance.app_id]
    last, now = app.revisions[-1] if app.revisions else None, instance.target.revision
    if last and last.failure and target.revision < now < last.target.revision:
        yield Harmless.STATE.note(
            f"revision {last.target.revision} of {app.name} had failed and was rolled back already, so this"
            f" goes from revision {now} to {target.revision}: another rollback undoes that"
        )


def find_earlier(cluster: ClusterState, row: WorkloadRecord) -> int:
    """Return the definition that a service had before its present one; 0 if none is kept."""
    if (instance := cluster.apps.instances.get(row.instance)) is None:
        return 0
    app, service = cluster.apps.apps[instance.app_id], row.spec.own_name
    present = instance.target.services.get(service, 0)
    worked = (one.target for one in app.revisions[::-1] if not one.failure)
    older = (number for target in worked if (number := target.services.get(service, 0)) < present)
    last = find_definition_of(instance, row, row.rollout.previous)
    choices = (last, app.previous.services.get(service, 0) if app.previous else 0, *older)
    now = cluster.whole_spec(row.workload_id)
    for number in (number for number in choices if number != present):
        spec = render_service(cluster, instance, service, number)
        if spec and not is_same_definition(old_pins.corrected(cluster, spec, row), now):
            return number
    return 0


async def roll_back_service(
    context: Context, row: WorkloadRecord, revision: int, intent: str
) -> WorkloadRecord:
    """Give one service an earlier definition, which makes a revision; return its workload."""
    cluster, service = context.services.cluster, row.spec.own_name
    instance = cluster.apps.instances[row.instance]
    await _go_to(context, instance, overlay(Target(0, instance.target.services), {service: revision}), intent)
    return find_latest(cluster, row.instance, service) or row


def _choose_target(cluster: ClusterState, instance: Instance, revision: int) -> Target:
    """Return a revision; without one what the last deployment has replaced."""
    app = cluster.apps.apps[instance.app_id]
    if all(is_over(cluster, row) for row in list_members(cluster, instance.instance_id)):
        raise invalid_request(f"{app.name} is not running", f"stratoswarm start {app.name}")
    if revision:
        offered = {one.target.revision: one.target for one in app.revisions}
        if revision not in offered:
            detail = f"{app.name} has no revision {revision}"
            raise invalid_request(detail, f"choose one of {', '.join(map(str, offered))}")
        return _spare_pods(cluster, instance, offered[revision])
    if _list_restarting(cluster, instance):
        return instance.target
    earlier = filter(None, (app.previous, *(trial.previous for trial in instance.trials[::-1])))
    targets = (_spare_pods(cluster, instance, target) for target in earlier)
    if target := next((target for target in targets if compare(instance.target, target)), None):
        return target
    raise invalid_request(f"{app.name} has no earlier version to roll back to", "stratoswarm deploy FILE")


def _spare_pods(cluster: ClusterState, instance: Instance, target: Target) -> Target:
    """Return a target that adds and removes no pod: the objects of Kubernetes decide which ones exist."""
    present = instance.target.services
    kept = {}
    for service in present.keys() ^ target.services.keys():
        definition = find_definition(
            cluster, instance, service, present.get(service) or target.services[service]
        )
        if definition and definition.record.spec.pod:
            kept[service] = present.get(service, 0)
    return overlay(target, kept)


def _list_restarting(cluster: ClusterState, instance: Instance) -> list[WorkloadRecord]:
    """Return the unfinished updates for a restart or a secret, unless a deployment is unfinished too."""
    if compare(instance.target, find_safe_target(cluster, instance).target):
        return []
    return [row for row in list_unstopped(cluster, instance.instance_id) if is_restarting(instance, row)]


async def _go_to(
    context: Context, instance: Instance, target: Target, intent: str, *, is_undo: bool = True
) -> Result:
    """Give an instance a target. An undone deployment takes the domains with it that it has changed."""
    cluster, now_ms = context.services.cluster, context.now_ms()
    changed = {service: one for service, one in compare(instance.target, target).items() if one}
    specs = render(cluster, instance, replace(target, services=changed))
    if hidden := sorted(changed.keys() - specs.keys()):
        raise invalid_request(f"you may not run the earlier version of {hidden[0]}", "ask an administrator")
    way = WayBack(cluster, instance, Aim(Purpose.ROLL_BACK, target=target), now_ms)
    restarting = _list_restarting(cluster, instance) if target == instance.target else []
    touched = [row.spec for row in (*way.stopped, *restarting)]
    refuse_offsite(context.access, touched)
    refuse_privileged(context, touched, cluster.apps.apps[instance.app_id].name)
    specs = {
        name: await _check(context, instance, changed[name], one, is_undo=is_undo)
        for name, one in specs.items()
    }
    _refuse_taken(context, specs, way.stopped)
    if instance.app_id not in cluster.apps.fleets:
        refuse_split(
            cluster, [one for one in specs.values() if not is_taken(cluster.whole, one.name, one.app)]
        )
    steps = [(row, go_back(row, now_ms)) for row in restarting]
    way.bring(
        specs,
        {
            row.spec.own_name: Steer(row.workload_id, one.version, one.rollout or row.rollout)
            for row, one in steps
        },
    )
    for spec in way.blocked:
        hint = f"{spec.app}/{spec.own_name} had that name: deploy that version again from its files"
        raise error(Code.NAME_TAKEN, name=spec.name, instead=hint)
    return await context.writer.apply(
        replace(way.make_command(context.actor), key=context.key, intent=intent)
    )


async def _check(
    context: Context, instance: Instance, revision: int, spec: WorkloadSpec, *, is_undo: bool
) -> WorkloadSpec:
    """Return an earlier definition with today's secrets and pin, or refuse it."""
    cluster = context.services.cluster
    definition = find_definition(cluster, instance, spec.own_name, revision)
    if definition and is_job(definition):  # it does not run
        refuse_privileged(context, [spec])
        return spec
    spec = await make_runnable(context, spec, f"the earlier version of {spec.app}/{spec.own_name}")
    row = find_latest(cluster, instance.instance_id, spec.own_name)
    if row is not None and not row.rollout.dropped:
        spec = old_pins.corrected(cluster, spec if is_undo else with_current_domains(spec, row.spec), row)
        refuse_going_back(row.spec, spec)
    if row is not None:
        domain_claims.refuse_regained(cluster, context.services.network.directory.sites, row, spec)
    old_pins.refuse(cluster, [Difference(Change.UPDATE, spec, row)])
    return spec


def _refuse_taken(context: Context, specs: Mapping[str, WorkloadSpec], stopped: list[WorkloadRecord]) -> None:
    """Refuse definitions whose ports, host names or domains have gone to other apps."""
    services = context.services
    ending = [replace(row.spec, ports=(), names=()) for row in stopped]
    services.publishing.refuse_taken([*specs.values(), *ending])
    host_names.refuse_taken(services.cluster, [*specs.values(), *ending])
    for spec in specs.values():
        domain_claims.refuse_taken(services.network.directory.sites, spec, spec.replicas)
        domain_claims.refuse_dashboards(services.cluster, spec)


def _list_changes(cluster: ClusterState, result: Result) -> Iterator[ChangeView]:
    """Yield what a command has done to the services; a repeated request gets the same answer."""
    rows = {row.spec.own_name: row for row in filter(None, map(cluster.workloads.get, result.workloads))}
    for row in (row for row in rows.values() if not row.rollout.inherited):
        change = Change.REMOVE if row.stopping else Change.UPDATE if row.rollout.active else Change.ADJUST
        is_new = not row.stopping and not cluster.latest(row.workload_id) and row.rollout.newest == 1
        yield ChangeView(
            name=shown_name(cluster, row.spec),
            change=Change.CREATE if is_new else change,
            workload_id=row.workload_id,
            version=row.version,
        )
