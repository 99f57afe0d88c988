"""Keeps an old copy of a volume from counting as its newest one. Pure.

The newest copy is the one that a replica started with last. A node that returns after its work was restored
elsewhere starts its replicas before it hears of that, and then reports a later start with the old data.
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
    if own is None or all(other.used_ms <= own.used_ms for other in copies.values()):
        return False
    record = last_record(cluster, key)
    if record and not is_live(record) and record.created_ms < max(one.used_ms for one in copies.values()):
        record = None  # a job that is done does not run where its data has gone
    return not is_of_daemon(cluster, key) and (record is None or record.node_uid != node_uid)


def without_late_uses(
    cluster: ClusterState, node_uid: str, reported: Iterable[Kept], changed: Collection[tuple[str, int]] = ()
) -> tuple[Kept, ...]:
    """Return a node's report with the recorded last use of each leftover.

    ``changed`` has the workloads and replicas whose volumes the coordinator has just changed there.
    """
    return tuple(
        replace(volume, used_ms=cluster.homes.copies(volume.key)[node_uid].used_ms)
        if volume.key[:2] not in changed and is_leftover(cluster, node_uid, volume.key)
        else volume
        for volume in reported
    )
