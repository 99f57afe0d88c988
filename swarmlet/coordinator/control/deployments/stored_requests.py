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
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec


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
    return request_for(
        [replace(cluster.whole_spec(row.workload_id), replicas=row.wanted) for row in rows], names, rows
    )


def request_for(
    specs: Sequence[WorkloadSpec], names: Collection[str], rows: Sequence[WorkloadRecord]
) -> DeployRequest:
    """Return the request for the ``specs`` with these own names; ``rows`` have today's backup schedule."""
    unwanted = {spec.own_name for spec in specs if not spec.replicas and spec.mode is not Mode.DAEMON}
    idle = tuple(spec.own_name for spec in specs if spec.own_name not in names or spec.own_name in unwanted)
    request = deployment_of([replace(spec, replicas=max(1, spec.replicas)) for spec in specs])
    return unified(replace(request, idle=idle or UNSET), rows)
