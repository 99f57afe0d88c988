"""Finds where backups go, and reports those that have no folder or are not copied off site. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.offsite_copier import copier_of, copying_node, misses_folder
from swarmlet.coordinator.transfers.application_lookup import Application, application_of, backup_name_of
from swarmlet.errors import invalid_request
from swarmlet.model import proxy_workload
from swarmlet.model.backup_layout import BEFORE_DEPLOY
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.names import few
from swarmlet.model.notes import Note
from swarmlet.model.offsite import OFFSITE_APP, OffsiteRequest
from swarmlet.model.offsite_workload import LOCAL_ONLY
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.spec import BackupPolicy
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec


def lenders_of(cluster: ClusterState, folder: str, name: str) -> list[NodeRecord]:
    """Return the members that lend a folder; with a ``name``, only that one."""
    return [
        node
        for node in cluster.nodes.values()
        if node.state not in PAST
        and name in {"", node.name}
        and (
            (folder == BEFORE_DEPLOY and name)
            or any(lent.path and lent.name == folder for lent in cluster.devices(node.node_uid))
        )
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
    """Return the running apps that have scheduled backups, by their names."""
    return {
        (application := application_of(cluster, row)).title: (application, row.spec.backup)
        for row in cluster.listed.values()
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
    if backup_name_of(app) in _list_local_only(cluster, row):
        return None
    node, copied = copying_node(cluster, row), (row.spec.folders or ())[0].name
    if node is None or node.state in {*PAST, NodeState.DOWN}:
        step = f"stratoswarm offsite on URL --folder {folder} --node {lenders[0].name}"
    else:
        step = f"set  folder: {copied}, node: {node.name}  in the backup settings, and deploy"
    detail = f"they go to the host folder {folder} on {lenders[0].name}"
    return Note(f"backup-local:{app}", f"{subject} are not copied off site", detail, step)


def _list_local_only(cluster: ClusterState, copier: WorkloadRecord) -> set[str]:
    """Return the backup names of the apps whose scheduled backups need no off-site copy."""
    names = cluster.whole.whole_spec(copier.workload_id).env.get(LOCAL_ONLY, "")
    return {*map(backup_name_of, names.split())}


def _find_ready_lender(cluster: ClusterState, policy: BackupPolicy) -> NodeRecord | None:
    """Return the node that scheduled backups go to, unless they fail anyway or that node may be lost."""
    lenders = candidates(cluster, policy.folder, policy.node)
    return lenders[0] if len(lenders) == 1 and lenders[0].state is NodeState.READY else None


def refuse_uncopied_schedules(cluster: ClusterState, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse a new schedule whose backups would miss the off-site copies.

    A workload may keep the folder that it has, so that no restore or recovery is refused.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    copier = copier_of(cluster)
    node = None if copier is None else copying_node(cluster, copier)
    if copier is None or node is None or node.state in {*PAST, NodeState.DOWN}:
        return
    for spec in specs:
        if not (policy := spec.backup) or not policy.schedule:
            continue
        app, lender = spec.app or spec.name, _find_ready_lender(cluster, policy)
        earlier = (cluster.workloads[key].spec.backup for key in cluster.names.named(spec.name))
        if any(
            one and one.schedule and (one.folder, one.node) == (policy.folder, policy.node) for one in earlier
        ):
            continue
        if lender is None or not misses_folder(cluster, lender.node_uid, policy.folder):
            continue
        if backup_name_of(app) not in _list_local_only(cluster, copier):
            copied = (copier.spec.folders or ())[0].name
            raise invalid_request(
                _describe_miss(app, policy.folder, lender),
                f"set  folder: {copied}, node: {node.name}  in the backup settings; or, to keep them only"
                f" there, run  stratoswarm offsite on  again with  --local-only {app}",
            )


def refuse_missed_schedules(cluster: ClusterState, request: OffsiteRequest, node: NodeRecord) -> None:
    """Refuse off-site copies from a node that would leave out the folder of a scheduled backup.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    allowed = {*map(backup_name_of, request.local_only)}
    missed = {
        name: (policy.folder, lender)
        for name, (_, policy) in sorted(schedules(cluster).items())
        if backup_name_of(name) not in allowed and (lender := _find_ready_lender(cluster, policy))
        if lender.node_uid != node.node_uid or policy.folder not in {request.folder, *request.also}
    }
    if not missed:
        return
    steps = dict.fromkeys(
        f"--also {folder}" if lender.node_uid == node.node_uid else f"--local-only {name}"
        for name, (folder, lender) in missed.items()
    )
    raise invalid_request(
        "; ".join(_describe_miss(name, *missed[name]) for name in [*missed][:3]),
        f"send those backups to  folder: {request.folder}, node: {node.name},  or add  {' '.join(steps)}",
    )


def _describe_miss(app: str, folder: str, lender: NodeRecord) -> str:
    return (
        f"the scheduled backups of {app} would not be copied off site, because they go to the host folder"
        f" {folder} on {lender.name}"
    )


def folder_warnings(
    cluster: ClusterState, app: str, policies: Iterable[BackupPolicy | None]
) -> tuple[WarningText, ...]:
    """Return a warning for each folder of a deployment's scheduled backups that ``problems`` will list."""
    notes = (schedule_note(cluster, app, policy) for policy in policies if policy and policy.schedule)
    return tuple(dict.fromkeys(Harmless.FAILS_OPENLY.note(str(note)) for note in notes if note))


def warn_of_one_disk(
    cluster: ClusterState, app: str, policy: BackupPolicy, node: NodeRecord
) -> Iterator[WarningText]:
    """Yield advice if the backups of an app stay on the node that has its data, and only there."""
    lender = _find_ready_lender(cluster, policy)
    is_copied = copier_of(cluster) and not misses_folder(cluster, node.node_uid, policy.folder)
    if lender and lender.node_uid == node.node_uid and not is_copied:
        yield Harmless.ADVICE.note(
            f"{node.name} will have both the data of {app} and its backups. If that node is lost, so are they"
        )


def offsite_warnings(cluster: ClusterState) -> tuple[WarningText, ...]:
    """Return a warning for all data of running apps that does not reach the off-site copies by itself."""
    scheduled = schedules(cluster)
    notes = (schedule_note(cluster, name, scheduled[name][1]) for name in sorted(scheduled))
    warnings = [Harmless.FAILS_OPENLY.note(str(note)) for note in notes if note]
    if names := sorted(_apps_with_volumes(cluster) - scheduled.keys() - {OFFSITE_APP, proxy_workload.APP}):
        warnings.append(
            Harmless.ADVICE.note(
                f"no backups are scheduled for {few(names, 10)}; only backups that you make into the copied"
                " folder go off site"
            )
        )
    if folders := sorted({*_missed_folders(cluster)}):
        warnings.append(
            Harmless.ADVICE.note(
                f"apps write to host folders that are not copied off site: {few(folders, 10)};  --also NAME "
                " adds a folder of the node that makes the copies"
            )
        )
    return tuple(warnings)


def _apps_with_volumes(cluster: ClusterState) -> set[str]:
    names = cluster.homes.workloads()
    rows = (row for row in cluster.listed.values() if row.spec.name in names and not row.stopping)
    return {application_of(cluster, row).title for row in rows if not is_over(cluster, row)}


def _missed_folders(cluster: ClusterState) -> Iterator[str]:
    for row in cluster.listed.values():
        if row.spec.folders and not row.stopping and not is_over(cluster, row):
            yield from (
                f"{folder.name} on {cluster.called(record.node_uid)}"
                for record in cluster.latest(row.workload_id).values()
                for folder in row.spec.folders
                if not folder.read_only and misses_folder(cluster, record.node_uid, folder.name)
            )
