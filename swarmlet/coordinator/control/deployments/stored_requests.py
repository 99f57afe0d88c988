"""Makes the request that deploys some workloads of an application again, as the cluster has them. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.backup_schedules import unified
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.model.apps import newest
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.requests import DeployRequest


def deployed(cluster: ClusterState, request: DeployRequest) -> dict[str, WorkloadRecord]:
    """Return the workloads that the app of a request has now, also stopped ones, by their own names."""
    if request.app:
        return {
            row.spec.own_name: row for row in list_members(cluster, cluster.apps.find_instance(request.app))
        }
    ids = (key for one in request.workloads for key in cluster.names.of("", one.name))
    return {
        row.spec.name: row
        for row in newest(map(cluster.workloads.__getitem__, ids))
        if not row.rollout.dropped
    }


def stored_request(
    cluster: ClusterState, rows: Sequence[WorkloadRecord], names: Collection[str]
) -> DeployRequest:
    """Return the request for the workloads with these own names; the other ``rows`` stay as they are."""
    specs = [replace(cluster.whole_spec(row.workload_id), replicas=max(1, row.wanted)) for row in rows]
    idle = tuple(row.spec.own_name for row in rows if row.spec.own_name not in names or row.is_scaled_to_zero)
    return unified(replace(deployment_of(specs), idle=idle or UNSET), rows)
