"""Fits the services of a Compose file to the cluster, and says what they do without. Pure.

They run together where they can. Else they are spread over nodes, as ``83b5fb21`` did with every file.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments import host_names
from swarmlet.coordinator.control.deployments.compose_releases import (
    Kept,
    for_first_agents,
    kept_workloads,
    keys_left_out,
)
from swarmlet.coordinator.feasibility.absent_agents import with_first_agents_present
from swarmlet.coordinator.feasibility.facts import Usage, demand_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import best_place, current_seat, members_of
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import oldest_first
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.exact_starts import with_restarts
from swarmlet.model.features import TOGETHER
from swarmlet.model.membership import PAST
from swarmlet.model.names import few, to_node_name
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import Placing
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec

_APART: Final = "cannot reach each other by name, and  depends_on  is ignored"
_NAMED: Final = 5


class Fitted(NamedTuple):
    """Workloads as the cluster can run them, and warnings of what differs from their file."""

    specs: list[WorkloadSpec]
    warnings: tuple[str, ...] = ()


def fitted(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], placing: Placing) -> Fitted:
    """Return the workloads of a Compose file as the cluster keeps or can run them."""
    may_spread = placing is Placing.FITTING and not any(_needs_one_node(cluster, spec) for spec in specs)
    kept = {
        name: one for name, one in kept_workloads(cluster, app, specs).items() if one.is_done or may_spread
    }
    warnings, nodes = [*_kept_warnings(app, specs, kept)], _Nodes(cluster)
    others = [_without_waits(spec, kept) for spec in specs if spec.name not in kept]
    if not all(one.is_done for one in kept.values()):
        others = nodes.spread(others)
    elif may_spread and (reason := nodes.why_not_together(app, others)):
        spread = nodes.spread(others)
        if nodes.all_fit(app, spread):
            others = spread
            warnings.append(
                f"{app} is spread over several nodes, so  depends_on  is ignored and service names work only"
                f" for TCP. No single node can run the whole app: {reason}. To accept this and hide the"
                " warning, add  x-together: false  at the top of the file"
            )
    others = [spec if spec.together else nodes.for_agents(spec) for spec in others]
    by_name = {spec.name: spec for spec in (*others, *(one.spec for one in kept.values()))}
    warnings += _agent_warnings([spec for spec in specs if spec.name not in kept], by_name)
    warnings += _replica_warnings(cluster, others)
    return Fitted([by_name[spec.name] for spec in specs], tuple(warnings))


def _needs_one_node(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a service shares a network or a volume, or has data in volumes of its image."""
    if not spec.together:
        return False
    has_image_volumes = not spec.volumes and bool(cluster.homes.last_used(spec.name, 0))
    is_shared = any(volume.of or (volume.file and spec.replicas > 1) for volume in spec.volumes)
    return bool(spec.together.network_of) or has_image_volumes or is_shared


def _without_waits(spec: WorkloadSpec, kept: Mapping[str, Kept]) -> WorkloadSpec:
    """Return a service that does not wait for jobs which succeeded outside its network."""
    if not spec.together:
        return spec
    done = {one.spec.own_name for one in kept.values() if not one.spec.together}
    after = {name: wait for name, wait in spec.together.after.items() if to_node_name(name) not in done}
    return replace(spec, together=replace(spec.together, after=after))


class _Nodes:
    """Tries placements on the nodes of a cluster, with its absent agents of ``83b5fb21``."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._groups = with_first_agents_present(cluster.groups)

    def spread(self, specs: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
        """Return workloads that run on any nodes."""
        return [self.for_agents(host_names.spread(with_restarts(spec))) for spec in specs]

    def _pool(self) -> NodePool:
        return NodePool(self._groups, self._cluster.nodes, self._cluster.loads, (), self._cluster.conditions)

    def why_not_together(self, app: str, specs: Sequence[WorkloadSpec]) -> str:
        """Return why no node takes all services that ask for one; empty if one does, or has them already."""
        together = [(spec, spec.replicas) for spec in specs if spec.together]
        if not together:
            return ""
        seat = current_seat(self._cluster, app, list(members_of(self._cluster, app)))
        member = seat and seat.node and self._groups.find(seat.node.node_uid)
        if member and TOGETHER in member[1].facts.features:
            return ""
        best = best_place(self._cluster, self._pool(), together)
        return "" if best.pick else best.reason

    def _takers(self, spec: WorkloadSpec) -> set[str]:
        """Return the nodes that could run a workload if they were empty; with volumes only their nodes."""
        demand, takers = demand_of(spec), set[str]()
        for node in _homes(self._cluster, spec) or self._cluster.nodes.values():
            member = self._groups.find(node.node_uid)
            if member is not None and refuse(demand, node, member[1].facts, Usage()) is None:
                takers.add(node.node_uid)
        return takers

    def for_agents(self, spec: WorkloadSpec) -> WorkloadSpec:
        """Return a workload without what old agents lack, if it needs their nodes."""
        plain = for_first_agents(spec)
        if plain == spec:
            return spec
        takers = self._takers(spec)
        needs_all = spec.mode is Mode.DAEMON or bool(_homes(self._cluster, spec))
        if not self._takers(plain) - takers:
            return spec
        return plain if needs_all or not takers or not self.all_fit(spec.app, [spec]) else spec

    def all_fit(self, app: str, specs: Sequence[WorkloadSpec]) -> bool:
        """Return whether each replica that does not run yet finds a node."""
        running = {
            row.spec.name: sum(map(is_live, self._cluster.latest(row.workload_id).values()))
            for row in oldest_first(self._cluster, app)
        }
        pool = self._pool()
        for spec in (spec for spec in specs if spec.mode is not Mode.DAEMON):
            if not self._takers(spec):
                return False
            # Tasks take turns.
            wanted = 1 if spec.mode is Mode.BATCH else spec.replicas
            candidates = Candidates(demand_of(spec), pool, {})
            if not all(candidates.place_best(table=0) for _ in range(wanted - running.get(spec.name, 0))):
                return False
            candidates.settle()
        return True


def _homes(cluster: ClusterState, spec: WorkloadSpec) -> list[NodeRecord]:
    row = WorkloadRecord("", spec, 0, "", stopping=False, pending_reason="")
    is_known = bool(spec.volumes) and (
        cluster.homes.ids_of(spec.name) or cluster.homes.last_used(spec.name, 0)
    )
    homes = (home_of(cluster, row, replica) for replica in range(spec.replicas if is_known else 0))
    return [home for home in homes if home is not None]


# ---- warnings


def _kept_warnings(app: str, specs: Sequence[WorkloadSpec], kept: Mapping[str, Kept]) -> Iterator[str]:
    """Yield what the workloads that stay as an earlier release made them do without."""
    running = [spec for spec in specs if spec.name in kept and not kept[spec.name].is_done]
    if running:
        keys = sorted({key for spec in running for key in keys_left_out(spec, kept[spec.name].spec)})
        without = f", as are these settings: {', '.join(keys)}" if keys else ""
        yield (
            f"{few([spec.own_name for spec in running], _NAMED)}: not restarted, and still running as"
            f" started by release 0.1.0. So the services of {app} {_APART}{without}. To restart them with"
            " these features, add  x-together: true  at the top of the file and deploy again"
        )
    for spec in specs:
        if (
            spec.name in kept
            and spec not in running
            and (lost := [*keys_left_out(spec, kept[spec.name].spec)])
        ):
            yield (
                f"{spec.own_name} has already succeeded without {', '.join(lost)}, and is not rerun. To"
                f" rerun it with those settings, run  stratoswarm stop {app}/{spec.own_name}  and deploy"
                " again"
            )


def _agent_warnings(specs: Sequence[WorkloadSpec], placed: Mapping[str, WorkloadSpec]) -> Iterator[str]:
    """Yield what workloads do without, so that nodes with old agents can run them."""
    for spec in specs:
        lost = [*keys_left_out(spec, placed[spec.name])]
        if spec.health != placed[spec.name].health:
            lost.append("a  healthcheck  that only reports and never restarts")
        if lost:
            yield (
                f"{spec.own_name} runs without {', '.join(lost)}: a node that it needs does not allow that,"
                " or has an agent that is too old. Check with  stratoswarm nodes ls  and deploy again after"
                " updating the node"
            )


def _replica_warnings(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> Iterator[str]:
    """Yield a warning if replicas share one node though the cluster has several."""
    several = [spec.own_name for spec in specs if spec.together and spec.replicas > 1]
    if several and sum(node.state not in PAST for node in cluster.nodes.values()) > 1:
        yield (
            f"all replicas of {few(several, _NAMED)} run on the same node as the rest of their app, and go"
            " down if that node fails. To spread them over nodes, add  x-together: false  at the top of the"
            " file"
        )
