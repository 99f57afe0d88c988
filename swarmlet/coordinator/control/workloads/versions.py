"""Lists the last versions of a workload, and deploys one of them again."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.roles import name_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import old_pins
from swarmlet.coordinator.control.deployments.differences import Difference, changed_fields
from swarmlet.coordinator.control.deployments.host_changes import refuse_going_back
from swarmlet.coordinator.control.deployments.rollbacks import find_earlier, roll_back_service
from swarmlet.coordinator.control.workloads import scaling
from swarmlet.coordinator.control.workloads.kept_versions import find_runnable, list_kept
from swarmlet.coordinator.control.workloads.status import show_workload
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.model.deployment_view import Change
from swarmlet.model.requests import SteerRequest, UpdateAction
from swarmlet.model.versions import RollbackRequest, VersionList, VersionView
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import with_current_domains, with_schedule_of


async def listing(context: Context, ref: str) -> VersionList:
    """List the last versions of a workload, each with what it changed; no value of a variable is shown."""
    row = lookup.workload(context, ref)
    views, before = list[VersionView](), None
    for record, at_ms, actor, failure, failed_ms in await list_kept(context, row):
        spec = whole_spec(context.services.keys, record)
        views.append(
            VersionView(
                version=record.version,
                at_ms=at_ms or None,
                by=name_of(actor),
                image=spec.image,
                changes=None if before is None else tuple(changed_fields(before, spec)),
                is_current=record.version == row.version,
                failure=failure,
                failed_ms=failed_ms,
            )
        )
        before = before if failed_ms or failure else spec  # one that was held up has no time
    return VersionList(items=tuple(reversed(views)))


async def roll_back(context: Context, ref: str, request: RollbackRequest) -> WorkloadView:
    """Deploy an earlier version as a new one, with today's replicas, domains, backup schedule and secrets.

    Raises:
        SwarmletError: ``SWL-608``: the version, its files or its pushed image are no longer kept.
    """
    row, services = scaling.changeable(context, ref, "rolled back"), context.services
    record = await find_runnable(context, row, request.version)
    spec = with_schedule_of(replace(record.spec, replicas=row.wanted), row.spec)
    spec = old_pins.corrected(services.cluster, with_current_domains(spec, row.spec), row)
    services.publishing.refuse_taken([spec])
    refuse_going_back(row.spec, spec)
    old_pins.refuse(services.cluster, [Difference(Change.UPDATE, spec, row)])
    return await scaling.exchange(context, row, spec, record.env, context.intent(request), is_redefined=True)


async def steer(context: Context, ref: str, action: UpdateAction) -> WorkloadView:
    """Pause, resume or revert an update. A service of an app goes back to its definition before."""
    row = scaling.changeable(context, ref, "updated")
    is_settled = row.rollout.good is None and row.rollout.next is None and not row.spec.pod
    if (
        action is UpdateAction.REVERT
        and is_settled
        and (earlier := find_earlier(context.services.cluster, row))
    ):
        intent = context.intent(SteerRequest(action=action))
        return show_workload(context, await roll_back_service(context, row, earlier, intent))
    return await scaling.steer(context, ref, action)
