"""Deploys the ``idle`` workloads of a request without starting them, and leaves started ones alone. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.state.names import has_failed
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import WorkloadSpec


def replicas_of(cluster: ClusterState, request: DeployRequest) -> dict[str, int]:
    """Return 0 as the number of replicas for each idle workload that has none yet."""
    started = _started(cluster, request)
    return {name: 0 for name in request.idle or () if name not in started}


def kept(cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
    """Return workloads, with the idle ones that have replicas as the cluster has them."""
    stored = {
        name: replace(cluster.whole_spec(row.workload_id, row.rollout.next), replicas=row.wanted)
        for name, row in _started(cluster, request).items()
    }
    return [stored.get(spec.own_name, spec) for spec in specs]


def _started(cluster: ClusterState, request: DeployRequest) -> dict[str, WorkloadRecord]:
    if not request.idle:
        return {}
    unstopped = list_unstopped(cluster, cluster.apps.find_instance(request.app))
    rows = (row for row in unstopped if row.spec.own_name in request.idle)
    return {row.spec.own_name: row for row in rows if row.wanted and not has_failed(cluster, row)}
