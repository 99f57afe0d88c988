"""Keeps new workloads on the nodes that a dry run has shown, and that the user has agreed to. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.scheduling.colocation import best_node, current_seat, members_of, pinned_to
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.deployment_view import Change
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec


def choose_nodes(
    cluster: ClusterState, request: DeployRequest, diffs: Iterable[Difference]
) -> dict[str, str]:
    """Return the uid of the confirmed node for each new workload that could start elsewhere, by its name.

    Raises:
        SwarmletError: ``SWL-608``: one can no longer start on its node.
    """
    members = {node.name: node for node in cluster.nodes.values() if node.state not in PAST}
    by_node = defaultdict[str, list[WorkloadSpec]](list)
    for change, spec, _, _ in diffs:
        name = (request.confirmed or {}).get(spec.own_name)
        if name is None or change is not Change.CREATE or spec.mode is Mode.DAEMON:
            continue
        tie = _find_tie(cluster, spec)
        if name not in members or (tie and tie.name != name):
            raise _describe_outdated(spec, name, f"it belongs on {tie.name}" if tie else "that node is gone")
        by_node[name] += [spec] * (tie is None)
    pool = pool_of(cluster)
    for name, specs in ((name, specs) for name, specs in by_node.items() if specs):
        wanted = [
            (pinned_to(one, members[name]), 1 if one.mode is Mode.BATCH else one.replicas) for one in specs
        ]
        if best_node(pool, wanted).pick is None:
            raise _describe_outdated(specs[0], name, "that node cannot take it now")
    return {spec.name: members[name].node_uid for name, specs in by_node.items() for spec in specs}


def _find_tie(cluster: ClusterState, spec: WorkloadSpec) -> NodeRecord | None:
    """Return the node that has the data of a new workload, or the rest of its app."""
    together = members_of(cluster, cluster.apps.find_instance(spec.app)) if spec.together else []
    seat = current_seat(cluster, spec.app, together)
    row = WorkloadRecord("", spec, 0, "", stopping=False, pending_reason="")
    return home_of(cluster, row, 0) or (seat.node if seat else None)


def _describe_outdated(spec: WorkloadSpec, node: str, why: str) -> SwarmletError:
    return invalid_request(
        f"the plan to start {spec.own_name} on {node} no longer holds: {why}", "check again to get a new plan"
    )
