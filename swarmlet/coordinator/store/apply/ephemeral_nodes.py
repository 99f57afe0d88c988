"""Applies commands about ephemeral nodes: removes those that stay away, and deletes removed ones.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from swarmlet.clock import spoken
from swarmlet.coordinator.store import queries, time_limits
from swarmlet.coordinator.store.apply.removal import remove
from swarmlet.coordinator.store.commands import ExpireNodes, ForgetNodes
from swarmlet.coordinator.store.effects import Effects
from swarmlet.model.membership import NodeState

#: Removed ephemeral nodes, but for those with lost volumes, blocked hardware, or the result of a replica.
_UNNEEDED: Final = """
    SELECT node_uid, serial FROM node
    WHERE remove_after_s > 0 AND removed_ms < ? AND coalesce(json_array_length(profile, '$.volumes'), 0) = 0
    AND node_uid NOT IN (SELECT node_uid FROM blocked) AND NOT EXISTS (
        SELECT 1 FROM assignment JOIN replica USING (workload_id, replica, epoch)
        WHERE assignment.node_uid = node.node_uid
    )
    ORDER BY removed_ms, node_uid LIMIT 500
"""


def expire_nodes(db: sqlite3.Connection, command: ExpireNodes, effects: Effects) -> None:
    """Remove the listed nodes that are still away and have no volumes."""
    for node_uid in command.nodes:
        node = queries.node(db, node_uid)
        if node is not None and time_limits.is_dispensable(node, command.at_ms):
            reason = f"it is ephemeral and stayed away for {spoken(node.remove_after_s)}"
            remove(db, effects, node_uid, at_ms=command.at_ms, state=NodeState.REVOKED, reason=reason)


def make_way(db: sqlite3.Connection, node_uid: str, at_ms: int, effects: Effects) -> None:
    """Remove an ephemeral node that is away, because a new node of its token needs the place."""
    reason = "it is ephemeral and was away when a new node needed its place"
    remove(db, effects, node_uid, at_ms=at_ms, state=NodeState.REVOKED, reason=reason)


def forget_nodes(db: sqlite3.Connection, command: ForgetNodes, effects: Effects) -> None:
    """Delete removed ephemeral nodes with all their rows; their uids keep their certificates refused."""
    for node_uid, serial in db.execute(_UNNEEDED, (command.before_ms,)).fetchall():
        ended = db.execute("DELETE FROM assignment WHERE node_uid = ? RETURNING assignment_id", (node_uid,))
        for (assignment_id,) in sorted(ended):
            effects.drop_assignment(assignment_id)
        db.execute("DELETE FROM admission WHERE node_uid = ?", (node_uid,))
        db.execute("DELETE FROM tried WHERE who = ?", (f"node:{node_uid}",))
        db.execute("DELETE FROM denied WHERE serial = ?", (serial,))
        db.execute("DELETE FROM node WHERE node_uid = ?", (node_uid,))
        effects.forgive(serial)
        effects.drop_node(node_uid)
