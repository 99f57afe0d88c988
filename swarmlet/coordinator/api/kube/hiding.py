"""Removes from an object the values that a role does not see in the admin API either. Pure.

Only administrators see the values of environments. Operators see ConfigMaps, which they could mount anyway.
"""

from __future__ import annotations

import base64
from typing import Any, Final

import msgspec

from swarmlet.coordinator.api.kube.status import Object
from swarmlet.coordinator.api.kube.views.values import mapping
from swarmlet.coordinator.api.roles import Role
from swarmlet.coordinator.sealing.environment import HIDDEN
from swarmlet.manifests.kubernetes.names import LAST_APPLIED

_DATA: Final = {"data": HIDDEN, "binaryData": base64.b64encode(HIDDEN.encode()).decode()}


def shown(whole: Object, role: Role) -> Object:
    """Return an object as a role may see it."""
    if role >= Role.ADMIN or whole.get("kind") in {"Node", "Event"}:
        return whole
    view = _without_values(whole, whole.get("kind"), role)
    annotations = mapping(whole, "metadata", "annotations")
    if LAST_APPLIED not in annotations:
        return view
    try:
        applied = msgspec.json.decode(str(annotations[LAST_APPLIED]), type=dict[str, Any])
        hidden = _without_values(applied, whole.get("kind"), role)
        text = annotations[LAST_APPLIED] if hidden == applied else msgspec.json.encode(hidden).decode() + "\n"
    except (ValueError, RecursionError):
        text = "{}"
    return {**view, "metadata": {**whole["metadata"], "annotations": {**annotations, LAST_APPLIED: text}}}


def _without_values(whole: Object, kind: object, role: Role) -> Object:
    if kind != "ConfigMap":
        return {
            **whole,
            **{field: _without_env(whole[field]) for field in ("spec", "data") if field in whole},
        }
    if role >= Role.OPERATOR:
        return whole
    return {
        **whole,
        **{field: dict.fromkeys(mapping(whole, field), _DATA[field]) for field in _DATA if field in whole},
    }


def _without_env(value: Any, *, is_env: bool = False) -> Any:
    if isinstance(value, list):
        return [_without_env(item, is_env=is_env) for item in value]
    if not isinstance(value, dict):
        return value
    if is_env:
        return {**value, "value": HIDDEN} if "value" in value else value
    return {field: _without_env(item, is_env=field == "env") for field, item in value.items()}
