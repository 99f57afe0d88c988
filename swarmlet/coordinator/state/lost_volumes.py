"""Finds volumes that the cluster knows and that are not where they were. Pure.

A copy of a volume is lost when its node says so or no longer reports it, or when its node is no member any
more. The record of that node keeps it until a user removes it. A replica waits while the newest copy of one
of its volumes is lost; a daemon has a volume of its own on each node.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_users
from swarmlet.coordinator.state.replicas import lacks_volume
from swarmlet.coordinator.state.volume_locations import precedes
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.membership import PAST
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.sizes import amount
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Kept, Key, key_of
from swarmlet.tokens.durations import instant


class Loss(NamedTuple):
    """A volume as its node reported it last; ``older_uid`` is a node that has an earlier copy."""

    node_uid: str
    volume: Kept
    older_uid: str = ""


def loss_of(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> Loss | None:
    """Return a lost volume without which a replica must not begin, unless a user has decided otherwise."""
    keys = _lost_keys(cluster, workload, replica)
    if not keys:
        return None
    record, rollout = cluster.latest(workload.workload_id).get(replica), workload.rollout
    epoch, moved = 0 if record is None else record.epoch, rollout.moved.get(replica)
    if epoch <= rollout.left.get(replica, -1):
        return None
    if moved is not None and epoch <= moved.epoch:
        keys = [key for key in keys if moved.node_uid not in _present(cluster, key)]
    return next(filter(None, (_loss_of_key(cluster.whole, key) for key in keys)), None)


def loss_on(cluster: ClusterState, workload: WorkloadRecord, replica: int, node_uid: str) -> Loss | None:
    """Return a volume of a replica that a node has lost, or an earlier node of the same device or name."""
    keys = _lost_keys(cluster, workload, replica)
    return next(filter(None, (_loss_on_node(cluster.whole, key, node_uid) for key in keys)), None)


def misses_volume(cluster: ClusterState, workload: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a replica waits on its node for a volume that the cluster knows to be lost there."""
    return lacks_volume(record) and loss_on(cluster, workload, record.replica, record.node_uid) is not None


def losses(cluster: ClusterState) -> Iterator[Loss]:
    """Yield all lost volumes, but for those of removed nodes that a later copy has replaced."""
    for key in sorted(key for keys in cluster.homes.lost().values() for key in keys):
        lost = {uid: volume for uid, volume in cluster.homes.copies(key).items() if volume.lost}
        found = {uid: Loss(uid, lost[uid]) for uid in lost if cluster.nodes[uid].state not in PAST}
        if is_of_daemon(cluster, key):
            heirs = {heir.node_uid for uid in lost for heir in _heirs(cluster, cluster.nodes[uid])}
            more = [_loss_on_node(cluster, key, uid) for uid in sorted(heirs)]
        else:
            more = [_loss_of_key(cluster, key)]
        yield from (found | {loss.node_uid: loss for loss in more if loss is not None}).values()


def is_replaced(cluster: ClusterState, loss: Loss) -> bool:
    """Return whether another node has the data of a lost copy, as after a move that a restore forgot."""
    key = loss.volume.key
    is_newer = any(copy.used_ms > loss.volume.used_ms for copy in _present(cluster, key).values())
    return is_newer and not is_of_daemon(cluster, key) and _loss_of_key(cluster, key) is None


def outdated_with(cluster: ClusterState, node: NodeRecord, volume: Kept) -> list[str]:
    """Return the removed nodes whose copies of a volume are forgotten when that on ``node`` is removed."""
    copies = cluster.homes.copies(volume.key)
    if is_of_daemon(cluster, volume.key):
        return [earlier.node_uid for earlier in predecessors(cluster, node) if earlier.node_uid in copies]
    past = (uid for uid in copies if cluster.nodes[uid].state in PAST)
    return [uid for uid in past if copies[uid].used_ms <= volume.used_ms]


def predecessors(cluster: ClusterState, node: NodeRecord) -> list[NodeRecord]:
    """Return the removed nodes that were the same device as a node, or had its name."""
    return [earlier for earlier in cluster.nodes.values() if precedes(earlier, node)]


def why_lost(cluster: ClusterState, loss: Loss) -> str:
    """Return what was lost, and the ways out."""
    failure = error_of(cluster, loss)
    return f"{failure};  {failure.next}"


def error_of(cluster: ClusterState, loss: Loss) -> SwarmletError:
    """Return the error for a lost volume."""
    volume = loss.volume
    node, older = (cluster.called(uid) or "another node" for uid in (loss.node_uid, loss.older_uid))
    facts = [f"last mounted {instant(volume.used_ms // 1000)}"]
    if volume.size:
        facts.append(amount(volume.size))
    backup_s = volume.backed_up_ms // 1000
    facts.append(f"last backup {instant(backup_s)}" if backup_s else "no backup known")
    if loss.older_uid:
        facts.append(f"{older} has an older copy")
    name = name_volume(cluster, volume.key)
    fields = {"volume": name, "node": node, "last": ", ".join(facts)}
    if is_of_daemon(cluster, volume.key) and (owner := cluster.nodes.get(loss.node_uid)):
        heir = next(_heirs(cluster, owner), owner)
        fields["instead"] = (
            f"to restore a backup, run  stratoswarm volume restore FILE --only {name} --to {heir.name};"
            f"  to start with an empty volume, run:  stratoswarm volume rm {name} --node {owner.name}"
        )
    return error(Code.VOLUME_LOST, **fields)


def _lost_keys(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> list[Key]:
    """Return the volumes of a replica of which any copy is lost; its image may declare some."""
    spec, lost = workload.spec, cluster.homes.lost()
    if not lost or not spec.keeps_volumes:
        return []
    keys = {key_of(spec, replica, volume) for volume in spec.volumes}
    if spec.may_have_unlisted_volumes:
        number = 0 if spec.mode is Mode.DAEMON else replica
        keys.update(key for key in lost.get(spec.name, ()) if key[1] == number)
    return sorted(key for key in keys if key in lost.get(key[0], ()))


def _present(cluster: ClusterState, key: Key) -> dict[str, Kept]:
    return {uid: volume for uid, volume in cluster.homes.copies(key).items() if not volume.lost}


def _loss_of_key(cluster: ClusterState, key: Key) -> Loss | None:
    """Return the lost copy of a volume, if no copy that is there is as new."""
    copies, present = cluster.homes.copies(key), _present(cluster, key)
    node_uid = max(copies.keys() - present.keys(), key=lambda uid: (copies[uid].used_ms, uid))
    volume, record = copies[node_uid], last_record(cluster, key)
    if record is not None and (record.node_uid in present or _has_left(cluster, record, volume)):
        return None
    # The clock of a node may be wrong; that of the placement is the cluster's own.
    is_last = record is not None and record.node_uid == node_uid
    since_ms = max(volume.used_ms, record.created_ms if record and is_last else 0)
    if any(copy.used_ms == volume.used_ms or copy.used_ms >= since_ms for copy in present.values()):
        return None
    return Loss(node_uid, volume, max(present, key=lambda uid: (present[uid].used_ms, uid), default=""))


def _has_left(cluster: ClusterState, record: AssignmentRecord, volume: Kept) -> bool:
    """Return whether a replica began elsewhere since, without a volume that its image may have declared."""
    is_elsewhere = (
        record.node_uid not in cluster.homes.copies(volume.key) and record.created_ms > volume.used_ms
    )
    return is_elsewhere and cluster.version(record.workload_id, record.version).spec.may_have_unlisted_volumes


def _loss_on_node(cluster: ClusterState, key: Key, node_uid: str) -> Loss | None:
    copies = cluster.homes.copies(key)
    if node_uid in copies:
        return Loss(node_uid, copies[node_uid]) if copies[node_uid].lost else None
    node = cluster.nodes.get(node_uid)
    earlier = [uid for uid in copies if node is not None and precedes(cluster.nodes[uid], node)]
    last_uid = max(earlier, key=lambda uid: (copies[uid].used_ms, uid), default=None)
    return None if last_uid is None else Loss(last_uid, copies[last_uid])


def last_record(cluster: ClusterState, key: Key) -> AssignmentRecord | None:
    """Return the newest assignment of a replica that owns a volume, or mounts it in the owner's place."""
    ids = {*cluster.names.named(key[0]), *(row.workload_id for row in list_users(cluster, key))}
    records = (cluster.latest(workload_id).get(key[1]) for workload_id in sorted(ids))
    with_volumes = (
        record
        for record in records
        if record and cluster.version(record.workload_id, record.version).spec.keeps_volumes
    )
    return max(with_volumes, key=lambda record: record.created_ms, default=None)


def is_of_daemon(cluster: ClusterState, key: Key) -> bool:
    """Return whether a volume belongs to a workload that has one on every node: a daemon, or a fleet."""
    rows = map(cluster.workloads.__getitem__, cluster.names.named(key[0]))
    newest = max(rows, key=lambda row: row.created_ms, default=None)
    return newest is not None and (newest.spec.mode is Mode.DAEMON or bool(newest.fleet_role))


def _heirs(cluster: ClusterState, earlier: NodeRecord) -> Iterator[NodeRecord]:
    if earlier.state in PAST:
        yield from (
            node for node in cluster.nodes.values() if node.state not in PAST and precedes(earlier, node)
        )
