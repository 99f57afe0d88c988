"""Keeps all users of a volume on one node: each node would make a volume of its own. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.membership import NodeState
from swarmlet.model.records import InstanceId, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Key, key_of, owners
from swarmlet.model.workload import WorkloadSpec

#: A workload and the number of one of its replicas.
Member = tuple[WorkloadRecord, int]


def groups_of(rows: Iterable[WorkloadRecord]) -> list[list[Member]]:
    """Return the replicas with volumes, in groups that reach each other's volumes, also by way of others."""
    by_owner: dict[tuple[str, int], list[Member]] = {}
    for row in rows:
        for number in () if row.stopping or row.spec.mode is Mode.DAEMON else row.numbers:
            own = owners(row.spec, number)
            met = {id(by_owner[owner]): by_owner[owner] for owner in own if owner in by_owner}
            group, *others = sorted(met.values(), key=len, reverse=True) or [[]]
            joining = [*(member for other in others for member in other), (row, number)]
            group += joining
            by_owner |= {owner: group for one, index in joining for owner in owners(one.spec, index)}
    return list({id(group): group for group in by_owner.values()}.values())


def rows_of(cluster: ClusterState, instance_id: InstanceId) -> list[WorkloadRecord]:
    """Return the workloads of an instance that have volumes."""
    rows = map(cluster.workloads.__getitem__, sorted(cluster.names.of_instance(instance_id)))
    return [row for row in rows if row.spec.volumes]


def why_split(cluster: ClusterState, rows: Iterable[WorkloadRecord]) -> str:
    """Return which users of one volume have a copy each, as ``32b09f17`` could place them; else nothing."""
    for group in groups_of(row for row in rows if not is_over(cluster, row)):
        users = {home.name: row.spec for row, number in group if (home := home_of(cluster, row, number))}
        if len(users) > 1:
            (node, first), (other, second), *_ = users.items()
            return (
                f"{first.own_name} on {node} and {second.own_name} on {other} should share a volume, but"
                " each has a separate copy. Stop the workload whose copy you do not need, remove that copy"
                " (see stratoswarm volume ls), and deploy again"
            )
    return ""


def awaits_writer(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a new workload has to wait: a stopped one may still write to its volumes."""
    if row.stopping or not row.spec.keeps_volumes or cluster.latest(row.workload_id):
        return False
    name, keys = row.spec.name, _list_written(row.spec)
    ids = cluster.names.named(name) | cluster.names.of_instance(row.instance)
    stopped = (one for one in map(cluster.workloads.__getitem__, ids) if one.stopping)
    writers = (
        one
        for one in stopped
        if keys & _list_written(one.spec) or (one.spec.name == name and cluster.homes.has_any(name))
    )
    records = (
        record for one in writers for record in cluster.of_workload(one.workload_id) if is_live(record)
    )
    return any(cluster.nodes[record.node_uid].state is NodeState.READY for record in records)


def _list_written(spec: WorkloadSpec) -> set[Key]:
    return {key_of(spec, 0, volume) for volume in spec.volumes if not volume.read_only}


class Shared(NamedTuple):
    """The node with a replica's volumes or their other users, and one of those that runs with its app."""

    node: NodeRecord | None = None
    together: WorkloadRecord | None = None


class SharedVolumes:
    """The users of shared volumes, during one plan."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._groups: dict[InstanceId, Mapping[tuple[str, int], Sequence[Member]]] = {}
        #: The node that this plan has chosen for each group, by the group's identity.
        self._chosen: dict[int, NodeRecord] = {}

    def of(self, workload: WorkloadRecord, replica: int) -> Shared:
        """Return how volumes decide the node of a replica: first its own, then those of their other users."""
        if home := home_of(self._cluster, workload, replica):
            return Shared(home)
        group = self._group(workload, replica)
        if id(group) in self._chosen:
            return Shared(self._chosen[id(group)])
        record = self._cluster.latest(workload.workload_id).get(replica)
        # An administrator may have allowed it to leave the others, and its data.
        left_uid = record.node_uid if record is not None and replica in workload.rollout.left else ""
        homes = (home_of(self._cluster, *member) for member in group)
        node = next((home for home in homes if home is not None and home.node_uid != left_uid), None)
        return Shared(node, next((row for row, _ in group if row.spec.together), None))

    def placed(self, workload: WorkloadRecord, replica: int, node_uid: str) -> None:
        """Record a placement of this plan."""
        if group := self._group(workload, replica):
            self._chosen.setdefault(id(group), self._cluster.nodes[node_uid])

    def _group(self, workload: WorkloadRecord, replica: int) -> Sequence[Member]:
        instance = workload.instance
        if not (instance and workload.spec.volumes):
            return ()
        if instance not in self._groups:
            rows = rows_of(self._cluster, instance)
            is_shared = any(volume.of for row in rows for volume in row.spec.volumes)
            groups = (group for group in (groups_of(rows) if is_shared else ()) if group[1:])
            self._groups[instance] = {
                (row.workload_id, number): group for group in groups for row, number in group
            }
        return self._groups[instance].get((workload.workload_id, replica), ())
