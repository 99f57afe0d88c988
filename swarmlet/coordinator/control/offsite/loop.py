"""Starts an off-site copy when one is due, after writing the cluster's own backup into its folder."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import IO, Final

from swarmlet.coordinator.apps.operations import Claim
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.offsite.timing import RETRY_MS, is_due
from swarmlet.coordinator.control.workloads.scaling import trigger
from swarmlet.coordinator.state.offsite_copier import copier_of
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.transfers.application_lookup import make_origin
from swarmlet.coordinator.transfers.backups import copy_to_lender, write_archive
from swarmlet.coordinator.transfers.local_end import local_end
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.link.stream_targets import ArchiveTarget
from swarmlet.model.backup_layout import CLUSTER, CLUSTER_FILE, CLUSTER_TREE, COORDINATOR
from swarmlet.model.membership import NodeState
from swarmlet.model.notes import Note
from swarmlet.model.offsite_workload import PASSPHRASE
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import unwritable
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.tree_reader import Item

LOOK_S: Final = 5.0
#: The backups of the cluster that stay in the folder; the copies keep older ones.
_KEEP: Final = 2
_SUBJECT: Final = "the backup of the cluster"

logger = logging.getLogger(__name__)


async def run(services: Services) -> None:
    """Start copies until cancelled."""
    context, transfers = Context.of_coordinator(services, Role.ADMIN), services.transfers
    while True:
        await asyncio.sleep(LOOK_S)
        if (row := copier_of(services.cluster)) is None:
            transfers.failed_cluster_backup = None
        elif not transfers.is_backing_up and is_due(services.cluster, row, context.now_ms()):
            node = services.cluster.nodes[services.cluster.latest(row.workload_id)[0].node_uid]
            if node.state is NodeState.READY and services.cluster.has_said_hello(node.node_uid):
                await _begin_copy(context, row, node)


async def _begin_copy(context: Context, row: WorkloadRecord, node: NodeRecord) -> None:
    """Back up the cluster and start a copy; without that backup the others are still worth copying."""
    transfers, folder = context.services.transfers, (row.spec.folders or ())[0].name
    job = transfers.jobs.add(f"{CLUSTER} {context.now_ms()}", _SUBJECT, Claim())
    await transfers.jobs.ended(transfers.jobs.launch(job, partial(_back_up, context, node, folder)))
    summary = f"{_SUBJECT} failed, so the off-site copies lack its newest secrets and settings"
    transfers.failed_cluster_backup = (
        Note("backup:cluster", summary, job.view.stage) if job.view.code else None
    )
    try:
        await trigger(context, row.workload_id)
    except SwarmletError as failure:
        logger.warning("failed to start an off-site copy", extra={"why": failure.what})
        # The copy stays due, and each try replaces one of the cluster's backups in the folder.
        await asyncio.sleep(RETRY_MS / 1000)


async def _back_up(context: Context, node: NodeRecord, folder: str, job: Job) -> None:
    from swarmlet.coordinator.backups import backup  # noqa: PLC0415 - most clusters never need it

    services, made_ms = context.services, context.now_ms()
    if (secret := await context.reader.read(queries.secret, PASSPHRASE)) is None:
        raise invalid_request(f"the secret {PASSPHRASE} was removed", "stratoswarm offsite on URL")
    passphrase, cluster = services.keys.unseal(secret.value, "secret", PASSPHRASE), await services.overview()
    options = backup.BackupOptions(
        Path(cluster.directory), lambda: passphrase, services.clock, endpoints=cluster.endpoints
    )
    path = services.transfers.scratch / CLUSTER_FILE

    def write() -> IO[bytes]:
        try:
            path.parent.mkdir(mode=0o700, exist_ok=True)
            backup.write_backup(options, str(path))
            return path.open("rb")
        except OSError as failure:
            raise unwritable(str(path.parent), failure) from failure
        finally:
            path.unlink(missing_ok=True)

    job.report("writing the backup")
    with await in_thread(write) as file:
        sources = {COORDINATOR: local_end(partial(_send, file, made_ms))}
        archive = ArchiveTarget(
            CLUSTER, folder, (COORDINATOR,), made_ms, _KEEP, origin=make_origin(services.cluster, CLUSTER)
        )
        await copy_to_lender(services.transfers.steps, sources, node, archive, job)
        written = await write_archive(services.transfers.steps, node, archive, job)
    job.report(f"wrote {written.path} on {node.name}")


def _send(file: IO[bytes], made_ms: int, channel: Channel) -> None:
    size, mtime = os.fstat(file.fileno()).st_size, made_ms // 1000

    def chunks() -> Iterator[bytes]:
        return (os.pread(file.fileno(), CHUNK, offset) for offset in range(0, size, CHUNK))

    root = Item(Entry(b"", EntryKind.DIRECTORY, 0o700, mtime=mtime))
    entry = Entry(CLUSTER_FILE.encode(), EntryKind.FILE, 0o600, mtime=mtime, size=size, holes=b"")
    sender = Sender(channel, COORDINATOR)
    sender.begin_pass(size)
    sender.send_tree(Tree(CLUSTER_TREE), (root, Item(entry, chunks)))
    sender.finish(whole=True)
