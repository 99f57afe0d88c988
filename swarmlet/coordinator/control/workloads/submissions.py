"""Creates a workload, stops it, and runs one again that has ended."""

from __future__ import annotations

import secrets

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import permitted, refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_dashboard_proxy
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import domain_claims
from swarmlet.coordinator.control.deployments.host_changes import refuse_other_kind
from swarmlet.coordinator.control.images.pushed import with_image
from swarmlet.coordinator.control.secrets import refuse_unset, with_secrets
from swarmlet.coordinator.control.workloads.status import show_workload
from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.stored_specs import Sealer
from swarmlet.coordinator.state.volume_owners import refuse_name_of_app
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.work_commands import RetryTasks, StopWorkload, SubmitWorkload
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.steps import all_env
from swarmlet.model.views import (
    WorkloadView,
)
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, pushed_images
from swarmlet.model.workload_requests import SubmitRequest


async def submit(context: Context, request: SubmitRequest) -> WorkloadView:
    """Create a workload."""
    workload_id = secrets.token_hex(8)
    spec = await submitted_spec(context, request, workload_id)
    return await create(context, workload_id, spec, context.intent(request, secret=bool(all_env(spec))))


async def create(context: Context, workload_id: str, spec: WorkloadSpec, intent: str) -> WorkloadView:
    """Store a workload that has passed its checks, if the cluster has its files."""
    await refuse_missing(context, [spec])
    refuse_hidden_name(context, spec.name)
    asked = Sealer(context.services.keys).asked(workload_id, spec)
    result = await context.writer.apply(
        SubmitWorkload(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=intent,
            workload_id=workload_id,
            spec=asked.spec,
            env=asked.env,
        )
    )
    # A repeated request returns the workload of the first one.
    row = context.services.cluster.workloads.get(result.workloads[0])
    if row is None:
        raise error(Code.WORKLOAD_NOT_FOUND, name=result.workloads[0])
    return show_workload(context, row)


def refuse_hidden_name(context: Context, name: str) -> None:
    """Refuse the name of a workload that a restricted user does not see, and so cannot stop."""
    cluster = context.services.cluster
    hidden = (
        cluster.whole.workloads[key]
        for key in cluster.whole.names.named(name)
        if key not in cluster.workloads
    )
    if any(not is_over(cluster.whole, row) for row in hidden):
        raise error(
            Code.NAME_TAKEN,
            name=name,
            instead="choose another name: workload names must be unique across all users",
        )


async def submitted_spec(context: Context, request: SubmitRequest, workload_id: str) -> WorkloadSpec:
    """Return the workload of a request with what the cluster adds to it, or raise its refusal."""
    for fault in sharing_faults((request,), ""):
        raise invalid_request(fault.detail, "stratoswarm deploy FILE")
    (allowed,) = await permitted(context, [workload_spec(request, workload_id)])
    refuse_name_of_app(context.services.cluster, allowed)
    refuse_other_kind(context.services.cluster, [allowed])
    spec = await with_secrets(context.reader, await with_image(context.reader, allowed))
    time_zones.refuse_unknown([spec])
    context.services.publishing.refuse_taken([spec])
    context.services.publishing.refuse_shared([spec])
    await refuse_unset(context.reader, spec)
    return domain_claims.claimed(context.services.cluster.whole, [spec])[0][0]


async def stop(context: Context, ref: str) -> WorkloadView:
    """Stop a workload; its volumes stay."""
    row = lookup.workload(context, ref)
    refuse_offsite(context.access, [row.spec])
    refuse_dashboard_proxy(context, [row.spec])
    await context.writer.apply(
        StopWorkload(
            at_ms=context.now_ms(), actor=context.actor, key=context.key, workload_id=row.workload_id
        )
    )
    return show_workload(context, context.services.cluster.workloads[row.workload_id])


async def retry(context: Context, ref: str) -> WorkloadView:
    """Run the failed tasks of a batch again under their numbers, with today's values of its secrets.

    The workload keeps its id, and the other tasks keep their results, logs and outputs.

    Raises:
        SwarmletError: ``SWL-608``: no task has failed, or the workload cannot go on; ``SWL-736``.
    """
    row, services = lookup.workload(context, ref), context.services
    name = shown_name(services.cluster, row.spec)
    if not ends_by_itself(row.spec) or row.spec.one_off:
        raise invalid_request(f"{name} is not a batch, and has no tasks to retry", f"stratoswarm why {name}")
    if obstacle := "was stopped" if row.stopping else await lost_image(context, row.spec):
        raise invalid_request(f"{name} {obstacle}, and cannot continue", "run or deploy it again")
    (allowed,) = await permitted(context, [services.cluster.whole_spec(row.workload_id)], is_repeated=True)
    spec = await with_secrets(context.reader, allowed)
    services.publishing.refuse_taken([spec])
    command = RetryTasks(
        at_ms=context.now_ms(),
        actor=context.actor,
        key=context.key,
        workload_id=row.workload_id,
        secrets=spec.secrets,
    )
    await context.writer.apply(command)
    return show_workload(context, services.cluster.workloads[row.workload_id])


async def lost_image(context: Context, spec: WorkloadSpec) -> str:
    """Return the words for a pushed image of a workload that the cluster no longer has; else nothing."""
    pushed = pushed_images(spec)
    stored = {image.digest for image in await context.reader.read(queries.images)} if pushed else set()
    lost = next((name for name, image in pushed.items() if image.digest not in stored), "")
    return lost and f"used the image {lost}, which has since been replaced or removed"


async def run_again(context: Context, row: WorkloadRecord) -> WorkloadView:
    """Submit an ended workload anew under its name, with today's values of its secrets.

    The earlier run keeps its id, its exit code and its output.

    Raises:
        SwarmletError: ``SWL-608`` while a workload of its name has not ended; as a submission otherwise.
    """
    services = context.services
    if row.spec.one_off:
        like = row.spec.one_off
        holder = services.cluster.apps.find_holder(like.of) if like.app else None
        service = f"{holder.app}/{holder.service}" if holder and holder.app == like.app else like.of
        hint = f"stratoswarm run --like {service} -- COMMAND"
        raise invalid_request(
            f"{row.spec.full_name} was a one-off task for a client that has disconnected", hint
        )
    (allowed,) = await permitted(context, [services.cluster.whole_spec(row.workload_id)], is_repeated=True)
    spec = await with_secrets(context.reader, allowed)
    services.publishing.refuse_taken([spec])
    try:
        return await create(context, secrets.token_hex(8), spec, f"again:{spec.name}")
    except SwarmletError as refusal:
        if refusal.code != Code.NAME_TAKEN:
            raise
        name = shown_name(services.cluster, spec)
        detail = f"{name} is still running, and two runs cannot overlap"
        raise invalid_request(detail, f"stratoswarm logs -f {name}") from None
