"""Deploys only the domains or the backup schedule of a file, for an app that may run another version."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, plan_views
from swarmlet.coordinator.control.deployments.differences import Difference, changed_fields
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.deployments.stored_requests import deployed, stored_request
from swarmlet.errors import invalid_request
from swarmlet.model.deployment_view import Change, DeploymentView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import with_domains_of, with_schedule_of


async def domains(context: Context, request: DeployRequest) -> DeploymentView:
    """Give the deployed workloads the domains that a request has for them; nothing restarts."""
    return await _deploy(context, request, with_domains_of, Aim())


async def schedule(context: Context, request: DeployRequest) -> DeploymentView:
    """Give the deployed workloads the backup schedule that a request has for them; nothing restarts."""
    return await _deploy(context, request, with_schedule_of, Aim(keeps_schedule=True))


async def _deploy(
    context: Context, request: DeployRequest, merge: Callable[[Any, Any], Any], aim: Aim
) -> DeploymentView:
    cluster, given = context.services.cluster, {one.name: one for one in request.workloads}
    rows = deployed(cluster, request)
    if not rows.keys() & given.keys():
        raise invalid_request("none of these services is deployed", "deploy the whole file")
    stored = stored_request(cluster, [*rows.values()], rows.keys())
    workloads = tuple(merge(one, given.get(one.name, one)) for one in stored.workloads)
    # The plan checks the new settings. It may also have newer images and secrets, which are left out.
    occasion = Occasion(aim, stored={})
    plan = await deploy.planned(
        context, replace(stored, workloads=workloads, dry_run=True), occasion=occasion
    )
    diffs = []
    for planned in (diff.spec for diff in plan.diffs if diff.spec.own_name in rows):
        row = rows[planned.own_name]
        before = replace(cluster.whole_spec(row.workload_id), replicas=row.wanted)
        after = merge(before, planned)
        if after != before and row.stopping:
            name = request.app or row.spec.name
            raise invalid_request(f"{row.spec.own_name} is stopped", f"start {name}, and then try again")
        change = Change.UNCHANGED if after == before else Change.ADJUST
        diffs.append(Difference(change, after, row, ", ".join(changed_fields(before, after))))
    request = replace(plan.request, dry_run=request.dry_run)
    plan = Plan(request, diffs, plan.ids, plan.found, plan.warnings, occasion=occasion)
    await deploy.enact(context, plan)
    return await plan_views.view_of(context, plan)
