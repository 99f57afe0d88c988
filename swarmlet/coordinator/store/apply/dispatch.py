"""Applies one command: checks for a stored result, calls the function of its kind, writes the log.

Deterministic over a connection and a command. The caller holds a transaction and a savepoint, so that a
command that raises changes nothing.

**One log.** Every command that changed something is appended to ``log``, in one hash chain, in the
transaction that applied it. The chain has the frequent kinds (leases, observations, Hellos) and the audited
ones, since a replica or a replay needs all of them. The field ``audited`` distinguishes them, and the
payloads of the frequent ones can be deleted later without breaking the chain (``store/audit.py``). A replay
of the log into an empty database gives the same state, row for row: a test checks that after random
histories.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from typing import Any, Final

import msgspec

from swarmlet.coordinator.store import (
    audit,
    commands,
    dismissals,
    fleet_commands,
    node_updates,
    objects,
    operations,
    pasted_files,
    queries,
    receivers,
    rows,
    time_limits,
    update_commands,
    work_commands,
)
from swarmlet.coordinator.store.apply import (
    admission,
    app_records,
    cluster,
    deployments,
    ephemeral_nodes,
    fleets,
    group,
    images,
    node_replacement,
    nodes,
    people,
    prune,
    recovery,
    secrets,
    workloads,
)
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import invalid_request
from swarmlet.model.digest import sha256
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.model.spec import as_hashed


def _only_log(_db: sqlite3.Connection, _command: Command, effects: Effects) -> None:
    """Change only the log: the command is a record."""
    effects.touch()


_HANDLERS: Final[dict[type[Command], Callable[[sqlite3.Connection, Any, Effects], None]]] = {
    commands.InitCluster: cluster.init_cluster,
    commands.RenewIntermediate: cluster.renew_intermediate,
    commands.SetPairing: cluster.set_pairing,
    commands.SetDashboardDomain: cluster.set_dashboard_domain,
    commands.DismissProblem: dismissals.dismiss,
    commands.ExpireDismissals: dismissals.expire,
    commands.SetReceiver: receivers.put,
    commands.RemoveReceiver: receivers.remove,
    commands.RecordNotices: receivers.record,
    commands.SetApiPort: _only_log,
    commands.RotateDataKey: _only_log,
    commands.MintToken: cluster.mint_token,
    commands.RevokeToken: cluster.revoke_token,
    commands.RefuseJoin: _only_log,
    commands.CountTries: cluster.count_tries,
    commands.AdmitNode: admission.admit_node,
    commands.RenewCertificate: admission.renew_certificate,
    commands.ConfirmCertificate: admission.confirm_certificate,
    commands.RecoverNode: recovery.recover_node,
    commands.ReadmitNode: recovery.readmit_node,
    commands.MarkRestored: recovery.mark_restored,
    commands.RecallRemovals: recovery.recall_removals,
    commands.RemoveNode: nodes.remove_node,
    commands.ExpireNodes: ephemeral_nodes.expire_nodes,
    commands.ForgetNodes: ephemeral_nodes.forget_nodes,
    commands.AllowHardware: nodes.allow_hardware,
    commands.LabelNode: nodes.label_node,
    commands.RenameNode: node_replacement.rename_node,
    commands.SetAvailability: nodes.set_availability,
    commands.NodeTransition: nodes.node_transition,
    commands.SuspectNodes: nodes.suspect_nodes,
    commands.UpdateNode: nodes.update_node,
    commands.SuspectClone: nodes.suspect_clone,
    commands.EnterNode: _only_log,
    work_commands.SubmitWorkload: workloads.submit_workload,
    work_commands.StopWorkload: workloads.stop_workload,
    work_commands.RetryTasks: workloads.retry_tasks,
    work_commands.Deploy: deployments.deploy,
    work_commands.AdoptApps: app_records.adopt,
    work_commands.PutOperation: operations.put,
    work_commands.SteerWorkload: deployments.steer_workload,
    work_commands.PushImage: images.push_image,
    work_commands.RemoveImage: images.remove_image,
    work_commands.SetSecret: secrets.set_secret,
    work_commands.RemoveSecret: secrets.remove_secret,
    work_commands.KeepPastedFile: pasted_files.keep,
    work_commands.ReadSecrets: _only_log,
    work_commands.ChangeObjects: objects.change_objects,
    work_commands.PlanAssignments: workloads.plan_assignments,
    work_commands.EnterReplica: nodes.forget_volume,
    work_commands.ReportObserved: workloads.report_observed,
    fleet_commands.SteerFleet: fleets.steer_fleet,
    fleet_commands.ChangeDevices: fleets.change_devices,
    fleet_commands.PinDevice: fleets.pin_device,
    fleet_commands.StepDevice: fleets.step_device,
    fleet_commands.SetVariables: fleets.set_variables,
    commands.Prune: prune.prune,
    commands.FoundApiAuthority: people.found_api_authority,
    commands.AddPrincipal: people.add_principal,
    commands.RemovePrincipal: people.remove_principal,
    commands.Grant: people.grant,
    commands.AddCredential: people.add_credential,
    commands.ResumePrincipal: people.resume_principal,
    commands.RevokeCredential: people.revoke_credential,
    commands.PutCoordinator: group.put_coordinator,
    commands.DropCoordinator: group.drop_coordinator,
    commands.GiveVote: group.give_vote,
    commands.TakeVote: group.take_vote,
    update_commands.StartNodeUpdate: node_updates.start,
    update_commands.StopNodeUpdate: node_updates.stop,
    update_commands.RetryNodeUpdate: node_updates.retry,
    update_commands.StepNodeUpdate: node_updates.step,
    update_commands.UpdateCoordinator: _only_log,
}

#: The tags of all commands that this version knows.
KINDS: Final = frozenset(kind.__struct_config__.tag for kind in _HANDLERS)

#: Fields that differ between two attempts of one request: the key, the time, chosen values.
_CHOSEN: Final = frozenset(
    {"key", "at_ms", "intent", "jti", "claims", "expires_ms", "workload_id", "node_uid", "serial", "chain"}
)
#: Kinds that create the subject of such a field; for all other kinds the field is part of the request.
_CREATING_KINDS: Final = frozenset({"mint-token", "submit-workload", "admit-node", "renew-certificate"})

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final[msgspec.msgpack.Decoder[AnyCommand]] = msgspec.msgpack.Decoder(AnyCommand)


def decode(payload: bytes) -> AnyCommand:
    """Return the command in a log record's payload, for a replay.

    Raises:
        msgspec.ValidationError: The payload is no command.
    """
    return _decoder.decode(payload)


def encode_for_log(command: AnyCommand) -> bytes:
    """Return a command as the log hashes it, which has to be the same on coordinators of two versions.

    A structure that could have more than 15 fields gets a longer header, even if few of them are set.
    """
    data = _encoder.encode(command)
    if isinstance(command, work_commands.Deploy) and (count := int.from_bytes(data[1:3])) < 16:
        return bytes([0x80 | count]) + data[3:]
    return data


def apply(db: sqlite3.Connection, command: AnyCommand) -> Result:
    """Apply one command inside the caller's savepoint.

    The command is encoded and decoded first, so that a replay of the log gets exactly the same values: an
    integer in a float field becomes a float, and a field of a wrong type fails.

    Args:
        db: A connection inside a transaction.
        command: The command.

    Returns:
        The changes of the command, with its number in the log.

    Raises:
        SwarmletError: The command is refused; the caller rolls its savepoint back.
    """
    command = decode(_encoder.encode(command))
    if command.key:
        remembered = _stored_result(db, command)
        if remembered is not None:
            return msgspec.structs.replace(remembered, repeated=True)
    effects = Effects()
    _HANDLERS[type(command)](db, command, effects)
    if effects.repeated or not (effects.changed or command.key):
        return effects.result(0, {})
    # Log a command with a key even if it changed nothing else, because its stored result is state too.
    generations = {uid: _raise_generation(db, uid) for uid in effects.desired}
    result = effects.result(_append(db, command), generations)
    if command.key:
        _store_result(db, command, result)
    return result


def _raise_generation(db: sqlite3.Connection, node_uid: str) -> int:
    row = db.execute(
        "UPDATE node SET generation = generation + 1 WHERE node_uid = ? RETURNING generation", (node_uid,)
    ).fetchone()
    return int(row[0])


# ---- the log


def kind_of(command: AnyCommand) -> str:
    """Return the tag of a command in the log."""
    return str(command.__struct_config__.tag)


def is_audited(command: AnyCommand) -> bool:
    """Return whether a command belongs to the audit log (U1); a reduced update does (T8).

    A plan without placements, stops, losses or steers only updates reasons for waiting, which is too
    frequent for the audit log. So is the coming and going of ephemeral nodes.
    """
    is_routine = isinstance(command, commands.AdmitNode | commands.UpdateNode) or (
        isinstance(command, commands.RemoveNode) and command.left
    )
    if is_routine and is_ephemeral_uid(getattr(command, "node_uid", "")):
        return False
    if isinstance(command, commands.UpdateNode):
        return bool(command.clamped)
    if isinstance(command, work_commands.PlanAssignments):
        return bool(command.place or command.stop or command.lose or command.steer)
    return kind_of(command) not in audit.FREQUENT


def _append(db: sqlite3.Connection, command: AnyCommand) -> int:
    record = audit.next_record(
        queries.head(db),
        at_ms=command.at_ms,
        actor=command.actor,
        kind=kind_of(command),
        payload=as_hashed(encode_for_log(command)),
        audited=is_audited(command),
    )
    db.execute(
        f"INSERT INTO log ({rows.LOG}) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",  # noqa: S608 - own column names
        msgspec.structs.astuple(record),
    )
    db.execute("UPDATE head SET seq = ?, hash = ?", (record.seq, record.hash))
    return record.seq


# ---- stored results (P3)


def intent_of(command: AnyCommand) -> bytes:
    """Return a digest of a request that identifies a repeat."""
    kind = kind_of(command)
    parts: list[object] = [kind, command.actor, command.intent]
    if not command.intent:
        excluded = _CHOSEN if kind in _CREATING_KINDS else {"key", "at_ms", "intent"}
        fields = ((field, getattr(command, field)) for field in command.__struct_fields__)
        # An unset field came later, and must not change the digest of an earlier command.
        parts += [
            (field, value) for field, value in fields if field not in excluded and value is not msgspec.UNSET
        ]
    return sha256(as_hashed(_encoder.encode(parts))).digest()


def _stored_result(db: sqlite3.Connection, command: AnyCommand) -> Result | None:
    row = db.execute("SELECT intent, answer FROM idempotency WHERE key = ?", (command.key,)).fetchone()
    if row is None:
        return None
    if row[0] != intent_of(command):
        detail = f"the idempotency key {command.key[:64]!r} was used for another request"
        raise invalid_request(detail, "use a new key for a new request")
    return rows.result(row[1])


def _store_result(db: sqlite3.Connection, command: AnyCommand, result: Result) -> None:
    db.execute("DELETE FROM idempotency WHERE at_ms < ?", (command.at_ms - time_limits.KEY_MS,))
    db.execute(
        "INSERT INTO idempotency (key, at_ms, intent, answer) VALUES (?, ?, ?, ?)",
        (command.key, command.at_ms, intent_of(command), rows.packed(result)),
    )
