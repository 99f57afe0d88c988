"""Finds the connected nodes whose agents have an earlier protocol number. Pure."""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.compatibility import describe_outdated
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import NodeRecord


def why_outdated(cluster: ClusterState, node: NodeRecord) -> str:
    """Return why a connected node would not start a workload that stops there; empty if it would."""
    step = cluster.agent_of(node.node_uid).update_step if node.state in ONLINE else ""
    return step and f"{node.name}: {describe_outdated(node.version)}: {step}"
