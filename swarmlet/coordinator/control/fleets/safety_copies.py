"""Lets a device back itself up on its own disk, before a job or a new image touches its data."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.deployments.backups_before import touches_data
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.transfers import backups
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_named,
    make_origin,
    owners_by_node,
    volumes_on,
)
from swarmlet.coordinator.transfers.folder_guard import commands_sealed
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import for_backup
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import ArchiveTarget, Owner, ReceiveTarget
from swarmlet.model.backup_layout import BEFORE_DEPLOY, COORDINATOR


def is_needed(view: DeviceView, starting: Iterable[Difference]) -> bool:
    """Return whether some changes touch a device's data, and its file wants a backup before that."""
    starting = [*starting]
    specs = (*(one.spec for one in starting), *(row.spec for row in view.listed.values() if not row.stopping))
    policies = {spec.own_name: spec.backup for spec in reversed(specs)}
    if not all(policy.before_deploy for policy in policies.values() if policy):
        return False
    application = application_named(view, view.app.name)
    has_data = application is not None and bool(volumes_on(view.node, _list_owners(view, application)))
    return has_data and any(touches_data(view, one) for one in starting)


def _list_owners(view: DeviceView, application: Application) -> tuple[Owner, ...]:
    """Return the volumes of a device. Host folders may be of any size, and are left to its other backups."""
    return tuple(
        one for one in owners_by_node(view, application).get(view.node.node_uid, ()) if not one.folder
    )


async def back_up(services: Services, view: DeviceView) -> str:
    """Back a device up on its own disk; return why that has failed."""
    jobs, steps = services.transfers.jobs, services.transfers.steps.within(view)
    if (application := application_named(view, view.app.name)) is None:
        return ""
    name = f"the backup of {application.title}"
    try:
        job = jobs.add(f"{name} {steps.clock.wall_ms()}", name, Claim.of_rows(application.workloads))
    except SwarmletError as refusal:
        return refusal.what
    await jobs.ended(jobs.launch(job, partial(_write, steps, view, for_backup(view, application))))
    return str(job.view.fields.get("detail") or job.view.stage) if job.view.code else ""


async def _write(steps: Steps, view: DeviceView, application: Application, job: Job) -> None:
    from swarmlet.coordinator.transfers.description import description_of  # noqa: PLC0415 - loads what archives

    node, origin = view.node, replace(make_origin(view, application.title), before_deploy=True)
    export = backups.make_export(view, application, node, _list_owners(view, application))
    receiver = ReceiveTarget(application.name, BEFORE_DEPLOY, origin=origin)
    sender = partial(description_of, steps, application)
    await steps.copy(sender, node.node_uid, receiver, patience_s=0)
    sources, made_ms = (COORDINATOR, node.name), steps.clock.wall_ms()
    # After a failed change the data may be half converted, and the earlier backup has the last good state.
    attempt = view.device.attempt
    keep = 0 if attempt and any(one.at_ms == attempt.at_ms for one in view.device.failures) else 1
    archive = ArchiveTarget(
        application.name, BEFORE_DEPLOY, sources, made_ms, keep, origin=origin, own=export
    )
    with commands_sealed(view, application):
        written = await backups.write_archive(steps, node, archive, job)
    job.report(f"wrote {written.path} on {node.name}")
