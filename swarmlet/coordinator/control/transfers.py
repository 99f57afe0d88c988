"""Backs up and moves volumes. Each transfer is recorded before it begins."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial

from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Operation
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.workloads.scaling import replica_to_move
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.store.backup_records import BACKUP, INTO_FOLDER
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.coordinator.transfers import backups, move_plans
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_named,
    application_of,
    make_origin,
)
from swarmlet.coordinator.transfers.jobs import Job
from swarmlet.coordinator.transfers.move_plans import Unit
from swarmlet.coordinator.transfers.moves import Move, MovePlan, PlannedMove
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import data_images, for_backup
from swarmlet.errors import invalid_request
from swarmlet.link.stream_targets import FetchTarget, ReceiveTarget
from swarmlet.model.backups import (
    BackedUpRequest,
    BackupPlan,
    BackupRequest,
    FetchRequest,
    MoveRequest,
    TransferList,
)
from swarmlet.model.membership import PAST, Availability
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import Verified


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


def start_job(
    context: Context,
    name: str,
    workloads: Iterable[str],
    work: Callable[[Job], Awaitable[object]],
    *,
    can_cancel: bool = False,
) -> TransferList:
    """Begin a job, unless an earlier try of the request has begun it."""
    jobs = context.services.transfers.jobs
    return TransferList(
        items=(
            (
                jobs.find(context.key)
                or jobs.start(context.key, name, workloads, work, can_cancel=can_cancel)
            ).view,
        )
    )


async def cancel(context: Context, job_id: str) -> TransferList:
    """Ask a backup or a restore to end, while it has changed nothing."""
    job = context.services.transfers.jobs.cancel(job_id)
    await record(context, job.view.name, "cancel")
    return TransferList(items=(job.view,))


def _application(context: Context, reference: str) -> Application:
    """Return what to back up: the application with this name, or else that of the workload with it."""
    cluster = context.services.cluster
    named = application_named(cluster, reference) or application_named(cluster, to_node_name(reference) or "")
    return for_backup(cluster, named or application_of(cluster, lookup.workload(context, reference)))


def _names(application: Application) -> list[str]:
    return [row.spec.name for row in application.workloads]


# ---- backups


async def backup_plan(context: Context, ref: str) -> BackupPlan:
    """Return who sends the parts of an application's backup."""
    application = _application(context, ref)
    context.services.transfers.jobs.refuse_busy(_names(application))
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
        is_partial=bool(backups.without_command(context.services.cluster, application)),
    )


async def export(context: Context, ref: str, source: str) -> Upgrade:
    """Join the caller with one sender, by ``transfer/messages.py``."""
    application = _application(context, ref)
    sender = backups.senders(_steps(context), application).get(source)
    if sender is None:
        detail = f"{source} no longer has a volume of {application.name}"
        raise invalid_request(detail, "run the same command again")
    await record(context, application.name, BACKUP, source)
    return Upgrade(sender())


async def backed_up(context: Context, ref: str, request: BackedUpRequest) -> TransferList:
    """Record that the caller has a whole backup."""
    await backups.mark_backed_up(
        _steps(context), _application(context, ref), request.made_ms, Verified() if request.verified else None
    )
    return TransferList(items=())


async def back_up(context: Context, ref: str, request: BackupRequest) -> TransferList:
    """Begin a backup into a folder that a node lends."""
    application = _application(context, ref)
    lender = backups.lender_of(context.services.cluster, request)
    await record(context, application.name, INTO_FOLDER + request.folder, lender.name)
    work = partial(backups.back_up, _steps(context), application, request)
    return start_job(
        context, f"the backup of {application.title}", _names(application), work, can_cancel=True
    )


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


# ---- moves


async def move(context: Context, request: MoveRequest) -> TransferList:
    """Begin to move work with its volumes; the list is empty if it has none."""
    if repeated := context.services.transfers.jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    cluster, node = context.services.cluster, lookup.member_named(context, request.node)
    units = (
        _requested_units(context, request, node) if request.workload else move_plans.units_on(cluster, node)
    )
    if not units:
        return TransferList(items=())
    if request.workload:
        refuse_privileged(context, (row.spec for unit in units for row, _ in unit.members))
    workloads = [row.spec.name for unit in units for row, _ in unit.members]
    context.services.transfers.jobs.refuse_busy(workloads)
    pool, wanted = pool_of(cluster), node if request.workload else None
    moves = [(unit, move_plans.target_for(cluster, pool, unit, wanted)) for unit in units]
    for unit, target in moves:
        await record(context, unit.name, f"migrate --to {target.name}", unit.source.name)

    planned = tuple(PlannedMove.of_unit(unit, target) for unit, target in moves)
    plan = MovePlan(context.actor, planned, drains="" if request.workload else node.node_uid)
    name = f"the move of {units[0].name}" if request.workload else f"the drain of {node.name}"
    return start_job(context, name, workloads, partial(_move_all, context, plan))


async def resume(context: Context, stored: Operation, job: Job) -> None:
    """Go on with the move that an earlier leader has committed, and with those that were to follow it."""
    plan = _steps(context).read_plan(stored, MovePlan)
    await Move(_steps(context), plan, job).resume()
    await _move_all(context, MovePlan(plan.actor, plan.moves[1:], plan.drains), job)


async def _move_all(context: Context, plan: MovePlan, job: Job) -> None:
    for first in range(len(plan.moves)):
        await Move(_steps(context), replace(plan, moves=plan.moves[first:]), job).run()
    if node := context.services.cluster.nodes.get(plan.drains):
        await _drain(context, node)


def _requested_units(context: Context, request: MoveRequest, target: NodeRecord) -> list[Unit]:
    cluster = context.services.cluster
    application = application_named(cluster, to_node_name(request.workload) or "")
    if application and any(row.stopping for row in application.workloads):
        name = application.name
        hint = (
            f"deploy the app and then move it, or run  stratoswarm volume backup {name} {name}.tar &&"
            f" stratoswarm volume restore {name}.tar --to {target.name} --replace"
        )
        raise invalid_request(f"{name} is stopped, and a move can be verified only while it runs", hint)
    row = next((row for row in application.workloads if row.spec.together), None) if application else None
    row = row or lookup.workload(context, request.workload)
    if not row.spec.keeps_volumes:
        return []
    unit = move_plans.unit_of(cluster, row, 0 if row.spec.together else replica_to_move(row, request.replica))
    if unit is not None and unit.source.node_uid == target.node_uid:
        others = (
            node
            for node in cluster.nodes.values()
            if node.node_uid != target.node_uid and node.state not in PAST
        )
        earlier = " && ".join(filter(None, (move_plans.removal(cluster, unit, node) for node in others)))
        hint = f"nothing needs to move; to delete the old copy of its data:  {earlier}"
        raise invalid_request(
            f"{unit.name} is already on {target.name}", hint if earlier else "nothing needs to move"
        )
    return [] if unit is None else [unit]


async def _drain(context: Context, node: NodeRecord) -> None:
    """Drain a node whose volumes have moved, unless it got new ones meanwhile."""
    cluster = context.services.cluster
    if new := move_plans.units_on(cluster, cluster.nodes[node.node_uid]):
        detail = f"{new[0].name} started on {node.name} during the drain, and has volumes on that node"
        raise invalid_request(detail, f"stratoswarm nodes drain {node.name}")
    await context.writer.apply(
        SetAvailability(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            node_uid=node.node_uid,
            availability=Availability.DRAINING,
        )
    )
