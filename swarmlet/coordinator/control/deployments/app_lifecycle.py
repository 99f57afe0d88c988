"""Starts a stopped application again, and removes an application."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.deployments.stored_requests import stored_request
from swarmlet.coordinator.control.workloads import versions
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, is_unproven
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.names import has_failed, oldest_first
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.names import to_node_name
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Dropped
from swarmlet.model.workload import ends_by_itself, is_service


async def start(context: Context, name: str) -> DeploymentView:
    """Deploy the stopped workloads of an application as they were, with the same images and history."""
    cluster = context.services.cluster
    last = _workloads(context, name, "start")[-1]
    latest = list_latest(cluster, last.instance) if last.instance else [last]
    newest = {row.spec.own_name: row for row in latest}
    rows = [row for row in newest.values() if not row.rollout.dropped]
    if not rows:
        raise invalid_request(
            f"{name} was removed",
            "deploy the app's file again; volumes that were not deleted are reused",
        )
    ended = {
        row.spec.own_name
        for row in rows
        if row.stopping or (is_service(row.spec) and has_failed(cluster, row))
    }
    tasks = _unfinished_tasks(cluster, [row for row in rows if row.spec.own_name in ended], rows)
    rows, ended = [tasks.get(row.spec.own_name, row) for row in rows], ended | tasks.keys()
    newest |= tasks

    async def with_histories(plan: deploy.Plan) -> deploy.Plan:
        started = (diff.spec for diff in plan.diffs if diff.change is Change.CREATE)
        earlier = {plan.ids[spec.name]: newest[spec.own_name] for spec in started}
        histories = {new: await versions.history_for(context, row, new) for new, row in earlier.items()}
        return plan._replace(histories=histories)

    return await deploy.deploy(context, stored_request(cluster, rows, ended), with_histories)


def _unfinished_tasks(
    cluster: ClusterState, starting: Sequence[WorkloadRecord], rows: Sequence[WorkloadRecord]
) -> dict[str, WorkloadRecord]:
    """Return the run to repeat for each failed or stopped task that the starting workloads wait for.

    Services whose update was rolled back get the run that last succeeded, as in a backup.
    """
    application = Dependencies(cluster, rows[0].instance)
    good = {run.spec.own_name: run for run in application.last_successes(starting)}
    awaited = {item.row.spec.own_name for row in starting for item in application.through_tasks(row)}
    tasks = (row for row in rows if ends_by_itself(row.spec) and row.spec.own_name in awaited)
    unfinished = {row.spec.own_name: row for row in tasks if row.stopping or has_failed(cluster, row)}
    if any(map(is_unproven, starting)):  # their new versions need the new run
        return unfinished
    return {name: good.get(name, row) for name, row in unfinished.items()}


async def remove(context: Context, name: str) -> DeploymentView:
    """Stop all workloads of an application, and take them from the lists. Its volumes stay."""
    rows = _workloads(context, name, "rm")
    refuse_offsite(context.access, (row.spec for row in rows))
    refuse_privileged(context, [rows[-1].spec])
    app, ids = rows[0].spec.app, tuple(row.workload_id for row in rows)
    await context.writer.apply(
        Deploy(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            app=app,
            stop=ids,
            dropped=Dropped.REMOVED,
        )
    )
    newest = {row.spec.name: row.workload_id for row in rows}
    items = (
        ChangeView(name=unique, change=Change.REMOVE, workload_id=item) for unique, item in newest.items()
    )
    return DeploymentView(app=app, items=tuple(items))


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
