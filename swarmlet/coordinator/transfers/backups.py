"""Sends the parts of an application's backup, and writes backups into folders that nodes lend."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.lost_volumes import loss_of
from swarmlet.coordinator.state.names import has_foreign_data
from swarmlet.coordinator.state.offsite_copier import misses_folder
from swarmlet.coordinator.state.targets import serves
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    make_origin,
    owners_by_node,
    volumes_on,
)
from swarmlet.coordinator.transfers.destinations import candidates, not_lent
from swarmlet.coordinator.transfers.folder_guard import commands_sealed, reserve_folder
from swarmlet.coordinator.transfers.host_folders import refuse_shared
from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import data_images, for_backup, version_warnings
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import (
    ArchiveTarget,
    BackupFile,
    BackupsTarget,
    ExportTarget,
    MarkTarget,
    Owner,
    ReceiveTarget,
    Written,
)
from swarmlet.model.backup_layout import COORDINATOR, protection_warning
from swarmlet.model.backups import (
    BACKUP_NAME,
    BackupRequest,
    BackupView,
    FetchRequest,
    FolderRestoreRequest,
    refuse_updated,
)
from swarmlet.model.in_place import describe_foreign_data, list_foreign_data
from swarmlet.model.membership import ONLINE, NodeState
from swarmlet.model.names import few
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.sizes import amount
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Verified
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import keeps_running

#: Seconds for which a backup or a restore waits for a node whose connection ended.
PATIENCE_S: Final = 300.0


def why_unreachable(cluster: ClusterState, node: NodeRecord) -> str:
    """Return why volumes cannot be copied from a node or to it now; empty when they can."""
    if node.state not in ONLINE:
        return f"{node.name} is {node.state}"
    if not cluster.has_said_hello(node.node_uid):
        return f"{node.name} has not connected since the coordinator started"
    return ""


def list_gaps(cluster: ClusterState, application: Application) -> list[str]:
    """Return a sentence for each part of an app's data that a backup lacks, although its file has it."""
    gaps = []
    if stopped := stopped_with_data(cluster, application):
        gaps.append(f"it lacks the volumes of {few(stopped, 5)}, which is stopped")
    if foreign := list_foreign_data([row.spec for row in application.workloads]):
        gaps.append(describe_foreign_data(foreign))
    if absent := sorted(map(cluster.called, application.absent)):
        gaps.append(
            f"it lacks the volumes on {few(absent, 5)}, which is offline. No earlier backup is deleted"
        )
    if idle := without_command(cluster, application):
        gaps.append(
            f"the backup command of {few(idle, 5)} is skipped: it needs a running replica. No earlier backup"
            " is deleted"
        )
    return gaps


def backup_warnings(cluster: ClusterState, application: Application) -> tuple[WarningText, ...]:
    """Return the versions that a backup has, and the volumes that it leaves out since nothing uses them."""
    owners = owners_by_node(cluster, application._replace(absent=frozenset()))
    warnings: list[WarningText] = []
    every = [owner for on_node in owners.values() for owner in on_node]
    copied = {volume.key for node in cluster.list_keepers() for volume in volumes_on(node, every)}
    first = application.workloads[0]
    ids = cluster.names.of_instance(first.instance) or {first.workload_id}
    specs = (cluster.workloads[key].spec for key in ids)
    own_names = {one.name: one.own_name for one in specs if not has_foreign_data(cluster, one.name, one.app)}
    stopped = stopped_with_data(cluster, application)
    left_out = {
        f"{own_names[volume.workload]}/{volume.name}{f' of replica {volume.replica}' * bool(volume.replica)}"
        for node in cluster.list_keepers()
        for volume in volumes_of(node)
        if volume.workload in own_names and volume.key not in copied and not volume.folder
        if own_names[volume.workload] not in stopped
    }
    if left_out:
        warnings.append(
            Harmless.AS_WRITTEN.note(
                f"the backup does not include {few(sorted(left_out), 10)}: it covers only the volumes of the"
                f" current replicas of {application.name}; deploy the missing replicas to include their"
                " volumes"
            )
        )
    return (*warnings, *version_warnings(cluster, application))


def without_command(cluster: ClusterState, application: Application) -> list[str]:
    """Return the services that have a backup command, and a replica that should run it and does not run."""
    names = []
    for row in filter(serves, application.workloads):
        records = cluster.latest(row.workload_id)
        numbers = records.keys() if row.spec.mode is Mode.DAEMON else row.numbers
        is_down = any(n not in records or records[n].state is not AssignmentState.RUNNING for n in numbers)
        if is_down and (backup := cluster.whole_spec(row.workload_id).backup) and backup.command:
            names.append(row.spec.own_name)
    return names


def is_partial(cluster: ClusterState, application: Application) -> bool:
    """Return whether a backup lacks something that earlier ones may have, and so must not push them out."""
    return bool(application.absent or without_command(cluster, application))


def stopped_with_data(cluster: ClusterState, application: Application) -> list[str]:
    """Return the services that do not run, and whose volumes the backup of ``application`` lacks."""
    copied = {row.spec.name for row in application.workloads if not row.is_scaled_to_zero}
    left = (
        row for row in list_members(cluster, application.workloads[0].instance) if row.spec.name not in copied
    )
    return [
        row.spec.own_name
        for row in left
        if keeps_running(row.spec) and cluster.homes.last_used(row.spec.name, 0)
    ]


def why_incomplete(cluster: ClusterState, replicas: Iterable[tuple[WorkloadRecord, int]]) -> str:
    """Return which volume of some replicas cannot be copied; a copy without it must not pass for whole."""
    loss = next(filter(None, (loss_of(cluster, row, number) for row, number in replicas)), None)
    if loss is None:
        return ""
    return (
        f"the volume {name_volume(cluster, loss.volume.key)} is no longer on {cluster.called(loss.node_uid)}"
    )


def senders(steps: Steps, application: Application) -> dict[str, Open]:
    """Return the senders of an application's backup by their names.

    Raises:
        SwarmletError: ``SWL-608``: it has no volumes; ``SWL-576``: some cannot be read now; ``SWL-518``:
            a node is away, for which a backup that has begun waits.
    """
    from swarmlet.coordinator.transfers.description import description_of  # noqa: PLC0415 - rarely needed

    cluster = steps.cluster
    if application.name == OFFSITE_APP:
        detail = f"{application.name} has only a cache, and passwords that must not be stored in a backup"
        raise invalid_request(detail, "keep the recovery sheet of the off-site copies instead")
    if reason := why_incomplete(
        cluster, ((row, number) for row in application.workloads for number in row.numbers)
    ):
        raise error(Code.TRANSFER_FAILED, detail=reason)
    owners = owners_by_node(cluster, application)
    if not owners:
        foreign = list_foreign_data([row.spec for row in application.workloads])
        hint = f"back up {few(foreign, 5)} with another tool" if foreign else "stratoswarm volume ls"
        raise invalid_request(f"no node has a volume of {application.name}", hint)
    found: dict[str, Open] = {COORDINATOR: lambda: description_of(steps, application)}
    for node_uid, on_node in owners.items():
        node = cluster.nodes[node_uid]
        if node.state not in ONLINE or not cluster.has_said_hello(node_uid):
            raise error(
                Code.NODE_UNREACHABLE,
                node=node.name,
                detail="the node is offline, so its volumes cannot be backed up",
            )
        for copied in (owner.folder for owner in on_node if owner.folder and owner.folder.most_bytes):
            refuse_shared(cluster, application.workloads, node, copied.folder)
        found[node.name] = steps.opener(node_uid, make_export(cluster, application, node, on_node))
    return found


def make_export(
    cluster: ClusterState, application: Application, node: NodeRecord, owners: tuple[Owner, ...]
) -> ExportTarget:
    """Return the sender of an application's volumes on one node, or refuse them."""
    _refuse_namesakes(node, owners)
    return ExportTarget(owners, node.name, commands=_commands(cluster, application, node.node_uid))


def _refuse_namesakes(node: NodeRecord, owners: Sequence[Owner]) -> None:
    """Refuse a backup that would have two volumes of one service under one name."""
    for owner in (one for one in owners if one.only):
        own = volumes_on(node, [one for one in owners if one.tree == owner.tree and not one.only])
        for volume in (one for one in own if one.name == owner.only):
            raise invalid_request(
                f"{owner.tree.split('/')[1]} has two volumes named {volume.name}, its own and the app's",
                f"if its own is unused:  stratoswarm volume rm {volume.workload}/{volume.name}",
            )


def _commands(cluster: ClusterState, application: Application, node_uid: str) -> dict[str, tuple[str, ...]]:
    """Return the command before a backup for each running replica on a node that has one."""
    return {
        record.assignment_id: backup.command
        for row in application.workloads
        if (backup := cluster.whole_spec(row.workload_id).backup) and backup.command
        for record in cluster.latest(row.workload_id).values()
        if record.node_uid == node_uid and record.state is AssignmentState.RUNNING
    }


async def mark_backed_up(
    steps: Steps, application: Application, made_ms: int, verified: Verified | None
) -> None:
    """Tell the nodes that answer that their volumes of an application are in a whole backup."""
    for node_uid, owners in owners_by_node(steps.cluster, application).items():
        with contextlib.suppress(SwarmletError):
            await steps.change_volumes(node_uid, MarkTarget(owners, made_ms, verified=verified))


def backed_up_trees(cluster: ClusterState, application: Application) -> tuple[str, ...]:
    """Return the volumes of an application that have had a backup, as a backup names them."""
    trees: list[str] = []
    for node_uid, owners in owners_by_node(cluster, application).items():
        for owner in owners:
            volumes = volumes_on(cluster.nodes[node_uid], [owner])
            trees += (f"{owner.tree}/{volume.name}" for volume in volumes if volume.backed_up_ms)
            if owner.folder and not volumes:  # common storage
                trees.append(f"{owner.tree}/{owner.only}")
    return tuple(trees)


async def list_backups(steps: Steps, lender: NodeRecord, folder: str, name: str = "") -> list[BackupView]:
    """Return the newest backups in a host folder, at least those with a name; raises as :meth:`Steps.ask`."""
    target = BackupsTarget(folder, verified=True, name=name)
    files = await steps.ask(lender.node_uid, target, dict[str, BackupFile])
    return [*filter(None, (describe_backup(name, file) for name, file in files.items()))]


def describe_backup(name: str, file: BackupFile) -> BackupView | None:
    """Return the view of a file, if it has the name of a backup."""
    if found := BACKUP_NAME.fullmatch(name):
        with contextlib.suppress(ValueError):  # its digits are no time
            made_s = int(datetime.fromisoformat(found[2]).timestamp())
            return BackupView(
                name=name,
                app=found[1],
                made_ms=made_s * 1000,
                size=file.size,
                verified=file.verified,
                origin=file.origin,
            )
    return None


def lender_of(
    cluster: ClusterState, request: BackupRequest | FetchRequest | FolderRestoreRequest
) -> NodeRecord:
    """Return the node that lends the folder for a backup.

    Raises:
        SwarmletError: ``SWL-608``: none does, or several do; ``SWL-576``: it cannot be reached now.
    """
    lenders = candidates(cluster, request.folder, request.node)
    if not lenders:
        raise invalid_request(*not_lent(request.folder, request.node))
    if len(lenders) > 1:
        names = few(sorted(node.name for node in lenders), 5)
        best = min(lenders, key=lambda node: node.state is not NodeState.READY)
        raise invalid_request(
            f"{names} all share {request.folder}", f"choose one node, for example with  --node {best.name}"
        )
    if reason := why_unreachable(cluster, lenders[0]):
        raise error(Code.TRANSFER_FAILED, detail=reason)
    return lenders[0]


async def back_up(
    steps: Steps,
    application: Application,
    request: BackupRequest,
    job: Job,
    *,
    is_before_deploy: bool = False,
) -> Written:
    """Write a backup into a lent folder.

    Raises:
        SwarmletError: No backup was written.
    """
    lender, sources = lender_of(steps.cluster, request), senders(steps, application)
    cluster, made_ms = steps.cluster, steps.clock.wall_ms()
    job.warn(*backup_warnings(cluster, application))
    job.lack(list_gaps(cluster, application), is_accepted=bool(request.partial))
    backed_up = backed_up_trees(cluster, application)
    keep, origin = (
        0 if is_partial(cluster, application) else request.keep,
        make_origin(cluster, application.title),
    )
    origin = replace(origin, before_deploy=is_before_deploy)
    archive = ArchiveTarget(
        application.name, request.folder, tuple(sources), made_ms, keep, backed_up, origin
    )
    images = data_images(cluster, application)
    with commands_sealed(cluster, application):
        await copy_to_lender(steps, sources, lender, archive, job)
    refuse_updated(images, data_images(cluster, for_backup(cluster, application)))
    written = await write_archive(steps, lender, archive, job)
    cluster.backups_written_ms[lender.node_uid, request.folder] = steps.clock.wall_ms()
    with job.past_cancelling():
        verified = Verified(lender.node_uid, request.folder)
        await mark_backed_up(steps, application, made_ms, verified)
    if written.protected:
        job.warn(Harmless.KEEPS_MORE.note(protection_warning(written.protected)))
    if misses_folder(cluster, lender.node_uid, request.folder):
        job.warn(
            Harmless.AS_WRITTEN.note(
                f"the off-site copies do not include the host folder {request.folder} on {lender.name}"
            )
        )
    deleted = f"; deleted {few(written.deleted, 3)}" if written.deleted else ""
    job.report(f"wrote {written.path} on {lender.name} ({amount(written.size)}, verified){deleted}")
    return written


async def copy_to_lender(
    steps: Steps, sources: Mapping[str, Open], lender: NodeRecord, archive: ArchiveTarget, job: Job
) -> None:
    """Copy the parts of a backup from their senders to the node that lends a folder."""
    await reserve_folder(steps, archive.name, archive.folder)
    receiver = ReceiveTarget(archive.name, archive.folder, origin=archive.origin)
    for index, (source, sender) in enumerate(sources.items()):
        what = "the configuration" if source == COORDINATOR else f"the data on {source}"
        job.report(f"copying {what}" + ("" if source == lender.name else f" to {lender.name}"))
        job.is_stalled = partial(_is_any_down, steps.cluster, [*sources][index:])
        async with steps.watching(lender.node_uid, archive.name, job.progress):
            await steps.copy(sender, lender.node_uid, receiver, patience_s=PATIENCE_S)
    job.is_stalled = lambda: False


async def write_archive(steps: Steps, lender: NodeRecord, archive: ArchiveTarget, job: Job) -> Written:
    """Let the node that has received the parts of a backup write its file."""
    job.report(f"writing the archive on {lender.name}")
    with job.past_cancelling():
        return await steps.ask(lender.node_uid, archive, Written)


def _is_any_down(cluster: ClusterState, names: Collection[str]) -> bool:
    return any(node.state is NodeState.DOWN and node.name in names for node in cluster.nodes.values())
