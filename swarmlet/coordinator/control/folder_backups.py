"""Lists the backups in a lent folder, and restores one for a caller who cannot carry the file, as a browser.

The file passes through the coordinator's disk, so one such restore runs at a time.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from datetime import datetime
from functools import partial
from typing import IO

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control import lookup, transfers
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.images import pushed
from swarmlet.coordinator.control.transfers import Restore
from swarmlet.coordinator.state.replicas import HEARD_OF
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.transfers import node_copy
from swarmlet.coordinator.transfers.backups import PATIENCE_S, lender_of
from swarmlet.coordinator.transfers.jobs import Job
from swarmlet.coordinator.transfers.local_end import LocalEnd
from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.node_stream import Carrier
from swarmlet.link.stream_targets import BackupsTarget, ReceiveTarget
from swarmlet.model.backups import (
    COORDINATOR,
    BackupList,
    BackupView,
    FetchRequest,
    FolderRestoreRequest,
    RestorePlan,
    RestoreRequest,
    TransferList,
)
from swarmlet.model.in_place import sources_of
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import ImageRequest
from swarmlet.model.sizes import amount
from swarmlet.transfer.archive import Archive, check_archive
from swarmlet.transfer.backup_description import Description, image_warnings, read_description, uploads_of
from swarmlet.transfer.backup_fetch import BACKUP_NAME, MOST_LISTED, write_backup
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.restore_sender import Source, by_node, left_out, send_sources
from swarmlet.transfer.staging import staging, unwritable
from swarmlet.transfer.threads import in_thread


async def listing(context: Context, request: FetchRequest) -> BackupList:
    """List the backups in a lent folder, as its node names them."""
    try:
        lender = lender_of(context.services.cluster, request)
    except SwarmletError as failure:
        if failure.code != Code.TRANSFER_FAILED:
            raise
        detail = f"the backups in {request.folder} cannot be listed: {failure.fields['detail']}"
        raise invalid_request(detail, "bring that node back, or choose another folder") from None
    steps, items = context.services.transfers.steps, []
    for name, size in (
        await steps.ask(lender.node_uid, BackupsTarget(request.folder), dict[str, int])
    ).items():
        if found := BACKUP_NAME.fullmatch(name):
            with contextlib.suppress(ValueError):  # its digits are no time
                made_s = int(datetime.fromisoformat(found[2]).timestamp())
                items.append(BackupView(name=name, app=found[1], made_ms=made_s * 1000, size=size))
    return BackupList(items=tuple(items[:MOST_LISTED]))


async def restore(context: Context, ref: str, request: FolderRestoreRequest) -> TransferList:
    """Begin to restore the backup with this name, or the last one of the application with this name."""
    if repeated := context.services.transfers.jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    if request.to:
        lookup.member_named(context, request.to)
    app = found[1] if (found := BACKUP_NAME.fullmatch(ref)) else ref[:255]
    lender = lender_of(context.services.cluster, request)
    sender = _unless_down(context, lender, await transfers.backup_sender(context, ref, request))
    work = partial(_restore, context, request, app, sender)
    # No workload has this name: it stands for the coordinator's disk.
    return transfers.start_job(context, f"the restore of {app}", [COORDINATOR], work)


async def _restore(context: Context, asked: FolderRestoreRequest, app: str, sender: Open, job: Job) -> None:
    claim = partial(context.services.transfers.jobs.extend, job)
    async with _fetched(context, sender, job) as (name, backup):
        described = await in_thread(partial(read_description, backup, name))
        request = RestoreRequest(
            deployment=described.deployment,
            trees=tuple(tree.name for tree in described.volumes),
            node=asked.to,
            replace=asked.replace,
            identities=described.identities or UNSET,
        )
        trial = replace(request, deployment=replace(request.deployment, dry_run=True))
        _refuse_unexpected(described, app, f"stratoswarm volume restore {name} --folder {asked.folder}")
        plan = (await Restore.checked(context, trial, claim)).plan()
        await in_thread(partial(_store_uploads, context.services.content, backup))
        await _send_volumes(
            context, plan, [Source.of_backup(backup, tree) for tree in described.volumes], job
        )
    await _name_images(context, described.images, job)
    work = await (await Restore.checked(context, replace(request, nodes=plan.nodes), claim)).recorded()
    await work(job)
    job.report(f"{name} is in place on {few(sorted({*plan.nodes.values()}), 3)}")


def _refuse_unexpected(described: Description, app: str, command: str) -> None:
    """Refuse a backup that is not what its name says, or that only the command line may restore."""
    deployment = described.deployment
    names = {deployment.app} if deployment.app else {workload.name for workload in deployment.workloads}
    if {to_node_name(name or "") or "app" for name in names} != {app}:
        detail = f"the file is named after {app}, and has another application"
        raise invalid_request(detail, f"{command} --dry-run  says which")
    if sources_of(deployment.workloads):
        detail = f"{app} mounts folders in place, which only the command line on its machine may permit"
        raise invalid_request(detail, command)


@contextlib.asynccontextmanager
async def _fetched(context: Context, sender: Open, job: Job) -> AsyncIterator[tuple[str, Archive]]:
    """Yield a backup that was found whole, with its name; it is a file without a name meanwhile."""
    services = context.services
    path = str(services.transfers.scratch)

    def take(channel: Channel) -> None:
        with staging(path) as staged:
            receive(channel, staged, on_progress=partial(_report, job, "reads the backup"))

    def check(file: IO[bytes]) -> tuple[str, Archive]:
        with staging(path) as staged:
            name = write_backup(staged, file)
            return name, check_archive(file, name)

    with contextlib.ExitStack() as stack:
        try:
            file = stack.enter_context(tempfile.TemporaryFile(dir=services.transfers.scratch.parent))
            job.report("reads the backup")
            await node_copy.copy(sender, _opener(take), services.clock, PATIENCE_S)
            job.report("checks the backup")
            found = await in_thread(partial(check, file))
        except OSError as failure:
            raise unwritable(path, failure) from failure
        except SwarmletError as failure:
            if failure.code != Code.NO_ROOM_FOR_COPY:
                raise
            detail = f"the coordinator has no room for the backup: {failure.fields['detail']}"
            hint = "on a machine that has, run  stratoswarm volume restore NAME --folder FOLDER"
            raise invalid_request(detail, hint) from None
        finally:
            await asyncio.shield(services.transfers.clear_scratch())
        yield found


def _opener(work: Callable[[Channel], None]) -> Open:
    return lambda: contextlib.nullcontext(LocalEnd(work))


def _unless_down(context: Context, node: NodeRecord, opener: Open) -> Open:
    """Return an opener that fails once its node is down: nobody can end a job that waits for one."""

    def checked() -> contextlib.AbstractAsyncContextManager[Carrier]:
        state = context.services.cluster.nodes.get(node.node_uid, node).state
        if state not in HEARD_OF:
            raise error(Code.TRANSFER_FAILED, detail=f"{node.name} is {state}")
        return opener()

    return checked


def _report(job: Job, stage: str, done: int, size: int) -> None:
    """Say how far a copy is, in tenths: each new stage is logged."""
    job.report(f"{stage}: {min(10, 10 * done // max(1, size)) * 10} % of {amount(size)}")


def _store_uploads(content: Content, backup: Archive) -> None:
    """Store the files and the parts of pushed images that the coordinator lacks. Blocks."""
    for digest, size, read in uploads_of(backup):
        held, is_whole = content.progress_of(digest)
        if not is_whole:
            content.add(digest, held, size, _after(read(), held))


def _after(pieces: Iterable[bytes], offset: int) -> Iterator[bytes]:
    """Yield the bytes of some pieces from an offset on."""
    for piece in pieces:
        if offset < len(piece):
            yield piece[max(0, offset) :]
        offset -= len(piece)


async def _send_volumes(context: Context, plan: RestorePlan, sources: list[Source], job: Job) -> None:
    job.warn(*(left_out(source.tree.name) for source in sources if source.tree.name not in plan.nodes))
    steps = context.services.transfers.steps
    for name, on_node in by_node(plan, sources).items():
        node, stage = lookup.member_named(context, name), f"copies to {name}"
        job.report(stage)
        sender = _opener(partial(send_sources, on_node, partial(_report, job, stage)))
        receiver = _unless_down(context, node, steps.opener(node.node_uid, ReceiveTarget(plan.name)))
        await node_copy.copy(sender, receiver, steps.clock, PATIENCE_S)


async def _name_images(context: Context, images: dict[str, str], job: Job) -> None:
    present = {image.name: image.digest for image in await context.reader.read(queries.images)}
    job.warn(*image_warnings(images, present))
    for name, digest in images.items():
        own = dataclasses.replace(context, key=f"{context.key} {name}")
        await pushed.push(own, ImageRequest(name=name, digest=digest))
