"""Removes from an object the values that a role does not see in the admin API either. Pure.

Only administrators see the values of environments, and their copies in commands. Operators see ConfigMaps,
which they could mount anyway.
"""

from __future__ import annotations

import base64
from collections.abc import Callable
from typing import Any, Final

import msgspec

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import mapping, mappings
from swarmlet.coordinator.sealing.copied_values import has_copy
from swarmlet.manifests.kubernetes.names import LAST_APPLIED
from swarmlet.model.text import HIDDEN

_DATA: Final = {"data": HIDDEN, "binaryData": base64.b64encode(HIDDEN.encode()).decode()}
_CONTAINERS: Final = ("containers", "initContainers")
#: The fields with words of commands and probes, and those that lead to them from the ``spec`` of a pod.
_WORDS: Final = frozenset({"command", "args", "path", "service", "value"})
_TO_WORDS: Final = _WORDS | {
    *_CONTAINERS, "livenessProbe", "readinessProbe", "startupProbe", "lifecycle", "postStart", "preStop",
    "exec", "httpGet", "httpHeaders", "grpc",
}  # fmt: skip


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
    pod = without_copies(value) if "containers" in value else value
    return {field: _without_env(item, is_env=field == "env") for field, item in pod.items()}


def containers_of(pod: object) -> list[Object]:
    """Return all containers of the ``spec`` of a pod."""
    return [container for field in _CONTAINERS for container in mappings(pod, field)]


def values_of(pod: object) -> set[str]:
    """Return the values that the ``spec`` of a pod gives to variables; empty ones hide nothing."""
    variables = (variable for container in containers_of(pod) for variable in mappings(container, "env"))
    return {str(variable["value"]) for variable in variables if variable.get("value")}


def without_copies(pod: Object) -> Object:
    """Return the ``spec`` of a pod without the words of commands and probes that have a variable's value."""
    # Init containers are steps of the first container, and each other one is a workload of its own.
    shared = values_of(
        {"containers": mappings(pod, "containers")[:1], "initContainers": pod.get("initContainers")}
    )

    def masked(container: Object, more: set[str]) -> Object:
        text = "\0".join(words_of(container))
        copied = [value for value in values_of({"containers": [container]}) | more if value in text]
        shown: Object = _with_words(container, lambda word: HIDDEN if has_copy(word, copied) else word)
        return shown

    return pod | {
        field: [
            masked(container, set() if field == "containers" and number else shared)
            for number, container in enumerate(mappings(pod, field))
        ]
        for field in _CONTAINERS
        if mappings(pod, field)
    }


def words_of(part: object) -> list[str]:
    """Return the words of the commands and probes in a container, or in the ``spec`` of a pod."""
    words: list[str] = []
    _with_words(part, words.append)
    return words


def _with_words(part: Any, change: Callable[[str], object], *, is_word: bool = False) -> Any:
    if isinstance(part, list):
        return [_with_words(item, change, is_word=is_word) for item in part]
    if isinstance(part, dict):
        return {
            field: _with_words(item, change, is_word=field in _WORDS) if field in _TO_WORDS else item
            for field, item in part.items()
        }
    return change(part) if is_word and isinstance(part, str) else part
