"""Adds to the changes of a deployment those that follow from the order of its application. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.model.deployment_view import KEEPS_VERSION, Change


def with_dependents(cluster: ClusterState, app: str, diffs: Sequence[Difference]) -> list[Difference]:
    """Return changes with the restarts of ``restart_with``."""
    if not any(diff.spec.together for diff in diffs):
        return list(diffs)
    by_name = {diff.spec.own_name: diff for diff in diffs}
    renewed = [diff.spec.name for diff in diffs if diff.change in {Change.UPDATE, Change.REPLACE}]
    for row, cause in Dependencies(cluster, cluster.apps.find_instance(app)).restarted_with(renewed):
        spec = replace(cluster.whole_spec(row.workload_id), replicas=row.wanted)
        diff = by_name.get(spec.own_name) or Difference(Change.UNCHANGED, spec, row)
        if diff.change in KEEPS_VERSION:
            detail = ", ".join(filter(None, (diff.detail, f"restarts with {cause}")))
            by_name[spec.own_name] = diff._replace(change=Change.UPDATE, detail=detail)
    return list(by_name.values())
