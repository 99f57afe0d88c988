"""Backs up volumes, and lists and cancels transfers. Each transfer is recorded before it begins."""

from __future__ import annotations

import math

import msgspec

from swarmlet.coordinator.apps.operations import Claim, OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import lookup, operations
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets import places
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.store.backup_records import BACKUP, INTO_FOLDER
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.coordinator.transfers import backups
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_named,
    application_of,
    make_origin,
    without_absent,
)
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import data_images, for_backup
from swarmlet.errors import invalid_request
from swarmlet.link.stream_targets import FetchTarget, ReceiveTarget
from swarmlet.model.backups import (
    BackedUpRequest,
    BackupPlan,
    BackupRequest,
    FetchRequest,
    TransferList,
)
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import Verified


class Task(msgspec.Struct, frozen=True):
    """The backup into a folder of the app or workload with the name ``ref``."""

    ref: str
    request: BackupRequest


def _steps(context: Context) -> Steps:
    return context.services.transfers.steps


async def listing(context: Context) -> TransferList:
    """List the backups, restores and moves under way, and the last ended ones."""
    return TransferList(items=context.services.transfers.jobs.views())


async def record(context: Context, name: str, action: str, node: str = "") -> None:
    """Record who copies the volumes of an application."""
    now_ms = context.services.clock.wall_ms()
    await context.writer.apply(
        EnterReplica(
            at_ms=now_ms, actor=context.actor, workload_id="", name=name, replica=0, node=node, program=action
        )
    )


async def cancel(context: Context, job_id: str) -> TransferList:
    """Ask a backup or a restore to end, while it has changed nothing."""
    job = await operations.cancel(context, job_id)
    await record(context, job.view.name, "cancel")
    return TransferList(items=(job.view,))


def _enter(
    context: Context, reference: str, *, awaited: str = "", since_ms: float = math.inf
) -> tuple[Context, Application]:
    """Return what to back up, and where: the application with this name, or that of the workload with it.

    It lacks a daemon's nodes that are offline, or have been since ``since_ms``, but not the ``awaited`` one.
    """
    context, reference = places.enter_for_data(context, reference)
    cluster = context.services.cluster
    named = application_named(cluster, reference) or application_named(cluster, to_node_name(reference) or "")
    application = named or application_of(cluster, lookup.workload(context, reference))
    if (row := application.workloads[0]).fleet_role and not application.place:
        return _enter(context, row.spec.app)

    def is_absent(node: NodeRecord) -> bool:
        is_away = bool(backups.why_unreachable(cluster, node)) or node.state_since_ms > since_ms
        return is_away and node.name != awaited

    return context, without_absent(cluster, for_backup(cluster, application), is_absent)


# ---- backups


async def backup_plan(context: Context, ref: str) -> BackupPlan:
    """Return who sends the parts of an application's backup."""
    await context.services.transfers.await_nodes()
    context, application = _enter(context, ref)
    context.services.transfers.jobs.refuse_busy(Claim.of_rows(application.workloads))
    sources = tuple(backups.senders(_steps(context), application))
    now_ms, warnings = (
        context.services.clock.wall_ms(),
        backups.backup_warnings(context.services.cluster, application),
    )
    return BackupPlan(
        name=application.name,
        sources=sources,
        now_ms=now_ms,
        warnings=warnings,
        backed_up=backups.backed_up_trees(context.services.cluster, application),
        images=data_images(context.services.cluster, application),
        origin=make_origin(context.services.cluster, application.title),
        gaps=tuple(backups.list_gaps(context.services.cluster, application)),
        is_partial=backups.is_partial(context.services.cluster, application),
    )


async def export(context: Context, ref: str, source: str) -> Upgrade:
    """Join the caller with one sender, by ``transfer/messages.py``."""
    context, application = _enter(context, ref, awaited=source)
    sender = backups.senders(_steps(context), application).get(source)
    if sender is None:
        detail = f"{source} no longer has a volume of {application.name}"
        raise invalid_request(detail, "run the same command again")
    await record(context, application.name, BACKUP, source)
    return Upgrade(sender())


async def backed_up(context: Context, ref: str, request: BackedUpRequest) -> TransferList:
    """Record that the caller has a whole backup."""
    context, application = _enter(context, ref, since_ms=request.made_ms)
    await backups.mark_backed_up(
        _steps(context), application, request.made_ms, Verified() if request.verified else None
    )
    return TransferList(items=())


async def back_up(context: Context, ref: str, request: BackupRequest) -> TransferList:
    """Begin a backup into a folder that a node lends."""
    if repeated := await operations.find_repeated(context):
        return repeated
    context, application = _enter(context, ref)
    lender = backups.lender_of(context.services.cluster, request)
    await record(context, application.name, INTO_FOLDER + request.folder, lender.name)
    name, claim = f"the backup of {application.title}", Claim.of_rows(application.workloads)
    return await operations.begin(context, OperationKind.BACK_UP, name, Task(ref, request), claim)


async def run(context: Context, task: Task, job: Job) -> None:
    """Write a backup into a folder."""
    context, application = _enter(context, task.ref)
    await backups.back_up(_steps(context), application, task.request, job)


# ---- the streams of a restore that a client sends


async def fetch(context: Context, ref: str, request: FetchRequest) -> Upgrade:
    """Join the caller with the sender of a backup in a lent folder."""
    name, lender = ref[:255], backups.lender_of(context.services.cluster, request)
    await record(context, name, f"volume restore --folder {request.folder}", lender.name)
    return Upgrade(context.services.members.open_stream(lender.node_uid, FetchTarget(name, request.folder)))


async def receive(context: Context, ref: str, name: str) -> Upgrade:
    """Join the caller with the receiver of a restore on a node."""
    node = await lookup.member(context, ref)
    return Upgrade(context.services.members.open_stream(node.node_uid, ReceiveTarget(name)))
