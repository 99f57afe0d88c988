"""Applies commands about admission and certificates: admit a node, renew and confirm its certificate.

Application functions: deterministic over a connection and a command. ``joining/admission_rules.py`` has
accepted the request. Conditions that may have changed since (uses, revocation, time, the twin's lease) are
checked again here, inside the transaction.
"""

from __future__ import annotations

import sqlite3

import msgspec

from swarmlet.coordinator.store import queries, rows, time_limits
from swarmlet.coordinator.store.apply import ephemeral_nodes, fleet_records, node_names, node_replacement
from swarmlet.coordinator.store.apply.removal import deny, forgive, remove
from swarmlet.coordinator.store.commands import AdmitNode, ConfirmCertificate, RenewCertificate
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import Admission
from swarmlet.errors import Code, error
from swarmlet.model.membership import NodeState
from swarmlet.model.records import NodeRecord, TokenRecord
from swarmlet.tokens import check


def admit_node(db: sqlite3.Connection, command: AdmitNode, effects: Effects) -> None:
    """Burn one use and admit one node; return the first result for a repeated request of a device (T5)."""
    first = queries.first_admission(db, command.jti, command.csr_key)
    if first is not None and time_limits.may_repeat(first.at_ms, command.at_ms):
        _repeat_admission(db, first, effects)
        return
    token = _use_token(db, command, effects)
    old = None if token.replaces is None else node_replacement.make_way(db, token.replaces, command, effects)
    replaced = _replace_twin(db, command, effects)
    name = node_names.choose(db, command.asked_name) if old is None else old.name
    if check.misnamed(command.must_fit, name) is not None:
        detail = f"{name}, because a node named {command.asked_name} exists already"
        raise error(Code.TOKEN_NAME, pattern=command.must_fit, name=detail)
    insert_node(db, command, name)
    _inherit(db, command.node_uid, token, old)
    if replaced is not None or token.replaces is not None:
        db.execute(
            "UPDATE node SET replaced_by = ? WHERE node_uid IN (?, ?)",
            (command.node_uid, replaced, token.replaces),
        )
        fleet_records.hand_over(db, filter(None, (replaced, token.replaces)), command.node_uid, effects)
    effects.token(command.jti)
    effects.node(command.node_uid)
    effects.admission = Admission(command.node_uid, name, command.chain, replaced, command.at_ms)
    db.execute("DELETE FROM admission WHERE at_ms < ?", (command.at_ms - time_limits.RETRY_MS,))
    db.execute(
        "INSERT INTO admission (jti, csr_key, at_ms, node_uid, answer) VALUES (?, ?, ?, ?, ?)",
        (command.jti, command.csr_key, command.at_ms, command.node_uid, rows.packed(effects.admission)),
    )


def _inherit(db: sqlite3.Connection, node_uid: str, token: TokenRecord, old: NodeRecord | None) -> None:
    """Give a new node the labels and availability of the one that it replaces, and its token's terms."""
    if token.remove_after_s:
        db.execute("UPDATE node SET remove_after_s = ? WHERE node_uid = ?", (token.remove_after_s, node_uid))
    if old is not None:
        db.execute("UPDATE node SET availability = ? WHERE node_uid = ?", (old.availability.value, node_uid))
    if labels := {**({} if old is None else old.labels), **token.labels}:
        text = rows.text(dict(sorted(labels.items())))
        db.execute("UPDATE node SET labels = ? WHERE node_uid = ?", (text, node_uid))


def _repeat_admission(db: sqlite3.Connection, first: Admission, effects: Effects) -> None:
    node = queries.node(db, first.node_uid)
    if node is None or node.state is NodeState.REVOKED:
        raise error(Code.NODE_REVOKED)
    effects.admission = first
    effects.repeated = True


def _use_token(db: sqlite3.Connection, command: AdmitNode, effects: Effects) -> TokenRecord:
    """Burn one use of the token and return it, or refuse with the reason."""
    token = queries.token(db, command.jti, with_nodes=False)
    if token is None:
        raise error(Code.JOIN_REFUSED)
    spare = queries.spare_node(db, token, command.at_ms)
    refusal = (
        check.revoked(token.jti, token.revoked_ms)
        or check.expired(token.expires_ms // 1000, command.at_ms / 1000)
        or check.used_up(token.jti, token.uses - (spare is not None), token.max_uses)
    )
    if refusal is not None:
        raise refusal.to_error()
    if spare is not None:
        ephemeral_nodes.make_way(db, spare, command.at_ms, effects)
    db.execute("UPDATE token SET uses = uses + 1 WHERE jti = ?", (command.jti,))
    return token


def _replace_twin(db: sqlite3.Connection, command: AdmitNode, effects: Effects) -> str | None:
    """Remove the twin that this device replaces; return its uid, or ``None`` when the twin must stay."""
    if command.replaces is None:
        return None
    twin = queries.node(db, command.replaces)
    if twin is None or not _is_lapsed_twin(twin, command):
        return None
    reason = f"the same device joined again as {command.node_uid}"
    removed = remove(db, effects, twin.node_uid, at_ms=command.at_ms, state=NodeState.REVOKED, reason=reason)
    return twin.node_uid if removed else None


def _is_lapsed_twin(twin: NodeRecord, command: AdmitNode) -> bool:
    fingerprint = command.profile.fingerprint
    is_same_device = fingerprint is not None and twin.profile.fingerprint == fingerprint
    return is_same_device and time_limits.lease_lapsed(twin, command.at_ms)


def insert_node(db: sqlite3.Connection, command: AdmitNode, name: str) -> None:
    """Insert a new node and its certificate."""
    values = {
        "node_uid": command.node_uid,
        "name": name,
        "name_key": name,
        "state": NodeState.JOINED.value,
        "state_since_ms": command.at_ms,
        "state_reason": "admitted, not connected yet",
        "availability": "active",
        "profile": rows.text(msgspec.structs.replace(command.profile, node_id=name)),
        "fingerprint": command.profile.fingerprint,
        "capabilities": rows.text(command.capabilities),
        "labels": "{}",
        "limits": rows.text(command.limits),
        "version": command.version,
        "boot_id": command.boot_id,
        "seen": command.seen,
        "joined_ms": command.at_ms,
        "jti": command.jti,
        "serial": command.serial,
        "not_after_ms": command.not_after_ms,
    }
    columns = ", ".join(values)
    places = ", ".join(f":{column}" for column in values)
    db.execute(f"INSERT INTO node ({columns}) VALUES ({places})", values)  # noqa: S608 - own column names
    db.execute(
        "INSERT INTO certificate (serial, node_uid, csr_key, not_after_ms) VALUES (?, ?, ?, ?)",
        (command.serial, command.node_uid, command.csr_key, command.not_after_ms),
    )


# ---- renewal


def renew_certificate(db: sqlite3.Connection, command: RenewCertificate, effects: Effects) -> None:
    """Record a node's next certificate; a repeated request with the pending key gets the pending one (C4)."""
    row = db.execute(
        """
        SELECT next_serial, csr_key FROM node JOIN certificate USING (serial)
        WHERE node.node_uid = ? AND removed_ms IS NULL
        """,
        (command.node_uid,),
    ).fetchone()
    if row is None:
        raise error(Code.NODE_REVOKED)
    if command.csr_key and command.csr_key == row[1]:
        raise error(
            Code.CERTIFICATE_REFUSED, detail="a renewal needs a new key, but the node sent its current one"
        )
    pending = db.execute(
        "SELECT chain FROM certificate WHERE serial = ? AND csr_key = ?", (row[0], command.csr_key)
    ).fetchone()
    if pending is not None and command.csr_key and pending[0] is not None:
        effects.chain = rows.chain(pending[0])
        effects.repeated = True
        return
    db.execute("UPDATE certificate SET chain = NULL WHERE serial = ?", (row[0],))
    db.execute(
        "INSERT INTO certificate (serial, node_uid, csr_key, not_after_ms, chain) VALUES (?, ?, ?, ?, ?)",
        (
            command.serial,
            command.node_uid,
            command.csr_key,
            command.not_after_ms,
            rows.packed(command.chain),
        ),
    )
    db.execute("UPDATE node SET next_serial = ? WHERE node_uid = ?", (command.serial, command.node_uid))
    effects.node(command.node_uid)
    effects.chain = command.chain


def confirm_certificate(db: sqlite3.Connection, command: ConfirmCertificate, effects: Effects) -> None:
    """Make the certificate that a node connected with its current one, and refuse all earlier ones."""
    node = queries.node(db, command.node_uid)
    if node is None or node.state is NodeState.REVOKED:
        raise error(Code.NODE_REVOKED)
    if command.serial == node.serial:
        return
    if command.serial != node.next_serial:
        raise error(
            Code.CERTIFICATE_REFUSED,
            detail="the certificate is neither the current nor the next certificate of this node",
        )
    old_certificates = db.execute(
        "SELECT serial, not_after_ms FROM certificate WHERE node_uid = ? AND serial <> ? ORDER BY serial",
        (command.node_uid, command.serial),
    ).fetchall()
    for serial, not_after_ms in old_certificates:
        deny(db, serial, not_after_ms + time_limits.SUPERSEDED_GRACE_MS, effects)
    db.execute(
        "DELETE FROM certificate WHERE node_uid = ? AND serial <> ?", (command.node_uid, command.serial)
    )
    db.execute("UPDATE certificate SET chain = NULL WHERE serial = ?", (command.serial,))
    db.execute(
        """
        UPDATE node SET serial = ?1, next_serial = NULL,
            not_after_ms = (SELECT not_after_ms FROM certificate WHERE serial = ?1)
        WHERE node_uid = ?2
        """,
        (command.serial, command.node_uid),
    )
    forgive(db, effects, command.at_ms)
    effects.node(command.node_uid)
