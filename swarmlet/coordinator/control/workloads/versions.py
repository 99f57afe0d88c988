"""Lists the last versions of a workload, and deploys one of them again."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import permitted
from swarmlet.coordinator.control.access.roles import name_of
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import old_pins
from swarmlet.coordinator.control.deployments.differences import Difference, changed_fields
from swarmlet.coordinator.control.deployments.host_changes import refuse_going_back
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.control.workloads import scaling
from swarmlet.coordinator.control.workloads.submissions import lost_image
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import revisions
from swarmlet.coordinator.store.revisions import Revision
from swarmlet.errors import Code, SwarmletError, invalid_request
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.versions import RollbackRequest, VersionList, VersionView
from swarmlet.model.views import WorkloadView


async def listing(context: Context, ref: str) -> VersionList:
    """List the last versions of a workload, each with what it changed; no value of a variable is shown."""
    row = lookup.workload(context, ref)
    views, before = list[VersionView](), None
    for record, at_ms, actor, failure, failed_ms in await _kept(context, row):
        spec = whole_spec(context.services.keys, record)
        views.append(
            VersionView(
                version=record.version,
                at_ms=at_ms or None,
                by=name_of(actor),
                image=spec.image,
                changes=None if before is None else tuple(filter(None, changed_fields(before, spec))),
                is_current=record.version == row.version,
                failure=failure,
                failed_ms=failed_ms,
            )
        )
        before = before if failed_ms else spec
    return VersionList(items=tuple(reversed(views)))


async def roll_back(context: Context, ref: str, request: RollbackRequest) -> WorkloadView:
    """Deploy an earlier version as a new one, with today's number of replicas and values of secrets.

    Raises:
        SwarmletError: ``SWL-608``: the version, its files or its pushed image are no longer kept.
    """
    row, services = scaling.changeable(context, ref, "rolled back"), context.services
    name = shown_name(services.cluster, row.spec)
    subject, hint = f"version {request.version} of {name}", "deploy that version again from its files"
    kept = {revision.record.version: revision.record for revision in await _kept(context, row)}
    if request.version not in kept:
        raise invalid_request(f"{subject} is not in the update history", f"stratoswarm update history {name}")
    record = kept[request.version]
    await permitted(context, [whole_spec(services.keys, record)], is_repeated=True)
    if obstacle := await lost_image(context, record.spec):
        raise invalid_request(f"{subject} {obstacle}", hint)
    try:
        await refuse_missing(context, [record.spec])
    except SwarmletError as refusal:
        if refusal.code != Code.REQUEST_REFUSED:
            raise
        raise invalid_request(f"the files of {subject} are no longer kept", hint) from None
    spec = replace(await with_secrets(context.reader, record.spec), replicas=row.wanted)
    services.publishing.refuse_taken([spec])
    refuse_going_back(row.spec, spec)
    old_pins.refuse(services.cluster, [Difference(Change.UPDATE, spec, row)])
    return await scaling.exchange(context, row, spec, record.env, context.intent(request))


async def _kept(context: Context, row: WorkloadRecord) -> list[Revision]:
    """Return the stored versions, the oldest first; a workload that was never updated has its own."""
    stored = await context.reader.read(revisions.of_workload, row.workload_id)
    current = Revision.of_current(row)
    has_current = any(revision.record.version == row.version for revision in stored)
    return sorted([*stored, *([] if has_current else [current])], key=lambda one: one.record.version)
