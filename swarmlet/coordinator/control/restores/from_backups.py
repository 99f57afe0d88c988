"""Restores a backup that is in a lent folder or was uploaded, as a job of the coordinator."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from functools import partial
from typing import Final

import msgspec

from swarmlet.coordinator.apps.operations import OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import lookup, operations, transfers
from swarmlet.coordinator.control.contents import Incoming
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets import places
from swarmlet.coordinator.control.images import pushed
from swarmlet.coordinator.control.restores import exchange
from swarmlet.coordinator.control.restores.placement import Restore
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.backup_records import damage_record
from swarmlet.coordinator.transfers import backup_sources, node_copy
from swarmlet.coordinator.transfers.backup_sources import BackupSource
from swarmlet.coordinator.transfers.backup_upload import BackupUpload
from swarmlet.coordinator.transfers.backups import PATIENCE_S, describe_backup, lender_of, list_backups
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import (
    Ahead,
    BackupFile,
    FetchTarget,
    InstallTarget,
    Owner,
    ReceiveTarget,
    VolumesPart,
)
from swarmlet.model.backup_layout import BEFORE_DEPLOY
from swarmlet.model.backups import (
    BACKUP_NAME,
    MOST_LISTED,
    BackupList,
    FetchRequest,
    FolderRestoreRequest,
    RestoreOptions,
    RestorePlan,
    RestoreRequest,
    TransferList,
    UploadView,
)
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import DeployRequest, ImageRequest
from swarmlet.model.warning_classes import WarningText
from swarmlet.model.workload import WorkloadSpec
from swarmlet.transfer.archive import Manifest
from swarmlet.transfer.restore import restore
from swarmlet.transfer.restore_choices import check_options

#: Seconds in which a node deletes what it has received of a restore that was cancelled.
_DISCARD_S: Final = 10.0


class Task(msgspec.Struct, frozen=True):
    """The restore of the backup with a ``name``, which is in a ``place`` or else was uploaded."""

    name: str
    options: RestoreOptions
    place: FetchRequest | None = None


async def listing(context: Context, request: FetchRequest, name: str = "") -> BackupList:
    """List the backups in a lent folder, as its node names them; at least those with a name."""
    try:
        lender = lender_of(context.services.cluster, request)
    except SwarmletError as failure:
        if failure.code != Code.TRANSFER_FAILED:
            raise
        detail = f"the backups in {request.folder} cannot be listed: {failure.fields['detail']}"
        raise invalid_request(detail, "bring that node back online, or choose another host folder") from None
    items, damaged = [], context.services.cluster.damaged_backups
    for view in await list_backups(context.services.transfers.steps, lender, request.folder, name):
        is_damaged = (lender.node_uid, request.folder, view.app, view.made_ms // 1000) in damaged
        items.append(msgspec.structs.replace(view, verified=False) if is_damaged else view)
    return BackupList(items=tuple(items[:MOST_LISTED]))


@contextlib.asynccontextmanager
async def opened(
    context: Context, lender: NodeRecord, wanted: FetchTarget, job: Job, *, early: bool = False
) -> AsyncIterator[BackupSource]:
    """Yield a backup of a lent folder for a block; once it was found whole, unless ``early``."""
    parts = context.services.transfers
    try:
        async with backup_sources.in_folder(parts.steps, lender, wanted, job, early=early) as source:
            yield source
    except SwarmletError as failure:
        if failure.code == Code.VOLUME_BACKUP_DAMAGED:
            await _record_damage(context, lender, wanted.folder, failure.fields.get("path", "")[:255])
        raise


async def _record_damage(context: Context, lender: NodeRecord, folder: str, name: str) -> None:
    """Record a damaged backup in the audit log: the nodes whose volumes are in it may be offline."""
    damaged, view = (
        context.services.cluster.damaged_backups,
        describe_backup(name, BackupFile(0, verified=False)),
    )
    if view and (backup := (lender.node_uid, folder, view.app, view.made_ms // 1000)) not in damaged:
        damaged.add(backup)
        with contextlib.suppress(SwarmletError):  # the damage is the failure to report
            await transfers.record(context, name, damage_record(*backup), lender.name)


async def from_folder(context: Context, ref: str, request: FolderRestoreRequest) -> TransferList:
    """Begin to restore the backup with this name, or the last one of the application with this name."""
    if repeated := await operations.find_repeated(context):
        return repeated
    _check(context, request)
    name, cluster = ref[:255], context.services.cluster
    if cluster.apps.find_fleet(name):
        name = at_node(name, places.enter_for_data(context, name, request.to)[0].services.cluster.place)
    if request.folder == BEFORE_DEPLOY and not request.node:
        request = msgspec.structs.replace(request, node=name.partition(AT_NODE)[2] or request.to)
    lender = lender_of(cluster, request)
    await transfers.record(context, name, f"volume restore --folder {request.folder}", lender.name)
    return await _begin(context, Task(name, request, FetchRequest(folder=request.folder, node=lender.name)))


async def _begin(context: Context, task: Task) -> TransferList:
    name = f"the restore of {_app_of(task.name)}"
    return await operations.begin(context, OperationKind.RESTORE_BACKUP, name, task)


async def run(context: Context, task: Task, job: Job) -> None:
    """Restore a backup. An upload stays after a dry run or a failure, for another try."""
    name, options, place = task.name, task.options, task.place
    if job.has_committed:
        await exchange.resume(context, job)
    elif place:
        lender, wanted = lender_of(context.services.cluster, place), FetchTarget(name, place.folder)
        async with opened(context, lender, wanted, job, early=not options.dry_run) as source:
            if options.replace and not (options.name or options.dry_run):
                _refuse_other_app(context, name, source.summary.manifest)
            if name != source.summary.file:  # an app's latest backup may soon be another one
                await operations.narrow(context, job, Task(source.summary.file, options, place))
            await restore_source(context, source, options, job)
    elif upload := context.services.transfers.upload:
        with upload.opened(name, whole=True) as file:
            await restore_source(context, await backup_sources.in_file(file, name, job), options, job)
        if not options.dry_run:
            upload.drop()
    else:  # the earlier leader had it
        raise error(Code.TRANSFER_FORGOTTEN, name=job.view.name)


def _refuse_other_app(context: Context, ref: str, manifest: Manifest) -> None:
    """Refuse a backup that would replace another app than the one that its file or the request names."""
    app, inside = _app_of(ref), manifest.origin.app or manifest.name
    is_known = AT_NODE in ref or context.services.cluster.apps.find(ref)
    is_namesake = manifest.origin.app and inside != ref and is_known
    if is_namesake or manifest.name != to_node_name(app):
        detail = f"the file is named after {app}, but contains a backup of {inside}"
        raise invalid_request(detail, f"to restore that app, add  --as {inside}")


async def add_upload(
    context: Context, name: str, offset: int, size: int | None, body: Incoming
) -> UploadView:
    """Add a part of a backup of ``size`` bytes; the first part replaces an earlier upload."""
    if size is None or body.length is None or offset + body.length > size:
        raise invalid_request(
            "the parameter size is missing, or is less than the number of bytes sent", "size=1048576"
        )
    upload = _upload(context)
    if not offset:
        upload.begin(name, size)
    with upload.opened(name, whole=False) as file, contextlib.closing(body.tap()) as tap:
        while True:
            await tap.ready()
            held = await asyncio.to_thread(upload.write, file, offset + body.length - tap.left, tap.pieces())
            if not tap.left or tap.is_cut or held < offset:
                return UploadView(held=held)


async def from_upload(context: Context, name: str, options: RestoreOptions) -> TransferList:
    """Begin to restore the uploaded backup."""
    if repeated := await operations.find_repeated(context):
        return repeated
    _check(context, options)
    _upload(context).opened(name, whole=True).close()
    return await _begin(context, Task(name, options))


def _upload(context: Context) -> BackupUpload:
    parts = context.services.transfers
    parts.upload = parts.upload or BackupUpload(parts.scratch.parent, context.services.clock)
    return parts.upload


def _app_of(name: str) -> str:
    return found[1] if (found := BACKUP_NAME.fullmatch(name)) else name


def _check(context: Context, options: RestoreOptions) -> None:
    check_options(options)
    if options.to:
        lookup.member_named(context, options.to)


async def restore_source(
    context: Context,
    source: BackupSource,
    options: RestoreOptions,
    job: Job,
    guard: Callable[[], None] = lambda: None,
) -> None:
    """Restore a backup within a job; ``guard`` may raise just before anything changes."""
    target = _Target(context, source, job, guard)
    try:
        restored = await restore(source.summary, options, target)
    except asyncio.CancelledError:
        if job.is_cancelled:
            await target.discard()
        raise
    except SwarmletError as failure:
        if failure.code == Code.VOLUME_BACKUP_DAMAGED or target.has_sent:  # else the next try goes on
            await target.discard()
        raise
    if options.dry_run:
        job.view = msgspec.structs.replace(job.view, nodes=restored.nodes)
        job.report(f"{source.summary.file} can be restored")
    else:
        job.view = msgspec.structs.replace(job.view, restored=restored.name)
        job.report(f"restored {source.summary.file} on {few(restored.nodes, 3)}")


@dataclasses.dataclass
class _Target:
    """The cluster for one restore (``transfer/restore.py``)."""

    context: Context
    source: BackupSource
    job: Job
    guard: Callable[[], None]
    #: The name of the transfer to each node, by the node's uid.
    begun: dict[str, str] = dataclasses.field(default_factory=dict)
    #: Whether a node has all of its volumes, and may have written them.
    has_sent: bool = False
    #: The replica of each tree.
    owners: Mapping[str, Owner] = dataclasses.field(default_factory=dict)

    def say(self, text: str) -> None:
        self.job.note(text)

    def warn(self, text: WarningText) -> None:
        self.job.warn(text)

    def in_place(self, deployment: DeployRequest) -> DeployRequest:
        detail = (
            f"{deployment.app} mounts folders with --in-place, which can be allowed only from the command"
            " line on the machine that has them"
        )
        hint = f"stratoswarm volume restore {self.source.summary.file} --folder FOLDER"
        raise error(Code.REQUEST_REFUSED, detail=detail, hint=hint, needs_client="yes")

    async def _checked(self, request: RestoreRequest) -> Restore:
        return await Restore.checked(
            self.context, request, partial(self.context.services.transfers.jobs.extend, self.job)
        )

    async def plan(self, request: RestoreRequest) -> RestorePlan:
        checked = await self._checked(request)
        self.owners = checked.owners
        return checked.plan()

    async def running(self) -> Iterable[WorkloadSpec]:
        cluster = self.context.services.cluster
        return [row.spec for row in cluster.listed.values() if not is_over(cluster, row)]

    async def images(self) -> Mapping[str, str]:
        return {image.name: image.digest for image in await self.context.reader.read(queries.images)}

    async def upload(self, digest: str, size: int) -> None:
        self.job.report("copying the app's files")
        await self.source.store_upload(self.context.services.transfers.steps, digest, size)

    async def send(self, node: str, transfer: str, trees: Mapping[str, str]) -> None:
        steps, record = self.context.services.transfers.steps, lookup.member_named(self.context, node)
        self.begun[record.node_uid] = transfer
        self.job.report(f"copying the data to {node}")
        listed = (tree for tree in self.source.summary.manifest.trees if tree.name in trees)
        sent = tuple((trees[tree.name], tree.in_engine, tree.held) for tree in listed)
        ahead = Ahead(tuple(self.owners[name] for name in trees.values() if name in self.owners), sent)
        # A host folder is written only while its app is stopped.
        target = ReceiveTarget(transfer, ahead=None if any(one.folder for one in ahead.owners) else ahead)
        receiver = backup_sources.unless_down(steps, record, target)
        async with steps.watching(record.node_uid, transfer, self.job.progress):
            sender = self.source.sender(VolumesPart(dict(trees)))
            await self.source.unless_damaged(node_copy.copy(sender, receiver, steps.clock, PATIENCE_S))
        self.has_sent = True

    async def wait_for_check(self) -> None:
        if self.source.check is not None:
            self.job.report(backup_sources.CHECKS)
            await self.source.check

    async def finish(self, request: RestoreRequest, images: Mapping[str, str]) -> tuple[ChangeView, ...]:
        self.guard()
        with self.job.past_cancelling():
            for name, digest in images.items():
                own = dataclasses.replace(self.context, key=f"{self.context.key} {name}")
                await pushed.push(own, ImageRequest(name=name, digest=digest))
            await exchange.commit(await self._checked(request), self.job, self.guard)
        return self.job.view.changes

    async def discard(self) -> None:
        """Let the nodes delete what they have received."""
        for node_uid, transfer in self.begun.items():
            with contextlib.suppress(SwarmletError, TimeoutError):
                async with asyncio.timeout(_DISCARD_S):
                    await self.context.services.transfers.steps.change_volumes(
                        node_uid, InstallTarget(transfer)
                    )
