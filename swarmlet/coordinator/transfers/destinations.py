"""Finds where backups go, and reports those that have no folder or are not copied off site. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.offsite_copier import copier_of, copying_node, misses_folder
from swarmlet.coordinator.transfers.application_lookup import Application, application_of
from swarmlet.model import proxy_workload
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.names import few
from swarmlet.model.notes import Note
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.records import NodeRecord
from swarmlet.model.spec import BackupPolicy


def lenders_of(cluster: ClusterState, folder: str, name: str) -> list[NodeRecord]:
    """Return the members that lend a folder; with a ``name``, only that one."""
    return [
        node
        for node in cluster.nodes.values()
        if node.state not in PAST
        and name in {"", node.name}
        and any(lent.path and lent.name == folder for lent in cluster.devices(node.node_uid))
    ]


def not_lent(folder: str, name: str) -> tuple[str, str]:
    """Return that no node lends a folder, or not the one with this ``name``, and how to lend it."""
    who = f"{name} does not share" if name else "no node shares"
    return (
        f"{who} a host folder named {folder}",
        f"on the node that should store the backups, run  swarmlet share {folder}=/PATH",
    )


def candidates(cluster: ClusterState, folder: str, name: str) -> list[NodeRecord]:
    """Return the nodes that a backup could go to; one that is down counts only if all are."""
    lenders = lenders_of(cluster, folder, name)
    return [node for node in lenders if node.state is not NodeState.DOWN] or lenders[:1]


def schedules(cluster: ClusterState) -> dict[str, tuple[Application, BackupPolicy]]:
    """Return the running apps that have scheduled backups, by the names of their backups."""
    return {
        (application := application_of(cluster, row)).name: (application, row.spec.backup)
        for row in cluster.workloads.values()
        if row.spec.backup and row.spec.backup.schedule and not row.stopping
    }


def schedule_note(cluster: ClusterState, app: str, policy: BackupPolicy) -> Note | None:
    """Return what is wrong with the folder that an app's scheduled backups go to."""
    folder, subject = policy.folder, f"the scheduled backups of {app}"
    lenders = candidates(cluster, folder, policy.node)
    if not lenders:
        return Note(f"backup:{app}", f"{subject} will fail", *not_lent(folder, policy.node))
    if len(lenders) > 1:
        names = sorted(node.name for node in lenders)
        best = min(lenders, key=lambda node: (misses_folder(cluster, node.node_uid, folder), node.name))
        step = f"add  node: {best.name}  next to the folder in the backup settings, and deploy"
        return Note(f"backup:{app}", f"{subject} will fail", f"{few(names, 5)} all share {folder}", step)
    row = copier_of(cluster)
    if row is None or not misses_folder(cluster, lenders[0].node_uid, folder):
        return None
    node, copied = copying_node(cluster, row), (row.spec.folders or ())[0].name
    if node is None or node.state in {*PAST, NodeState.DOWN}:
        step = f"stratoswarm offsite on URL --folder {folder} --node {lenders[0].name}"
    else:
        step = f"set  folder: {copied}, node: {node.name}  in the backup settings, and deploy"
    detail = f"they go to the host folder {folder} on {lenders[0].name}"
    return Note(f"backup-local:{app}", f"{subject} are not copied off site", detail, step)


def folder_warnings(
    cluster: ClusterState, app: str, policies: Iterable[BackupPolicy | None]
) -> tuple[str, ...]:
    """Return a warning for each folder of a deployment's scheduled backups that has a problem."""
    notes = (schedule_note(cluster, app, policy) for policy in policies if policy and policy.schedule)
    return tuple(dict.fromkeys(str(note) for note in notes if note))


def offsite_warnings(cluster: ClusterState) -> tuple[str, ...]:
    """Return a warning for all data of running apps that does not reach the off-site copies by itself."""
    scheduled = schedules(cluster)
    notes = (schedule_note(cluster, name, scheduled[name][1]) for name in sorted(scheduled))
    warnings = [str(note) for note in notes if note]
    if names := sorted(_apps_with_volumes(cluster) - scheduled.keys() - {OFFSITE_APP, proxy_workload.APP}):
        warnings.append(
            f"no backups are scheduled for {few(names, 10)}; only backups that you make into the copied"
            " folder go off site"
        )
    if folders := sorted({*_missed_folders(cluster)}):
        warnings.append(
            f"apps write to host folders that are not copied off site: {few(folders, 10)};  --also NAME "
            " adds a folder of the node that makes the copies"
        )
    return tuple(warnings)


def _apps_with_volumes(cluster: ClusterState) -> set[str]:
    names = cluster.homes.workloads()
    rows = (row for row in cluster.workloads.values() if row.spec.name in names and not row.stopping)
    return {application_of(cluster, row).name for row in rows if not is_over(cluster, row)}


def _missed_folders(cluster: ClusterState) -> Iterator[str]:
    for row in cluster.workloads.values():
        if row.spec.folders and not row.stopping and not is_over(cluster, row):
            yield from (
                f"{folder.name} on {cluster.called(record.node_uid)}"
                for record in cluster.latest(row.workload_id).values()
                for folder in row.spec.folders
                if not folder.read_only and misses_folder(cluster, record.node_uid, folder.name)
            )
