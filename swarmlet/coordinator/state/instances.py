"""Finds the workloads of an instance of an app. Pure.

The records are those of the whole cluster. A section has only some of the workloads that they name.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.model.records import InstanceId, WorkloadRecord
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import ends_by_itself

if TYPE_CHECKING:
    from swarmlet.coordinator.state.cluster_state import ClusterState


def list_latest(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the latest workload of each service, also of those that were pruned or removed."""
    instance = cluster.apps.instances.get(instance_id)
    return [*filter(None, map(cluster.workloads.get, instance.workloads.values()))] if instance else []


def list_members(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the latest workload of each service that the instance has now, also of stopped ones."""
    return [row for row in list_latest(cluster, instance_id) if not row.rollout.dropped]


def list_unstopped(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the latest workload of each service that nobody has stopped; it may have ended by itself."""
    return [row for row in list_latest(cluster, instance_id) if not row.stopping]


def list_history(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return all workloads that an instance has had, in the order of their creation."""
    rows = map(cluster.workloads.__getitem__, cluster.names.of_instance(instance_id))
    return sorted(rows, key=lambda row: (row.created_ms, row.workload_id))


def find_latest(cluster: ClusterState, instance_id: InstanceId, service: str) -> WorkloadRecord | None:
    """Return the latest workload of one service."""
    instance = cluster.apps.instances.get(instance_id)
    return cluster.workloads.get(instance.workloads.get(service, "")) if instance else None


def list_users(cluster: ClusterState, key: Key) -> list[WorkloadRecord]:
    """Return the latest workloads of an app that mount one of its volumes; services come before jobs."""
    holder = cluster.apps.find_holder(key[0])
    rows = list_latest(cluster, cluster.apps.find_instance(holder.app)) if holder else ()
    users = (row for row in rows if any(key_of(row.spec, key[1], one) == key for one in row.spec.volumes))
    return sorted(users, key=lambda row: (bool(row.rollout.dropped), ends_by_itself(row.spec)))


def is_taken_back(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a workload is a job's latest run, and belongs to a deployment that was rolled back."""
    instance, job = cluster.apps.instances.get(row.instance), row.spec.own_name
    return (
        instance is not None and job in instance.abandoned and instance.workloads.get(job) == row.workload_id
    )


def is_renamed(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a workload is of a service that its instance no longer has under that name."""
    return bool(row.instance) and find_latest(cluster.whole, row.instance, row.spec.own_name) is None
