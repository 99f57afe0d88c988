"""Applies commands that update a restored database: certificates, nodes and removals since the backup.

Application functions: deterministic over a connection and a command. Every certificate is on disk before its
node gets it. So a signed certificate that is missing in the database proves that the database is older.
"""

from __future__ import annotations

import sqlite3
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.store import operations, queries, rows, time_limits
from swarmlet.coordinator.store.apply import node_names
from swarmlet.coordinator.store.apply.admission import insert_node
from swarmlet.coordinator.store.apply.removal import remove
from swarmlet.coordinator.store.commands import (
    AdmitNode,
    MarkRestored,
    ReadmitNode,
    RecallRemovals,
    RecoverNode,
)
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error
from swarmlet.model.classification import IOT
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.model.membership import PAST, RETURNED, NodeState
from swarmlet.model.people import Proof
from swarmlet.model.profile import Capabilities, Classification, Hardware, Profile
from swarmlet.model.rollout import Restored
from swarmlet.model.spec import Mode
from swarmlet.model.workload import WorkloadSpec

#: Profile of a node that is known only by its certificate, until its first hello.
_NOTHING_KNOWN: Final = Profile(
    "", Hardware(), Capabilities(), Classification(IOT, (), "it came back by its certificate alone")
)


def mark_restored(db: sqlite3.Connection, command: MarkRestored, effects: Effects) -> None:
    """Mark the versions that a backup has, and withdraw the access that may have been revoked after it."""
    for row in queries.workloads(db):
        if has_lineage(row.spec) and not row.stopping:
            rollout = replace(row.rollout, restored=Restored(command.number, row.rollout.newest))
            db.execute(
                "UPDATE workload SET rollout = ? WHERE workload_id = ?", (rows.text(rollout), row.workload_id)
            )
            effects.workload(row.workload_id)
    operations.drop_unfinished(db)
    effects.touch()
    if command.keep_access:
        return
    for token in queries.tokens(db):
        if token.revoked_ms is None and token.jti != RETURNED and token.expires_ms > command.at_ms:
            db.execute("UPDATE token SET revoked_ms = ? WHERE jti = ?", (command.at_ms, token.jti))
            effects.token(token.jti)
    db.execute("DELETE FROM credential WHERE proof = ?", (Proof.INVITATION,))
    db.execute("UPDATE principal SET suspended = 1")
    effects.person()


def has_lineage(spec: WorkloadSpec) -> bool:
    """Return whether nodes keep track of a workload's versions: all but tasks without an app or data."""
    return spec.mode is not Mode.BATCH or bool(spec.app or spec.volumes or spec.folders)


def recover_node(db: sqlite3.Connection, command: RecoverNode, effects: Effects) -> None:
    """Record a certificate that is newer than this database; refuse one that is older than the node's own."""
    if db.execute("SELECT 1 FROM gone WHERE node_uid = ?", (command.node_uid,)).fetchone():
        raise error(Code.NODE_REVOKED)
    node = queries.node(db, command.node_uid)
    if node is None and is_ephemeral_uid(command.node_uid):
        raise error(Code.NODE_REVOKED)
    if node is None:
        _enter(db, command, effects)
        return
    if node.state in PAST or node.replaced_by is not None:
        raise error(Code.NODE_REVOKED)
    (newest,) = db.execute(
        "SELECT max(not_after_ms) FROM certificate WHERE node_uid = ?", (command.node_uid,)
    ).fetchone()
    if command.not_after_ms <= newest or _is_known(db, command.serial):
        # The node has a newer certificate, so this one is from a copy (C5).
        raise error(Code.CERTIFICATE_REFUSED, detail="superseded-certificate")
    _keep_certificate(db, command)
    db.execute("UPDATE node SET next_serial = ? WHERE node_uid = ?", (command.serial, command.node_uid))
    effects.node(command.node_uid)


def _is_known(db: sqlite3.Connection, serial: str) -> bool:
    query = (
        "SELECT serial FROM certificate WHERE serial = ?1 UNION SELECT serial FROM denied WHERE serial = ?1"
    )
    return db.execute(query, (serial,)).fetchone() is not None


def _keep_certificate(db: sqlite3.Connection, command: RecoverNode) -> None:
    db.execute(
        "INSERT INTO certificate (serial, node_uid, csr_key, not_after_ms) VALUES (?, ?, '', ?)",
        (command.serial, command.node_uid, command.not_after_ms),
    )


def _enter(db: sqlite3.Connection, command: RecoverNode, effects: Effects) -> None:
    """Insert a node that joined after the backup, with a placeholder for its token, which is missing too."""
    db.execute(
        """
        INSERT INTO token (jti, claims, created_ms, created_by, expires_ms, max_uses, uses)
        VALUES (?1, x'', ?2, ?3, ?2, 1, 1) ON CONFLICT (jti) DO NOTHING
        """,
        (RETURNED, command.at_ms, command.actor),
    )
    name = node_names.choose(db, command.name)
    admitted = AdmitNode(
        at_ms=command.at_ms,
        actor=command.actor,
        jti=RETURNED,
        csr_key="",
        node_uid=command.node_uid,
        name=name,
        asked_name=command.name,
        chain=(),
        serial=command.serial,
        not_after_ms=command.not_after_ms,
        profile=_NOTHING_KNOWN,
        capabilities=(),
        clamped=(),
        version="",
        seen=command.seen,
    )
    insert_node(db, admitted, name)
    effects.node(command.node_uid)


def readmit_node(db: sqlite3.Connection, command: ReadmitNode, effects: Effects) -> None:
    """Restart the grace period of a node's certificate, and add capabilities to those of its token."""
    node = queries.node(db, command.node_uid)
    if node is None:
        raise error(Code.NODE_NOT_FOUND, name=command.node_uid)
    if node.state in PAST or node.replaced_by is not None:
        raise error(Code.NODE_REVOKED)
    capabilities = sorted({*node.capabilities, *command.allow})
    db.execute(
        "UPDATE node SET readmitted_ms = ?, capabilities = ? WHERE node_uid = ?",
        (command.at_ms, rows.text(capabilities), command.node_uid),
    )
    effects.node(command.node_uid)


def recall_removals(db: sqlite3.Connection, command: RecallRemovals, effects: Effects) -> None:
    """Remove nodes again that were removed after the backup."""
    reason = "removed after the backup that was restored"
    for node_uid in command.gone:
        if remove(db, effects, node_uid, at_ms=command.at_ms, state=NodeState.REVOKED, reason=reason):
            continue
        if queries.node(db, node_uid) is None and not is_ephemeral_uid(node_uid):
            # No certificate of this node is valid or renewable for longer than this.
            until_ms = command.at_ms + time_limits.REMOVED_GRACE_MS + time_limits.SUPERSEDED_GRACE_MS
            inserted = db.execute(
                "INSERT INTO gone (node_uid, until_ms) VALUES (?, ?) ON CONFLICT DO NOTHING",
                (node_uid, until_ms),
            )
            if inserted.rowcount:
                effects.touch()
