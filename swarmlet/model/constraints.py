"""Parses and checks placement constraints: ``KEY==VALUE`` and ``KEY!=VALUE``. Pure text work.

``name``, ``id``, ``arch``, ``class``, ``device`` and ``gpu_model`` refer to the node itself; any other key is
a label, and ``label.KEY`` is a label even when its key is one of those words. Values are compared without
regard to case. A ``*`` at the end matches any rest. Architectures have one name each (``amd64`` is
``x86_64``, ``aarch64`` is ``arm64``); ``arm``, as images say, is ``armv6`` or ``armv7``. For a container
``arch`` is that of the node's engine. A node in a cloud has labels by itself (``model/cloud.py``); those of
an administrator replace them.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Iterable
from typing import NamedTuple

from swarmlet.model import cloud
from swarmlet.model.records import NodeRecord

_FORM = re.compile(r"\s*([A-Za-z0-9][A-Za-z0-9_./-]{0,62})\s*(==|!=)\s*(.{0,253}?)\s*\Z")
_LABEL = "label."
_ARCHITECTURES = {
    "amd64": "x86_64",
    "x64": "x86_64",
    "aarch64": "arm64",
    "armv7l": "armv7",
    "armhf": "armv7",
    "386": "x86",
    "i386": "x86",
    "i686": "x86",
}


def _gpu_model(node: NodeRecord) -> str | None:
    """Return the models of a node's graphics processors, of which the node assigns one to each replica."""
    models = {gpu.model or "unknown" for gpu in node.profile.gpus or ()}
    # Some administrators used a label for this before nodes reported it.
    return node.labels.get("gpu_model") or " + ".join(sorted(models)) or None


#: Keys that refer to the node itself.
_NODE_KEYS: dict[str, Callable[[NodeRecord], str | None]] = {
    "name": lambda node: node.name,
    "id": lambda node: node.node_uid,
    "arch": lambda node: node.profile.hardware.architecture,
    "class": lambda node: node.profile.classification.node_class,
    "device": lambda node: node.profile.hardware.device_type,
    "gpu_model": _gpu_model,
}


class Constraint(NamedTuple):
    """One condition that a node must meet. ``text`` is the original text."""

    text: str
    key: str
    equal: bool
    value: str
    of_container: bool = False


def parse_constraint(text: str, *, of_container: bool = False) -> Constraint:
    """Parse one constraint; ``of_container`` says that it places a container.

    Raises:
        ValueError: The text is no constraint; the message has the valid forms.
    """
    match = _FORM.match(text)
    if match is None:
        raise ValueError(f"{text[:80]!r} is not KEY==VALUE or KEY!=VALUE")
    key, operator, value = match.groups()
    if key == _LABEL:
        raise ValueError(f"{text[:80]!r} has no label name")
    return Constraint(text.strip(), key, operator == "==", value, of_container and key == "arch")


def architecture(name: str) -> str:
    """Return the common name of an architecture."""
    lowered = name.lower()
    return _ARCHITECTURES.get(lowered, lowered)


def label_of(constraint: Constraint) -> str:
    """Return the label that a constraint refers to; an empty text when it refers to the node itself."""
    return "" if constraint.key in _NODE_KEYS else constraint.key.removeprefix(_LABEL)


def value_of(node: NodeRecord, key: str) -> str | None:
    """Return the value of ``key`` on ``node``; ``None`` when the label is missing or the fact is unknown."""
    read_own = _NODE_KEYS.get(key)
    if read_own is not None:
        return read_own(node)
    key = key.removeprefix(_LABEL)
    value = node.labels.get(key)
    return cloud.label(node.profile.cloud, key) if value is None and node.profile.cloud else value


def labels_of(node: NodeRecord) -> dict[str, str]:
    """Return the labels of a node, with those of its cloud."""
    if not node.profile.cloud:
        return node.labels
    values = ((key, value_of(node, key)) for key in cloud.LABELS)
    return {key: value for key, value in values if value is not None} | node.labels


def is_interruptible(node: NodeRecord) -> bool | None:
    """Return whether a node may be taken away; ``None`` while its provider has yet to tell."""
    if node.ephemeral and cloud.INTERRUPTIBLE not in node.labels:
        return True
    value = value_of(node, cloud.INTERRUPTIBLE)
    if value is None:
        return None if node.profile.cloud and node.profile.cloud.is_pending else False
    return value.lower() == "true"


def is_unanswered(node: NodeRecord) -> bool:
    """Return whether a failing metadata service leaves it unknown whether a node may be taken away."""
    facts = node.profile.cloud
    return bool(facts and facts.trouble) and value_of(node, cloud.INTERRUPTIBLE) is None


def accepts_interruptible(constraints: Iterable[Constraint]) -> bool:
    """Return whether constraints decide about machines that may be taken away, or name one node."""
    return any(
        label_of(constraint) == cloud.INTERRUPTIBLE or names_one_node(constraint)
        for constraint in constraints
    )


def names_one_node(constraint: Constraint) -> bool:
    """Return whether a constraint asks for one node, by its name or id."""
    return constraint.key in {"name", "id"} and constraint.equal and not constraint.value.endswith("*")


def explain(constraint: Constraint, node: NodeRecord) -> str | None:
    """Return why ``node`` does not meet ``constraint``, or ``None`` when it does."""
    if constraint.of_container and node.profile.container_architecture:
        why = _compare(constraint, node.profile.container_architecture)
        return why and f"{why} for containers"
    return _compare(constraint, value_of(node, constraint.key))


def admits(constraint: Constraint, value: str) -> bool:
    """Return whether a node with this value for the constraint's key meets ``constraint``."""
    return _compare(constraint, value) is None


@functools.lru_cache(maxsize=4096)
def _compare(constraint: Constraint, value: str | None) -> str | None:
    """Return why one value fails, cached because thousands of nodes may have the same value."""
    matches = value is not None and _matches(constraint.key, value, constraint.value)
    if matches == constraint.equal:
        return None
    if value is None:
        return f"the constraint {constraint.text} is not met (the node has no value for {constraint.key})"
    if constraint.key == "id" and constraint.equal:  # one reason for all other nodes, not one for each
        return f"the constraint {constraint.text} is not met (the node has another id)"
    return f"the constraint {constraint.text} is not met (the node's {constraint.key} is {value or 'empty'})"


def _matches(key: str, value: str, wanted: str) -> bool:
    if key == "arch":
        value, wanted = architecture(value), architecture(wanted)
        return value == wanted or (wanted == "arm" and value.startswith("armv"))
    value, wanted = value.lower(), wanted.lower()
    return value.startswith(wanted[:-1]) if wanted.endswith("*") else value == wanted
