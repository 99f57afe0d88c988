"""Decides which containers start again with their files, instead of being replaced. Pure."""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.spec import Isolation, Mode
from swarmlet.model.steps import disk_scratch
from swarmlet.model.workload import OnPartition, WorkloadSpec, for_node


def keeps_container(spec: WorkloadSpec) -> bool:
    """Return whether a workload's container starts again after its end, as under Docker.

    Pods start afresh, as in Kubernetes, and so do runs of a schedule and tasks outside an application.
    """
    is_job = spec.mode is Mode.CRON or (spec.mode is Mode.BATCH and not spec.together)
    starts_afresh = is_job or spec.pod or spec.one_off or spec.outputs or spec.proxy or disk_scratch(spec)
    return spec.kind.needs_engine and spec.isolation is Isolation.DEFAULT and not starts_afresh


def hands_over(cluster: ClusterState, record: AssignmentRecord) -> bool:
    """Return whether a replica stops only to make way for a version that runs the same, as at a restart."""
    row = cluster.workloads[record.workload_id]
    is_restart = not row.stopping and row.version != record.version and record.replica in row.numbers
    if not is_restart or not keeps_container(row.spec):
        return False
    # A singleton's epoch is a fencing token, and the variables of a container cannot change.
    return row.spec.on_partition is OnPartition.KEEP and cluster.sent_spec(record) == for_node(
        cluster.whole_spec(row.workload_id)
    )
