"""Applies commands about people and robots, deterministically over a connection and a command."""

from __future__ import annotations

import sqlite3
from typing import Final

from swarmlet.coordinator.store import pasted_files
from swarmlet.coordinator.store.commands import (
    AddCredential,
    AddPrincipal,
    FoundApiAuthority,
    Grant,
    RemovePrincipal,
    ResumePrincipal,
    RevokeCredential,
)
from swarmlet.coordinator.store.effects import Effects
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.people import Proof

#: Milliseconds for which expired credentials are still shown, so that their owner sees the expiry.
SHOWN_MS: Final = 30 * 86_400_000


def found_api_authority(db: sqlite3.Connection, command: FoundApiAuthority, effects: Effects) -> None:
    """Record the API authority; an existing one stays."""
    row = (command.certificate, command.value)
    if db.execute("UPDATE cluster SET api_ca = ?, api_key = ? WHERE api_ca IS NULL", row).rowcount:
        effects.touch()


def add_principal(db: sqlite3.Connection, command: AddPrincipal, effects: Effects) -> None:
    """Add a person or robot with an unused name."""
    existing = db.execute("SELECT role FROM principal WHERE name = ?", (command.name,)).fetchone()
    if existing:
        raise error(Code.USER_EXISTS, name=command.name, role=existing[0])
    db.execute(
        "INSERT INTO principal (name, kind, role, exec, scope) VALUES (?, ?, ?, ?, ?)",
        (command.name, command.kind, command.role, int(command.exec), command.scope),
    )
    effects.person()


def remove_principal(db: sqlite3.Connection, command: RemovePrincipal, effects: Effects) -> None:
    """Delete a person or robot with all credentials."""
    db.execute("DELETE FROM credential WHERE name = ?", (command.name,))
    if not db.execute("DELETE FROM principal WHERE name = ?", (command.name,)).rowcount:
        raise error(Code.USER_NOT_FOUND, name=command.name)
    pasted_files.disown(db, command.name)
    effects.person()


def grant(db: sqlite3.Connection, command: Grant, effects: Effects) -> None:
    """Change the role or scope of a person or robot."""
    changed = db.execute(
        "UPDATE principal SET role = ?, exec = ?, scope = ? WHERE name = ?",
        (command.role, int(command.exec), command.scope, command.name),
    )
    if not changed.rowcount:
        raise error(Code.USER_NOT_FOUND, name=command.name)
    effects.person()


def resume_principal(db: sqlite3.Connection, command: ResumePrincipal, effects: Effects) -> None:
    """End the suspension of a person or robot."""
    if not db.execute("SELECT 1 FROM principal WHERE name = ?", (command.name,)).fetchone():
        raise error(Code.USER_NOT_FOUND, name=command.name)
    if db.execute(
        "UPDATE principal SET suspended = 0 WHERE name = ? AND suspended", (command.name,)
    ).rowcount:
        effects.person()


def add_credential(db: sqlite3.Connection, command: AddCredential, effects: Effects) -> None:
    """Add a credential; an invitation that it replaces must be unused and not expired."""
    if not db.execute("SELECT 1 FROM principal WHERE name = ?", (command.name,)).fetchone():
        raise error(Code.USER_NOT_FOUND, name=command.name)
    if command.instead_of:
        deleted = db.execute(
            "DELETE FROM credential WHERE credential_id = ? AND name = ? AND proof = ? AND expires_ms > ?",
            (command.instead_of, command.name, Proof.INVITATION, command.at_ms),
        )
        if not deleted.rowcount:
            raise error(Code.INVITATION_OVER)
    if db.execute("SELECT 1 FROM credential WHERE credential_id = ?", (command.credential_id,)).fetchone():
        raise invalid_request("this token already exists", "create another token")
    db.execute("DELETE FROM credential WHERE expires_ms < ?", (command.at_ms - SHOWN_MS,))
    db.execute(
        "INSERT INTO credential (credential_id, name, proof, digest, created_ms, expires_ms, lasts_s)"
        " VALUES (?, ?, ?, ?, ?, ?, ?)",
        (
            command.credential_id,
            command.name,
            command.proof,
            command.digest,
            command.at_ms,
            command.expires_ms,
            command.lasts_s,
        ),
    )
    effects.person()


def revoke_credential(db: sqlite3.Connection, command: RevokeCredential, effects: Effects) -> None:
    """Delete a credential; its owner stays in the log."""
    deleted = db.execute("DELETE FROM credential WHERE credential_id = ?", (command.credential_id,))
    if not deleted.rowcount:
        raise error(Code.USER_NOT_FOUND, name=command.credential_id)
    effects.person()
