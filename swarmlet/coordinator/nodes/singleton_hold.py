"""Delays singletons after a start while another coordinator of the cluster may still run them.

A node starts no singleton before its first snapshot, and runs all other work from its journal. So the
coordinator sends no snapshot to a node with a singleton while the hold lasts (``members.py``).
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.low_data import LEASE_MS, LONG_LEASE
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import NodeRecord
from swarmlet.model.restores import Restore

#: Seconds in which a node that has moved calls its former coordinator (``connection/restore_fencing.py``).
CALL_S: Final = 40.0
#: Seconds beyond a lease in which a node has ended its singletons.
_MARGIN_S: Final = 3.0
_LOOK_S: Final = 0.05

_RESTORED: Final = (
    "the cluster was just restored, and replicas started by the old coordinator may still be running"
)
_MISSING: Final = (
    "most nodes have not reconnected since the coordinator started, and may have moved to a restored cluster"
)


class SingletonHold(NamedTuple):
    """The conditions under which singletons wait after a start. Pure.

    Attributes:
        expected: The nodes of which most have to return; empty if no node can have moved.
        restored_s: Seconds in which a lease of the coordinator before a restore may still be valid.
    """

    expected: frozenset[str] = frozenset()
    restored_s: float = 0.0

    def reason(self, up_s: float, connected: Collection[str]) -> str:
        """Return why singletons wait ``up_s`` seconds after the start, or an empty text."""
        if up_s < self.restored_s:
            return (
                f"singletons (workloads that must never run twice) wait for {self.restored_s:.0f} s:"
                f" {_RESTORED}"
            )
        returned = sum(node_uid in connected for node_uid in self.expected)
        if up_s < CALL_S and self.expected and 2 * returned <= len(self.expected):
            return (
                f"singletons (workloads that must never run twice) wait for up to {CALL_S:.0f} s: {_MISSING}"
            )
        return ""


def hold_after(
    absence: range,
    nodes: Collection[NodeRecord],
    restore: Restore | None,
    lease_ms: int,
    long_lease_ms: int = LEASE_MS,
) -> SingletonHold:
    """Return the hold of a coordinator that starts. Pure.

    Args:
        absence: The Unix milliseconds from the last record of the cluster to the start.
        nodes: The nodes as they were recorded.
        restore: The restore from which the coordinator's data comes.
        lease_ms: The length of a lease; no singleton moves in less time.
        long_lease_ms: The length of a lease in low-data mode.
    """
    leased = (node.node_uid for node in nodes if node.state in ONLINE)
    is_first_start = restore is not None and absence.start < restore.at_ms
    has_long_leases = is_first_start and any(LONG_LEASE in node.labels for node in nodes)
    return SingletonHold(
        frozenset(leased if absence.stop - absence.start > lease_ms else ()),
        (long_lease_ms if has_long_leases else lease_ms) / 1000 + _MARGIN_S if is_first_start else 0.0,
    )


async def release_singletons(
    hold: SingletonHold, cluster: ClusterState, members: Members, clock: Clock
) -> None:
    """Keep the reason of a hold up to date until it ends, then send the delayed snapshots."""
    began_s = clock.boot()
    while reason := hold.reason(clock.boot() - began_s, members.connections_by_node()):
        cluster.singleton_hold = reason
        await asyncio.sleep(_LOOK_S)
    cluster.singleton_hold = ""
    members.send_all_assignments()
