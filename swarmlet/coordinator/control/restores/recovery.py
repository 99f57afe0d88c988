"""Restores all applications of a lost node on other nodes, from their newest backups that are whole."""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable, Sequence
from functools import partial
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import OperationKind
from swarmlet.coordinator.apps.records import Aim, Purpose
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import lookup, operations, transfers
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.control.deployments.stored_requests import stored_request
from swarmlet.coordinator.control.restores import exchange, from_backups
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.backup_folders import scheduled_folders
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import find_place, list_views
from swarmlet.coordinator.store import backup_records
from swarmlet.coordinator.transfers import node_data, pins, recovery_plans, restore_plans
from swarmlet.coordinator.transfers.application_lookup import make_origin
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.coordinator.transfers.destinations import lenders_of
from swarmlet.coordinator.transfers.node_data import AppOnNode
from swarmlet.coordinator.transfers.recovery_plans import Contents
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import FetchTarget
from swarmlet.model.backups import (
    BackupView,
    ConfirmedRecovery,
    FetchRequest,
    RecoverRequest,
    RecoveryState,
    RecoveryView,
    RestoreOptions,
    TransferList,
)
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.warning_classes import Harmless
from swarmlet.transfer.backup_description import read_description
from swarmlet.transfer.backup_parts import Summary

#: The most unusable backups of an application that are named.
_MOST_NOTED = 3


class Task(msgspec.Struct, frozen=True):
    """The recovery of some ``apps`` of a node, which ``is_online`` if it has only lost their volumes."""

    node_uid: str
    is_online: bool
    apps: tuple[str, ...]
    request: RecoverRequest


class _Found(NamedTuple):
    """A backup in a folder that a node lends."""

    backup: BackupView
    lender: NodeRecord
    folder: str

    @property
    def key(self) -> tuple[str, str, str]:
        return self.lender.node_uid, self.folder, self.backup.name

    @property
    def target(self) -> FetchTarget:
        return FetchTarget(self.backup.name, self.folder)


class _Step(NamedTuple):
    """The recovery of one application; without a backup only its pins change."""

    app: AppOnNode
    view: RecoveryView
    found: _Found | None = None
    only: tuple[str, ...] = ()


async def recover(context: Context, ref: str, request: RecoverRequest) -> TransferList:
    """Begin to recover the applications of a node that is down, was removed, or has lost their volumes."""
    if repeated := await operations.find_repeated(context):
        return repeated
    cluster, node = context.services.cluster, await lookup.named_whole(context, ref)
    is_online = node.state in ONLINE
    apps = _list_waiting(cluster, node, is_online=is_online)
    if not apps:
        _refuse_present(context, node)
    if not apps and (views := list_views(cluster, node.node_uid)):
        raise invalid_request(
            f"the data of {views[0].app.name} on {node.name} can only go to the device that takes its place",
            f"run  stratoswarm cluster create-join-token --replace {node.name}  and recover the new device",
        )
    wanted = lookup.member_named(context, request.to) if request.to else node if is_online else None
    if wanted and (reason := why_unreachable(cluster, wanted)):
        raise invalid_request(
            reason, "choose a node that is ready; to list the nodes, run  stratoswarm nodes ls"
        )
    if request.folder and not lenders_of(cluster, request.folder, ""):
        raise invalid_request(
            f"no node shares a host folder named {request.folder}", "stratoswarm nodes ls -o wide"
        )
    names = [one.application.name for one in apps]
    own = {one.specs[0].app: one.application.name for one in apps if one.application.place}
    asked = {own.get(name) or to_node_name(name) or name for name in request.apps}
    if unknown := sorted(asked.difference(names)):
        hint = f"choose one of {few(names, 10)}" if names else "no app is waiting for that node"
        raise invalid_request(
            f"{few(unknown, 3)} is not waiting for {node.name}, so there is nothing to recover", hint
        )
    task = Task(node.node_uid, is_online, tuple(one for one in names if not asked or one in asked), request)
    return await operations.begin(context, OperationKind.RECOVER, f"the recovery of {node.name}", task)


async def run(context: Context, task: Task, job: Job) -> None:
    """Recover the applications of a node, one after the other."""
    node, to = await lookup.node(context, task.node_uid), task.request.to
    wanted = lookup.member_named(context, to) if to else node if task.is_online else None
    await _Recovery(context, node, wanted, task).run(job)


def _list_waiting(cluster: ClusterState, node: NodeRecord, *, is_online: bool) -> Sequence[AppOnNode]:
    return node_data.lost_on(cluster, node) if is_online else node_data.needing(cluster, node)


def _refuse_present(context: Context, node: NodeRecord) -> None:
    """Refuse to recover a node that may still run its work, with newer data than any backup has."""
    state = context.services.cluster.nodes.get(node.node_uid, node).state
    if state in ONLINE:
        raise invalid_request(
            f"{node.name} is {state.in_words}, and only a node that is down or has lost an app's volumes can"
            " be recovered",
            "if it has just failed, wait until it shows as down; to move the node's workloads with their"
            f" current data, run  stratoswarm nodes drain {node.name}",
        )


@dataclasses.dataclass
class _Recovery:
    context: Context
    node: NodeRecord
    wanted: NodeRecord | None
    task: Task

    @property
    def request(self) -> RecoverRequest:
        return self.task.request

    async def run(self, job: Job) -> None:
        if job.has_committed:  # the first of the planned apps was being restored
            view = next(one for one in job.view.recovery if one.state is RecoveryState.PLANNED)
            await self._record(view, exchange.resume(self._context_for(view), job), job)
        steps = await self._plan_rest(job)
        for step in () if self.request.dry_run else steps:
            if step.view.state is RecoveryState.PLANNED:
                await self._record(step.view, self._carry_out(step, job), job)
        views = job.view.recovery
        job.report(recovery_plans.outcome(self.node, views))
        if failed := [view for view in views if view.state is RecoveryState.FAILED]:
            detail = "; ".join(f"{view.app} was not recovered: {view.notes[0]}" for view in failed)
            raise error(Code.RECOVERY_INCOMPLETE, detail=detail, node=self.node.name, hint=failed[0].notes[1])

    async def _plan_rest(self, job: Job) -> list[_Step]:
        """Plan the applications that have no result yet; what an earlier leader has planned stays."""
        cluster, views = self.context.services.cluster, {one.app: one for one in job.view.recovery}
        planned = {name: one for name, one in views.items() if one.state is RecoveryState.PLANNED}
        names = planned.keys() if views else dict.fromkeys(self.task.apps).keys()
        waiting = _list_waiting(cluster, self.node, is_online=self.task.is_online)
        apps = [one for name in names for one in waiting if one.application.name == name]
        # A folder may have more backups of a fleet than one list has.
        prefixes = {app.application.name if app.application.place else "" for app in apps if app.volumes}
        backups = [
            *{one.key: one for name in sorted(prefixes) for one in await self._backups(job, name)}.values()
        ]
        backups.sort(key=lambda one: -one.backup.made_ms)
        agreed, pool = {one.app: one for one in self.request.confirmed or ()} | planned, pool_of(cluster)
        steps = [
            await self._plan_as_confirmed(app, agreed.get(app.application.name), backups, pool, job)
            for app in apps
        ]
        gone = (f"it no longer waits for {self.node.name}",)
        views |= {name: RecoveryView(app=name, state=RecoveryState.SKIPPED, notes=gone) for name in names}
        views |= {step.view.app: step.view for step in steps}
        job.view = replace(job.view, recovery=tuple(views.values()))
        return steps

    async def _record(self, view: RecoveryView, work: Awaitable[None], job: Job) -> None:
        """Recover one application, and store the result before the next one begins."""
        earlier, steps = job.view.changes, self.context.services.transfers.steps
        try:
            await work
            view = replace(view, state=RecoveryState.RECOVERED)
        except SwarmletError as failure:
            view = replace(view, state=RecoveryState.FAILED, notes=(failure.what, failure.next))
        views = tuple(view if one.app == view.app else one for one in job.view.recovery)
        changes = {one.workload_id: one for one in (*earlier, *job.view.changes)}
        job.view = replace(job.view, recovery=views, changes=tuple(changes.values()))
        await steps.put(steps.seal_plan(job))

    def _find_place(self, app: AppOnNode) -> ClusterState:
        return find_place(self.context.services.cluster, app.application.workloads[0])

    def _context_for(self, view: RecoveryView) -> Context:
        return dataclasses.replace(self.context, key=f"{self.context.key} {view.app}")

    async def _backups(self, job: Job, name: str) -> list[_Found]:
        """Return the backups in all folders that have got some; at least those with a name."""
        context, cluster, found = self.context, self.context.services.cluster, list[_Found]()
        folders = await context.reader.read(backup_records.folders) | scheduled_folders(cluster)
        job.report("looking for backups")
        for folder in sorted({*folders, self.request.folder} - {""}):
            for lender in lenders_of(cluster, folder, ""):
                try:
                    listed = await from_backups.listing(
                        context, FetchRequest(folder=folder, node=lender.name), name
                    )
                except SwarmletError as failure:
                    if self.request.dry_run or lender.node_uid != self.node.node_uid:  # said with the plan
                        job.warn(Harmless.STATE.note(failure.fields.get("detail") or failure.what))
                else:
                    found += (_Found(backup, lender, folder) for backup in listed.items)
        return found

    async def _plan_as_confirmed(
        self,
        app: AppOnNode,
        agreed: ConfirmedRecovery | RecoveryView | None,
        backups: Sequence[_Found],
        pool: NodePool,
        job: Job,
    ) -> _Step:
        """Plan an application with the node and the backup that the user has agreed to, if there are such."""
        name = app.application.name
        if agreed is None:
            return await self._plan(app, backups, pool, job, self.wanted)
        named = [one for one in backups if one.backup.name == agreed.backup]
        step = await self._plan(app, named, pool, job, lookup.member_named(self.context, agreed.to))
        view = step.view
        if (view.state, view.to, view.backup) == (RecoveryState.PLANNED, agreed.to, agreed.backup):
            return step
        why = "; ".join((f"the plan to restore it on {agreed.to} no longer holds", *view.notes))
        notes = why, "run the recovery again to get a new plan"
        return _Step(app, RecoveryView(app=name, state=RecoveryState.FAILED, notes=notes))

    async def _plan(
        self, app: AppOnNode, backups: Sequence[_Found], pool: NodePool, job: Job, wanted: NodeRecord | None
    ) -> _Step:
        cluster, name = self._find_place(app), app.application.name
        skipped = RecoveryView(app=name, state=RecoveryState.SKIPPED)
        if why := recovery_plans.why_left(app, is_named=bool(self.request.apps)):
            return _Step(app, replace(skipped, notes=(why,)))
        notes: list[str] = []
        usable = await self._newest_usable(app, backups, notes, job) if app.volumes else None
        if app.volumes and usable is None:
            return _Step(app, replace(skipped, notes=(*notes, recovery_plans.why_no_backup(cluster, app))))
        target = (
            self.node if cluster.place else recovery_plans.target_for(cluster, pool, app, self.node, wanted)
        )
        if isinstance(target, str):
            return _Step(app, replace(skipped, notes=(*notes, target)))
        notes += pins.notes_of(app.specs, recovery_plans.pins_for(app, self.node, target))
        view = replace(skipped, state=RecoveryState.PLANNED, to=target.name, notes=tuple(notes))
        if usable is None:
            return _Step(app, view)
        found, contents = usable
        only, more = recovery_plans.extent(cluster, app, contents, found.folder)
        summary = contents.summary
        view = replace(view, backup=summary.file, made_ms=summary.manifest.made_ms, notes=(*notes, *more))
        return _Step(app, view, found, only)

    async def _newest_usable(
        self, app: AppOnNode, backups: Sequence[_Found], notes: list[str], job: Job
    ) -> tuple[_Found, Contents] | None:
        """Return the newest backup that is whole and has the lost volumes; add a note for each newer one."""
        origin = make_origin(self.context.services.cluster, app.application.title)
        named = (one for one in backups if one.backup.app == app.application.name)
        for found in (one for one in named if one.backup.origin.may_be(origin)):
            try:
                async with from_backups.opened(self.context, found.lender, found.target, job) as source:
                    contents = self._read_contents(app, source.summary)
            except SwarmletError as failure:
                why = failure.what
            else:
                if not (why := recovery_plans.why_unusable(self._find_place(app), app, contents)):
                    return found, contents
            notes += [why] * (len(notes) < _MOST_NOTED)
        return None

    def _read_contents(self, app: AppOnNode, summary: Summary) -> Contents:
        """Return what a backup has for an application, or raise why it has nothing."""
        cluster, described = self._find_place(app), read_description(summary)
        if summary.manifest.name != app.application.name:
            raise invalid_request(f"{summary.file} is a backup of another app", "choose another backup")
        specs = deploy.name_specs(cluster, described.deployment)
        trees = (tree.name for tree in described.volumes)
        owners = restore_plans.owners_of(cluster, described.deployment, specs, trees)
        return Contents(summary, specs, restore_plans.list_keys(owners))

    def _refuse_newer_data(self, app: AppOnNode) -> None:
        """Refuse to go on if the node or the lost volumes have come back since the plan was made."""
        if not self.task.is_online:
            _refuse_present(self.context, self.node)
            return
        cluster, name = self.context.services.cluster, app.application.name
        lost = node_data.lost_on(cluster, cluster.nodes.get(self.node.node_uid, self.node))
        if not any(one.application.name == name and one.volumes.keys() >= app.volumes.keys() for one in lost):
            raise invalid_request(f"the volumes of {name} are no longer lost", "stratoswarm volume ls")

    async def _carry_out(self, step: _Step, job: Job) -> None:
        context = self._context_for(step.view)
        guard, cluster = partial(self._refuse_newer_data, step.app), context.services.cluster
        guard()
        await transfers.record(context, step.view.app, f"nodes recover {self.node.name}", step.view.to)
        if step.found is None:
            nodes = recovery_plans.pins_for(step.app, self.node, lookup.member_named(context, step.view.to))
            request = pins.pinned(
                stored_request(cluster, step.app.application.workloads, nodes.keys()), nodes
            )
            deployed = await deploy.deploy(context, request, Occasion(Aim(Purpose.RESTORE)))
            job.view = replace(job.view, changes=deployed.items)
            return
        # The backup is one of this app in this cluster, so its privileges were granted before.
        options = RestoreOptions(to=step.view.to, replace=True, only=step.only, privileged=True)
        async with from_backups.opened(context, step.found.lender, step.found.target, job) as source:
            await from_backups.restore_source(context, source, options, job, guard)
