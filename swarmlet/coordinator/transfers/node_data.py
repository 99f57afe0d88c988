"""Finds the applications that have their data on a node, or are pinned to it. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from swarmlet.clock import spoken
from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import barred, unmet
from swarmlet.coordinator.state.backup_folders import backup_node_state, find_last_backup
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import list_views
from swarmlet.coordinator.state.lost_volumes import loss_of, predecessors
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.volume_locations import known_on
from swarmlet.coordinator.transfers.application_lookup import (
    Application,
    application_of,
    list_owners,
    node_of,
)
from swarmlet.model import proxy_workload
from swarmlet.model.membership import ONLINE, PAST
from swarmlet.model.offsite import OFFSITE_APP, is_offsite
from swarmlet.model.pins import is_pinned_to
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import WorkloadSpec

#: The cluster's own applications, each with the command that brings it to another node.
OWN_APPS = {
    proxy_workload.APP: "stratoswarm domains on NODE --leave-volumes",
    OFFSITE_APP: "stratoswarm offsite on URL",
}


class AppOnNode(NamedTuple):
    """An application, with its current volumes on a node by their trees in a backup."""

    application: Application
    volumes: dict[str, Kept]

    @property
    def specs(self) -> list[WorkloadSpec]:
        """The workloads of the application."""
        return [row.spec for row in self.application.workloads]

    @property
    def is_stopped(self) -> bool:
        """Whether somebody has stopped the application."""
        return any(row.stopping for row in self.application.workloads)


def with_data_on(cluster: ClusterState, node: NodeRecord) -> list[AppOnNode]:
    """Return the applications whose newest data is on a node, or was when that was removed."""
    names = {volume.workload for volume in known_on(node)}
    rows = (cluster.workloads[item] for name in names for item in cluster.names.named(name))
    found = (AppOnNode(app, dict(_volumes(cluster, app, node))) for app in _applications(cluster, rows))
    return [one for one in found if one.volumes]


def lost_on(cluster: ClusterState, node: NodeRecord) -> list[AppOnNode]:
    """Return the applications with the volumes that a node has lost, or that the node it replaced had."""
    found: dict[str, AppOnNode] = {}
    for holder in (*predecessors(cluster, node), node):
        for application, volumes in with_data_on(cluster, holder):
            if lost := {tree: volume for tree, volume in volumes.items() if volume.lost}:
                found.setdefault(application.title, AppOnNode(application, {})).volumes.update(lost)
    views = () if cluster.place else list_views(cluster, node.node_uid)
    return [*(found[name] for name in sorted(found)), *(one for view in views for one in lost_on(view, node))]


def needing(cluster: ClusterState, node: NodeRecord) -> list[AppOnNode]:
    """Return the applications that have their data on a node, are pinned to it, or fit no other."""
    found = {one.application.title: one for one in with_data_on(cluster, node)}
    pinned = (
        row
        for row in cluster.listed.values()
        if row.spec.mode is not Mode.DAEMON and not is_over(cluster, row)
        if is_pinned_to(row.spec, node) or _is_stranded(cluster, row, node)
        if row.spec.app or not is_offsite(row.spec)
    )
    without_data = {app.title: AppOnNode(app, {}) for app in _applications(cluster, pinned)}
    return [one for _, one in sorted((without_data | found).items())]


def _is_stranded(cluster: ClusterState, row: WorkloadRecord, node: NodeRecord) -> bool:
    """Return whether a workload was last on a node, and no other has its folders, devices or labels."""
    if row.stopping or all(one.node_uid != node.node_uid for one in cluster.latest(row.workload_id).values()):
        return False
    demand = demand_of(row.spec)
    others = (
        one for one in cluster.nodes.values() if one.state in ONLINE and not unmet(demand.constraints, one)
    )
    members = filter(None, (cluster.groups.find(one.node_uid) for one in others))
    return all(barred(demand, group.facts) for _, group in members)


def _applications(cluster: ClusterState, rows: Iterator[WorkloadRecord]) -> list[Application]:
    by_age = sorted((row for row in rows if not row.is_pattern), key=lambda row: row.created_ms)
    newest = {row.spec.app or f"/{row.spec.name}": row for row in by_age}
    found = (application_of(cluster, row) for _, row in sorted(newest.items()))
    return [app for app in found if not all(row.rollout.dropped for row in app.workloads)]


def _volumes(cluster: ClusterState, application: Application, node: NodeRecord) -> Iterator[tuple[str, Kept]]:
    for row, number, owner in (
        one for one in list_owners(application) if one[0].spec.mode is not Mode.DAEMON
    ):
        home, loss = node_of(cluster, row, number), loss_of(cluster, row, number)
        if node.node_uid in {home and home.node_uid, loss and loss.node_uid}:
            yield from ((f"{owner.tree}/{one.name}", one) for one in known_on(node) if owner.has(one))


def backup_state(cluster: ClusterState, node: NodeRecord, app: AppOnNode, now_ms: int) -> str:
    """Return the age of the last backup that has all volumes of an application on a node."""
    # The backups of an app may leave out its host folders.
    counted = [one for one in app.volumes.values() if one.backed_up_ms or not one.folder]
    oldest = min(counted or app.volumes.values(), key=lambda volume: volume.backed_up_ms)
    if not oldest.backed_up_ms:
        return "no backup"
    age = f"backup {spoken((now_ms - oldest.backed_up_ms) / 1000)} old"
    if not oldest.verified:
        return age
    backup = find_last_backup(app.application.name, oldest)
    if backup in cluster.damaged_backups | cluster.missing_backups:
        return f"{age}, but {'deleted' if backup in cluster.missing_backups else 'damaged'}"
    if oldest.verified.node_uid == node.node_uid:
        return f"{age}, but also stored on {node.name}"
    state = backup_node_state(cluster, oldest)
    if state is None or state in ONLINE:
        return f"{age}, verified"
    how = "was removed" if state in PAST else f"is {state.in_words}"
    return f"{age}, but stored on {cluster.called(oldest.verified.node_uid)}, which {how}"
