"""Keeps the replicas of a sidecar beside those of its main workload. Pure.

A sidecar has the numbers of its main workload. Its replica N is placed after replica N of that one, and is
stopped with it. An update of the main workload goes on once the sidecars of a new copy are healthy, and
exchanges their replicas on its way.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.colocation import members_of
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Sidecar
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live, is_well
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Phase, Rollout


def main_of(cluster: ClusterState, workload: WorkloadRecord) -> WorkloadRecord | None:
    """Return the main workload of a sidecar, unless that was stopped."""
    name = workload.spec.sidecar_of
    main = find_latest(cluster, workload.instance, name) if name else None
    return None if main is None or main.stopping else main


def sidecars_of(cluster: ClusterState, workload: WorkloadRecord) -> Iterator[WorkloadRecord]:
    """Yield the sidecars of a workload."""
    spec = workload.spec
    members = members_of(cluster, workload.instance) if spec.together else ()
    return (member for member in members if member.spec.sidecar_of == spec.own_name)


def with_pods(cluster: ClusterState, workload_ids: Iterable[str]) -> set[str]:
    """Return the ids of some workloads, with those of their sidecars and main workloads."""
    ids = set(workload_ids)
    instances = {row.instance for row in map(cluster.workloads.get, ids) if row and row.spec.together}
    for sidecar in (row for key in instances for row in members_of(cluster, key) if row.spec.sidecar_of):
        main = find_latest(cluster, sidecar.instance, sidecar.spec.sidecar_of)
        pair = {row.workload_id for row in (sidecar, main) if row}
        if not pair.isdisjoint(ids):
            ids |= pair
    return ids


def renumbered(cluster: ClusterState, workload: WorkloadRecord) -> Rollout | None:
    """Return the rollout of a sidecar with the numbers of its main workload; ``None`` if it has them."""
    main, rollout = main_of(cluster, workload), workload.rollout
    if main is None or (workload.wanted, [*workload.numbers]) == (main.wanted, [*main.numbers]):
        return None
    return replace(rollout, count=main.wanted, numbers=main.rollout.numbers, revision=rollout.revision + 1)


def without_main(cluster: ClusterState, workload: WorkloadRecord) -> frozenset[int]:
    """Return the replicas of a sidecar whose main replica has no node, or ends."""
    if not workload.spec.sidecar_of:
        return frozenset()
    main = main_of(cluster, workload)
    latest = cluster.latest(main.workload_id) if main else {}
    placed = (number for number, record in latest.items() if is_live(record) and not record.stop)
    return frozenset(workload.numbers).difference(placed)


def why_waiting(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> str:
    """Return why a replica of a sidecar has no main replica; empty if that one is about to be placed."""
    main = main_of(cluster, workload)
    record = cluster.latest(main.workload_id).get(replica) if main else None
    is_stuck = main is None or main.pending_reason or (record and record.state in ENDED_ITSELF)
    return f"this sidecar is waiting for its main workload {workload.spec.sidecar_of}" if is_stuck else ""


def follows_update(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether the main workload of a sidecar exchanges its replicas, and the sidecar's with them.

    An update that has paused beside its old copies leaves those their sidecars, until a later one comes.
    """
    main = main_of(cluster, workload)
    if main is None or main.rollout.phase is not Phase.PAUSED:
        return main is not None and main.rollout.phase in EXCHANGING
    return len(main.numbers) > main.wanted and 0 < workload.rollout.deployed_ms <= main.rollout.since_ms


def latest_sidecars(cluster: ClusterState, workload: WorkloadRecord) -> dict[int, Sidecar]:
    """Return for each replica of a workload an unhealthy sidecar, else the last to become healthy."""
    latest: dict[int, Sidecar] = {}
    for row in sidecars_of(cluster, workload):
        for number in workload.numbers:
            sidecar = Sidecar(
                _well_ms(cluster, cluster.latest(row.workload_id).get(number)), row.spec.own_name
            )
            latest[number] = max(sidecar, latest.get(number, sidecar))
    return latest


def _well_ms(cluster: ClusterState, record: AssignmentRecord | None) -> float:
    """Return since when a replica is healthy; infinity while it is not."""
    if record is None:
        return math.inf
    spec = cluster.version(record.workload_id, record.version).spec
    is_healthy = is_well(record, spec, cluster.nodes.get(record.node_uid))
    return (record.healthy_ms or record.state_since_ms) if is_healthy else math.inf
