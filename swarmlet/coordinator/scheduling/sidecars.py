"""Keeps the replicas of a sidecar beside those of its main workload. Pure.

A sidecar has the numbers of its main workload. Its replica N is placed after replica N of that one, and is
stopped with it. An update of the main workload goes on once the sidecars of a new copy are healthy, and
exchanges their replicas on its way.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.together import members_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live, is_well
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Rollout


def main_of(cluster: ClusterState, workload: WorkloadRecord) -> WorkloadRecord | None:
    """Return the main workload of a sidecar, unless that was stopped."""
    spec = workload.spec
    ids = cluster.names.of(spec.app, spec.sidecar_of) if spec.sidecar_of else ()
    return next((row for row in map(cluster.workloads.__getitem__, ids) if not row.stopping), None)


def sidecars_of(cluster: ClusterState, workload: WorkloadRecord) -> Iterator[WorkloadRecord]:
    """Yield the sidecars of a workload."""
    spec = workload.spec
    members = members_of(cluster, spec.app) if spec.together else ()
    return (member for member in members if member.spec.sidecar_of == spec.own_name)


def with_pods(cluster: ClusterState, workload_ids: Iterable[str]) -> set[str]:
    """Return the ids of some workloads, with those of their sidecars and main workloads."""
    ids = set(workload_ids)
    apps = {row.spec.app for row in map(cluster.workloads.get, ids) if row and row.spec.together}
    for sidecar in (row for app in apps for row in members_of(cluster, app) if row.spec.sidecar_of):
        pair = {sidecar.workload_id, *cluster.names.of(sidecar.spec.app, sidecar.spec.sidecar_of)}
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


def follows_update(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether the main workload of a sidecar exchanges its replicas, and the sidecar's with them."""
    main = main_of(cluster, workload)
    return main is not None and main.rollout.phase in EXCHANGING


def unhealthy_sidecars(cluster: ClusterState, workload: WorkloadRecord) -> dict[int, str]:
    """Return the replicas of a workload whose sidecars are not all healthy, each with the name of one."""
    names = {}
    for sidecar in sidecars_of(cluster, workload):
        for number in workload.numbers:
            record = cluster.latest(sidecar.workload_id).get(number)
            version = cluster.version(sidecar.workload_id, record.version if record else None)
            if record is None or not is_well(record, version.spec, cluster.nodes.get(record.node_uid)):
                names[number] = sidecar.spec.own_name
    return names
