"""Lists the last versions of a workload, and deploys one of them again."""

from __future__ import annotations

import contextlib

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
from swarmlet.coordinator.sealing.environment import close, opened, whole_spec
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store import revisions
from swarmlet.coordinator.store.revisions import Revision
from swarmlet.coordinator.store.work_commands import History
from swarmlet.errors import Code, SwarmletError, invalid_request
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.versions import RollbackRequest, VersionList, VersionView
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import with_current_domains, with_schedule_of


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
    record = await _runnable(context, row, request.version)
    spec = with_schedule_of(replace(record.spec, replicas=row.wanted), row.spec)
    spec = old_pins.corrected(services.cluster, with_current_domains(spec, row.spec), row)
    services.publishing.refuse_taken([spec])
    refuse_going_back(row.spec, spec)
    old_pins.refuse(services.cluster, [Difference(Change.UPDATE, spec, row)])
    return await scaling.exchange(context, row, spec, record.env, context.intent(request))


async def history_for(context: Context, stopped: WorkloadRecord, workload_id: str) -> History:
    """Return the versions of a stopped workload for the new one that starts it again."""
    keys = context.services.keys
    envs = {
        record.version: record.env and close(keys, workload_id, opened(keys, record.workload_id, record.env))
        for record, *_ in await _kept(context, stopped)
    }
    previous = None
    if number := stopped.rollout.good or stopped.rollout.previous:
        with contextlib.suppress(SwarmletError):  # rollback --to  says why it cannot run any more
            spec = (await _runnable(context, stopped, number)).spec
            previous = VersionRecord(workload_id, number, spec, envs[number])
    return History(stopped.workload_id, tuple(envs.items()), previous)


async def _runnable(context: Context, row: WorkloadRecord, number: int) -> VersionRecord:
    """Return a stored version with today's secrets; raise as :func:`roll_back`."""
    name = shown_name(context.services.cluster, row.spec)
    subject, hint = f"version {number} of {name}", "deploy that version again from its files"
    kept = {revision.record.version: revision.record for revision in await _kept(context, row)}
    if number not in kept:
        raise invalid_request(f"{subject} is not in the update history", f"stratoswarm update history {name}")
    record = kept[number]
    await permitted(context, [whole_spec(context.services.keys, record)], is_repeated=True)
    if obstacle := await lost_image(context, record.spec):
        raise invalid_request(f"{subject} {obstacle}", hint)
    try:
        await refuse_missing(context, [record.spec])
    except SwarmletError as refusal:
        if refusal.code != Code.REQUEST_REFUSED:
            raise
        raise invalid_request(f"the files of {subject} are no longer kept", hint) from None
    return replace(record, spec=await with_secrets(context.reader, record.spec))


async def _kept(context: Context, row: WorkloadRecord) -> list[Revision]:
    """Return the stored versions, the oldest first; a workload that was never updated has its own."""
    stored = await context.reader.read(revisions.of_workload, row.workload_id)
    current = Revision.of_current(row)
    has_current = any(revision.record.version == row.version for revision in stored)
    return sorted([*stored, *([] if has_current else [current])], key=lambda one: one.record.version)
