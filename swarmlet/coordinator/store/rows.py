"""Converts rows to records and back. Pure: tuples and text in, frozen values out.

For a damaged row every decoder here raises ``ValueError`` or ``msgspec.ValidationError`` (a ``ValueError``
too), which the shell reports as ``SWL-602``.
"""

from __future__ import annotations

import functools
from typing import Any, Final, TypeVar

import msgspec

from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.coordinator.store.results import Admission, Result
from swarmlet.model.causes import Cause
from swarmlet.model.exits import Exits
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.profile import Profile
from swarmlet.model.records import (
    AssignmentRecord,
    FleetRole,
    ImageRecord,
    NodeRecord,
    NodeValues,
    TokenRecord,
    VersionRecord,
    WorkloadRecord,
)
from swarmlet.model.rollout import Rollout
from swarmlet.model.runs import Ran
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import ClosedEnv, WorkloadSpec

_UNTOUCHED: Final = Rollout()

#: One row from SQLite.
Row = tuple[Any, ...]
_T = TypeVar("_T")

_profile: Final = msgspec.json.Decoder(Profile)
_texts: Final = msgspec.json.Decoder(tuple[str, ...])
_labels: Final = msgspec.json.Decoder(dict[str, str])
_limits: Final = msgspec.json.Decoder(dict[str, float])
_values: Final = msgspec.json.Decoder(NodeValues)
#: The devices of a fleet have the same specifications, and so share one value of each.
_decode_spec: Final = functools.lru_cache(maxsize=64)(msgspec.json.Decoder(WorkloadSpec).decode)
_rollout: Final = msgspec.json.Decoder(Rollout)
_sizes: Final = msgspec.json.Decoder(dict[str, int])
_runs: Final = msgspec.json.Decoder(tuple[Ran, ...])
_cause: Final = msgspec.json.Decoder(Cause)
_exits: Final = msgspec.json.Decoder(Exits)
_env: Final = msgspec.msgpack.Decoder(ClosedEnv)
_result: Final = msgspec.msgpack.Decoder(Result)
_admission: Final = msgspec.msgpack.Decoder(Admission)
_chain: Final = msgspec.msgpack.Decoder(tuple[bytes, ...])
_json: Final = msgspec.json.Encoder()
_packed: Final = msgspec.msgpack.Encoder()

NODE: Final = (
    "node_uid, name, state, state_since_ms, state_reason, availability, profile, capabilities, labels, "
    "limits, version, boot_id, seen, joined_ms, jti, serial, next_serial, not_after_ms, replaced_by, "
    "readmitted_ms, remove_after_s, own_values"
)
TOKEN: Final = (
    "jti, claims, created_ms, created_by, expires_ms, max_uses, uses, revoked_ms, labels, replaces, "  # noqa: S105 - columns
    "remove_after_s"
)
WORKLOAD: Final = (
    "workload_id, spec, created_ms, created_by, stopping, pending_reason, env, version, rollout, instance_id,"
    " fleet_role"
)
VERSION: Final = "workload_id, version, spec, env"
IMAGE: Final = "name, digest, size, platforms, content, pushed_ms, pushed_by, current"
SECRET: Final = "name, version, value, set_by"  # noqa: S105 - columns
ASSIGNMENT: Final = (
    "assignment_id, workload_id, replica, epoch, node_uid, stop, state, sequence, state_since_ms, reason, "
    "exit_code, restarts, created_ms, version, healthy_ms, runs, cause, exits"
)
LOG: Final = "seq, at_ms, actor, kind, audited, payload, digest, previous, hash"


def node(row: Row) -> NodeRecord:
    """Return the node in a row of :data:`NODE`."""
    (uid, name, state, since, reason, availability, profile, capabilities, labels, limits, *rest, own) = row
    record = NodeRecord(
        uid,
        name,
        NodeState(state),
        since,
        reason,
        Availability(availability),
        _shared_profile(profile),
        _texts.decode(capabilities),
        _labels.decode(labels),
        _limits.decode(limits),
        *rest,
    )
    return msgspec.structs.replace(record, values=_values.decode(own)) if own else record


def _shared_profile(text: str) -> Profile:
    """Return a profile that shares equal parts with others, to save memory with thousands of equal nodes."""
    profile = _profile.decode(text)
    return msgspec.structs.replace(
        profile,
        hardware=_shared(profile.hardware),
        capabilities=_shared(profile.capabilities),
        classification=_shared(profile.classification),
        enforcement=_shared(profile.enforcement),
        python=_shared(profile.python),
        gpus=_shared(profile.gpus),
        devices=_shared(profile.devices),
    )


@functools.lru_cache(256)
def _shared(part: _T) -> _T:
    """Return the cached object that equals ``part``, or ``part`` itself."""
    return part


def token(row: Row, nodes: tuple[str, ...]) -> TokenRecord:
    """Return the token in a row of :data:`TOKEN`; ``nodes`` joined with it."""
    jti, claims, created_ms, created_by, expires_ms, max_uses, uses, revoked_ms, given, *rest = row
    return TokenRecord(
        jti,
        claims,
        created_ms,
        created_by,
        expires_ms,
        max_uses,
        uses,
        revoked_ms,
        nodes,
        labels(given),
        *rest,
    )


def workload(row: Row) -> WorkloadRecord:
    """Return the workload in a row of :data:`WORKLOAD`."""
    workload_id, spec, created_ms, created_by, stopping, reason, env, version, rollout, instance, role = row
    return WorkloadRecord(
        workload_id,
        _decode_spec(spec),
        created_ms,
        created_by,
        bool(stopping),
        reason,
        None if env is None else closed_env(env),
        version,
        _UNTOUCHED if rollout is None else _rollout.decode(rollout),
        instance,
        FleetRole(role),
    )


def version(row: Row) -> VersionRecord:
    """Return the earlier version of a workload in a row of :data:`VERSION`."""
    workload_id, number, spec, env = row
    return VersionRecord(workload_id, number, _decode_spec(spec), None if env is None else closed_env(env))


def image(row: Row, used_by: tuple[str, ...] = ()) -> ImageRecord:
    """Return the image in a row of :data:`IMAGE`."""
    name, digest, size, platforms, content, pushed_ms, pushed_by, current = row
    return ImageRecord(
        name,
        digest,
        size,
        _texts.decode(platforms),
        _sizes.decode(content),
        pushed_ms,
        pushed_by,
        bool(current),
        used_by,
    )


def assignment(row: Row) -> AssignmentRecord:
    """Return the assignment in a row of :data:`ASSIGNMENT`."""
    (assignment_id, workload_id, replica, epoch, node_uid, stop, state, *rest, runs, cause, exits) = row
    rest += (
        () if runs is None else _runs.decode(runs),
        msgspec.UNSET if cause is None else _cause.decode(cause),
        None if exits is None else _exits.decode(exits),
    )
    return AssignmentRecord(
        assignment_id, workload_id, replica, epoch, node_uid, bool(stop), AssignmentState(state), *rest
    )


def record(row: Row) -> AuditRecord:
    """Return the audit record in a row of :data:`LOG`."""
    seq, at_ms, actor, kind, audited, *rest = row
    return AuditRecord(seq, at_ms, actor, kind, bool(audited), *rest)


def spec(text: str) -> WorkloadSpec:
    """Return a workload's spec from its column."""
    return _decode_spec(text)


def closed_env(packed: bytes) -> ClosedEnv:
    """Return a workload's sealed environment from its column."""
    return _env.decode(packed)


def labels(text: str) -> dict[str, str]:
    """Return a node's labels from their column."""
    return _labels.decode(text)


def result(packed: bytes) -> Result:
    """Return a stored result."""
    return _result.decode(packed)


def admission(packed: bytes) -> Admission:
    """Return a stored admission."""
    return _admission.decode(packed)


def chain(packed: bytes) -> tuple[bytes, ...]:
    """Return a stored certificate chain."""
    return _chain.decode(packed)


def texts(column: str) -> tuple[str, ...]:
    """Return a list of texts in a JSON column."""
    return _texts.decode(column)


def text(value: object) -> str:
    """Return ``value`` as a JSON column, the same text for the same value."""
    return _json.encode(value).decode()


def packed(value: object) -> bytes:
    """Return ``value`` as a msgpack column."""
    return _packed.encode(value)
