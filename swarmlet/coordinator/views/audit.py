"""Turns records of the audit log into views. Pure. Omits long fields (certificates, profiles, claims)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from swarmlet.coordinator.sealing.copied_values import without_marks
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.coordinator.store.commands import RepeatCount
from swarmlet.model.views import AuditView

_SUBJECTS = ("name", "app", "node_uid", "jti", "workload_id")
_LEFT_OUT = frozenset({
    "c", "at_ms", "actor", "key", "intent", "chain", "profile", "claims", "root", "intermediate", "token_key",
    "token_kid", "csr_key", "env", "spec", "value", "certificate", "digest", "releases", "symptoms",
    "operation",
})  # fmt: skip
_LONGEST = 400


def audit_view(
    record: AuditRecord, tried: RepeatCount | None = None, names: Callable[[str], str] = lambda _id: ""
) -> AuditView:
    """Return the view of one record; ``tried`` has its repetitions, ``names`` returns the name of an id."""
    fields = _fields(record.payload)
    subject = next((str(fields[name]) for name in _SUBJECTS if fields.get(name)), "")
    tried = tried or RepeatCount("", "", record.at_ms)
    return AuditView(
        sequence=record.seq,
        at_ms=record.at_ms,
        actor=record.actor,
        action=record.kind,
        subject=subject,
        detail=_detail(fields),
        previous=record.previous.hex(),
        hash=record.hash.hex(),
        times=tried.times,
        last_ms=tried.last_ms,
        last_seen=tried.seen,
        called=names(subject),
    )


def _fields(payload: bytes | None) -> dict[str, object]:
    if payload is None:
        return {}
    decoded = msgspec.msgpack.decode(payload)
    if not isinstance(decoded, dict):
        return {}
    spec = decoded.get("spec")
    if isinstance(spec, dict):
        # A workload's environment may hold what its owner calls a secret: only names are shown.
        decoded["name"] = "/".join(filter(None, (spec.get("app"), _find_own_name(spec))))
        decoded["command"] = spec.get("image") or " ".join(map(without_marks, spec.get("command", ())))
    for field in ("submit", "update", "adjust"):
        if isinstance(decoded.get(field), list):
            decoded[field] = " ".join(_find_own_name(entry["spec"]) for entry in decoded[field])
    if decoded.get("c") == "change-objects":
        decoded["objects"] = ", ".join(map(_object_summary, decoded.get("objects", ())))
        steps = (_fields(msgspec.msgpack.encode(step)) for step in decoded.get("steps", ()))
        decoded["steps"] = "; ".join(f"{step['c']} {_detail(step)}" for step in steps)
    if isinstance(aim := decoded.get("aim"), dict):  # its other fields have names that only nodes use
        decoded["aim"] = ": ".join(filter(None, (aim.get("purpose"), aim.get("failure"))))
    steer = decoded.get("steer")
    if isinstance(steer, dict):
        decoded["workload_id"] = steer["workload_id"]
        decoded["steer"] = _rollout_summary(steer)
    elif isinstance(steer, list):
        decoded["steer"] = "; ".join(f"{entry['workload_id']} {_rollout_summary(entry)}" for entry in steer)
    return {str(name): value for name, value in decoded.items()}


def _find_own_name(spec: dict[str, Any]) -> str:
    """Return the name that a stored workload has within its app."""
    return str(spec.get("service") or spec.get("name", ""))


def _object_summary(stored: dict[str, Any]) -> str:
    return f"{stored['kind']} {stored['namespace']}/{stored['name']}{'' if stored['value'] else ' deleted'}"


def _rollout_summary(steer: dict[str, Any]) -> str:
    """Return in a few words the replicas that a workload should have."""
    rollout = steer["rollout"]
    words = [f"version {steer['version']}", str(rollout.get("phase", ""))]
    words += [
        f"{name} {rollout[name]}" for name in ("count", "numbers", "leaving", "stuck") if rollout.get(name)
    ]
    return " ".join(filter(None, words))


def _detail(fields: dict[str, object]) -> str:
    parts = [f"{name}={_text(value)}" for name, value in fields.items() if name not in _LEFT_OUT and value]
    text = " ".join(parts)
    return text if len(text) <= _LONGEST else text[: _LONGEST - 3] + "..."


def _text(value: object) -> str:
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, str):
        return value
    return msgspec.json.encode(value).decode()
