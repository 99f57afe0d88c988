"""Orders the copies of a volume, so that an old one never counts as the newest. Pure.

``used_ms`` in a node's record is the generation of its copy. Nodes propose their time, but the cluster's own
decisions set the order. The copy that a replica was sent to ranks above all others. No other copy rises: a
node that returns starts its replicas before it hears that they have moved. A restore or a move stamps its
copy with the coordinator's time. So the clocks of nodes count only for copies that the store does not know,
as after the restore of an older cluster backup.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import is_of_daemon, last_record
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.volumes import Kept, Key


def is_leftover(cluster: ClusterState, node_uid: str, key: Key) -> bool:
    """Return whether another node has a newer copy of a volume, and its replica was not sent back here."""
    copies = cluster.homes.copies(key)
    own = copies.get(node_uid)
    if (
        own is None
        or is_of_daemon(cluster, key)
        or all(other.used_ms <= own.used_ms for other in copies.values())
    ):
        return False
    record = last_record(cluster, key)
    if record and not is_live(record) and record.created_ms < max(one.used_ms for one in copies.values()):
        record = None  # a job that is done does not run where its data has gone
    return record is None or record.node_uid != node_uid


def rank_copies(
    cluster: ClusterState, node_uid: str, reported: Iterable[Kept], changed: Collection[tuple[str, int]] = ()
) -> tuple[Kept, ...]:
    """Return a node's report with the generation that each copy gets.

    ``changed`` has the workloads and replicas whose volumes the coordinator has just changed there.
    """
    return tuple(
        replace(one, used_ms=_rank(cluster, node_uid, one, is_changed=one.key[:2] in changed))
        for one in reported
    )


def _rank(cluster: ClusterState, node_uid: str, volume: Kept, *, is_changed: bool) -> int:
    if is_of_daemon(cluster, volume.key):
        return volume.used_ms
    copies = cluster.homes.copies(volume.key)
    own = copies[node_uid].used_ms if node_uid in copies else 0
    newest = max((copy.used_ms for uid, copy in copies.items() if uid != node_uid), default=0)
    if not is_changed and is_leftover(cluster, node_uid, volume.key):
        return own
    # A copy that was never used has only arrived for a move.
    if not volume.used_ms or volume.used_ms == own > newest:
        return volume.used_ms
    if (record := last_record(cluster, volume.key)) is None or is_changed:
        return max(volume.used_ms, own if newest else 0)
    if record.node_uid != node_uid:
        return own if own and is_live(record) else volume.used_ms
    is_sent_here = record.created_ms > own
    return max(volume.used_ms, own, newest + 1 if is_sent_here else 0) if newest else volume.used_ms
