"""Hands a node's place in the cluster on: to the device that replaces it, or to another name.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3

from msgspec.structs import replace

from swarmlet.coordinator.store import queries, rows
from swarmlet.coordinator.store.apply import node_names
from swarmlet.coordinator.store.apply.removal import remove
from swarmlet.coordinator.store.commands import AdmitNode, RenameNode
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.records import NodeRecord


def replaceable(db: sqlite3.Connection, node_uid: str) -> NodeRecord:
    """Return a node whose name a new device can get; it may have been removed.

    Raises:
        SwarmletError: ``SWL-127``: another node has its place or its name.
    """
    node = queries.node(db, node_uid)
    if node is None:
        raise error(Code.NODE_NOT_FOUND, name=node_uid)
    if node.replaced_by is not None:
        raise error(
            Code.NOT_REPLACEABLE, name=node.name, detail="another device has already replaced that node"
        )
    if node.state in PAST and node_names.is_taken(db, node.name):
        raise error(
            Code.NOT_REPLACEABLE,
            name=node.name,
            detail="that node was removed, and another node now has its name",
        )
    return node


def make_way(db: sqlite3.Connection, node_uid: str, command: AdmitNode, effects: Effects) -> NodeRecord:
    """Remove the node that a joining device replaces, and return it as it was; raises as above."""
    node = replaceable(db, node_uid)
    reason = f"another device replaced it as {command.node_uid}"
    remove(db, effects, node_uid, at_ms=command.at_ms, state=NodeState.REVOKED, reason=reason)
    effects.node(node_uid)
    return node


def rename_node(db: sqlite3.Connection, command: RenameNode, effects: Effects) -> None:
    """Give a member a name that no other member has."""
    node = queries.node(db, command.node_uid)
    if node is None or node.state in PAST:
        raise error(Code.NODE_NOT_FOUND, name=command.was)
    if node.name == command.to:
        return
    if node_names.is_taken(db, command.to):
        raise error(Code.NODE_NAME_TAKEN, name=command.to, old=node.name)
    db.execute(
        "UPDATE node SET name = ?1, name_key = ?1, profile = ?2 WHERE node_uid = ?3",
        (command.to, rows.text(replace(node.profile, node_id=command.to)), node.node_uid),
    )
    node_names.release(db, node.name)
    effects.node(node.node_uid)
    _keep_predecessors(db, node, effects)


def _keep_predecessors(db: sqlite3.Connection, node: NodeRecord, effects: Effects) -> None:
    """Tie removed nodes with volumes to a node that had only their name: its work still waits for these."""
    earlier = db.execute(
        """
        UPDATE node SET replaced_by = ?1
        WHERE name = ?2 AND removed_ms IS NOT NULL AND profile ->> 'volumes' IS NOT NULL AND NOT EXISTS (
            SELECT 1 FROM node AS heir WHERE heir.node_uid = node.replaced_by AND heir.removed_ms IS NULL
        )
        RETURNING node_uid
        """,
        (node.node_uid, node.name),
    ).fetchall()
    for (node_uid,) in sorted(earlier):
        effects.node(node_uid)
