"""Backs up, restores and moves volumes. Each transfer is recorded before it begins."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, file_volumes
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.workloads.scaling import replica_to_move
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.nodes.image_requests import fetch_image
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store.backup_records import INTO_FOLDER
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.coordinator.transfers import backups, move_plans, restore_plans
from swarmlet.coordinator.transfers.application_lookup import Application, application_named, application_of
from swarmlet.coordinator.transfers.jobs import Job
from swarmlet.coordinator.transfers.move_plans import Unit
from swarmlet.coordinator.transfers.moves import Move
from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import FetchTarget, InstallTarget, Owner, ReceiveTarget
from swarmlet.model.backups import (
    VOLUMES,
    BackupPlan,
    BackupRequest,
    FetchRequest,
    MoveRequest,
    RestorePlan,
    RestoreRequest,
    TransferList,
)
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.membership import PAST, Availability
from swarmlet.model.names import to_node_name
from swarmlet.model.pulls import Finding
from swarmlet.model.records import NodeRecord
from swarmlet.model.workload import WorkloadSpec

#: The replicas of a restore, by the uids of their nodes.
Places = dict[str, list[Owner]]


class _Placed(NamedTuple):
    """The name under which nodes have received the volumes of a restore, and these nodes."""

    transfer: str
    places: Places


def _steps(context: Context) -> Steps:
    return context.services.transfers.steps


async def listing(context: Context) -> TransferList:
    """List the backups, restores and moves under way, and the last ended ones."""
    return TransferList(items=context.services.transfers.jobs.views())


async def _record(context: Context, name: str, action: str, node: str = "") -> None:
    """Record who copies the volumes of an application."""
    now_ms = context.services.clock.wall_ms()
    await context.writer.apply(
        EnterReplica(
            at_ms=now_ms, actor=context.actor, workload_id="", name=name, replica=0, node=node, program=action
        )
    )


def start_job(
    context: Context, name: str, workloads: Iterable[str], work: Callable[[Job], Awaitable[None]]
) -> TransferList:
    """Begin a job, unless an earlier try of the request has begun it."""
    jobs = context.services.transfers.jobs
    return TransferList(
        items=((jobs.find(context.key) or jobs.start(context.key, name, workloads, work)).view,)
    )


def _application(context: Context, reference: str) -> Application:
    """Return the application with this name, or else that of the workload with this name."""
    cluster = context.services.cluster
    named = application_named(cluster, reference) or application_named(cluster, to_node_name(reference) or "")
    return named or application_of(cluster, lookup.workload(context, reference))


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
    return BackupPlan(name=application.name, sources=sources, now_ms=now_ms, warnings=warnings)


async def export(context: Context, ref: str, source: str) -> Upgrade:
    """Join the caller with one sender, by ``transfer/messages.py``."""
    application = _application(context, ref)
    sender = backups.senders(_steps(context), application).get(source)
    if sender is None:
        detail = f"{source} has no volume of {application.name} now"
        raise invalid_request(detail, "run the same command again")
    await _record(context, application.name, "volume backup", source)
    return Upgrade(sender())


async def backed_up(context: Context, ref: str, made_ms: int) -> TransferList:
    """Record that the caller has a whole backup."""
    await backups.mark_backed_up(_steps(context), _application(context, ref), made_ms)
    return TransferList(items=())


async def back_up(context: Context, ref: str, request: BackupRequest) -> TransferList:
    """Begin a backup into a folder that a node lends."""
    application = _application(context, ref)
    lender = backups.lender_of(context.services.cluster, request)
    await _record(context, application.name, INTO_FOLDER + request.folder, lender.name)
    work = partial(backups.back_up, _steps(context), application, request)
    return start_job(context, f"the backup of {application.name}", _names(application), work)


# ---- restores


async def fetch(context: Context, ref: str, request: FetchRequest) -> Upgrade:
    """Join the caller with the sender of a backup in a lent folder."""
    return Upgrade((await backup_sender(context, ref, request))())


async def backup_sender(context: Context, ref: str, request: FetchRequest) -> Open:
    """Record who reads a backup in a lent folder, and return its sender."""
    name = ref[:255]
    lender = backups.lender_of(context.services.cluster, request)
    await _record(context, name, f"volume restore --folder {request.folder}", lender.name)
    return _steps(context).opener(lender.node_uid, FetchTarget(name, request.folder))


async def receive(context: Context, ref: str, name: str) -> Upgrade:
    """Join the caller with the receiver of a restore on a node."""
    node = await lookup.member(context, ref)
    return Upgrade(context.services.members.open_stream(node.node_uid, ReceiveTarget(name)))


async def restore(context: Context, request: RestoreRequest) -> RestorePlan | TransferList:
    """Choose the nodes for a restore, or begin it once its volumes are there."""
    jobs = context.services.transfers.jobs
    if repeated := jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    checked = await Restore.checked(context, request, jobs.refuse_busy)
    if request.deployment.dry_run:
        return checked.plan()
    workloads = (spec.name for spec in checked.specs)
    return start_job(context, f"the restore of {checked.name}", workloads, await checked.recorded())


class Restore(NamedTuple):
    """A request for a restore that the cluster takes, with the replica for each of its trees."""

    context: Context
    request: RestoreRequest
    specs: Sequence[WorkloadSpec]
    owners: dict[str, Owner]

    @classmethod
    async def checked(
        cls, context: Context, request: RestoreRequest, claim: Callable[[Iterable[str]], None]
    ) -> Restore:
        """Return a restore, or raise its refusal; ``claim`` refuses workloads that another job copies."""
        cluster, deployment = context.services.cluster, request.deployment
        specs = await deploy.checked_specs(context, deployment)
        if not specs:
            raise invalid_request("the restore has no workload", "restore another backup")
        file_volumes.refuse_plain(deployment.workloads, specs, request.trees)
        owners = restore_plans.owners_of(cluster, specs, request.trees)
        claim(spec.name for spec in specs)
        if not request.replace:
            restore_plans.refuse_present(cluster, pool_of(cluster), specs, owners, only=request.only)
        return cls(context, request, specs, owners)

    @property
    def name(self) -> str:
        """The name of the application."""
        return self.request.deployment.app or self.specs[0].name

    @property
    def transfer(self) -> str:
        """The name under which nodes receive the volumes."""
        return to_node_name(f"restore-{self.name}") or ""

    def plan(self) -> RestorePlan:
        """Choose the node for each tree."""
        context, request, specs, owners = self
        cluster = context.services.cluster
        wanted = lookup.member_named(context, request.node) if request.node else None
        nodes = restore_plans.nodes_for(cluster, pool_of(cluster), specs, owners, wanted)
        if request.only:
            restore_plans.refuse_parting(cluster, specs, owners, nodes)
        return RestorePlan(name=self.transfer, nodes={tree: node.name for tree, node in nodes.items()})

    async def recorded(self) -> Callable[[Job], Awaitable[None]]:
        """Record the restore, and return the work that puts the received volumes in place and deploys."""
        context, request, specs, owners = self
        await refuse_missing(context, specs)
        places: Places = {}
        for tree in sorted(owners.keys() & request.nodes.keys()):
            node = lookup.member_named(context, request.nodes[tree])
            places.setdefault(node.node_uid, []).append(owners[tree])
        await _record(
            context, self.name, "volume restore", ", ".join(sorted({*request.nodes.values()}))[:255]
        )
        return partial(_restore, context, request, specs, _Placed(self.transfer, places))


async def _restore(
    context: Context, request: RestoreRequest, specs: Sequence[WorkloadSpec], placed: _Placed, job: Job
) -> None:
    """Exchange the volumes and deploy, while nothing runs: no other version may see the restored data."""
    steps, cluster = _steps(context), context.services.cluster
    transfer, places = placed
    is_kept = request.only and any(restore_plans.current_workload(cluster, spec) for spec in specs)
    found = () if is_kept else await _fetch_images(context, request, specs, places, job)
    rows = list(filter(None, (restore_plans.current_workload(cluster, spec) for spec in specs)))
    replicas = [(row.workload_id, number) for row in rows for number in row.numbers]
    restored: list[str] = []
    try:
        async with steps.holding(replicas, "its data is restored"):
            for node_uid, owners in places.items():
                job.report(f"{cluster.called(node_uid)} writes the volumes")
                losses = await steps.change_volumes(
                    node_uid, InstallTarget(transfer, VOLUMES, tuple(owners), steps.clock.wall_ms())
                )
                restored.append(cluster.called(node_uid))
                job.warn(*(f"the copy on {restored[-1]} lacks {loss}" for loss in losses))
                job.warn(*filter(None, [backups.why_inexact(cluster, cluster.nodes[node_uid])]))
            await steps.send_to(restore_plans.followers(rows, places))
            if is_kept:  # an earlier version may not read the volumes that stay
                items = tuple(
                    ChangeView(
                        name=shown_name(cluster, row.spec),
                        change=Change.UNCHANGED,
                        workload_id=row.workload_id,
                    )
                    for row in rows
                )
            else:
                items = (await deploy.deploy(context, replace(request.deployment, found=found))).items
            await steps.repeat_awaited(change.workload_id for change in items if change.workload_id)
            await steps.begin_waiting(() if is_kept else (row.workload_id for row in rows))
    except SwarmletError as failure:
        if not restored:
            raise
        raise error(
            Code.RESTORE_UNFINISHED, name=job.view.name, detail=failure.what, nodes=", ".join(restored)
        ) from failure
    versions = {row.workload_id: row.version for row in cluster.workloads.values()}
    changes = (replace(change, version=versions.get(change.workload_id, 0)) for change in items)
    job.view = replace(job.view, changes=tuple(changes))
    job.report("the volumes are in place")


async def _fetch_images(
    context: Context, request: RestoreRequest, specs: Sequence[WorkloadSpec], places: Places, job: Job
) -> tuple[Finding, ...]:
    """Bring the images of a restore to the nodes of its volumes; return the digests that they go by.

    Raises:
        SwarmletError: A node cannot have an image.
    """
    found: list[Finding] = []
    for spec in specs:
        found += (
            replace(one, name=spec.name)
            for one in request.deployment.found or ()
            if one.name == spec.own_name
        )
        pinned = pull_rules.with_findings(spec, found, 0)
        nodes = {
            uid for uid in places for owner in places[uid] if spec.together or owner.workload == spec.name
        }
        for node_uid in nodes if spec.kind.needs_engine else ():
            job.report(f"{context.services.cluster.called(node_uid)} fetches the images")
            fetched = await fetch_image(context.services.members, node_uid, pinned)
            if fetched.failure is not None:
                raise fetched.failure
            if (request.identities or {}).get(spec.own_name, fetched.identity) != fetched.identity:
                job.warn(
                    f"{spec.own_name} gets another image than the one that wrote its data: {spec.image} came"
                    " from no registry, and means another one on"
                    f" {context.services.cluster.called(node_uid)}."
                    " To keep an image in backups, deploy it after  stratoswarm image push IMAGE"
                )
    return tuple(found)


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
    workloads = [row.spec.name for unit in units for row, _ in unit.members]
    context.services.transfers.jobs.refuse_busy(workloads)
    pool, wanted = pool_of(cluster), node if request.workload else None
    moves = [(unit, move_plans.target_for(cluster, pool, unit, wanted)) for unit in units]
    for unit, target in moves:
        await _record(context, unit.name, f"migrate --to {target.name}", unit.source.name)

    async def work(job: Job) -> None:
        for unit, target in moves:
            await Move(_steps(context), unit, target, job).run()
        if not request.workload:
            await _drain(context, node)

    name = f"the move of {units[0].name}" if request.workload else f"the drain of {node.name}"
    return start_job(context, name, workloads, work)


def _requested_units(context: Context, request: MoveRequest, target: NodeRecord) -> list[Unit]:
    cluster = context.services.cluster
    application = application_named(cluster, to_node_name(request.workload) or "")
    if application and any(row.stopping for row in application.workloads):
        name = application.name
        hint = (
            f"deploy it, and then move it;  or  stratoswarm volume backup {name} {name}.tar"
            f" && stratoswarm volume restore {name}.tar --to {target.name} --replace"
        )
        raise invalid_request(
            f"{name} is stopped, and only what runs can show that it works after a move", hint
        )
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
        earlier = " && ".join(filter(None, (move_plans.removal(unit, node) for node in others)))
        hint = f"nothing needs to move; its earlier data can go:  {earlier}"
        raise invalid_request(
            f"{unit.name} is on {target.name} already", hint if earlier else "nothing needs to move"
        )
    return [] if unit is None else [unit]


async def _drain(context: Context, node: NodeRecord) -> None:
    """Drain a node whose volumes have moved, unless it got new ones meanwhile."""
    cluster = context.services.cluster
    if new := move_plans.units_on(cluster, cluster.nodes[node.node_uid]):
        detail = f"{new[0].name} has begun on {node.name} meanwhile, with volumes"
        raise invalid_request(detail, f"stratoswarm nodes drain {node.name}")
    await context.writer.apply(
        SetAvailability(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            node_uid=node.node_uid,
            availability=Availability.DRAINING,
        )
    )
