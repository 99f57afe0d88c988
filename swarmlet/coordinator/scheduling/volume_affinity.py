"""Keeps replicas with volumes on the nodes that have these volumes. Pure.

A replica belongs to the last node that it ran on, and a new one to the last node of an earlier workload of
the same name. It starts elsewhere, with empty volumes, only after an administrator allowed it
(``Rollout.left``), or with its volumes after they were copied there (``Rollout.moved``). Volumes that
an image declares, and host folders, count once a node has reported them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from swarmlet.coordinator.feasibility.filters import NodeRefusal
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import loss_on
from swarmlet.coordinator.state.names import is_earlier_run
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.volumes import owners


def home_of(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> NodeRecord | None:
    """Return the node that has the volumes of a replica; ``None`` when the replica may start anywhere."""
    if workload.spec.one_off and workload.spec.one_off.node_uid:
        return _member(cluster, workload.spec.one_off.node_uid)
    return _find_last_home(cluster, workload, replica)


def _find_last_home(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> NodeRecord | None:
    moved = workload.rollout.moved.get(replica)
    is_tied = _is_tied(cluster, workload, replica)
    # Each device of a fleet has volumes of its own.
    if (not is_tied and moved is None) or workload.is_pattern or is_earlier_run(cluster, workload):
        return None
    record = cluster.latest(workload.workload_id).get(replica)
    if replica in workload.rollout.left and _epoch(record) <= workload.rollout.left[replica]:
        return None
    if moved is not None and _epoch(record) <= moved.epoch and _member(cluster, moved.node_uid):
        return cluster.nodes[moved.node_uid]
    if not is_tied:
        return None
    owned_by = owners(workload.spec, replica) or {(workload.spec.name, replica)}
    if workload.spec.data_folders:
        owned_by |= {(workload.spec.name, replica)}
    last_used = _newest(cluster.homes.last_used(*owner) for owner in owned_by)
    if record is not None and _had_volumes(cluster, record):
        loss = loss_on(cluster, workload, replica, record.node_uid)
        has_lost = loss is not None and loss.node_uid == record.node_uid
        if _member(cluster, record.node_uid) is not None and not has_lost:
            return cluster.nodes[record.node_uid]
        # A device that was removed and joined again is another node, with the same volumes.
        since_ms = min(record.created_ms, loss.volume.used_ms) if loss else record.created_ms
        last_used = {uid: used_ms for uid, used_ms in last_used.items() if used_ms >= since_ms}
    else:
        last_used = _newest((last_used, *_placed_since(cluster, workload, owned_by)))
    member_uids = [uid for uid in last_used if _member(cluster, uid) is not None]
    return None if not member_uids else cluster.nodes[max(member_uids, key=lambda uid: (last_used[uid], uid))]


def may_return(workload: WorkloadRecord, home: NodeRecord) -> bool:
    """Return whether a move has sent a workload to ``home``, where it may then start despite a cordon."""
    return any(moved.node_uid == home.node_uid for moved in workload.rollout.moved.values())


def stays(workload: WorkloadRecord) -> bool:
    """Return whether volumes tie the replicas of a workload to their nodes.

    Daemon workloads have volumes on every node, and never move.
    """
    return bool(workload.spec.volumes) and workload.spec.mode is not Mode.DAEMON


def _is_tied(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> bool:
    """Return whether a replica has volumes on one node, also of its image or in a host folder."""
    spec = workload.spec
    if spec.volumes or not spec.may_have_unlisted_volumes or spec.mode is Mode.DAEMON:
        return stays(workload)
    return bool(cluster.homes.last_used(spec.name, replica))


def at_home(cluster: ClusterState, node_uid: str) -> Iterator[tuple[WorkloadRecord, int]]:
    """Yield the wanted replicas that have volumes on a node."""
    for workload in cluster.listed.values():
        if workload.spec.keeps_volumes and not workload.stopping:
            for replica in workload.numbers:
                home = home_of(cluster, workload, replica)
                if home is not None and home.node_uid == node_uid:
                    yield workload, replica


def why_not(workload: WorkloadRecord, home: NodeRecord, refusal: NodeRefusal | None) -> NodeRefusal:
    """Return why a replica waits for the node with its volumes; ``refusal`` is that node's."""
    names = ", ".join(volume.name for volume in workload.spec.volumes)
    subject = f"its volume {names} is" if len(workload.spec.volumes) == 1 else f"its volumes {names} are"
    subject = subject if names else "its data is"
    detail = "" if refusal is None else f": {refusal.reason}"
    if home.state is not NodeState.READY:
        detail = f", which is {home.state.in_words}"
    return NodeRefusal("volumes", f"{subject} on {home.name}{detail}")


def _newest(uses: Iterable[Mapping[str, int]]) -> dict[str, int]:
    """Return the last use on each node."""
    last_used: dict[str, int] = {}
    for use in uses:
        for node_uid, used_ms in use.items():
            last_used[node_uid] = max(used_ms, last_used.get(node_uid, 0))
    return last_used


def _placed_since(
    cluster: ClusterState, workload: WorkloadRecord, owned_by: Iterable[tuple[str, int]]
) -> Iterator[Mapping[str, int]]:
    """Yield the nodes of other workloads with the same volumes: they may not have reported these yet."""
    for name, number in owned_by:
        for workload_id in cluster.homes.ids_of(name) - {workload.workload_id}:
            earlier = cluster.latest(workload_id).get(number)
            if earlier and _had_volumes(cluster, earlier) and not _has_reported_since(cluster, earlier):
                yield {earlier.node_uid: earlier.created_ms}


def _has_reported_since(cluster: ClusterState, record: AssignmentRecord) -> bool:
    """Return whether a node has reported its volumes since a replica of a stopped workload had them.

    It does so with the end of a replica, when it returns, and when a volume is removed.
    """
    if not cluster.workloads[record.workload_id].stopping or record.state not in TERMINAL:
        return False
    node = cluster.nodes.get(record.node_uid)
    has_returned = node is not None and node.state_since_ms > record.state_since_ms
    return record.state is not AssignmentState.LOST or has_returned


def _epoch(record: AssignmentRecord | None) -> int:
    return 0 if record is None else record.epoch


def _member(cluster: ClusterState, node_uid: str) -> NodeRecord | None:
    node = cluster.nodes.get(node_uid)
    return None if node is None or node.state in PAST else node


def _had_volumes(cluster: ClusterState, record: AssignmentRecord) -> bool:
    return cluster.version(record.workload_id, record.version).spec.keeps_volumes
