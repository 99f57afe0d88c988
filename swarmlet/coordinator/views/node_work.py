"""Shows what one node runs, with the versions and the states that it has there. Pure."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.devices import find_place
from swarmlet.coordinator.state.names import is_replaced
from swarmlet.coordinator.views.workloads import show_assignment
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import AssignmentView


class NodeReplica(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A replica in the topic ``replicas``. ``image`` and ``mode`` are those of its own version."""

    assignment_id: str
    workload_id: str
    name: str
    image: str | None
    mode: str | None
    replica: AssignmentView


def list_replicas(cluster: ClusterState, node_uid: str) -> Iterator[NodeReplica]:
    """Yield the replicas on a node that have not ended, and those that stay failed."""
    failed = (one for one in cluster.ended_on(node_uid) if _stays_failed(cluster, one))
    for record in (*cluster.live_on(node_uid), *failed):
        spec = cluster.version(record.workload_id, record.version).spec
        yield NodeReplica(
            assignment_id=record.assignment_id,
            workload_id=record.workload_id,
            name=spec.full_name,
            image=spec.image,
            mode=spec.mode,
            replica=show_assignment(cluster, record),
        )


def _stays_failed(cluster: ClusterState, record: AssignmentRecord) -> bool:
    row = cluster.workloads.get(record.workload_id)
    if row is None or row.stopping or record.state is not AssignmentState.FAILED:
        return False
    is_last = cluster.latest(record.workload_id).get(record.replica) is record
    return is_last and not is_replaced(find_place(cluster, row), row)
