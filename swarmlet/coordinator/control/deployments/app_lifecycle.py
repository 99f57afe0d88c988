"""Stops, starts, restarts and removes a whole application."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.apps.targets import compare
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_dashboard_proxy, refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.control.deployments.stored_requests import request_for
from swarmlet.coordinator.control.workloads import on_node, scaling
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.job_results import list_awaited
from swarmlet.coordinator.state.names import has_failed, is_over, oldest_first, shown_name
from swarmlet.coordinator.state.rendering import render
from swarmlet.coordinator.state.safe_target import find_safe_target, is_unfinished
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.coordinator.views.fleets import with_devices
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.apps import in_start_order
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import to_node_name
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Dropped
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, is_service


async def start(context: Context, name: str) -> DeploymentView:
    """Deploy the stopped workloads of an application as they were, with the same images and history.

    A deployment that had not finished when the whole application was stopped is taken back.
    """
    if AT_NODE in name:
        return await _change_on_node(context, name, on_node.Action.START)
    cluster = context.services.cluster
    last = _workloads(context, name, "start")[-1]
    rows = [row for row in (list_latest(cluster, last.instance) or [last]) if not row.rollout.dropped]
    if not rows:
        raise invalid_request(
            f"{name} was removed",
            "deploy the app's file again; volumes that were not deleted are reused",
        )
    if isinstance(cluster, DeviceView):
        from swarmlet.coordinator.control.fleets.steering import start_device  # noqa: PLC0415 - for fleets alone

        return await start_device(context, cluster)
    if (instance := cluster.apps.instances.get(last.instance)) is None:
        worked = cluster.whole_spec(last.workload_id, last.rollout.good if is_unfinished(last) else None)
        specs, aim = {last.spec.own_name: replace(worked, replicas=last.wanted)}, Aim()
    else:
        aim = _choose_aim(cluster, instance, rows)
        specs = render(cluster, instance, aim.target or instance.target)
    latest = {row.spec.own_name: row for row in rows}
    starting = _list_starting(cluster, instance, [*specs.values()], latest)
    request = request_for([*specs.values()], starting, rows)
    view = await deploy.deploy(context, request, Occasion(aim, stored=specs))
    notes = [Harmless.STATE.note(f"the last deployment of {name} was rolled back, because {aim.failure}")]
    return replace(view, warnings=(*view.warnings, *notes * bool(aim.failure)))


def _choose_aim(cluster: ClusterState, instance: Instance, members: Sequence[WorkloadRecord]) -> Aim:
    """Return the aim of a start: the safe target, unless some services already run the present one."""
    safe = find_safe_target(cluster, instance)
    is_whole = len(members) == len(instance.target.services)  # a restricted user may see only some
    if not (
        is_whole and compare(instance.target, safe.target) and all(is_over(cluster, row) for row in members)
    ):
        return Aim()
    failure = "it had not finished when the app was stopped"
    return Aim(Purpose.GIVE_UP, target=safe.target, base=instance.target, trial=safe.trial, failure=failure)


def _list_starting(
    cluster: ClusterState,
    instance: Instance | None,
    specs: Sequence[WorkloadSpec],
    latest: Mapping[str, WorkloadRecord],
) -> set[str]:
    """Return the stopped and the failed services, and the jobs that may have to run with them."""

    def has_ended(spec: WorkloadSpec, *, may_have_failed: bool) -> bool:
        row = latest.get(spec.own_name)
        return row is None or row.stopping or (may_have_failed and has_failed(cluster, row))

    ended = [spec for spec in specs if has_ended(spec, may_have_failed=is_service(spec))]
    awaited = (spec for spec in list_awaited(specs, ended) if has_ended(spec, may_have_failed=True))
    return {spec.own_name for spec in (*ended, *awaited)}.union(instance.done if instance else ())


async def stop(context: Context, name: str) -> DeploymentView:
    """Stop all workloads of an application that have not ended, in one step. It can be started again."""
    if AT_NODE in name:
        return await _change_on_node(context, name, on_node.Action.STOP)
    await _make_way(context, _list_stopped(context, name))
    cluster, rows = context.services.cluster, _list_stopped(context, name)
    ids = tuple(row.workload_id for row in rows if not is_over(cluster, row))
    command = Deploy(
        at_ms=context.now_ms(), actor=context.actor, key=context.key, app=rows[0].spec.app, stop=ids
    )
    if ids:
        await context.writer.apply(replace(command, intent=f"stop:{command.app or name}"))
    await context.services.remove_objects(context, command.app)
    stopped = (row for row in map(cluster.workloads.get, ids) if row)
    items = (
        ChangeView(name=shown_name(cluster, row.spec), change=Change.REMOVE, workload_id=row.workload_id)
        for row in stopped
    )
    return with_devices(cluster, DeploymentView(app=command.app, items=tuple(items)))


def _list_stopped(context: Context, name: str) -> list[WorkloadRecord]:
    """Return all workloads of an application, or refuse to stop it."""
    rows = _workloads(context, name, "stop --app")
    running = [row.spec for row in rows if not is_over(context.services.cluster, row)]
    refuse_offsite(context.access, running)
    refuse_dashboard_proxy(context, running)
    return rows


async def restart(context: Context, name: str) -> DeploymentView:
    """Exchange the replicas of all running services of an application, in one step."""
    if AT_NODE in name:
        return await _change_on_node(context, name, on_node.Action.RESTART)
    cluster = context.services.cluster
    running = [row for row in _workloads(context, name, "restart --app") if not is_over(cluster, row)]
    services = [row for row in running if not ends_by_itself(row.spec)]
    if not services:
        hint = "stratoswarm trigger NAME" if running else f"stratoswarm start {name}"
        raise invalid_request(f"{name} has no running service to restart", hint)
    update = tuple([await scaling.make_restart(context, row) for row in services])
    app, now_ms = services[0].spec.app, context.now_ms()
    await context.writer.apply(
        Deploy(
            at_ms=now_ms,
            actor=context.actor,
            key=context.key,
            intent=f"restart:{name}",
            app=app,
            update=update,
        )
    )
    rows = in_start_order(cluster.workloads[row.workload_id] for row in services)
    items = (
        ChangeView(
            name=shown_name(cluster, row.spec),
            change=Change.UPDATE,
            workload_id=row.workload_id,
            version=row.version,
        )
        for row in rows
    )
    return with_devices(cluster, DeploymentView(app=app, items=tuple(items)))


async def remove(context: Context, name: str) -> DeploymentView:
    """Stop all workloads of an application, and take them from the lists. Its volumes stay."""
    await _make_way(context, list_removed(context, name))
    rows = list_removed(context, name)
    await context.writer.apply(replace(make_removal(context, rows), key=context.key))
    await context.services.remove_objects(context, rows[0].spec.app)
    newest = {row.spec.name: row.workload_id for row in rows}
    items = (
        ChangeView(name=unique, change=Change.REMOVE, workload_id=item) for unique, item in newest.items()
    )
    return DeploymentView(app=rows[0].spec.app, items=tuple(items))


def list_removed(context: Context, name: str) -> list[WorkloadRecord]:
    """Return the workloads that go with an application, or refuse to remove it."""
    rows = _workloads(context, name, "rm")
    refuse_offsite(context.access, (row.spec for row in rows))
    refuse_privileged(context, [rows[-1].spec])
    return rows


def make_removal(context: Context, rows: Sequence[WorkloadRecord]) -> Deploy:
    """Return the command that removes the application of all these workloads."""
    app, ids = rows[0].spec.app, tuple(row.workload_id for row in rows)
    return Deploy(at_ms=context.now_ms(), actor=context.actor, app=app, stop=ids, dropped=Dropped.REMOVED)


async def _make_way(context: Context, rows: Sequence[WorkloadRecord]) -> None:
    """Let an operation that holds some workloads end first; a restricted user cannot cancel one."""
    if not context.access.scope:
        await context.services.transfers.jobs.make_way(Claim.of_rows(rows))


async def _change_on_node(context: Context, reference: str, action: on_node.Action) -> DeploymentView:
    """Change the daemons of an app, or one daemon, on the node that a name such as ``monitor@pi`` has."""
    name, _, node = reference.rpartition(AT_NODE)
    rows = oldest_first(context.services.cluster, name) if name else []
    return await on_node.change(context, rows or [lookup.workload(context, name)], node, action)


def _workloads(context: Context, name: str, command: str) -> list[WorkloadRecord]:
    """Return all workloads of an application, the oldest first; or those of a name that has no application.

    Raises:
        SwarmletError: ``SWL-504``: there is none; ``SWL-608``: the name is that of a part of an application.
    """
    cluster = context.services.cluster
    own = (row for row in oldest_first(cluster, "") if row.spec.name == name and not row.spec.one_off)
    if rows := oldest_first(cluster, name) or oldest_first(cluster, to_node_name(name) or name) or [*own]:
        return rows
    row = lookup.workload(context, name)
    if not row.spec.app:  # a beginning of its name is not enough
        raise error(Code.AMBIGUOUS, name=name, matches=row.spec.name)
    raise invalid_request(
        f"{name} is a part of the app {row.spec.app}", f"stratoswarm {command} {row.spec.app}"
    )
