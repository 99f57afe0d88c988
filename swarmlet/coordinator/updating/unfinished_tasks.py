"""Finds the work that a restart of a node's agent would cut short. Pure."""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import ends_by_itself


def list_process_tasks(cluster: ClusterState, node_uid: str) -> tuple[str, ...]:
    """Return the names of a node's unfinished tasks and scheduled runs; containers outlast their agent."""
    names = set[str]()
    for record in cluster.live_on(node_uid):
        spec = cluster.version(record.workload_id, record.version).spec
        is_run = spec.mode is Mode.CRON and record.state is AssignmentState.RUNNING
        if (is_run or ends_by_itself(spec)) and not spec.kind.needs_engine:
            names.add(shown_name(cluster, spec))
    return tuple(sorted(names))
