"""Applies commands about secrets. Application functions: deterministic over a connection and a command."""

from __future__ import annotations

import sqlite3

from msgspec.structs import replace

from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.apply import fleet_records
from swarmlet.coordinator.store.apply.deployments import update
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import Asked, RemoveSecret, SetSecret
from swarmlet.errors import Code, error
from swarmlet.model.spec import Secret
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


def set_secret(db: sqlite3.Connection, command: SetSecret, effects: Effects) -> None:
    """Store a secret's value; with ``update`` also update the workloads that use it."""
    values = fleet_records.require_values(db, command.node_uid) if command.node_uid else None
    current = queries.secret(db, command.name, values.secrets.get(command.name, 0) if values else None)
    if queries.last_secret_version(db, command.name) < command.version:
        db.execute(
            "INSERT INTO secret (name, version, value, set_by, is_own) VALUES (?, ?, ?, ?, ?)",
            (command.name, command.version, command.value, command.actor, values is not None),
        )
    elif current is None or (current.version, current.value) != (command.version, command.value):
        detail = f"the secret {command.name} was changed at the same moment"
        raise lost_race(detail)
    if command.node_uid and values:
        own = replace(values, secrets=values.secrets | {command.name: command.version})
        fleet_records.save_values(db, command.node_uid, own, effects)
    elif command.update:
        _update_users(db, Secret(command.name, command.version), command, effects)
        fleet_records.follow_secrets(db, effects)
    drop_unused(db, command.name)
    effects.touch()


def _update_users(db: sqlite3.Connection, new: Secret, command: SetSecret, effects: Effects) -> None:
    """Give services a new version with the new value of a secret; tasks that run to an end keep theirs."""
    for workload in queries.workloads(db, with_devices=False):
        rollout = workload.rollout
        # A version that waits for its window keeps waiting, with the new value.
        waiting = None if rollout.next is None else queries.version(db, workload.workload_id, rollout.next)
        latest = waiting or workload
        spec = _with_secret(latest.spec, new)
        if (
            spec == latest.spec
            or workload.stopping
            or ends_by_itself(spec)
            or queries.is_over(db, workload.workload_id)
        ):
            continue
        request = Asked(workload.workload_id, spec, latest.env, rollout.opens_ms, rollout.reason)
        update(db, request, command, effects)


def _with_secret(spec: WorkloadSpec, new: Secret) -> WorkloadSpec:
    return replace(
        spec, secrets=tuple(new if item.name == new.name and item.version else item for item in spec.secrets)
    )


def remove_secret(db: sqlite3.Connection, command: RemoveSecret, effects: Effects) -> None:
    """Delete a secret, unless a workload needs it. A node's own value goes once its fleets have let it go."""
    if command.node_uid:
        values = fleet_records.require_values(db, command.node_uid)
        rest = {name: version for name, version in values.secrets.items() if name != command.name}
        fleet_records.save_values(db, command.node_uid, replace(values, secrets=rest), effects)
        return
    versions = queries.secrets(db, command.name)
    if not versions:
        raise error(Code.SECRET_UNKNOWN, name=command.name)
    users = sorted({name for version in versions for name in version.used_by})
    if users:
        raise error(Code.SECRET_IN_USE, name=command.name, users=", ".join(users[:5]), user=users[0])
    db.execute("DELETE FROM secret WHERE name = ? AND NOT is_own", (command.name,))
    fleet_records.follow_secrets(db, effects)
    effects.touch()


def drop_unused(db: sqlite3.Connection, only: str | None = None) -> int:
    """Delete earlier values that no workload needs, of all secrets or ``only`` one; return their number."""
    condition, values = ("", ()) if only is None else ("name = ? AND", (only,))
    earlier = db.execute(
        f"SELECT name, version FROM secret AS one WHERE {condition}"  # noqa: S608 - own text
        " iif(is_own,"
        " (name, version) NOT IN (SELECT key, atom FROM node, json_each(own_values, '$.secrets')),"
        " version < (SELECT max(version) FROM secret WHERE name = one.name AND NOT is_own))",
        values,
    ).fetchall()
    used = {*queries.users(db, queries.SECRETS)} if earlier else set()
    used.update(db.execute("SELECT key, atom FROM app, json_each(fleet, '$.secrets')"))
    unused = [key for key in earlier if key not in used]
    db.executemany("DELETE FROM secret WHERE name = ? AND version = ?", unused)
    return len(unused)
