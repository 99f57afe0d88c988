"""Finds the backups that volumes count as their last ones, and that their host folders no longer have."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Final

from swarmlet.coordinator.state.backup_folders import find_last_backup
from swarmlet.coordinator.state.cluster_state import BackupKey, ClusterState
from swarmlet.coordinator.state.old_copies import is_leftover
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.state.volume_owners import name_backed_up
from swarmlet.coordinator.transfers.application_lookup import backup_name_of
from swarmlet.coordinator.transfers.backups import list_backups
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import SwarmletError
from swarmlet.model.backups import MOST_LISTED
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.notes import Note

#: Seconds in which a node has to list a folder.
_ANSWER_S: Final = 5.0


async def check_folders(steps: Steps) -> None:
    """Update ``missing_backups``; what is known of a folder stays while its node cannot list it."""
    cluster = steps.cluster
    counted = {backup for backup, _ in _list_counted(cluster)}
    cluster.missing_backups &= counted

    async def check(node_uid: str, folder: str) -> None:
        with contextlib.suppress(SwarmletError, TimeoutError):
            async with asyncio.timeout(_ANSWER_S):
                listed = await list_backups(steps, cluster.nodes[node_uid], folder)
            newest_s = {one.app: one.made_ms // 1000 for one in sorted(listed, key=lambda one: one.made_ms)}
            own = {one for one in counted if one[:2] == (node_uid, folder) and len(listed) < MOST_LISTED}
            cluster.missing_backups -= own
            cluster.missing_backups |= {one for one in own if newest_s.get(one[2], 0) < one[3]}

    ready = {
        uid for uid, *_ in counted if uid in cluster.nodes and cluster.nodes[uid].state is NodeState.READY
    }
    await asyncio.gather(*(check(*place) for place in {one[:2] for one in counted if one[0] in ready}))


def _list_counted(cluster: ClusterState) -> Iterator[tuple[BackupKey, str]]:
    """Yield the last backup in a folder of each volume in use, with the name by which it is backed up."""
    for node in (node for node in cluster.nodes.values() if node.state not in PAST):
        for volume in (one for one in volumes_of(node) if one.verified and one.verified.node_uid):
            name = name_backed_up(cluster, node, volume.key)
            backup = find_last_backup(backup_name_of(name), volume)
            if backup and not is_leftover(cluster, node.node_uid, volume.key):
                yield backup, name


def describe_missing(cluster: ClusterState) -> Iterator[Note]:
    """Yield a note for each app whose last backup is gone."""
    for backup, name in _list_counted(cluster) if cluster.missing_backups else ():
        if backup in cluster.missing_backups:
            node, folder = cluster.called(backup[0]), backup[1]
            yield Note(
                f"backup-missing:{name}",
                f"the last backup of {name} is gone",
                f"the host folder {folder} on {node} no longer has it",
                f"stratoswarm backup {name} --folder {folder} --node {node}",
            )
