"""Applies commands about the cluster itself and its tokens.

Application functions: deterministic over a connection and a command. They refuse by raising an error.
"""

from __future__ import annotations

import sqlite3

import msgspec

from swarmlet.coordinator.store import queries, rows
from swarmlet.coordinator.store.apply import node_replacement
from swarmlet.coordinator.store.apply.removal import remove
from swarmlet.coordinator.store.commands import (
    CountTries,
    InitCluster,
    MintToken,
    RenewIntermediate,
    RevokeToken,
    SetDashboardDomain,
    SetPairing,
)
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.membership import NodeState


def init_cluster(db: sqlite3.Connection, command: InitCluster, effects: Effects) -> None:
    """Found the cluster; refuse if there is one."""
    if queries.cluster(db) is not None:
        raise error(Code.CLUSTER_EXISTS, path="this database")
    db.execute(
        """
        INSERT INTO cluster (id, cluster_id, name, root, intermediate, created_ms, keeps_apps)
        VALUES (1, ?, ?, ?, ?, ?, ?)
        """,
        (
            command.cluster_id,
            command.name,
            command.root,
            command.intermediate,
            command.at_ms,
            command.keeps_apps,
        ),
    )
    db.execute("INSERT INTO token_key (kid, key) VALUES (?, ?)", (command.token_kid.hex(), command.token_key))
    effects.touch()


def renew_intermediate(db: sqlite3.Connection, command: RenewIntermediate, effects: Effects) -> None:
    """Record the intermediate certificate that signs from now on."""
    changed = db.execute(
        "UPDATE cluster SET intermediate = ?1 WHERE intermediate <> ?1", (command.intermediate,)
    )
    if changed.rowcount:
        effects.touch()


def set_pairing(db: sqlite3.Connection, command: SetPairing, effects: Effects) -> None:
    """Turn pairing on or off."""
    changed = db.execute("UPDATE cluster SET pairing = ?1 WHERE pairing <> ?1", (int(command.on),))
    if changed.rowcount:
        effects.touch()


def set_dashboard_domain(db: sqlite3.Connection, command: SetDashboardDomain, effects: Effects) -> None:
    """Record the domain of the dashboard."""
    if db.execute("UPDATE cluster SET dashboard = ?1 WHERE dashboard <> ?1", (command.name,)).rowcount:
        effects.touch()


def mint_token(db: sqlite3.Connection, command: MintToken, effects: Effects) -> None:
    """Record a signed token."""
    existing = db.execute("SELECT 1 FROM token WHERE jti = ?", (command.jti,)).fetchone()
    if existing:
        raise invalid_request(f"a token with the id {command.jti} already exists", "create another token")
    if command.replaces is not None:
        node_replacement.replaceable(db, command.replaces)
    db.execute(
        """
        INSERT INTO token (
            jti, claims, created_ms, created_by, expires_ms, max_uses, labels, replaces, remove_after_s
        ) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)
        """,
        (
            command.jti,
            command.claims,
            command.at_ms,
            command.actor,
            command.expires_ms,
            command.max_uses,
            rows.text(dict(sorted(command.labels.items()))),
            command.replaces,
            command.remove_after_s,
        ),
    )
    effects.token(command.jti)


def revoke_token(db: sqlite3.Connection, command: RevokeToken, effects: Effects) -> None:
    """Refuse further uses of a token; with ``cascade`` also remove every node that joined with it (T9)."""
    token = queries.token(db, command.jti)
    if token is None:
        raise error(Code.TOKEN_NOT_FOUND, name=command.jti)
    if token.revoked_ms is None:
        db.execute("UPDATE token SET revoked_ms = ? WHERE jti = ?", (command.at_ms, command.jti))
        effects.token(command.jti)
    if command.cascade:
        reason = "its join token was revoked with all its nodes"
        for node_uid in token.nodes:
            remove(db, effects, node_uid, at_ms=command.at_ms, state=NodeState.REVOKED, reason=reason)


def count_tries(db: sqlite3.Connection, command: CountTries, effects: Effects) -> None:
    """Save the counts of repeated events."""
    for tried in command.tries:
        changed = db.execute(
            """
            INSERT INTO tried (who, what, last_ms, seen, times, seq) VALUES (?, ?, ?, ?, ?, ?)
            ON CONFLICT (who, what) DO UPDATE
            SET last_ms = excluded.last_ms, seen = excluded.seen, times = excluded.times, seq = excluded.seq
            WHERE (last_ms, seen, times, seq)
                <> (excluded.last_ms, excluded.seen, excluded.times, excluded.seq)
            """,
            msgspec.structs.astuple(tried),
        )
        if changed.rowcount:
            effects.touch()
