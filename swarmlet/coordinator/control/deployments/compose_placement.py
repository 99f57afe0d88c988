"""Runs the services of a Compose file together where they can, and else spreads them over nodes. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments import host_names
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.deployments.unasked_changes import Prepared
from swarmlet.coordinator.feasibility.facts import Usage, demand_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import best_place, current_seat, members_of
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.errors import Code, error
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import Placing
from swarmlet.model.spec import Mode
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import RestartPolicy, WorkloadSpec, stays_failed

_NAMED: Final = 5


def place_app(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], placing: Placing) -> Prepared:
    """Return the workloads of a Compose file, spread over nodes if they may be and no node takes them all.

    Raises:
        SwarmletError: ``SWL-528``: only several nodes can run them, and some wait for others.
    """
    placed, warnings = (
        [spec if spec.together else _restart_on_failure(spec) for spec in specs],
        list[WarningText](),
    )
    may_spread = placing is Placing.FITTING and not any(_needs_one_node(cluster, spec) for spec in specs)
    if may_spread and (reason := _why_not_together(cluster, app, placed)):
        spread = [host_names.spread(_restart_on_failure(spec)) for spec in placed]
        if _all_fit(cluster, app, spread):
            _refuse_lost_order(app, placed, reason)
            placed = spread
            warnings.append(
                Harmless.FAILS_OPENLY.note(
                    f"{app} is spread over several nodes, so service names work only for TCP. No single node"
                    f" can run the whole app: {reason}. To accept this, add  x-together: false  at the top of"
                    " the file"
                )
            )
    return Prepared(placed, (*warnings, *_replica_warnings(cluster, placed)))


def _refuse_lost_order(app: str, specs: Sequence[WorkloadSpec], reason: str) -> None:
    """Refuse to spread services that wait for each other: only a node keeps that order."""
    together = {spec.own_name: spec.together for spec in specs if spec.together}
    if waits := [f"{name} for {other}" for name, place in together.items() for other in place.after]:
        raise error(
            Code.NO_NODE_FOR_APPLICATION,
            app=app,
            workloads=few([*together], _NAMED),
            reasons=reason,
            hint=f"on several nodes, services do not wait for their  depends_on  ({few(waits, _NAMED)}). Let"
            " all services fit one node, or add  x-together: false  at the top of the file to start them in"
            " any order",
        )


def _restart_on_failure(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a service that restarts after a failure: without a start order it fails until others run."""
    return replace(spec, restart=RestartPolicy.ON_FAILURE) if stays_failed(spec) else spec


def _needs_one_node(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a service shares a network or a volume, has chosen networks, or has image volumes."""
    if not spec.together:
        return False
    has_image_volumes = not spec.volumes and bool(cluster.homes.last_used(spec.name, 0))
    is_shared = any(volume.of or (volume.file and spec.replicas > 1) for volume in spec.volumes)
    return bool(spec.together.network_of or spec.together.networks) or has_image_volumes or is_shared


def _why_not_together(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> str:
    """Return why no node takes all services that ask for one; empty if one does, or has them already."""
    together = [(spec, spec.replicas) for spec in specs if spec.together]
    members = members_of(cluster, cluster.apps.find_instance(app))
    seat = current_seat(cluster, app, members) if together else None
    if not together or (seat and seat.node and cluster.groups.find(seat.node.node_uid)):
        return ""
    best = best_place(cluster, pool_of(cluster), together)
    return "" if best.pick else best.reason


def _all_fit(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> bool:
    """Return whether each replica that does not run yet finds a node."""
    running = {
        row.spec.name: sum(map(is_live, cluster.latest(row.workload_id).values()))
        for row in list_latest(cluster, cluster.apps.find_instance(app))
    }
    pool = pool_of(cluster)
    for spec in (spec for spec in specs if spec.mode is not Mode.DAEMON):
        if not _has_node(cluster, spec):
            return False
        # Tasks take turns.
        wanted = 1 if spec.mode is Mode.BATCH else spec.replicas
        candidates = Candidates(demand_of(spec), pool, {})
        if not all(candidates.place_best(table=0) for _ in range(wanted - running.get(spec.name, 0))):
            return False
        candidates.settle()
    return True


def _has_node(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a node could run a workload if it were empty; with volumes only their nodes count."""
    demand = demand_of(spec)
    members = (
        (node, cluster.groups.find(node.node_uid)) for node in _homes(cluster, spec) or cluster.nodes.values()
    )
    return any(member and refuse(demand, node, member[1].facts, Usage()) is None for node, member in members)


def _homes(cluster: ClusterState, spec: WorkloadSpec) -> list[NodeRecord]:
    row = WorkloadRecord("", spec, 0, "", stopping=False, pending_reason="")
    is_known = bool(spec.volumes) and (
        cluster.homes.ids_of(spec.name) or cluster.homes.last_used(spec.name, 0)
    )
    homes = (home_of(cluster, row, replica) for replica in range(spec.replicas if is_known else 0))
    return [home for home in homes if home is not None]


def _replica_warnings(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield a warning if replicas share one node though the cluster has several."""
    several = [spec.own_name for spec in specs if spec.together and spec.replicas > 1]
    if several and sum(node.state not in PAST for node in cluster.nodes.values()) > 1:
        yield Harmless.DETAIL.note(
            f"all replicas of {few(several, _NAMED)} run on the same node as the rest of their app, and"
            " go down if that node fails. To spread them over nodes, add  x-together: false  at the top"
            " of the file"
        )
