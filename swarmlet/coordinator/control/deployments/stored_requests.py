"""Makes the request that deploys some workloads of an application again, as the cluster has them. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.backup_schedules import unified
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import oldest_first
from swarmlet.model.apps import newest
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.requests import DeployRequest


def deployed(cluster: ClusterState, request: DeployRequest) -> dict[str, WorkloadRecord]:
    """Return the workloads that the app of a request has now, also stopped ones, by their own names."""
    names = {one.name for one in request.workloads}
    rows = (row for row in newest(oldest_first(cluster, request.app)) if not row.rollout.dropped)
    return {row.spec.own_name: row for row in rows if request.app or row.spec.own_name in names}


def stored_request(
    cluster: ClusterState, rows: Sequence[WorkloadRecord], names: Collection[str]
) -> DeployRequest:
    """Return the request for the workloads with these own names; the other ``rows`` stay as they are."""
    specs = [replace(cluster.whole_spec(row.workload_id), replicas=max(1, row.wanted)) for row in rows]
    idle = tuple(row.spec.own_name for row in rows if row.spec.own_name not in names or row.is_scaled_to_zero)
    return unified(replace(deployment_of(specs), idle=idle or UNSET), rows)
