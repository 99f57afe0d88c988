"""Restores all applications of a lost node on other nodes, from their newest backups that are whole."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim, Purpose
from swarmlet.coordinator.control import lookup, transfers
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.control.deployments.stored_requests import stored_request
from swarmlet.coordinator.control.restores import from_backups
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.backup_folders import scheduled_folders
from swarmlet.coordinator.store import backup_records
from swarmlet.coordinator.transfers import node_data, pins, recovery_plans, restore_plans
from swarmlet.coordinator.transfers.application_lookup import make_origin
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.coordinator.transfers.destinations import lenders_of
from swarmlet.coordinator.transfers.jobs import Job
from swarmlet.coordinator.transfers.node_data import AppOnNode
from swarmlet.coordinator.transfers.recovery_plans import Contents
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import FetchTarget
from swarmlet.model.backups import (
    BackupView,
    FetchRequest,
    RecoverRequest,
    RecoveryState,
    RecoveryView,
    RestoreOptions,
    TransferList,
)
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.warning_classes import Harmless
from swarmlet.transfer.backup_description import read_description
from swarmlet.transfer.backup_parts import Summary

#: The most unusable backups of an application that are named.
_MOST_NOTED = 3


class _Found(NamedTuple):
    """A backup in a folder that a node lends."""

    backup: BackupView
    lender: NodeRecord
    folder: str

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
    if repeated := context.services.transfers.jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    cluster, node = context.services.cluster, await lookup.named_whole(context, ref)
    is_online = node.state in ONLINE
    apps = node_data.lost_on(cluster, node) if is_online else node_data.needing(cluster, node)
    if not apps:
        _refuse_present(context, node)
    wanted = lookup.member_named(context, request.to) if request.to else node if is_online else None
    if wanted and (reason := why_unreachable(cluster, wanted)):
        raise invalid_request(
            reason, "choose a node that is ready; to list the nodes, run  stratoswarm nodes ls"
        )
    if request.folder and not lenders_of(cluster, request.folder, ""):
        raise invalid_request(
            f"no node shares a host folder named {request.folder}", "stratoswarm nodes ls -o wide"
        )
    names, asked = (
        [one.application.name for one in apps],
        {to_node_name(name) or name for name in request.apps},
    )
    if unknown := sorted(asked.difference(names)):
        hint = f"choose one of {few(names, 10)}" if names else "no app is waiting for that node"
        raise invalid_request(
            f"{few(unknown, 3)} is not waiting for {node.name}, so there is nothing to recover", hint
        )
    chosen = [one for one in apps if not asked or one.application.name in asked]
    work = partial(_Recovery(context, node, wanted, request).run, chosen)
    return transfers.start_job(context, f"the recovery of {node.name}", (), work, can_cancel=True)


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
    request: RecoverRequest

    async def run(self, apps: Sequence[AppOnNode], job: Job) -> None:
        backups = await self._backups(job) if any(app.volumes for app in apps) else []
        pool = pool_of(self.context.services.cluster)
        steps = [await self._plan_as_confirmed(app, backups, pool, job) for app in apps]
        views, changes = [step.view for step in steps], list[ChangeView]()
        job.view = replace(job.view, recovery=tuple(views))
        for index, step in enumerate(() if self.request.dry_run else steps):
            if step.view.state is RecoveryState.PLANNED:
                try:
                    changes += await self._carry_out(step, job)
                    views[index] = replace(step.view, state=RecoveryState.RECOVERED)
                except SwarmletError as failure:
                    views[index] = replace(
                        step.view, state=RecoveryState.FAILED, notes=(failure.what, failure.next)
                    )
                job.view = replace(job.view, recovery=tuple(views), changes=tuple(changes))
        job.report(recovery_plans.outcome(self.node, views))
        if failed := [view for view in views if view.state is RecoveryState.FAILED]:
            detail = "; ".join(f"{view.app} was not recovered: {view.notes[0]}" for view in failed)
            raise error(Code.RECOVERY_INCOMPLETE, detail=detail, node=self.node.name, hint=failed[0].notes[1])

    async def _backups(self, job: Job) -> list[_Found]:
        """Return the backups in all folders that have got some, the newest first."""
        context, cluster, found = self.context, self.context.services.cluster, list[_Found]()
        folders = await context.reader.read(backup_records.folders) | scheduled_folders(cluster)
        job.report("looking for backups")
        for folder in sorted({*folders, self.request.folder} - {""}):
            for lender in lenders_of(cluster, folder, ""):
                try:
                    listed = await from_backups.listing(
                        context, FetchRequest(folder=folder, node=lender.name)
                    )
                except SwarmletError as failure:
                    if self.request.dry_run or lender.node_uid != self.node.node_uid:  # said with the plan
                        job.warn(Harmless.STATE.note(failure.fields.get("detail") or failure.what))
                else:
                    found += (_Found(backup, lender, folder) for backup in listed.items)
        return sorted(found, key=lambda one: -one.backup.made_ms)

    async def _plan_as_confirmed(
        self, app: AppOnNode, backups: Sequence[_Found], pool: NodePool, job: Job
    ) -> _Step:
        """Plan an application with the node and the backup that the user has agreed to, if there are such."""
        name = app.application.name
        if (agreed := next((one for one in self.request.confirmed or () if one.app == name), None)) is None:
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
        cluster, name = self.context.services.cluster, app.application.name
        skipped = RecoveryView(app=name, state=RecoveryState.SKIPPED)
        if why := recovery_plans.why_left(app, is_named=bool(self.request.apps)):
            return _Step(app, replace(skipped, notes=(why,)))
        notes: list[str] = []
        usable = await self._newest_usable(app, backups, notes, job) if app.volumes else None
        if app.volumes and usable is None:
            return _Step(app, replace(skipped, notes=(*notes, recovery_plans.why_no_backup(cluster, app))))
        target = recovery_plans.target_for(cluster, pool, app, self.node, wanted)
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
                if not (why := recovery_plans.why_unusable(self.context.services.cluster, app, contents)):
                    return found, contents
            notes += [why] * (len(notes) < _MOST_NOTED)
        return None

    def _read_contents(self, app: AppOnNode, summary: Summary) -> Contents:
        """Return what a backup has for an application, or raise why it has nothing."""
        cluster, described = self.context.services.cluster, read_description(summary)
        if summary.manifest.name != app.application.name:
            raise invalid_request(f"{summary.file} is a backup of another app", "choose another backup")
        specs = deploy.name_specs(cluster, described.deployment)
        owners = restore_plans.owners_of(cluster, specs, (tree.name for tree in described.volumes))
        return Contents(summary, specs, restore_plans.list_keys(owners))

    def _refuse_newer_data(self, app: AppOnNode) -> None:
        """Refuse to go on if the node or the lost volumes have come back since the plan was made."""
        if self.node.state not in ONLINE:
            _refuse_present(self.context, self.node)
            return
        cluster, name = self.context.services.cluster, app.application.name
        lost = node_data.lost_on(cluster, cluster.nodes.get(self.node.node_uid, self.node))
        if not any(one.application.name == name and one.volumes.keys() >= app.volumes.keys() for one in lost):
            raise invalid_request(f"the volumes of {name} are no longer lost", "stratoswarm volume ls")

    async def _carry_out(self, step: _Step, job: Job) -> tuple[ChangeView, ...]:
        context = dataclasses.replace(self.context, key=f"{self.context.key} {step.view.app}")
        guard, cluster = partial(self._refuse_newer_data, step.app), context.services.cluster
        guard()
        await transfers.record(context, step.view.app, f"nodes recover {self.node.name}", step.view.to)
        if step.found is None:
            nodes = recovery_plans.pins_for(step.app, self.node, lookup.member_named(context, step.view.to))
            request = pins.pinned(
                stored_request(cluster, step.app.application.workloads, nodes.keys()), nodes
            )
            return (await deploy.deploy(context, request, Occasion(Aim(Purpose.RESTORE)))).items
        options = RestoreOptions(to=step.view.to, replace=True, only=step.only)
        async with from_backups.opened(context, step.found.lender, step.found.target, job) as source:
            await from_backups.run(context, source, options, job, guard)
        return job.view.changes
