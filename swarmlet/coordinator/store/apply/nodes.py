"""Applies commands about admitted nodes: removal, labels, availability, lease, Hello.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import math
import sqlite3

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.store import queries, rows
from swarmlet.coordinator.store.apply.removal import remove
from swarmlet.coordinator.store.commands import (
    NEWER_FIELDS,
    AllowHardware,
    LabelNode,
    NodeTransition,
    RemoveNode,
    SetAvailability,
    SuspectClone,
    SuspectNodes,
    UpdateNode,
)
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.device_marks import same_device
from swarmlet.model.membership import NodeState, may_follow
from swarmlet.model.records import NodeRecord


def remove_node(db: sqlite3.Connection, command: RemoveNode, effects: Effects) -> None:
    """Revoke a node, or record that it left; removing a removed node changes nothing."""
    node = queries.node(db, command.node_uid)
    if node is None:
        raise error(Code.NODE_NOT_FOUND, name=command.node_uid)
    if command.block and node.profile.fingerprint is None:
        detail = f"{node.name} never reported a hardware fingerprint, so its hardware cannot be blocked"
        raise invalid_request(detail, f"stratoswarm nodes rm {node.name}")
    state = NodeState.LEFT if command.left else NodeState.REVOKED
    reason = "left the cluster" if command.left else f"removed by {command.actor}"
    remove(db, effects, command.node_uid, at_ms=command.at_ms, state=state, reason=reason)
    if command.block and node.profile.fingerprint is not None:
        _block(db, node, node.profile.fingerprint)
        effects.node(command.node_uid)


def _block(db: sqlite3.Connection, node: NodeRecord, fingerprint: str) -> None:
    """Block a device's hardware; another device with the same fingerprint gets its own entry."""
    blocked = queries.blocked_nodes(db, fingerprint)
    if not any(same_device(other.profile, node.profile) for other in blocked):
        key = f"{fingerprint} {node.node_uid}" if blocked else fingerprint
        db.execute(
            "INSERT INTO blocked (fingerprint, node_uid) VALUES (?, ?) ON CONFLICT (fingerprint) DO NOTHING",
            (key, node.node_uid),
        )


def allow_hardware(db: sqlite3.Connection, command: AllowHardware, effects: Effects) -> None:
    """Unblock the hardware of a removed node; refuse if it is not blocked."""
    node = queries.node(db, command.node_uid)
    if node is None:
        raise error(Code.NODE_NOT_FOUND, name=command.node_uid)
    blocked = queries.blocked_nodes(db, node.profile.fingerprint or "")
    own_uids = [
        (other.node_uid,) for other in blocked if same_device(other.profile, node.profile) is not False
    ]
    db.executemany("DELETE FROM blocked WHERE node_uid = ?", own_uids)
    if not own_uids:
        hint = "to join the device again, create a new token: stratoswarm cluster create-join-token"
        raise invalid_request(f"the hardware of {node.name} is not blocked", hint)
    effects.node(command.node_uid)


def label_node(db: sqlite3.Connection, command: LabelNode, effects: Effects) -> None:
    """Set and remove labels in one step."""
    _require_member(db, command.node_uid)
    row = db.execute("SELECT labels FROM node WHERE node_uid = ?", (command.node_uid,)).fetchone()
    before = rows.labels(row[0])
    merged = {**before, **command.labels}
    after = {name: value for name, value in sorted(merged.items()) if value is not None}
    if after != before:
        db.execute("UPDATE node SET labels = ? WHERE node_uid = ?", (rows.text(after), command.node_uid))
        effects.node(command.node_uid)


def set_availability(db: sqlite3.Connection, command: SetAvailability, effects: Effects) -> None:
    """Cordon, drain or reactivate a node."""
    _require_member(db, command.node_uid)
    changed = db.execute(
        "UPDATE node SET availability = ?1 WHERE node_uid = ?2 AND availability <> ?1",
        (command.availability.value, command.node_uid),
    )
    if changed.rowcount:
        effects.node(command.node_uid)


def node_transition(db: sqlite3.Connection, command: NodeTransition, effects: Effects) -> None:
    """Change a node's state after a lease change, if the new state may follow the current one."""
    before = _require_member(db, command.node_uid)
    if before is command.state:
        return
    # Only RemoveNode revokes a node, because it also refuses the certificates.
    if command.state is NodeState.REVOKED or not may_follow(before, command.state):
        raise invalid_request(f"a node that is {before} cannot become {command.state}", "nodes inspect")
    db.execute(
        "UPDATE node SET state = ?, state_since_ms = ?, state_reason = ? WHERE node_uid = ?",
        (command.state.value, command.at_ms, command.reason, command.node_uid),
    )
    effects.node(command.node_uid)


def suspect_nodes(db: sqlite3.Connection, command: SuspectNodes, effects: Effects) -> None:
    """Change ready nodes to suspect; other nodes keep their state."""
    for node_uid in command.nodes:
        changed = db.execute(
            """
            UPDATE node SET state = ?, state_since_ms = ?, state_reason = ?
            WHERE node_uid = ? AND state = ?
            """,
            (NodeState.SUSPECT.value, command.at_ms, command.reason, node_uid, NodeState.READY.value),
        )
        if changed.rowcount:
            effects.node(node_uid)


def update_node(db: sqlite3.Connection, command: UpdateNode, effects: Effects) -> None:
    """Record the data of a member's hello; the same data again changes nothing.

    A member that claimed more than its token allows is always recorded, for the audit log (T8).
    """
    _require_member(db, command.node_uid)
    # JSON has no NaN and no infinity, so drop such limits.
    limits = {name: value for name, value in command.limits.items() if math.isfinite(value)}
    ignored = "" if command.key else "".join(f", '$.{name}'" for name in NEWER_FIELDS)
    changed = db.execute(
        f"""
        UPDATE node SET boot_id = ?1, version = ?2, profile = ?3, fingerprint = ?4, limits = ?5, seen = ?6
        WHERE node_uid = ?7 AND (boot_id, version, json_remove(profile{ignored}), limits, seen)
            <> (?1, ?2, json_remove(?3{ignored}), ?5, ?6)
        """,  # noqa: S608 - own text
        (
            command.boot_id,
            command.version,
            rows.text(command.profile),
            command.profile.fingerprint,
            rows.text(limits),
            command.seen,
            command.node_uid,
        ),
    )
    if changed.rowcount or command.clamped:
        effects.node(command.node_uid)


def forget_volume(db: sqlite3.Connection, command: EnterReplica, effects: Effects) -> None:
    """Delete a lost volume from the records of nodes, also of removed ones; else change only the log."""
    effects.touch()
    key = command.name, command.replica, command.volume
    for node in filter(None, (queries.node(db, node_uid) for node_uid in command.forget)):
        volumes = tuple(volume for volume in node.profile.volumes or () if volume.key != key)
        profile = replace(node.profile, volumes=volumes or UNSET)
        db.execute("UPDATE node SET profile = ? WHERE node_uid = ?", (rows.text(profile), node.node_uid))
        effects.node(node.node_uid)


def suspect_clone(db: sqlite3.Connection, command: SuspectClone, effects: Effects) -> None:
    """Change only the log: the suspicion may be wrong, so an administrator decides."""
    _require_member(db, command.node_uid)
    effects.touch()


def _require_member(db: sqlite3.Connection, node_uid: str) -> NodeState:
    """Return the state of a member; refuse a removed or unknown node."""
    row = db.execute("SELECT state, removed_ms FROM node WHERE node_uid = ?", (node_uid,)).fetchone()
    if row is None:
        raise error(Code.NODE_NOT_FOUND, name=node_uid)
    if row[1] is not None:
        raise error(Code.NODE_REVOKED)
    return NodeState(row[0])
