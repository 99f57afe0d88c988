"""Finds old data that the coordinator may delete. Pure.

Finished workloads are kept for a week, at most :data:`MOST_FINISHED` of them, and the last :data:`MOST_PAST`
placements of every replica. A workload of an application is kept as long as nodes have its volumes: another
application must not find them. A stopped application is kept until it is removed, so that it can start again.
One that keeps a path of a domain from other workloads stays too.
The audit log keeps all requests with their users for good.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial
from itertools import islice
from typing import Final, NamedTuple

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.domains import holders_of_paths
from swarmlet.coordinator.state.instances import find_latest, list_latest, list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.workload_status import workload_status
from swarmlet.model.membership import PAST
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.states import FINISHED

#: Milliseconds for which a finished workload is kept; longer than the life of any idempotency key.
KEPT_MS: Final = 7 * 86_400_000
#: The same on the devices of fleets, of which there may be thousands.
ON_DEVICE_MS: Final = 86_400_000
#: Most finished workloads that are kept; the oldest are deleted first.
MOST_FINISHED: Final = 5000
#: Ended assignments of one replica that are kept beside its newest.
MOST_PAST: Final = 16
#: Most ids of each kind in one deletion, so that the command stays small.
AT_ONCE: Final = 500


class Spent(NamedTuple):
    """Data to delete: ids of workloads, and of assignments of other workloads."""

    workloads: tuple[str, ...]
    assignments: tuple[str, ...]


def spent(cluster: ClusterState, now_ms: int) -> Spent:
    """Return the data to delete now, at most :data:`AT_ONCE` of each kind."""
    owners = (
        _owners_of_volumes(cluster) | _awaited(cluster) | _of_done_jobs(cluster) | holders_of_paths(cluster)
    )
    owners |= _of_fleets(cluster)
    finished = sorted((entry for entry in _finished(cluster) if entry[1] not in owners), reverse=True)
    startable = _of_stopped_applications(cluster)
    expired = {
        workload_id
        for index, (since_ms, workload_id) in enumerate(finished)
        if index >= MOST_FINISHED or (now_ms - since_ms > KEPT_MS and workload_id not in startable)
    }
    expired.update(_list_spent_on_devices(cluster, now_ms))
    old_ids = (
        record.assignment_id
        for key in sorted(cluster.workloads.keys() - expired)
        for record in _old_assignments(cluster.of_workload(key), MOST_PAST if key in cluster.listed else 1)
    )
    return Spent(tuple(sorted(expired)[:AT_ONCE]), tuple(islice(old_ids, AT_ONCE)))


def _of_fleets(cluster: ClusterState) -> set[str]:
    """Return the latest workloads of each fleet that still has devices: those may run earlier services."""
    apps = cluster.apps
    patterns = (apps.find_instance(apps.apps[key].name) for key in apps.fleets if apps.list_devices(key))
    return {row.workload_id for key in patterns for row in list_latest(cluster, key)}


def _list_spent_on_devices(cluster: ClusterState, now_ms: int) -> Iterator[str]:
    """Yield the ended workloads of devices, except the last of each service and the runs that are done.

    Those go too once the device has no part in its fleet, and no data of it.
    """
    for instance_id, instance in cluster.apps.instances.items():
        if instance.device is None:
            continue
        node, view = cluster.nodes.get(instance.device.node_uid), DeviceView(cluster, instance_id)
        is_member = node is not None and node.state not in PAST and bool(instance.target.services)
        is_needed = is_member or any(view.homes.has_any(row.spec.name) for row in view.listed.values())
        kept = {*instance.workloads.values(), *instance.done.values()} if is_needed else ()
        for row in (row for key, row in view.listed.items() if key not in kept):
            records = cluster.of_workload(row.workload_id)
            ended_ms = max((one.state_since_ms for one in records), default=row.created_ms)
            if is_over(cluster, row) and not any(map(is_live, records)) and now_ms - ended_ms > ON_DEVICE_MS:
                yield row.workload_id


def _owners_of_volumes(cluster: ClusterState) -> set[str]:
    """Return the workloads by which applications hold the names under which nodes have volumes."""
    owners: set[str] = set()
    deployed = (
        one
        for one in map(cluster.apps.instances.__getitem__, cluster.apps.list_ordinary())
        if one.target.services
    )
    for name in cluster.homes.workloads().union(*(one.volumes.values() for one in deployed)):
        rows = [cluster.workloads[item] for item in cluster.names.named(name)]
        newest = max(
            (row for row in rows if row.spec.keeps_volumes),
            key=lambda row: (row.created_ms, row.workload_id),
            default=None,
        )
        if newest is not None and newest.spec.app:
            owners.add(newest.workload_id)
        holder = cluster.apps.find_holder(name)
        if holder and (
            latest := find_latest(cluster, cluster.apps.find_instance(holder.app), holder.service)
        ):
            owners.add(latest.workload_id)
    return owners


def _of_stopped_applications(cluster: ClusterState) -> set[str]:
    """Return the workloads of each application in which one was stopped, and has not left it."""
    members = [row for key in cluster.apps.list_ordinary() for row in list_members(cluster, key)]
    running = {row.instance for row in members if not is_over(cluster, row)}
    # In a namespace of Kubernetes that goes on, a stopped workload was deleted.
    stopped = {
        row.instance for row in members if row.stopping and not (row.spec.pod and row.instance in running)
    }
    return {row.workload_id for row in members if row.instance in stopped}


def _awaited(cluster: ClusterState) -> set[str]:
    """Return the workloads on which others depend that have not ended: their results still count."""
    rows = (row for row in cluster.listed.values() if row.spec.together and row.spec.together.after)
    application = cache(partial(Dependencies, cluster))
    running = [(application(row.instance), row) for row in rows if not is_over(cluster, row)]
    return {item.row.workload_id for app, row in running for item in app.through_tasks(row)}


def _of_done_jobs(cluster: ClusterState) -> set[str]:
    """Return the last successful and the latest run of each job, while its instance has services or data."""
    kept: set[str] = set()
    for instance_id in cluster.apps.list_ordinary():
        instance = cluster.apps.instances[instance_id]
        rows = list_latest(cluster, instance_id) if instance.done else ()
        if any(not is_over(cluster, row) or cluster.homes.has_any(row.spec.name) for row in rows):
            kept.update(instance.done.values(), (instance.workloads.get(job, "") for job in instance.done))
    return kept


def _finished(cluster: ClusterState) -> Iterator[tuple[int, str]]:
    """Yield the end and the id of each finished workload."""
    for workload_id, workload in cluster.listed.items():
        latest = cluster.latest(workload_id)
        status = workload_status(workload, latest, cluster.nodes)
        if status.state in FINISHED and not any(
            is_live(record) for record in cluster.of_workload(workload_id)
        ):
            yield status.since_ms, workload_id


def _old_assignments(records: list[AssignmentRecord], kept: int) -> Iterator[AssignmentRecord]:
    """Yield the ended assignments of a workload beyond the kept ones; ``records`` has newest epochs first."""
    counts: dict[int, int] = {}
    for record in records:
        index = counts.get(record.replica, 0)
        counts[record.replica] = index + 1
        if index > kept and not is_live(record):
            yield record
