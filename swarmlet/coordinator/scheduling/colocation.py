"""Keeps an application on one node, where its workloads run in a network of their own. Pure.

The node is the one that has volumes of the application, else the one where it runs, else the best for the
sum of what its workloads need. A workload that does not fit there waits. An application that has lost a
volume gets no new node: its backup may come to any.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from functools import reduce
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import Demand, Usage, demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal, crowded
from swarmlet.coordinator.scheduling.candidates import Candidates, Pick
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest, list_unstopped
from swarmlet.coordinator.state.lost_volumes import loss_of, why_lost
from swarmlet.coordinator.state.names import has_foreign_data
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.membership import PAST, Availability, NodeState
from swarmlet.model.records import InstanceId, NodeRecord, WorkloadRecord
from swarmlet.model.workload import NO_PORTS, Resources, WorkloadSpec

_Number = TypeVar("_Number", int, float)


class AppPlacement(NamedTuple):
    """The node of an application, with the reason why it is that one; without a node, why there is none."""

    node: NodeRecord | None
    reason: str

    def why_not(self, refusal: NodeRefusal | None) -> NodeRefusal:
        """Return why a workload of the application waits; ``refusal`` is that of its node."""
        if self.node is None or refusal is None:
            return NodeRefusal("together", self.reason)
        return NodeRefusal("together", f"{self.reason} {self.node.name}: {refusal.reason}")

    def never_fits(
        self, cluster: ClusterState, specs: Iterable[tuple[WorkloadSpec, int]]
    ) -> NodeRefusal | None:
        """Return why the node has no room for these workloads even if nothing else runs there."""
        member = None if self.node is None else cluster.groups.find(self.node.node_uid)
        refusal = None if member is None else crowded(total_of(specs), member[1].facts, Usage())
        return None if refusal is None else self.why_not(refusal)


class Applications:
    """The nodes of the applications that run together, during one plan."""

    def __init__(self, cluster: ClusterState, pool: NodePool) -> None:
        self._cluster = cluster
        self._pool = pool
        self._chosen: dict[InstanceId, AppPlacement] = {}

    def seat(self, workload: WorkloadRecord) -> AppPlacement | None:
        """Return the node for a workload; ``None`` when it may run anywhere."""
        app, instance = workload.spec.app, workload.instance
        if not workload.spec.together:
            return None
        if instance not in self._chosen:
            seat = find_seat(self._cluster, app, instance)
            self._chosen[instance] = seat or self._best(app, members_of(self._cluster, instance))
        return self._chosen[instance]

    def elsewhere(self, workload: WorkloadRecord) -> AppPlacement | None:
        """Return another node for an application without data, all of whose workloads have new versions."""
        members = members_of(self._cluster, workload.instance)
        if homes_of(self._cluster, members) or not all(
            _is_unstarted(self._cluster, item) for item in members
        ):
            return None
        seat = self._best(workload.spec.app, members)
        if seat.node is None:
            return None
        self._chosen[workload.instance] = seat
        return seat

    def _best(self, app: str, members: Collection[WorkloadRecord]) -> AppPlacement:
        for member in members:
            for loss in filter(None, (loss_of(self._cluster, member, number) for number in member.numbers)):
                return AppPlacement(None, why_lost(self._cluster, loss))
        specs = [(member.spec, member.wanted) for member in members]
        best = best_place(self._cluster, self._pool, specs)
        if best.pick is None:
            return AppPlacement(None, f"no node can run all of {app}: {best.reason}")
        return AppPlacement(self._cluster.nodes[best.pick.node_uid], runs_on(app))


def _is_unstarted(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    """Return whether no replica has the wanted version of a workload yet."""
    return all(record.version != workload.version for record in cluster.latest(workload.workload_id).values())


def runs_on(app: str) -> str:
    """Return the beginning of a reason that names the node of an application."""
    return f"all of the app {app} must run together on"


def members_of(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the workloads of an instance that run together, without earlier runs of its tasks."""
    return [row for row in list_unstopped(cluster, instance_id) if row.spec.together]


def list_resting(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the stopped workloads that ran together, unless others now have data under their names."""
    rows = (row for row in list_latest(cluster, instance_id) if row.stopping and row.spec.together)
    return [row for row in rows if not has_foreign_data(cluster, row.spec.name, row.spec.app)]


def find_seat(cluster: ClusterState, app: str, instance_id: InstanceId) -> AppPlacement | None:
    """Return the node of an instance: where it runs, else where its stopped services have their data."""
    if seat := current_seat(cluster, app, members_of(cluster, instance_id)):
        return seat
    stopped = [row for row in list_resting(cluster, instance_id) if not row.rollout.dropped]
    seat = current_seat(cluster, app, stopped) if homes_of(cluster, stopped) else None
    return seat if seat and _may_stay(seat.node) else None


def current_seat(cluster: ClusterState, app: str, members: Collection[WorkloadRecord]) -> AppPlacement | None:
    """Return the node that has the volumes of an application, or runs it; ``None`` before it has one."""
    homes = homes_of(cluster, members)
    if homes:
        return AppPlacement(cluster.nodes[_commonest(homes)], f"the data of the app {app} is on")
    current, earlier = Counter[str](), Counter[str]()
    for member in members:
        for record in cluster.latest(member.workload_id).values():
            if record.stop or not is_live(record):
                reserved_uid = member.rollout.reserved.get(record.replica, "")
                if _may_stay(cluster.nodes.get(reserved_uid)):
                    current[reserved_uid] += 1
            elif _may_stay(cluster.nodes.get(record.node_uid)):
                (current if record.version == member.version else earlier)[record.node_uid] += 1
    counts = current or earlier
    return AppPlacement(cluster.nodes[_commonest(counts)], runs_on(app)) if counts else None


def homes_of(cluster: ClusterState, members: Iterable[WorkloadRecord]) -> Counter[str]:
    """Return the nodes that have volumes of these workloads, with the number of their replicas."""
    homes = (home_of(cluster, member, replica) for member in members for replica in member.numbers)
    return Counter(home.node_uid for home in homes if home is not None)


def _commonest(counts: Counter[str]) -> str:
    return min(counts, key=lambda uid: (-counts[uid], uid))


def _may_stay(node: NodeRecord | None) -> bool:
    """Return whether an application may stay on a node: it is neither gone nor being emptied."""
    if node is None or node.state in PAST or node.state is NodeState.DOWN:
        return False
    return not node.is_draining


def _has_left_volumes(node: NodeRecord) -> bool:
    """Return whether an administrator has drained a member; a notice of interruption gives up no data."""
    return node.state not in PAST and node.availability is Availability.DRAINING


class Best(NamedTuple):
    """The best node for all of a demand, or why no node takes it; one that is absent or new may."""

    demand: Demand
    pick: Pick | None
    reason: str = ""
    may_come: bool = False


def best_place(cluster: ClusterState, pool: NodePool, specs: Collection[tuple[WorkloadSpec, int]]) -> Best:
    """Return the node for a new start of some workloads: the one with their earlier volumes, or the best."""
    homes = Counter[str]()
    for spec, count in specs:
        for replica in range(count):
            used_ms = {
                uid: at_ms
                for uid, at_ms in cluster.homes.last_used(spec.name, replica).items()
                if uid in cluster.nodes and not _has_left_volumes(cluster.nodes[uid])
            }
            if used_ms:
                homes[max(used_ms, key=lambda uid: (used_ms[uid], uid))] += 1
    if homes:
        home = cluster.nodes[_commonest(homes)]
        best = best_node(pool, [(pinned_to(spec, home), count) for spec, count in specs])
        return best._replace(may_come=True)
    return best_node(pool, specs)


def pinned_to(spec: WorkloadSpec, node: NodeRecord) -> WorkloadSpec:
    """Return a workload with a constraint that only this node meets."""
    return replace(spec, constraints=(*spec.constraints, f"name=={node.name}"))


def best_node(pool: NodePool, specs: Iterable[tuple[WorkloadSpec, int]]) -> Best:
    """Return the best node for all replicas of some workloads."""
    demand = total_of(specs)
    candidates = Candidates(demand, pool, {})
    if pick := candidates.place_best(table=0):
        return Best(demand, pick)
    reasons, _ = candidates.refused.by_reason()
    return Best(
        demand,
        None,
        candidates.refused.summary(),
        not reasons or any(nodes.absent for nodes in reasons.values()),
    )


def total_of(specs: Iterable[tuple[WorkloadSpec, int]]) -> Demand:
    """Return the demand of several workloads together, each with its number of replicas."""
    return reduce(_both, (_times(demand_of(spec), count) for spec, count in specs))


def _times(demand: Demand, count: int) -> Demand:
    cpu, memory_mb, gpus = demand.resources.cpu, demand.resources.memory_mb, demand.resources.gpus
    return demand._replace(
        resources=Resources(
            None if cpu is None else cpu * count,
            None if memory_mb is None else memory_mb * count,
            gpus * count,
        ),
        stays=False,
        spread_by=(),
        published=NO_PORTS,
    )


def _both(one: Demand, other: Demand) -> Demand:
    first, second = one.resources, other.resources
    return one._replace(
        singleton=one.singleton or other.singleton,
        permissions=one.permissions | other.permissions,
        node_type=one.node_type or other.node_type,
        constraints=tuple(dict.fromkeys((*one.constraints, *other.constraints))),
        resources=Resources(
            _sum(first.cpu, second.cpu), _sum(first.memory_mb, second.memory_mb), first.gpus + second.gpus
        ),
        platforms=tuple(sorted({*one.platforms} & {*other.platforms})) or one.platforms or other.platforms,
        ports=one.ports | other.ports,
        strict=one.strict or other.strict,
        devices=tuple(dict.fromkeys((*one.devices, *other.devices))),
        folders=tuple(dict.fromkeys((*one.folders, *other.folders))),
        files=one.files + other.files,
        root=one.root or other.root,
        lasting=one.lasting or other.lasting,
        rights=tuple(dict.fromkeys((*one.rights, *other.rights))),
    )


def _sum(one: _Number | None, other: _Number | None) -> _Number | None:
    return other if one is None else one if other is None else one + other
